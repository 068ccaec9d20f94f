//go:build outside

package mysql

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestGaleraRestartsBehindHAProxyWithoutAnError(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), 3, "require_secure_transport=OFF") // HAProxy's check has no TLS
	l.nodes[0].do("%s", l.Blocks("tasks/haproxy", "Galera", "sql", "10.0.0.9", "127.0.0.1")[0])
	var addresses []string
	for i, n := range l.nodes {
		addresses = append(addresses, fmt.Sprintf("10.0.0.%d:3306", i+1), n.address())
	}
	proxy := l.StartHAProxy("Galera", "galera", "*:3306", addresses...)
	f := l.Attach()
	defer f.ShowIfFailed()

	app := l.connect("app", "app-password", proxy.Address)
	app.SetConnMaxLifetime(time.Second)
	client := drivertest.StartClient(func(ctx context.Context, n int) error {
		conn, err := app.Conn(ctx) // app.Exec would repeat a statement that meets a closed connection
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = conn.ExecContext(ctx, fmt.Sprintf("INSERT INTO shop.written VALUES (%d)", n))
		return err
	})
	defer client.Stop()
	proxy.Judge(f, client, func() { l.Must(l.connect("app", "app-password", proxy.Address).Ping()) })
	if lost := f.Lost(client, l.Written); len(lost) > 0 {
		t.Errorf("want no write lost; got %v", lost)
	}
	proxy.JudgeRefusals(f, l.Servers[1])
}

// The servers only say their names, because HAProxy alone decides where a connection goes.
func TestADrainKeepsNewConnectionsAwayOrFails(t *testing.T) {
	t.Parallel()
	for rule, drains := range map[string]bool{"stick-table type ip size 1\n  stick on dst": true, "use-server db-1 if TRUE": false} {
		t.Run(strings.Fields(rule)[0], func(t *testing.T) {
			l := drivertest.NewLab(t)
			replacements := []string{"option mysql-check user haproxy post-41", rule}
			for i := 1; i <= 3; i++ {
				server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "db-", i) }))
				defer server.Close()
				replacements = append(replacements, fmt.Sprintf("10.0.0.%d:3306", i), server.Listener.Addr().String())
			}
			proxy := l.StartHAProxy("Galera", "galera", "*:3306", replacements...)
			web := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
			reached := func() string {
				response, err := web.Get("http://" + proxy.Address)
				if err != nil {
					return err.Error()
				}
				defer response.Body.Close()
				name, _ := io.ReadAll(response.Body)
				return string(name)
			}
			wait.ForText(t, "db-1", reached)
			client := drivertest.StartClient(func(context.Context, int) error { reached(); return nil })
			defer client.Stop()
			printed, err := exec.Command(l.Recipes()+"/drain-haproxy", "drain", "galera/db-1", l.Dir+"/haproxy.sock").CombinedOutput()
			if got := reached(); (err == nil) != drains || (got != "db-1") != drains || strings.Contains(string(printed), "still sends") == drains {
				t.Errorf("want the server drained: %t; a connection has reached %s, and the script has said %q (%v)", drains, got, printed, err)
			}
		})
	}
}
