//go:build outside

package patroni

import (
	"fmt"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestPatroniIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	for _, topology := range []struct {
		major          int
		mode, settings string
		only           []string
	}{
		{3, "synchronous", ", synchronous_mode: true, synchronous_mode_strict: true", drivertest.Basics("primary killed", "switchover")},
		{4, "quorum", ", synchronous_mode: quorum", drivertest.Basics("switchover")},
		{4, "asynchronous", "", nil},
	} {
		t.Run(topology.mode, func(t *testing.T) {
			t.Parallel()
			drivertest.Run(t, drivertest.Topology{Name: fmt.Sprintf("Patroni %d %s", topology.major, topology.mode),
				Elections: 1, FailsOver: true, HandOverPoints: 2, HandOverRestarts: true, Only: topology.only, Measured: true,
				Start: func(in *drivertest.Lab) drivertest.Cluster {
					return newLab(in, topology.major, topology.settings, "", "", "")
				}})
		})
	}
}
