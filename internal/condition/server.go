package condition

import (
	"time"

	"github.com/replicante-io/playbooks/record"
)

// JudgeServer returns the findings about one server, from one report. No later report follows, so a problem need not last to count.
// The findings that compare several nodes, or that concern an agent, are left out.
func JudgeServer(n *record.Node, at time.Time) []record.ClusterFinding {
	j := &judge{Facts: &Facts{Nodes: []*record.Node{n}, At: at}, once: true}
	if n.Upkeep != nil && n.Upkeep.Writes.Is(record.WritesDown) {
		j.add(outageOf(n, &record.ShardWrites{Shard: n.WriteShard(), Node: n.NodeID, Cause: n.Upkeep.Writes.Cause, Advice: n.Upkeep.Writes.Advice}))
	}
	j.judgeRestart(n)
	j.judgeFailover(n)
	j.judgeServerDown(n)
	j.judgeStatus(n)
	explain(j.found)
	return grouped(j.found)
}
