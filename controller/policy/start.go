package policy

import (
	"slices"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// start is an attempt of a node's step that starts with this Apply, unless something is decided before that keeps it.
type start struct {
	node   *node
	step   *playbook.Step
	action record.Action
}

// prepareStart has the next attempt of the node's step start once nothing else is left to decide.
func (p *Engine) prepareStart(n *node, e *record.NodeStage, step *playbook.Step, args record.Document, secrets []record.SecretRef) {
	attempt := 1
	for i := range n.rec.Actions {
		if a := &n.rec.Actions[i]; isAttempt(a, e, step) {
			attempt = max(attempt, a.Attempt+1)
		}
	}
	if args == nil {
		args = record.Document{}
	}
	action := record.Action{
		ID:    record.ActionID(p.run.ID, n.rec.Node, e.Name, e.Pass, step.Name, attempt),
		Stage: e.Name, Pass: e.Pass, PassNumber: e.PassNumber, Step: step.Name, Attempt: attempt,
		Kind: step.Action, Args: args, Secrets: secrets, AgentURL: n.fact.AgentURL, JournalID: n.fact.JournalID,
		Term: p.run.Term, State: record.ActionSaved, StartTS: p.now, Timeout: step.Timeout.String(), DeadlineTS: p.now.Add(step.Timeout),
	}
	if !n.fits(action, e, step) {
		p.endNode(n, record.NodeFailed, tooLarge("the arguments", step.Name))
		return
	}
	n.starts = true
	p.entered++
	if p.reserved += record.Size(args); !n.dirty {
		p.reserved += n.size()
	}
	p.queue.starts = append(p.queue.starts, start{n, step, action})
}

// isAttempt reports whether an action is an earlier attempt of the step of an entry.
func isAttempt(a *record.Action, e *record.NodeStage, step *playbook.Step) bool {
	return a.Stage == e.Name && a.Step == step.Name && (a.Pass == record.PassRollback) == (e.Pass == record.PassRollback)
}

// fits reports whether the node's record can hold one more attempt of a step.
func (n *node) fits(action record.Action, e *record.NodeStage, step *playbook.Step) bool {
	rec := n.rec
	rec.Actions = append(slices.Clone(rec.Actions), action)
	for i := range n.rec.Actions {
		if isAttempt(&rec.Actions[i], e, step) {
			trim(&rec.Actions[i])
		}
	}
	return !larger(&rec, record.MaxRecord-startReserve)
}

// startPrepared saves the prepared attempts that may still start, to be sent once they are stored. It reports whether nodes have to be looked at again.
func (p *Engine) startPrepared() bool {
	for _, s := range p.queue.starts {
		s.node.starts = false
		switch e := s.node.batchEntry(); {
		case !p.mayStart() || e == nil || e.State != record.NodeStageReady || !p.isCurrent(e) || s.step != &p.stageSpec().steps[e.Step]:
			p.touch(s.node)
		case !p.room():
			p.postpone(s.node)
		default:
			p.start(s, e)
		}
	}
	p.queue.starts, p.reserved = nil, 0
	return len(p.queue.touched) > 0
}

func (p *Engine) start(s start, e *record.NodeStage) {
	n := s.node
	p.cancelRequest(nodeKey(ForStep, n))
	for i := range n.rec.Actions {
		if a := &n.rec.Actions[i]; isAttempt(a, e, s.step) {
			trim(a)
			p.expression.addResult(n, a)
		}
	}
	if n.dirty {
		p.written += record.Size(s.action.Args)
	}
	n.rec.Actions = append(n.rec.Actions, s.action)
	p.setEntry(n, e, record.NodeStageActing, nil)
	p.inFlight++
	p.dispatch(n, n.lastAction())
	p.checkGone(n)
}
