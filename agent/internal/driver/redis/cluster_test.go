//go:build integration

package redis

import (
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// Redis gives that INFO only between loading its data and its first tick. No test can hold it there, so this one supplies what INFO has said.
func TestAReplicaThatStillCallsItselfAMasterAfterItsStartIsNotHealthy(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), testenv.Redis(t), "")
	r := &redis{}
	r.servers.Open = func(string) *goredis.Client { return l.clients[3] }
	f := driver.Facts{Duty: driver.Alone, Info: agent.Info{Status: wire.StatusHealthy, Role: record.RolePrimary,
		Shards: []agent.Shard{{Role: record.RolePrimary}}, Attributes: map[string]any{}}}
	_, err := r.judgeCluster(t.Context(), &f)
	l.Must(err)
	if f.Status != wire.StatusUnhealthy || f.Role != roleSecondary || f.Shards[0].Role != roleSecondary || f.Duty != driver.None {
		t.Errorf("want an UNHEALTHY replica without a role to hand over; got %+v", f)
	}
}
