//go:build outside

package etcd

import (
	"context"
	"slices"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func (l *lab) WrittenOn(ctx context.Context, s *drivertest.Server) (map[int]bool, error) {
	client, err := clientv3.New(clientv3.Config{Context: ctx, Endpoints: []string{l.addresses[slices.Index(l.Servers, s)]}, TLS: l.ClientTLS(),
		Logger: zap.NewNop(), Username: "root", Password: "admin-password"})
	if err != nil {
		return nil, err
	}
	defer client.Close()
	return (&lab{admin: client}).Written(ctx)
}

func TestARestartOfEtcdHoldsNoSurprise(t *testing.T) {
	t.Parallel()
	program := testenv.Program(t, "etcd", "etcd")
	three := func(l *drivertest.Lab) drivertest.Copies {
		for _, name := range []string{"etcd-1", "etcd-2", "etcd-3"} {
			l.WriteFile(name+".env", "") // stands for the environment file of etcd's unit
		}
		return start(l, program, 3)
	}
	drivertest.RunDrifts(t, drivertest.EditedFile(three, ".env", "ETCD_SNAPSHOT_COUNT=5000", "etcd-3.env"),
		drivertest.Drift{Name: "untouched", Start: three})
}
