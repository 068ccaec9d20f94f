//go:build outside

package redis

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
)

// With six nodes, the suite takes too long for the lane integration.
func TestARedisClusterIsRestartedWithoutALoss(t *testing.T) {
	runSuite(t, "Redis", testenv.Redis(t), "Cluster")
}

func TestValkeyIsRestartedWithoutALoss(t *testing.T) {
	runSuite(t, "Valkey", testenv.Program(t, "valkey", "valkey-server"), "replication", "Sentinel", "Cluster")
}
