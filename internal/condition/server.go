package condition

import (
	"time"

	"github.com/replicante-io/playbooks/record"
)

// JudgeServer returns the findings about one server, from one report. No later report follows, so a problem need not last to count.
// The findings that compare several nodes, or that concern an agent, are left out.
func JudgeServer(n *record.Node, at time.Time) []record.ClusterFinding {
	j := &judge{Facts: &Facts{Nodes: []*record.Node{n}, At: at}, once: true}
	j.judgeRestart(n)
	j.judgeStatus(n)
	if n.Upkeep != nil && n.Upkeep.Writes.Is(record.WritesDown) {
		data := because(n.Upkeep.Writes.Cause, n.Upkeep.Writes.Advice)
		data["node"] = n.NodeID
		j.add(record.FindingWritesDown, n.NodeID, data)
	}
	return j.findings.sorted()
}
