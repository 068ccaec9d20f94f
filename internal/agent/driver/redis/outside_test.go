//go:build outside

package redis

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestRedisIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	runSuite(t, "Redis", testenv.Redis(t), nil, "replication", "Sentinel", "Cluster")
}

func TestValkeyIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	runSuite(t, "Valkey", testenv.Program(t, "valkey", "valkey-server"), drivertest.Basics("switchover"), "replication", "Sentinel", "Cluster")
}

func newestRedis(t *testing.T) string {
	return testenv.Program(t, "other-redis", "/usr/local/lib/datastores/redis-server-8.8/bin/redis-server")
}

func TestTheNewestRedisIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	runSuite(t, "Redis 8.8", newestRedis(t), nil, "replication", "Sentinel", "Cluster")
}
