package choose

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// If all shards of a cluster have the same voters, simultaneous hand-overs compete for their votes. The loser's writes stay paused
// until its election times out. So such primaries take turns. The turn follows from the records, and therefore survives a crash.

// CallsElection reports whether a node's current step would ask the cluster's voters for a new primary. A step that stops a primary
// includes a hand-over.
func CallsElection(v *View, n *ledger.Node) bool {
	if n.Fact.VotingShard() == "" || n.Fact.Role != record.RolePrimary || n.BatchEntry() == nil {
		return false
	}
	step := v.Step(n)
	return step != nil && (step.HandsOver() || step.StopsServer())
}

// electingNodes returns the nodes whose hand-overs have begun, and are not known to be over. A node keeps its turn between two attempts,
// because an election continues even if the node's agent dies.
func electingNodes(v *View) []*ledger.Node {
	return slices.DeleteFunc(v.Members(), func(n *ledger.Node) bool {
		step, last := v.Step(n), n.LastActionOf(n.LastEntry())
		begun := step != nil && last != nil && last.Step == step.Name && last.State != record.ActionDone && !last.Postponed()
		return !begun || !step.HandsOver() && (!step.StopsServer() || lastRole(&n.Fact) != record.RolePrimary)
	})
}

// AwaitsElection reports whether a node has to wait for another node's hand-over. If several nodes are between two attempts, the
// first of them goes on.
func AwaitsElection(v *View, n *ledger.Node) bool {
	electing := electingNodes(v)
	return len(electing) > 0 && (electing[0] != n || slices.ContainsFunc(electing, (*ledger.Node).Acts))
}
