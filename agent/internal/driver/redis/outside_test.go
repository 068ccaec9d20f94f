//go:build outside

package redis

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestRedisIsRestartedWithoutALoss(t *testing.T) {
	runSuite(t, "Redis", testenv.Redis(t), nil, "replication", "Sentinel", "Cluster")
}

func TestValkeyIsRestartedWithoutALoss(t *testing.T) {
	runSuite(t, "Valkey", testenv.Program(t, "valkey", "valkey-server"), nil, "replication", "Sentinel", "Cluster")
}
