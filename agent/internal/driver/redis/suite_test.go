//go:build integration

package redis

import (
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// runSuite runs it for the topologies with these names.
func runSuite(t *testing.T, name, program string, topologies ...string) {
	const durable = "appendonly yes\nappendfsync always"
	for _, topology := range []drivertest.Topology{
		{Name: "replication", Start: func(l *drivertest.Lab) drivertest.Cluster {
			return replicated(l, program, ", primary: in_place", durable, durable, durable)
		}},
		{Name: "Sentinel", Elections: 1, FailsOver: true, HandOverPoints: 2, Start: func(l *drivertest.Lab) drivertest.Cluster {
			return replicated(l, program, "", `save ""`, `save ""`, `save ""`).watch()
		}},
		{Name: "Cluster", Elections: 3, FailsOver: true, HandOverPoints: 1, Start: func(l *drivertest.Lab) drivertest.Cluster {
			return clustered(l, program, "", "", "")
		}},
	} {
		if !slices.Contains(topologies, topology.Name) {
			continue
		}
		t.Run(topology.Name, func(t *testing.T) {
			t.Parallel()
			topology.Name = name + " " + topology.Name
			drivertest.Run(t, topology)
		})
	}
}

func TestRedisIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	runSuite(t, "Redis", testenv.Redis(t), "replication", "Sentinel")
}
