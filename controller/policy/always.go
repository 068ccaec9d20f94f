package policy

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A step with always runs whatever happened before it. When a node fails, or its run ends early, the node unwinds: it skips to these steps,
// runs them, and only then ends as it would have.

// nextAlways returns the first step with always from an index on, or -1.
func (e *core) nextAlways(from int) int {
	for at := from; at < len(e.ledger.StageSpec().Steps); at++ {
		if e.ledger.StageSpec().Steps[at].Always {
			return at
		}
	}
	return -1
}

// mayUnwind reports whether anything may still start on a node.
func (e *core) mayUnwind(n *ledger.Node) bool {
	return n.BatchEntry() != nil && !n.Unsettled() && !e.ledger.Run.Kill && e.refusal(n) == "" && e.ledger.Run.State != record.RunPaused
}

// unwindAfter moves a node past its step to the next one with always, and reports whether there is one. The first error stands.
func (e *core) unwindAfter(n *ledger.Node, state record.NodeState, err *record.Error) bool {
	if !e.mayUnwind(n) || e.nextAlways(n.LastEntry().Step+1) < 0 || n.LastEntry().Interrupted != nil && !n.Unwinding() {
		return false
	}
	e.ledger.Interrupt(n, state, err)
	e.facts.cancelSteps(n)
	delete(e.view.Silent, n)
	e.ledger.SkipTo(n, e.nextAlways(n.LastEntry().Step+1))
	e.agenda.add(n)
	return true
}

// unwindForEnd begins to unwind a member of a batch whose run is ending, if a step has run on it. A kill ends the unwinding.
func (e *core) unwindForEnd(n *ledger.Node) {
	switch entry := n.LastEntry(); {
	case n.Unwinding() && e.ledger.Run.Kill && n.AwaitsEnd():
		e.endNode(n, record.NodeUnknown, n.LastAction().Error)
	case n.Unwinding() && e.ledger.Run.Kill:
		e.facts.cancelSteps(n)
		e.unwound(n, false)
	case entry.Interrupted != nil || !e.mayUnwind(n) || e.nextAlways(entry.Step) < 0 || n.LastActionOf(entry) == nil:
	case e.ledger.Step(n).Always:
		e.ledger.Interrupt(n, "", nil)
	default:
		if end := choose.NodeEnd(e.Records(), n, e.ledger.Run.Outcome); end.Failure {
			e.unwindAfter(n, end.State, end.Cause)
		} else {
			e.unwindAfter(n, "", nil)
		}
	}
}

// unwound ends the unwinding of a node. Complete is true if its last step with always has passed.
func (e *core) unwound(n *ledger.Node, complete bool) {
	stop := *n.LastEntry().Interrupted
	skipped := slices.ContainsFunc(e.ledger.StageSpec().Steps[stop.Step:], func(s playbook.Step) bool { return !s.Always })
	if stop.Error != nil {
		e.ledger.EndUnwinding(n, false)
		e.endNode(n, stop.State, stop.Error)
	} else {
		e.ledger.EndUnwinding(n, complete && !skipped)
		e.agenda.add(n)
	}
}

// withAlwaysLeft returns why a node ends, together with the steps with always that it leaves outstanding from an index on.
func (e *core) withAlwaysLeft(n *ledger.Node, entry *record.NodeStage, from int, why *record.Error) *record.Error {
	left := e.ledger.AlwaysLeft(n, entry, from)
	if why == nil || len(left) == 0 {
		return why
	}
	more := *why
	more.Data = record.Document{}
	maps.Copy(more.Data, why.Data)
	more.Data["always_left"] = ledger.ListData(left)
	return &more
}

// attendMembers puts all members of open batches on the agenda.
func (e *core) attendMembers() {
	for _, n := range e.ledger.Members() {
		e.agenda.add(n)
	}
}
