//go:build outside

package redis

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestValkeyIsRestartedWithoutALoss(t *testing.T) {
	runSuite(t, "Valkey", testenv.Program(t, "valkey", "valkey-server"))
}
