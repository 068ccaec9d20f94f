//go:build outside

package mysql

import (
	"os/user"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestInspectLogsInByPromptOrSocketAndTellsARejectedLoginFromAFault(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), mariaDB(t), true, "", "read_only")
	primary, replica := l.nodes[0], l.nodes[1]
	inspect := func(address, answers string, wantCode int, want string, flags ...string) {
		t.Helper()
		printed, code := l.Inspect(answers, append(flags, "--driver", Kind.Name, "--address", address)...)
		if code != wantCode || !strings.Contains(printed, want) || strings.Contains(printed, drivertest.Password) {
			t.Errorf("want the exit code %d, %q and no password; got %d:\n%s", wantCode, want, code, printed)
		}
	}
	withTLS, login := "--tls-ca-file="+l.TLS.CAFile, "replicante\n"+drivertest.Password+"\n"
	inspect(replica.address(), "replicante\nmistyped\n"+login, 0, replica.address()+", "+primary.address(), withTLS)
	inspect(replica.address(), "", 3, "the question was not answered", withTLS)

	current, err := user.Current()
	l.Must(err)
	primary.do("GRANT ALL ON *.* TO '%s'@localhost IDENTIFIED VIA unix_socket WITH GRANT OPTION", current.Username)
	inspect(l.Dir+"/db-1/sock", "", 0, "HEALTHY, PRIMARY")

	primary.do("SET STATEMENT sql_log_bin = 0 FOR ALTER USER replicante IDENTIFIED BY 'another'")
	inspect(replica.address(), login, 3, "the replication cannot be judged", withTLS)

	primary.do("SET GLOBAL max_connections = 10")
	for range 20 {
		if conn, err := primary.app.Conn(t.Context()); err == nil {
			defer conn.Close()
		}
	}
	primary.do("SET STATEMENT sql_log_bin = 0 FOR ALTER USER replicante IDENTIFIED BY '%s'", drivertest.Password)
	inspect(replica.address(), login, 2, "Too many connections", withTLS)
}
