//go:build outside

package patroni

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestReplicasRestartBehindHAProxyWithoutAFailedRead(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), 4, "", "", "", "")
	certificate, err := os.ReadFile(l.TLS.CertFile)
	l.Must(err)
	key, err := os.ReadFile(l.TLS.KeyFile)
	l.Must(err)
	withTLS := fmt.Sprintf("check-ssl ca-file %s crt %s", l.TLS.CAFile, l.WriteFile(drivertest.Pair, string(certificate)+string(key)))
	var addresses []string
	for i, n := range l.members {
		addresses = append(addresses, fmt.Sprintf("10.0.0.%d:5432 check port 8008", i+1),
			fmt.Sprintf("127.0.0.1:%d check port %s %s", n.port, strings.TrimPrefix(n.api, "127.0.0.1:"), withTLS))
	}
	proxy := l.StartHAProxy("Patroni", "replicas", "*:5433", append(addresses, "*:5432", fmt.Sprint("127.0.0.1:", l.Port()))...)
	f := l.Attach()
	defer f.ShowIfFailed()

	connect := func(lifetime time.Duration) *pgxpool.Pool {
		pool, err := pgxpool.New(context.Background(), fmt.Sprintf("postgres://postgres:%s@%s/?sslmode=require&pool_max_conn_lifetime=%s&pool_health_check_period=500ms",
			adminPassword, proxy.Address, lifetime))
		l.Must(err)
		l.Cleanup(pool.Close)
		return pool
	}
	f.AwaitHealthy()
	app := connect(time.Second)
	reader := drivertest.StartClient(func(ctx context.Context, _ int) error {
		_, err := app.Exec(ctx, "SELECT count(*) FROM written")
		return err
	})
	defer reader.Stop()
	writer := drivertest.StartWriter(l, 100*time.Millisecond)
	defer writer.Stop()
	proxy.Judge(f, reader, func() { l.Must(connect(time.Hour).Ping(l.Context())) })
	if lost := f.Lost(writer, l.Written); len(lost) > 0 {
		t.Errorf("want no write lost; got %v", lost)
	}

	// A member that takes no reads must not keep the run waiting.
	leader := l.Primaries(l.Context())[0]
	tagged := l.members[slices.IndexFunc(l.members, func(n *node) bool { return n.Server != leader })]
	file := filepath.Join(l.Dir, tagged.Name, "patroni.yml")
	settings, err := os.ReadFile(file)
	l.Must(err)
	l.Must(os.WriteFile(file, bytes.Replace(settings, []byte("tags: {}"), []byte("tags: {noloadbalance: true}"), 1), 0))
	tagged.command(http.MethodPost, "/reload", "")
	proxy.Await(f, tagged.Server, "DOWN")
	f.AwaitDone(f.RestartOnly(tagged.Server))
}
