package policy

import (
	"github.com/replicante-io/playbooks/record"
)

// missedNode is a node that failed in a stage in which another was picked in its place, and that a later stage is for. It does not go through that
// stage: the run has not done all that it was to do.
type missedNode struct {
	node *node
	why  *record.Error
}

// missedBy are the nodes that miss the stage that opens. One about which its targets cannot be decided does, too.
func (p *Engine) missedBy(seen *facts) []missedNode {
	if p.pass.afterOutcome || p.stageSpec().Pick != nil || p.run.Counts[record.NodeFailed]+p.run.Counts[record.NodeUnknown] == 0 {
		return nil
	}
	var missed []missedNode
	full := p.fullPicks()
	for _, name := range p.names {
		n := p.nodes[name]
		failed := n.rec.State == record.NodeFailed || n.rec.State == record.NodeUnknown
		if !failed || n.rec.Membership == record.MemberRemoved || !p.pass.takesPart(&n.rec) || !n.replaced(full) || p.resumesAt(n) > p.stageAt(p.stageSpec().Name) {
			continue
		}
		what, matches, _, err := p.targetOf(n, false, seen)
		switch {
		case err != nil:
			missed = append(missed, missedNode{n, undecidable(what, n, err)})
		case matches:
			missed = append(missed, missedNode{n, &record.Error{Code: record.CauseFailedBefore, Data: record.Document{"stage": n.lastWork().Name}}})
		}
	}
	return missed
}

// leaveMissed records that nodes do not go through the stage.
func (p *Engine) leaveMissed(missed []missedNode) {
	for _, m := range missed {
		p.setEntry(m.node, p.entry(m.node), record.NodeStageNotReached, m.why)
	}
}
