package policy

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// An `always` step runs regardless of what happened before it. When a node fails or its run ends early, the node unwinds: it skips ahead
// to its `always` steps and runs them. Only then does the node get its final state.

// nextAlways returns the index of the first `always` step at or after the given index, or -1.
func (e *core) nextAlways(from int) int {
	for at := from; at < len(e.ledger.StageSpec().Steps); at++ {
		if e.ledger.StageSpec().Steps[at].Always {
			return at
		}
	}
	return -1
}

// mayUnwind reports whether `always` steps may still start on a node.
func (e *core) mayUnwind(n *ledger.Node) bool {
	return n.BatchEntry() != nil && !n.Unsettled() && !e.ledger.Run.Kill && e.refusal(n) == "" && e.ledger.Run.State != record.RunPaused
}

// unwindAfter moves a node to its next `always` step, and reports whether it did. The node keeps its first error.
func (e *core) unwindAfter(n *ledger.Node, state record.NodeState, err *record.Error) bool {
	if !e.mayUnwind(n) || e.nextAlways(n.LastEntry().Step+1) < 0 || n.LastEntry().Interrupted != nil && !n.Unwinding() {
		return false
	}
	e.ledger.Interrupt(n, state, err)
	e.facts.cancelSteps(n)
	delete(e.view.Silent, n)
	e.ledger.SkipTo(n, e.nextAlways(n.LastEntry().Step+1))
	e.worklist.add(n)
	return true
}

// unwindForEnd sends a node to its `always` steps because the run is ending. It skips a node that has run no step. A kill aborts
// these steps too.
func (e *core) unwindForEnd(n *ledger.Node) {
	switch entry := n.LastEntry(); {
	case n.Unwinding() && e.ledger.Run.Kill && n.AwaitsEnd():
		e.endNode(n, record.NodeUnknown, n.LastAction().Error)
	case n.Unwinding() && e.ledger.Run.Kill:
		e.facts.cancelSteps(n)
		e.finishUnwinding(n, false)
	case entry.Interrupted != nil || !e.mayUnwind(n) || e.nextAlways(entry.Step) < 0 || n.LastActionOf(entry) == nil:
	case e.ledger.Step(n).Always:
		e.ledger.Interrupt(n, "", nil)
	default:
		if end := e.view.NodeEnd(n, e.ledger.Run.Outcome); end.Failure {
			e.unwindAfter(n, end.State, end.Cause)
		} else {
			e.unwindAfter(n, "", nil)
		}
	}
}

// finishUnwinding is called when a node is done with its `always` steps. The argument complete is true if the last of them has passed.
func (e *core) finishUnwinding(n *ledger.Node, complete bool) {
	stop := *n.LastEntry().Interrupted
	skipped := slices.ContainsFunc(e.ledger.StageSpec().Steps[stop.Step:], func(s playbook.Step) bool { return !s.Always })
	if stop.Error != nil {
		e.ledger.EndUnwinding(n, false)
		e.endNode(n, stop.State, stop.Error)
	} else {
		e.ledger.EndUnwinding(n, complete && !skipped)
		e.worklist.add(n)
	}
}

// withAlwaysLeft copies an error, and adds the `always` steps that the node has yet to run, starting at the given index.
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

// enqueueMembers puts all members of open batches on the worklist.
func (e *core) enqueueMembers() {
	for _, n := range e.ledger.Members() {
		e.worklist.add(n)
	}
}
