//go:build outside

package mysql

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestGaleraRestartsBehindHAProxyWithoutAnError(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), 3, "require_secure_transport=OFF") // HAProxy's check has no TLS
	l.nodes[0].do("%s", l.Blocks("haproxy", "Galera", "sql", "10.0.0.9", "127.0.0.1")[0])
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
