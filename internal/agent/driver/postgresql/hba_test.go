package postgresql

import (
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

func TestARuleAdmitsOnlyTheRejectedConnection(t *testing.T) {
	for _, c := range []struct{ user, address, message, want string }{
		{"", "pg-1:5432", `no pg_hba.conf entry for host "10.0.0.2", user "replicante"`, "host postgres replicante 10.0.0.2/32"},
		{"all", "pg-1:5432", `kein pg_hba.conf-Eintrag für Host »fd00::2«, Benutzer »all«`, `host postgres "all" fd00::2/128`},
		{"+a b", "/run/.s.PGSQL.5432", `no pg_hba.conf entry for host "[local]"`, `local postgres "+a b"`},
		{"", "/run/.s.PGSQL.5432", `role "replicante" does not exist`, ""},
	} {
		if got := ruleFor(driver.Config{Login: driver.Login{User: c.user}}, c.address, c.message); got != c.want {
			t.Errorf("%s: want %q; got %q", c.message, c.want, got)
		}
	}
}
