//go:build integration && outside

package failover

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
)

// This test runs 50 agents, three replicas, and three members each of etcd and MongoDB.
func TestTheLeaderIsKilledFiveTimes(t *testing.T) {
	in := start(t, cluster.Config{Etcds: 3, Replicas: 3, Mongods: 3, Agents: 50})
	t.Run("DuringARun", func(t *testing.T) { in.with(t).killDuringARun() })
	t.Run("WhileRunsAreStartedThroughAFollower", func(t *testing.T) { in.with(t).killDuringStarts() })
}

func (in *installation) killDuringARun() {
	run := in.startRun("slow", 200*time.Millisecond)
	for i := range 5 {
		in.awaitStarts(run.ID, 5*(i+1))
		in.killLeader()
	}
	in.awaitDone(run.ID)
}
