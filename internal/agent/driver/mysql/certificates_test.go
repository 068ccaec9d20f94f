//go:build outside

package mysql

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAnExpiredCertificateIsReadWithoutTheLoginAndWithoutBrokenHandshakes(t *testing.T) {
	t.Parallel()
	l := &lab{Lab: drivertest.NewLab(t), flavor: mariaDB(t)}
	ended, renewed := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	files := l.Issue(ended)
	n := l.add(fmt.Sprintf("ssl_cert=%s\nssl_key=%s", files.CertFile, files.KeyFile), nil)
	d := n.watch()
	readThrice := func(end time.Time) {
		for range 3 {
			if got := d.Certificates(t.Context())[0].Chain; len(got) == 0 || got[0].NotAfter.Unix() != end.Unix() {
				t.Fatalf("want a certificate until %s; got %v", end, got)
			}
		}
	}
	logins := func(user string) int { return strings.Count(n.Log(), "Access denied for user '"+user+"'") } // the lab has created no user
	readThrice(ended)
	wait.Until(t, "all readings but the first reach the login", func() bool { return logins(noAccount) == 2 })
	if logins("replicante") > 0 || strings.Contains(n.Log(), "using password: YES") {
		t.Fatalf("want no login on an unverified connection; got:\n%s", n.Log())
	}
	l.Issue(renewed)
	_, err := n.root.ExecContext(t.Context(), "FLUSH SSL")
	l.Must(err)
	readThrice(renewed)
	wait.Until(t, "the driver uses its login again", func() bool { return logins("replicante") == 2 })
}
