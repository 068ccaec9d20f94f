//go:build outside

package redis

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestCredentialsAreRotatedAsTheManualSays(t *testing.T) {
	t.Parallel()
	drivertest.RunRotation(t, func(in *drivertest.Lab) drivertest.Rotation {
		const durable = "appendonly yes\nuser admin on >pw ~* &* +@all"
		l := replicated(in, testenv.Redis(t), ", primary: in_place", durable, durable, durable)
		connect := func(as drivertest.Login) *goredis.Client {
			return goredis.NewClient(&goredis.Options{Addr: fmt.Sprint("127.0.0.1:", l.ports[0]), Password: as.Password, TLSConfig: as.TLS, MaxRetries: -1, DialerRetries: 1})
		}
		return drivertest.Rotation{Heading: "Redis", Old: drivertest.Login{Password: adminPassword}, OnEach: true,
			SetAgentPassword: func(password string) { l.do(2, "ACL SETUSER replicante resetpass >"+password) },
			Write: func(ctx context.Context, as drivertest.Login, n int) error {
				client := connect(as)
				defer client.Close()
				return client.Set(ctx, strconv.Itoa(n), 1, 0).Err()
			},
			Written: func(ctx context.Context, as drivertest.Login) (map[int]bool, error) {
				l.clients[0] = connect(as)
				defer l.clients[0].Close()
				return l.Written(ctx)
			},
			Adapt: func(s *drivertest.Server) []string {
				port, files := l.ports[slices.Index(l.servers, s)], l.ClientFiles()
				return []string{"127.0.0.1:6379", fmt.Sprint("127.0.0.1:", port), "/etc/redis/tls/server.crt", l.TLS.CertFile,
					"redis-cli", fmt.Sprintf("redis-cli -p %d --user admin --pass pw --tls --cacert %s --cert %s --key %[3]s", port, files.CAFile, files.CertFile)}
			}}
	})
}

func TestTheManualNamesTheFilesThatARewriteWouldRepeat(t *testing.T) {
	t.Parallel()
	l := drivertest.NewLab(t)
	l.WriteFile("conf.d/harmless.conf", "io-threads 2\n# user old on\n")
	want := []string{l.WriteFile("conf.d/modules.conf", " LoadModule /usr/lib/search.so\n"), l.WriteFile("users.conf", "user app on nopass\n")}
	main := l.WriteFile("redis.conf", fmt.Sprintf("user admin on\ninclude %s/conf.d/*.conf\nINCLUDE %q\n", l.Dir, want[1]))
	printed, _ := exec.Command("sh", "-c", l.Blocks("tasks/rotate", "Redis", "sh", "/etc/redis/redis.conf", main)[1]).CombinedOutput()
	if got := strings.Fields(string(printed)); !slices.Equal(got, want) {
		t.Errorf("want %q; got %q", want, got)
	}
}
