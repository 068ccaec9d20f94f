package policy

import (
	"cmp"
	"maps"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

const (
	// maxNeverStarted limits how often a step is resent because the agent restarted before it could start the action.
	maxNeverStarted = 10
	// unknownAttempts is the number of attempts for a step that has `on_unknown: retry` but only one attempt. Without this default, such
	// a step would never retry.
	unknownAttempts = 3
	// maxPostponed limits how often an agent may postpone a step. One long wait counts once, so only a refusal that no status check
	// shows can reach the limit. The agent lets up to a minute pass between such tries.
	maxPostponed = 60
	// postponedPause is the time between the tries of a postponed step that the safety rules do not block, as in a rollback.
	postponedPause = 10 * time.Second
)

// nodeOfAction returns a node if its latest action has this id, or nil. Reports about other actions are stale.
func (e *stepper) nodeOfAction(node, id string) *ledger.Node {
	if n := e.ledger.Node(node); n != nil && n.LastAction() != nil && n.LastAction().ID == id {
		return n
	}
	return nil
}

func (e *stepper) onAccepted(in Accepted) {
	delete(e.view.Silent, e.ledger.Node(in.Node))
	if n := e.nodeOfAction(in.Node, in.ActionID); n != nil && n.LastAction().State == record.ActionSaved {
		e.ledger.AcceptAction(n)
		e.worklist.add(n)
	}
}

func (e *stepper) onSilent(in AgentSilent) {
	if n := e.ledger.Node(in.Node); n != nil && (n.Acts() || n.AwaitsEnd()) {
		e.view.Silent[n] = choose.Silence{Reason: in.Reason, Since: cmp.Or(e.view.Silent[n].Since, e.ledger.Now)}
		e.worklist.add(n)
	}
}

func (e *stepper) onActionWaits(in ActionWaits) {
	if n := e.nodeOfAction(in.Node, in.ActionID); n != nil && n.Acts() && in.Why != "" {
		e.view.Blocked[n], e.view.BlockedParts[n] = in.Why, in.Reason
	} else {
		delete(e.view.Blocked, n)
		delete(e.view.BlockedParts, n)
	}
}

func (e *stepper) onCannotStop(in CannotStop) {
	n := e.nodeOfAction(in.Node, in.ActionID)
	if n != nil && !n.LastAction().CannotStop && (n.LastAction().State == record.ActionCancelling || n.Unsettled()) {
		e.ledger.SetCannotStop(n)
	}
}

func (e *stepper) onEnded(in Ended) {
	n := e.nodeOfAction(in.Node, in.ActionID)
	delete(e.view.Silent, n)
	switch {
	case n == nil:
	case n.Acts():
		e.endAction(n, in)
	case n.Unsettled() && !in.Unsettled:
		e.settle(n, in)
	}
}

// watchAction stops an action when it times out or the run is killed. It gives up if the action does not stop, or the agent stays silent.
func (e *stepper) watchAction(n *ledger.Node) {
	a := n.LastAction()
	switch due := e.ledger.Due(new(ledger.ActionDeadline(a))); {
	case e.ledger.Due(choose.SilenceEnd(e.view, n)):
		e.giveUp(n, record.CodeAgentLost, record.Document{"lost_after": choose.SilenceEnd(e.view, n).Sub(e.view.Silent[n].Since).String()})
	case a.State == record.ActionCancelling && due && !e.ledger.Run.Kill && choose.SilenceEnd(e.view, n) != nil:
		// Keep waiting for the silent agent, because it may still report that the action ended in time.
		e.ledger.AwaitStop(n, choose.SilenceEnd(e.view, n))
	case a.State == record.ActionCancelling && e.ledger.Run.Kill && a.CancelUntil.After(*e.ledger.After(2 * ledger.StopTimeout)):
		e.ledger.AwaitStop(n, e.ledger.After(ledger.StopTimeout))
	case a.State == record.ActionCancelling && due:
		data := record.Document{}
		if a.CannotStop {
			data["cannot_stop"] = true
		}
		e.giveUp(n, record.CodeUnknown, data)
	case a.State == record.ActionCancelling:
	case due:
		e.ledger.StopAction(n, record.CodeTimeout)
		e.orders.send(n)
	case e.ledger.Run.Kill && !n.Switched():
		e.ledger.StopAction(n, record.CodeCancelled)
		e.orders.send(n)
	}
}

// giveUp marks an action as UNKNOWN. The action stays unsettled, because it may still be running.
func (e *stepper) giveUp(n *ledger.Node, code string, data record.Document) {
	data["agent_url"] = n.LastAction().AgentURL
	e.endAction(n, Ended{State: record.ActionUnknown, Unsettled: true, Error: &record.Error{Code: code, Data: data}})
}

// endAction records the end of an action in flight, and advances the action's node.
func (e *stepper) endAction(n *ledger.Node, end Ended) {
	a := n.LastAction()
	if a.CancelCode == record.CodeTimeout && end.State == record.ActionFailed {
		end.Error = &record.Error{Code: record.CodeTimeout, Data: record.Document{"timeout": a.Timeout}}
	}
	e.orders.withdraw(n)
	e.recordEnd(n, end)
	if end.Unsettled {
		e.orders.send(n)
	}
	if end.Replayed && e.ledger.Run.RestoredTS == nil {
		// A replayed result shows that the store was restored from a backup, which the leader had not noticed.
		defer e.restored()
	}
	e.checkGone(n)
	if n.Switched() {
		e.taskActionEnded(n)
		return
	}
	e.skipExitBackoff()
	e.noteActionEnd(n)
	e.worklist.add(n)
	switch {
	case a.State == record.ActionDone:
		e.actionDone(n)
		if why := choose.UnacceptedAfter(e.view, n); why != nil {
			e.pauseNow(why)
		}
	case e.bootDecides(n):
		e.awaitEffect(n, true)
	case a.State != record.ActionFailed:
		e.actionUnknown(n)
	case e.cancelled(n) && (a.Error.Code == record.CodeCancelled || a.Error.Code == record.CodeNeverStarted && a.CancelCode == record.CodeCancelled):
		e.endNode(n, record.NodeCancelled, a.Error)
	default:
		e.attemptFailed(n)
	}
}

func (e *stepper) cancelled(n *ledger.Node) bool {
	return e.ledger.Run.State == record.RunCancelling && e.ledger.Ending() && (e.ledger.Run.Kill || !n.Unwinding())
}

func (e *stepper) recordEnd(n *ledger.Node, end Ended) {
	delete(e.view.Blocked, n)
	delete(e.view.BlockedParts, n)
	e.ledger.EndAction(n, ledger.ActionEnd(e.expect(n, end)), e.refusal(n))
}

// expect applies the step's `expect` condition, if any, to decide whether a completed action has succeeded.
func (e *stepper) expect(n *ledger.Node, end Ended) Ended {
	a := n.LastAction()
	expect := expectOf(e.ledger.Spec, a)
	if expect == nil || !ranToItsEnd(a, end) {
		return end
	}
	vars, result := e.view.Vars(n, nil), ledger.ResultVar(end.Payload, end.Error)
	result["stdout"], result["stderr"] = end.StdoutTail, end.StderrTail
	vars["result"] = result
	if end.ExitCode != nil {
		result["exit_code"] = int64(*end.ExitCode)
	}
	switch holds, err := expect.Bool(vars); {
	case err == nil && holds:
		end.State, end.Error = record.ActionDone, nil
	case err == nil:
		data := choose.WithValues(record.Document{"expect": expect.String()}, expect.Explain(vars, new(maxExplainSteps)).Readings)
		if end.Error != nil {
			data["failed_with"] = ledger.ErrorData(end.Error)
		}
		end.State, end.Error = record.ActionFailed, &record.Error{Code: record.CodeExpect, Data: data}
	case end.State == record.ActionDone: // a failed action keeps its own error
		end.State, end.Error = record.ActionFailed, choose.Place{Key: "expect", Stage: a.Stage, Step: a.Step, Node: n.ID()}.Failure(err)
	}
	return end
}

// expectOf returns the `expect` condition of an action's step, or nil. The action may belong to an earlier stage.
func expectOf(spec *playbook.Spec, a *record.Action) *playbook.Expr {
	for stage, step := range spec.AllSteps {
		if stage == a.Stage && step.Name == a.Step {
			return step.Expect
		}
	}
	return nil
}

// ranToItsEnd reports whether an action started, and ended without being stopped.
func ranToItsEnd(a *record.Action, end Ended) bool {
	byItself := end.Error == nil || end.Error.Code == record.CodeExit || end.Error.Code == record.CodeFailed
	return end.State == record.ActionDone || end.State == record.ActionFailed && a.CancelCode == "" && byItself
}

// actionUnknown applies the step's on_unknown setting to an action whose result is unknown.
func (e *stepper) actionUnknown(n *ledger.Node) {
	e.ledger.AddEvent(failureEvent(n, record.EventActionUnknown, record.Document{}))
	switch step := e.ledger.Step(n); {
	case e.cancelled(n) || step.OnUnknown != playbook.UnknownHealth && step.OnUnknown != playbook.UnknownRetry:
		e.endNode(n, record.NodeUnknown, n.LastAction().Error)
	case step.OnUnknown == playbook.UnknownHealth:
		e.startVerifying(n)
	case n.Unsettled(): // the next attempt must not overlap with this one
		e.await(n, record.NodeStageSettling, record.WaitUnsettled, step.Timeout, record.Document{})
	default:
		e.attemptFailed(n)
	}
}

// attemptFailed schedules the next attempt of a node's step, or ends the node.
func (e *stepper) attemptFailed(n *ledger.Node) {
	a, entry, step := n.LastAction(), n.LastEntry(), e.ledger.Step(n)
	if a.Postponed() && entry.Postponed < maxPostponed && e.refusal(n) == "" {
		e.stepPostponed(n)
		return
	}
	retry := step.Retry
	if a.State == record.ActionUnknown && step.OnUnknown == playbook.UnknownRetry && retry.Attempts == 1 {
		retry.Attempts = unknownAttempts
	}
	permanent := e.refusal(n) != "" || failsAgain(a)
	neverStarted := !permanent && a.Error.Code == record.CodeNeverStarted && a.CancelCode == ""
	e.ledger.CountAttempt(n, neverStarted)
	switch {
	case neverStarted && entry.NeverStarted <= maxNeverStarted:
		e.backOff(n, retry, retry.Backoff)
	case !neverStarted && !permanent && entry.FailedAttempts < retry.Attempts:
		e.backOff(n, retry, backoff(retry, entry.FailedAttempts))
	default:
		e.ledger.AddEvent(failureEvent(n, record.EventActionFailed, record.Document{}))
		e.endNode(n, choose.StateAfter(a), a.Error)
	}
}

// stepPostponed sends a node back to the safety checks before its step. The node waits at those checks until its facts let the step
// begin.
// If a command has postponed the step, no fact shows the reason, so the node first waits for postponedPause.
func (e *stepper) stepPostponed(n *ledger.Node) {
	e.ledger.CountPostponed(n)
	e.facts.cancelSteps(n)
	e.ledger.SetEntry(n, n.LastEntry(), record.NodeStageReady, nil)
	if !choose.AtStop(e.view, n) || n.LastAction().ExitCode != nil {
		data := record.Document{"attempt": int64(n.LastEntry().Postponed), "attempts": int64(maxPostponed + 1)}
		e.await(n, record.NodeStageBackoff, record.WaitRetry, postponedPause, ledger.WithCause(data, n.LastAction().Error))
	}
}

// failsAgain reports whether a retry would fail in the same way. That is the case if the agent rejects the action or the leader's term,
// if the result cannot be stored, if an expression is invalid, if a start check has found a harm, or if the agent will
// not hand a role over.
func failsAgain(a *record.Action) bool {
	switch a.Error.Code {
	case record.CodeRejected, record.CodeTermRefused, record.CodeRecordTooLarge, record.CodeNotStorable, record.CodeExpression,
		record.CodeBadStart, record.CodeStartedBadly, record.CodeHandOverFailed, record.CodeHandOverUnknown, record.CodeStrandsReplica, record.CodePostponed:
		return a.State == record.ActionFailed
	}
	return false
}

func failureEvent(n *ledger.Node, kind record.EventType, data record.Document) record.Event {
	data["attempt"] = int64(n.LastAction().Attempt)
	return n.ActionEvent(kind, ledger.WithCause(data, n.LastAction().Error))
}

func (e *stepper) backOff(n *ledger.Node, retry playbook.Retry, wait time.Duration) {
	a := n.LastAction()
	last := e.reportRetry(n, retry.Attempts-n.LastEntry().FailedAttempts, *e.ledger.After(wait))
	e.facts.cancelSteps(n)
	e.await(n, record.NodeStageBackoff, record.WaitRetry, wait, ledger.WithCause(record.Document{"attempt": int64(a.Attempt), "attempts": last}, a.Error))
}

// reportRetry adds the event for a retry, and returns the number of the last possible attempt.
func (e *stepper) reportRetry(n *ledger.Node, left int, at time.Time) int64 {
	last := int64(n.LastAction().Attempt + left)
	e.ledger.AddEvent(failureEvent(n, record.EventActionRetry, record.Document{"next_ts": at.Format(time.RFC3339Nano), "attempts": last}))
	return last
}

// backoff returns the delay before the next attempt. The delay doubles with every failed attempt, up to MaxBackoff.
func backoff(retry playbook.Retry, failed int) time.Duration {
	wait := retry.Backoff
	for i := 1; i < failed && wait < retry.MaxBackoff; i++ {
		wait *= 2
	}
	if retry.MaxBackoff > 0 {
		wait = min(wait, retry.MaxBackoff)
	}
	return wait
}

// settle records that an unsettled action has ended. It also records the result if the agent knows it.
func (e *stepper) settle(n *ledger.Node, end Ended) {
	e.ledger.SettleAction(n)
	e.unlock(n)
	var reported *record.Error
	if end.State != record.ActionUnknown || end.Error != nil {
		e.recordEnd(n, end)
		reported = n.LastAction().Error
		e.addLater(n, map[string]any{"state": string(n.LastAction().State)}, reported)
	}
	e.afterSettled(n, reported, "")
}

// writeOff stops waiting for an unsettled action, for example because an operator has resolved it.
func (e *stepper) writeOff(n *ledger.Node) {
	e.ledger.SettleAction(n)
	e.orders.abandon(n)
	delete(e.view.Silent, n)
	e.unlock(n)
}

// afterSettled adds the event for a settled action, and advances the node if it was waiting for the action.
func (e *stepper) afterSettled(n *ledger.Node, cause *record.Error, actor string) {
	event := n.ActionEvent(record.EventActionSettled, ledger.WithCause(record.Document{"state": string(n.LastAction().State)}, cause))
	event.Actor = actor
	e.ledger.AddEvent(event)
	if n.Switched() {
		e.taskSettled(n, cause != nil && cause.Code == record.CauseNodeForgotten)
		return
	}
	if n.BatchEntry() == nil {
		return
	}
	e.worklist.add(n)
	if n.AwaitsEnd() && n.LastAction().State == record.ActionDone {
		e.actionDone(n)
	} else if n.LastEntry().State == record.NodeStageSettling {
		e.attemptFailed(n)
	} else if n.InDoubt() && !inDoubt(n.LastAction()) {
		e.notRebooted(n)
	}
}

// addLater updates the error of an UNKNOWN node with an action result that arrived late.
func (e *stepper) addLater(n *ledger.Node, later map[string]any, cause *record.Error) {
	if n.State == record.NodeUnknown && n.Error != nil && !n.Switched() {
		e.ledger.SetNodeError(n, withLater(n.Error, later, cause))
	}
}

func withLater(err *record.Error, later map[string]any, cause *record.Error) *record.Error {
	if cause != nil {
		later["error"] = ledger.ErrorData(cause)
	}
	more := *err
	more.Data = record.Document{}
	maps.Copy(more.Data, err.Data)
	more.Data["later"] = later
	return &more
}
