package policy

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Every way in which a node becomes FAILED is in this file:
//
//	endNode      in a stage: before its batch, in a step or in the health check
//	failPassed   after a stage, because the node did not stay HEALTHY
//	finishNode   when the run stops between two attempts, or before a retry has reached the node
//	endCleanup   in an `always` stage
//	resolveNode  by an operator's decision

// passStage records that a node has passed the open stage. After the last stage of its pass, the node is DONE.
func (e *core) passStage(n *ledger.Node) {
	e.ledger.PassStage(n, choose.Disrupts(e.Records()) && n.Healthy())
	switch {
	case n.Reopened():
		e.endReopened(n, nil)
	case e.ledger.LastStage():
		e.ledger.SetNode(n, record.NodeDone, nil)
	default:
		e.awaitNextStage(n)
	}
	e.skipRebooted(choose.RebootedWith(e.Records(), n), record.NodeKey{Cluster: e.ledger.Run.Cluster, Node: n.ID()})
	e.leaveBatch(n)
}

func (e *core) awaitNextStage(n *ledger.Node) {
	e.ledger.SetNode(n, record.NodeWaiting, &record.Error{Code: record.CauseBetween, Data: record.Document{"after": e.ledger.StageSpec().Name}})
}

// failNode marks a node as FAILED in the current stage, or as ROLLBACK_FAILED in a rollback. For a cleanup, see endCleanup.
func (e *core) failNode(n *ledger.Node, err *record.Error) { e.endNode(n, record.NodeFailed, err) }

// endNode marks a node and its current entry as FAILED, UNKNOWN or CANCELLED. The node's `always` steps run first.
func (e *core) endNode(n *ledger.Node, state record.NodeState, err *record.Error) {
	handled := n.State.Final() || e.unwindAfter(n, state, err)
	if handled {
		return
	}
	if n.Unwinding() {
		e.ledger.Interrupt(n, state, err)
		e.finishUnwinding(n, false)
		return
	}
	e.ensurePendingEntry(n)
	if entry := e.ledger.Entry(n); entry != nil && (entry.State == record.NodeStagePending || entry.State.InBatch()) {
		e.facts.cancelSteps(n)
		err = e.withAlwaysLeft(n, entry, entry.Step+1, err)
		e.ledger.SetEntry(n, entry, record.NodeStageState(state), err)
		e.ledger.TrackHealth(n)
	}
	if n.Reopened() {
		e.endReopened(n, err)
	} else {
		e.ledger.SetNodeError(n, cmp.Or(err, n.Error))
		e.ledger.SetNode(n, state, err)
	}
	e.leaveBatch(n)
}

// ensurePendingEntry creates the entry of a node that is pending in the open stage, if the entry does not exist yet.
func (e *core) ensurePendingEntry(n *ledger.Node) {
	if e.ledger.PendingIn(n) != nil {
		e.ledger.EnsureEntry(n)
	}
}

// failPassed fails a node that had already passed. The failure counts in the last stage that the node passed.
func (e *core) failPassed(n *ledger.Node, err *record.Error) {
	e.ensurePendingEntry(n)
	if next := n.LastEntry(); next.State == record.NodeStagePending {
		e.ledger.SetEntry(n, next, record.NodeStageNotReached, err)
	}
	e.ledger.SetEntry(n, n.PassedHealthy(), record.NodeStageFailed, err)
	e.ledger.SetNodeError(n, err)
	e.ledger.SetNode(n, record.NodeFailed, err)
	e.ledger.TrackHealth(n)
}

// skipNode gives a node a final state, so that the run continues without it.
func (e *core) skipNode(n *ledger.Node, state record.NodeState, cause *record.Error) {
	if e.ledger.PendingIn(n) != nil {
		e.ledger.SetEntry(n, e.ledger.EnsureEntry(n), record.NodeStageSkipped, cause)
	}
	e.ledger.SetNode(n, state, cause)
}

// dismiss removes a node from its batch before its first step, because its role has changed.
// A later stage, or the pass for remaining nodes, may still take the node.
func (e *core) dismiss(n *ledger.Node) {
	stage := e.ledger.StageSpec()
	cause := choose.RoleChanged(stage.Name, n)
	e.facts.cancelSteps(n)
	e.ledger.Dismiss(n, cause)
	switch {
	case n.Reopened():
		e.ledger.RestoreNode(n)
	case n.LastBatch() != nil:
		e.ledger.SetNode(n, record.NodeWaiting, cause)
	default:
		e.ledger.SetNode(n, record.NodePending, cause)
		if stage.Pick == nil {
			e.ledger.SetMeantFor(n, stage.Name)
		}
	}
	e.leaveBatch(n)
}

// putOff removes a node from its batch. A later batch continues the node at the same step.
func (e *core) putOff(n *ledger.Node, cause *record.Error) {
	e.facts.cancelSteps(n)
	e.ledger.PutOff(n, cause)
	if n.Worked() || len(n.PassedStages()) > 0 {
		e.ledger.SetNode(n, record.NodeWaiting, cause)
	} else {
		e.ledger.SetNode(n, record.NodePending, cause)
	}
	e.leaveBatch(n)
}

func (e *core) leaveBatch(n *ledger.Node) {
	delete(e.view.Holders, n.ID())
	if !n.Acts() {
		delete(e.view.Silent, n)
	}
	e.unlock(n)
	e.checkGone(n)
}

// finishNodes gives all unfinished nodes a final state at the end of a pass. It returns false if the commit fills up before it is done.
func (e *core) finishNodes(outcome record.RunState) bool {
	for _, n := range e.ledger.Nodes {
		if !n.State.Final() && e.yield() {
			return false
		}
		e.finishNode(n, outcome)
	}
	return true
}

// finishNode gives a node the final state that choose.NodeEnd decides.
func (e *core) finishNode(n *ledger.Node, outcome record.RunState) {
	if n.State.Final() {
		return
	}
	if n.Reopened() {
		e.stopReopened(n)
		return
	}
	end, member := e.view.NodeEnd(n, outcome), n.BatchEntry() != nil
	if end.Entry != "" {
		end.Cause = e.withAlwaysLeft(n, n.LastEntry(), n.LastEntry().Step, end.Cause)
		e.ledger.SetEntry(n, n.LastEntry(), end.Entry, end.EntryCause)
	}
	if end.Failure {
		e.ledger.SetNodeError(n, end.Cause)
	}
	e.ledger.SetNode(n, end.State, end.Cause)
	if member {
		e.leaveBatch(n)
	}
}

// resolveNode applies an operator's decision to an UNKNOWN node. If the decision is DONE and the stage is still open, the node continues
// after the unknown step. If the stage has closed, acceptNode handles the node.
func (e *core) resolveNode(n *ledger.Node, state record.NodeState, cause *record.Error) {
	switch entry := n.LastEntry(); {
	case entry == nil || entry.State != record.NodeStageUnknown:
	case state == record.NodeDone && e.ledger.StageOpen() && e.ledger.IsCurrent(entry) && !e.ledger.Ending() && !e.ledger.Pass.AfterOutcome():
		e.ledger.SetNodeError(n, nil)
		e.ledger.Requeue(n, entry.Step+1, cause)
		state = record.NodeWaiting
	case state != record.NodeDone || entry != n.LastWork():
		e.ledger.SetEntry(n, entry, record.NodeStageState(state), cause)
	}
	if state == record.NodeDone {
		e.acceptNode(n, cause)
		return
	}
	e.ledger.SetNode(n, state, cause)
	e.ledger.RecountPicked()
}

// acceptNode records an operator's statement that a FAILED or UNKNOWN node is fixed. The step where the node stopped counts as done. If it
// did not stop in a step, the whole stage counts as done. The node continues with its remaining work if its stage is still open.
// Otherwise it becomes INCOMPLETE, and a retry does the rest.
func (e *core) acceptNode(n *ledger.Node, cause *record.Error) {
	e.ledger.SetNodeError(n, nil)
	entry := n.LastWork()
	open := entry != nil && e.ledger.StageOpen() && e.ledger.IsCurrent(entry) && !e.ledger.Ending()
	if entry != nil && (entry.State == record.NodeStageFailed || entry.State == record.NodeStageUnknown) {
		steps := e.ledger.SpecOf(entry.Name).Steps
		step := min(entry.Step+1, len(steps))
		left := e.ledger.AlwaysLeft(n, entry, step)
		onlyAlwaysLeft := !slices.ContainsFunc(steps[step:], func(s playbook.Step) bool { return !s.Always })
		switch unwound := entry.Interrupted != nil && onlyAlwaysLeft; {
		case entry.Batch == 0 || unwound && len(left) == 0:
			step = len(steps)
		case unwound:
			step = slices.IndexFunc(steps, func(s playbook.Step) bool { return s.Name == left[0] })
		}
		if !open {
			cause = e.withAlwaysLeft(n, entry, step, cause)
		}
		e.ledger.AcceptEntry(n, entry, step, cause)
		if open && step < len(steps) {
			e.ledger.Requeue(n, step, cause)
		}
	}
	switch left := e.ledger.Spec.Stages[e.ledger.ResumesAt(n):]; {
	case !slices.ContainsFunc(left, func(s playbook.Stage) bool { return !s.Always }):
		e.ledger.SetNode(n, record.NodeDone, cause)
	case open && entry.State != record.NodeStageNotReached:
		e.ledger.SetNode(n, record.NodeWaiting, cause)
	default:
		e.ledger.SetNode(n, record.NodeIncomplete, cause)
	}
	e.ledger.RecountPicked()
}

// endReopened finishes a rollback or cleanup stage for a node. The argument err is nil on success.
func (e *core) endReopened(n *ledger.Node, err *record.Error) {
	if e.ledger.Pass.Kind == record.PassRollback {
		e.rolledBack(n, err)
	} else {
		e.endCleanup(n, err)
	}
}

// endCleanup gives a node its earlier state again, with two exceptions. A SKIPPED node that was cleaned up is DONE, unless the playbook
// has final_check. A SKIPPED or DONE node whose cleanup failed is FAILED.
func (e *core) endCleanup(n *ledger.Node, err *record.Error) {
	if err != nil {
		err = &record.Error{Code: record.CodeCleanupFailed, Data: record.Document{"stage": e.ledger.StageSpec().Name, "error": ledger.ErrorData(err)}}
	}
	switch before := n.Before.State; {
	case err == nil && before == record.NodeSkipped && e.ledger.Spec.FinalCheck == 0: // a conclusion needs the reason for the skip
		e.ledger.ReplaceEnd(n, record.NodeDone, nil)
	case err != nil && (before == record.NodeSkipped || before == record.NodeDone):
		e.ledger.ReplaceEnd(n, record.NodeFailed, err)
	default:
		e.ledger.SetNodeError(n, cmp.Or(n.Error, err))
		e.ledger.RestoreNode(n)
	}
}

// stopReopened finishes a node after its rollback or cleanup was stopped.
func (e *core) stopReopened(n *ledger.Node) {
	entry, why := n.LastEntry(), e.whyStopped()
	if entry.State.InBatch() {
		e.ledger.SetEntry(n, entry, record.NodeStageCancelled, choose.Position(e.Records(), n))
		e.endReopened(n, why)
	} else {
		e.skipReopened(n, record.NodeStageNotReached, why)
		if e.ledger.Pass.Kind == record.PassCleanup {
			return
		}
	}
	e.leaveBatch(n)
}

// skipReopened removes a node from a rollback or a cleanup before a batch has taken it. This counts as a failure only in a rollback.
func (e *core) skipReopened(n *ledger.Node, state record.NodeStageState, cause *record.Error) {
	if entry := e.ledger.Entry(n); entry != nil && entry.State == record.NodeStagePending {
		e.ledger.SetEntry(n, entry, state, cause)
	}
	if e.ledger.Pass.Kind == record.PassRollback {
		e.rolledBack(n, cause)
	} else {
		e.ledger.RestoreNode(n)
	}
}

// await sets a node's state in the stage, and makes the node wait at its current step.
func (e *core) await(n *ledger.Node, state record.NodeStageState, reason record.WaitReason, timeout time.Duration, data record.Document) {
	record.KeyStep.Set(data, e.ledger.Step(n).Name)
	e.ledger.SetEntry(n, n.LastEntry(), state, nil)
	e.ledger.SetNodeWait(n, e.ledger.NewWait(reason, timeout, n.ID(), data))
	e.worklist.add(n)
}

// checkGone polls a node's agent once the grace period is over, to find out whether the node is really gone.
func (e *core) checkGone(n *ledger.Node) {
	if e.ledger.Due(choose.GraceEnd(e.view, n)) {
		e.facts.ask(nodeKey(ForRemoval, n), e.Grace(), false, n.ID())
	} else {
		e.facts.cancel(nodeKey(ForRemoval, n))
	}
}
