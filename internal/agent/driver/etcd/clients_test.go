//go:build outside

package etcd

import (
	"context"
	"slices"
	"strconv"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

func (l *lab) Clients() []drivertest.Client {
	client, err := clientv3.New(clientv3.Config{Endpoints: slices.Clone(l.addresses[:3]), TLS: l.ClientTLS(), Username: "root", Password: "admin-password", Logger: zap.NewNop()})
	l.Must(err)
	l.Cleanup(func() { _ = client.Close() })
	return []drivertest.Client{{Name: "etcd's Go client", Write: func(ctx context.Context, n int) error {
		_, err := client.Put(ctx, "n/"+strconv.Itoa(n), "")
		return err
	}}}
}

// ByHand restarts all voters, because the client writes through each of them. A leader that is stopped moves its role by itself.
func (l *lab) ByHand() drivertest.ByHand {
	return drivertest.ByHand{Name: "plain restarts", Servers: l.Servers[:3], Restart: l.Restart}
}
