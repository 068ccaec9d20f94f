//go:build outside

package etcd

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestCredentialsAreRotatedAsTheManualSays(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, program string) {
		drivertest.RunRotation(t, func(in *drivertest.Lab) drivertest.Rotation {
			pair, files := filepath.Join(in.Dir, drivertest.Pair), in.ClientFiles()
			l := start(in, program, 3, "--cert-file", pair, "--key-file", pair)
			for _, command := range []string{"role add app", "role grant-permission app write n/ --prefix", "user add app --new-user-password OLD", "user grant-role app app"} {
				l.control(command)
			}
			return drivertest.Rotation{Heading: "etcd", Old: drivertest.Login{User: "app", Password: "OLD"}, NewUser: "app-2", Restarts: true,
				Write: func(ctx context.Context, as drivertest.Login, n int) error {
					client, err := clientv3.New(clientv3.Config{Context: ctx, Endpoints: slices.Clone(l.addresses), TLS: as.TLS, Username: as.User, Password: as.Password, Logger: zap.NewNop()})
					if err != nil {
						return err
					}
					defer client.Close()
					_, err = client.Put(ctx, "n/"+strconv.Itoa(n), "")
					return err
				},
				Written: func(ctx context.Context, _ drivertest.Login) (map[int]bool, error) {
					l.connect("root")
					return l.Written(ctx)
				},
				Adapt: func(s *drivertest.Server) []string {
					address := l.addresses[slices.Index(l.Servers, s)]
					return []string{"127.0.0.1:2379", address, "/etc/etcd/tls/server.pem", pair, "etcdctl",
						fmt.Sprintf("etcdctl --endpoints https://%s --cacert %s --cert %s --key %[3]s --user root:admin-password --command-timeout 30s", address, files.CAFile, files.CertFile)}
				}}
		})
	})
}
