package choose

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// If a server restarts with a setting that its agent did not predict, the next server will probably do the same. So a person has to
// accept the change before that server stops, and its agent checks for harms with the observed value.

// Unpredicted returns the unpredicted changes that were observed on other nodes, and that the next start of a node may repeat.
func Unpredicted(v *View, next *ledger.Node) []record.UnpredictedChange {
	if v.Simulated || v.Pass.AfterOutcome() || !next.Fact.ChecksStarts() {
		return nil
	}
	var changes []record.UnpredictedChange
	for _, n := range v.Nodes {
		if n == next {
			continue
		}
		reported, inRun := n.Fact.Unpredicted(), shownInRun(n)
		// Comparing the clocks of two nodes is only needed for the changes from before this run.
		changes = append(changes, slices.DeleteFunc(slices.Clone(inRun), func(c record.UnpredictedChange) bool {
			return next.StartReport() != nil && !next.Fact.MayRepeat(c)
		})...)
		changes = append(changes, slices.DeleteFunc(reported, func(c record.UnpredictedChange) bool { return c.In(inRun) || !next.Fact.MayRepeat(c) })...)
	}
	return record.FewUnpredicted(changes)
}

// shownInRun returns the unpredicted changes that were observed when this run restarted a node, unless the server has started without
// them since. The node's facts may be too old to list them.
func shownInRun(n *ledger.Node) []record.UnpredictedChange {
	report := n.StartReport()
	if report == nil {
		return nil
	}
	return slices.DeleteFunc(record.ShownBy(n.ID(), report.Unpredicted), func(c record.UnpredictedChange) bool {
		return n.Fact.StartedSince(c.SeenTS) && !c.In(n.Fact.Upkeep.Unpredicted)
	})
}

// Unaccepted returns why the run has to pause before it stops a node, or nil. A hold cannot pause.
func Unaccepted(v *View, next *ledger.Node) *record.Error {
	changes := slices.DeleteFunc(Unpredicted(v, next), func(c record.UnpredictedChange) bool { return c.In(v.Run.Accepted) })
	if len(changes) == 0 || TraitsOf(v.Records).ExternalWork {
		return nil
	}
	return record.UnpredictedError(changes)
}

// UnacceptedAfter returns why the run has to pause now that a node has started, or nil. There is no pause after the last node, nor
// in a stage that only starts servers, which would leave the others down.
func UnacceptedAfter(v *View, started *ledger.Node) *record.Error {
	if len(shownInRun(started)) == 0 {
		return nil
	}
	at := slices.IndexFunc(v.Nodes, func(n *ledger.Node) bool {
		return v.PendingIn(n) != nil && n.Fact.ChecksStarts() && stopsNode(v.StageSpec().Steps, &n.Fact)
	})
	if at < 0 {
		return nil
	}
	return Unaccepted(v, v.Nodes[at])
}
