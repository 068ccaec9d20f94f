package policy

import (
	"slices"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Nobody is left out: what divides the nodes into stages, such as their roles, may change during the run. A node that a stage was for when the
// run began, and that none has taken, goes through that stage before the run ends.

// remainingPass takes nodes that no stage has taken through the stages that they were meant for.
func remainingPass(spec *playbook.Spec, number int, stages []string) pass {
	return laterPass(spec, record.PassRemaining, number, stages, func(n *record.RunNode) bool { return n.MeantFor != "" && n.LastBatch() == nil })
}

// noteMeant records which later stage is for each node that the first stage is not for. Stages that pick need not take all nodes.
func (p *Engine) noteMeant(others []*node, seen *facts) {
	if p.spec.Defaults < 2 || p.pass.kind != record.PassMain || p.run.StageIndex > 0 {
		return
	}
	for _, n := range others {
		for _, stage := range p.pass.stages[1:] {
			if stage.Pick != nil || stage.Targets.NeedsAllNodes() && seen == nil || stage.Targets.KnownAtRunTime() {
				continue
			}
			if stage.Targets == nil {
				break
			}
			if matches, err := p.steps.Bool(stage.Targets, p.vars(n, seen)); err == nil && matches {
				p.meant(n, stage.Stage)
				break
			}
		}
	}
}

// meant notes that a stage is for the node if no other one takes it. So it is with a node that is down, of which nobody can say whether the stage is
// for it.
func (p *Engine) meant(n *node, stage *playbook.Stage) {
	if n.rec.MeantFor == "" && stage.Pick == nil && !p.pass.afterOutcome && p.pass.kind != record.PassRemaining {
		n.rec.MeantFor = stage.Name
		p.mark(n)
	}
}

// remains reports whether a stage was meant for the node, and none has taken it.
func (n *node) remains() bool {
	return n.rec.MeantFor != "" && n.rec.LastBatch() == nil && n.rec.State == record.NodePending && n.rec.Membership != record.MemberRemoved
}

// beginRemaining begins a pass for the nodes that no stage has taken, and is false when there are none.
func (p *Engine) beginRemaining() bool {
	if p.pass.kind == record.PassRemaining {
		return false
	}
	var stages []string
	for _, name := range p.names {
		if n := p.nodes[name]; n.remains() && !slices.Contains(stages, n.rec.MeantFor) {
			stages = append(stages, n.rec.MeantFor)
		}
	}
	if len(stages) == 0 {
		return false
	}
	p.beginPass(remainingPass(p.spec, p.passesOf(record.PassRemaining)+1, stages))
	return true
}
