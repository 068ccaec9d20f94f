//go:build integration

package redis

import (
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// runSuite runs the shared driver suite on the named topologies. The argument "only" lists the trials to run. If it is nil, all
// trials run.
func runSuite(t *testing.T, name, program string, only []string, topologies ...string) {
	const durable = "appendonly yes\nappendfsync always"
	for _, topology := range []drivertest.Topology{
		{Name: "replication", Start: func(l *drivertest.Lab) drivertest.Cluster {
			return replicated(l, program, ", primary: in_place", durable, durable, durable)
		}},
		{Name: "Sentinel", Elections: 1, FailsOver: true, HandOverPoints: 2, NoChoice: "Sentinel chooses", MoreFindings: killSentinels, Start: func(l *drivertest.Lab) drivertest.Cluster {
			return replicated(l, program, "", `save ""`, `save ""`, `save ""`).watch()
		}},
		{Name: "Cluster", Elections: 3, FailsOver: true, HandOverPoints: 2, Start: func(l *drivertest.Lab) drivertest.Cluster {
			return clustered(l, program, "", "", "")
		}},
	} {
		if !slices.Contains(topologies, topology.Name) {
			continue
		}
		t.Run(topology.Name, func(t *testing.T) {
			t.Parallel()
			topology.Name, topology.Only, topology.Measured = name+" "+topology.Name, only, name == "Redis"
			drivertest.Run(t, topology)
		})
	}
}

func killSentinels(f *drivertest.Fleet, c drivertest.Cluster) {
	sentinels := c.(*lab).sentinelServers
	for _, s := range sentinels {
		s.Kill()
	}
	f.JudgeCauses(drivertest.Cause{Names: []string{"Sentinel", "could not fail over"}, Folds: record.FindingNoFailover})
	for _, s := range sentinels {
		f.Must(s.Start())
	}
}

// The whole suite is too slow for .ci/run, so this test runs only three trials. outside_test.go runs them all.
func TestRedisIsRestartedAndHeldWithoutALoss(t *testing.T) {
	t.Parallel()
	runSuite(t, "Redis", testenv.Redis(t), []string{"check", "load", "held"}, "Sentinel")
}
