//go:build outside

package mysql

import (
	"context"
	"fmt"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestClientsFollowAHandOverThroughHAProxy(t *testing.T) {
	t.Parallel()
	const heading = "HAProxy for MySQL and MariaDB"
	servers := map[string]func(*testing.T) flavor{"MariaDB": mariaDB, "MySQL": func(t *testing.T) flavor { return mySQL(t, "8.4") }}
	if testenv.FullMatrix() {
		servers["MariaDB 11.8"], servers["MySQL 8.0"] = newerMariaDB, func(t *testing.T) flavor { return mySQL(t, "8.0") }
	}
	for name, server := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := server(t)
			l := movable(drivertest.NewLab(t), f, false, true).handingOver()
			l.nodes[0].do("%s", l.Blocks(drivertest.ClientsPage, heading, "sql", "10.0.0.9", "127.0.0.1")[0])
			address := testenv.FreeAddress(t)
			addresses := []string{"10.0.0.9:3306", address}
			for i, n := range l.nodes {
				n.do("SET GLOBAL require_secure_transport = OFF")
				addresses = append(addresses, fmt.Sprintf("10.0.0.%d:3306", i+1), n.address())
			}
			l.StartRoleProxy("", l.Blocks(drivertest.ClientsPage, heading, "text", addresses...)[0])
			app := l.connect("app", "app-password", address)
			wait.For(t, "HAProxy has found the primary", func() error { return app.PingContext(t.Context()) })
			h := l.Attach().WithSlowWriters(l)
			defer h.ShowIfFailed()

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
			h.ThereAndBack(client, func(*drivertest.Server) {
				before := len(client.Errors())
				h.AwaitWrites(client)
				if errs := client.Errors()[before:]; len(errs) > 0 {
					t.Errorf("want no session left on the old primary; got %v", errs[0])
				}
			})
			h.JudgeClient("HAProxy", client)
			h.Judge()
		})
	}
}
