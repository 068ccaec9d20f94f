package policy

import (
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A task runs the `enter` or `exit` steps of maintenance on one node. It needs no batch, so even a node in a final state can get a task.

// taskFactsEvery is how often tasks ask for facts. They all share one request.
const taskFactsEvery = time.Second

var taskKey = FactKey{Purpose: ForMaintenance}

// advanceTasks assigns maintenance tasks to the given nodes, and advances each unfinished task by one transition.
func (e *stepper) advanceTasks(next []*ledger.Node) (moved bool) {
	first := record.TaskReady
	if e.ledger.Spec.Maintenance.IsOn() != nil && e.ledger.MaintenanceIs(record.MaintenanceEntering) {
		first = record.TaskChecking
	}
	for _, n := range next {
		e.ledger.SetTask(n, first, nil)
	}
	seen, asks := choose.Answering(e.view, e.facts.answers[taskKey]), false
	for _, n := range e.ledger.Filter(func(n *ledger.Node) bool { return n.Part().Task.Open() && !n.Acts() }) {
		outcome := e.advanceTask(n, seen)
		moved, asks = moved || outcome == choose.Open, asks || outcome == choose.Ask
	}
	e.facts.dropAnswer(taskKey)
	if asks {
		e.facts.ask(taskKey, taskFactsEvery, true)
	} else {
		e.facts.cancel(taskKey)
	}
	return moved
}

// advanceTask advances a node's maintenance task. It returns choose.Open if the task has made progress.
func (e *stepper) advanceTask(n *ledger.Node, seen *choose.Facts) choose.Outcome {
	switch err := choose.CannotSwitch(e.view, n); {
	case err != nil:
		e.failTask(n, err)
	case n.Part().Task == record.TaskReady:
		return e.startTaskStep(n, seen)
	case seen == nil:
		return choose.Ask
	case n.Part().Task == record.TaskAwaiting:
		return e.checkTaskEffect(n, seen)
	default:
		if on, known := e.isOn(n, seen); known && on && e.ledger.MaintenanceIs(record.MaintenanceEntering) {
			e.seenOn(n)
			e.endTask(n, record.TaskDone)
		} else {
			e.ledger.SetTask(n, record.TaskReady, nil)
		}
	}
	return choose.Open
}

// isOn evaluates the playbook's expression that shows whether maintenance is on.
func (e *stepper) isOn(n *ledger.Node, seen *choose.Facts) (on, known bool) {
	on, err := e.view.Matches(e.ledger.Spec.Maintenance.IsOn(), n, seen)
	return on, err == nil && len(seen.Nodes) > 0
}

// seenOn records that a node's facts have shown maintenance to be on.
func (e *stepper) seenOn(n *ledger.Node) {
	part := n.Part()
	part.On = true
	e.ledger.SetPart(n, part)
}

func (e *stepper) taskStep(n *ledger.Node) *playbook.Step {
	return &e.ledger.Switch().Steps[n.Part().Step]
}

// startTaskStep locks the node, and starts or skips its step.
func (e *stepper) startTaskStep(n *ledger.Node, seen *choose.Facts) choose.Outcome {
	step := e.taskStep(n)
	mayBeDone := step.WaitFor != nil && choose.Attempted(e.Records(), n)
	switch until := n.Part().Until; {
	case until != nil && !e.ledger.Due(until), *e.worklist.starting.At(n):
		return choose.Wait
	case !e.view.Locked[n]:
		e.cycle.effects.LockNodes = append(e.cycle.effects.LockNodes, LockRequest{Task: true, Request: reservation.Request{Nodes: []string{n.ID()}, Idle: true}})
		return choose.Wait
	case seen == nil && (mayBeDone || choose.ReadsFacts(step.When) || step.Args.NeedsFacts() || step.Args.NeedsAllNodes()):
		return choose.Ask
	case mayBeDone && e.hasEffect(n, seen):
		e.passTaskStep(n)
		return choose.Open
	case !e.roomToStart():
		e.cycle.effects.Continue = true
		return choose.Wait
	}
	place := choose.Place{Key: "when", Stage: e.ledger.Switch().Name, Step: step.Name}
	switch runs, err := e.view.Matches(step.When, n, seen); {
	case err != nil:
		e.failTask(n, place.Failure(err))
	case !runs:
		e.ledger.AddEvent(record.Event{Type: record.EventStepSkipped, Node: n.ID(), Stage: place.Stage, Step: step.Name})
		e.passTaskStep(n)
	case step.IsWait():
		e.taskActionDone(n)
	default:
		if err := e.startTaskAction(n, step, seen); err != nil {
			e.failTask(n, err)
		}
	}
	return choose.Open
}

func (e *stepper) startTaskAction(n *ledger.Node, step *playbook.Step, seen *choose.Facts) *record.Error {
	args, secrets, err := e.cycle.steps.Resolve(step.Args, e.view.Vars(n, seen))
	if err != nil {
		return choose.Place{Key: "args", Stage: e.ledger.Switch().Name, Step: step.Name}.Failure(err)
	}
	if failure := unsendable(n, step, args, secrets); failure != nil {
		return failure
	}
	action, failure := e.ledger.NextTaskAction(n, args, secrets)
	if failure == nil {
		e.ledger.SaveTaskAction(n, choose.Checked(e.view, n, step, action))
		e.orders.send(n)
		e.cycle.entries++
	}
	return failure
}

// taskActionEnded advances a maintenance task after its action has ended.
func (e *stepper) taskActionEnded(n *ledger.Node) {
	delete(e.view.Silent, n)
	e.unlock(n)
	e.worklist.add(n) // the node's next step may have waited for this action
	a, part := n.LastAction(), n.Part()
	part.FailedAttempts++
	switch {
	case part.Task != record.TaskActing: // the task was cleared meanwhile
	case a.Replayed: // the result is from before a restore, so run the step again
		e.ledger.SetTask(n, record.TaskReady, nil)
	case a.State == record.ActionDone:
		e.taskActionDone(n)
	case part.FailedAttempts < e.taskStep(n).Retry.Attempts && !a.Unsettled && !failsAgain(a):
		retry := e.taskStep(n).Retry
		part.Task, part.Until = record.TaskReady, e.ledger.After(backoff(retry, part.FailedAttempts))
		e.ledger.SetPart(n, part)
		e.reportRetry(n, retry.Attempts-part.FailedAttempts, *part.Until)
	case a.State == record.ActionUnknown:
		e.ledger.AddEvent(failureEvent(n, record.EventActionUnknown, record.Document{}))
		e.failTask(n, a.Error)
	default:
		e.ledger.AddEvent(failureEvent(n, record.EventActionFailed, record.Document{}))
		e.failTask(n, a.Error)
	}
}

func (e *stepper) taskActionDone(n *ledger.Node) {
	if step := e.taskStep(n); step.WaitFor != nil || choose.ConfirmsExit(e.Records(), n) {
		e.ledger.SetTask(n, record.TaskAwaiting, e.ledger.After(step.Timeout))
	} else {
		e.passTaskStep(n)
	}
}

// hasEffect reports whether a task's step has taken effect.
func (e *stepper) hasEffect(n *ledger.Node, seen *choose.Facts) bool {
	if choose.ConfirmsExit(e.Records(), n) {
		if on, known := e.isOn(n, seen); on && known {
			return false
		}
	}
	if step := e.taskStep(n); step.WaitFor != nil {
		holds, err := e.view.Matches(step.WaitFor.Expr, n, seen)
		return err == nil && holds
	}
	return true
}

func (e *stepper) checkTaskEffect(n *ledger.Node, seen *choose.Facts) choose.Outcome {
	switch step := e.taskStep(n); {
	case e.hasEffect(n, seen):
		if e.ledger.MaintenanceIs(record.MaintenanceEntering) && n.Part().Step == len(e.ledger.Switch().Steps)-1 {
			e.seenOn(n)
		}
		e.passTaskStep(n)
	case e.ledger.Due(n.Part().Until):
		e.failTask(n, &record.Error{Code: record.CodeNoEffect, Data: record.Document{"step": step.Name, "wait_for": choose.TaskEffect(e.Records(), n), "timeout": step.Timeout.String()}})
	default:
		return choose.Ask
	}
	return choose.Open
}

func (e *stepper) passTaskStep(n *ledger.Node) {
	part := n.Part()
	part.Task, part.Step, part.FailedAttempts, part.Until = record.TaskReady, part.Step+1, 0, nil
	e.ledger.SetPart(n, part)
	if part.Step == len(e.ledger.Switch().Steps) {
		e.endTask(n, record.TaskDone)
	}
}

func (e *stepper) failTask(n *ledger.Node, err *record.Error) {
	m := e.ledger.Maintenance()
	m.FailedOn, m.Failure = n.ID(), err
	e.ledger.SetMaintenance(m)
	e.endTask(n, record.TaskFailed)
}

// endTask ends a node's task, or removes the task if state is empty. Without `pick`, a successful exit task also clears the node's Entered flag.
func (e *stepper) endTask(n *ledger.Node, state record.TaskState) {
	undone := state == record.TaskDone && e.ledger.MaintenanceIs(record.MaintenanceExiting) && e.ledger.Switch().Pick == 0
	e.ledger.SetPart(n, record.NodeMaintenance{Task: state, Entered: n.Part().Entered && !undone, On: n.Part().On, WasDown: n.Part().WasDown})
	e.unlock(n)
}

func (e *stepper) clearTasks() {
	e.facts.cancel(taskKey)
	for _, n := range e.ledger.Filter(func(n *ledger.Node) bool { return n.Part().Task != "" }) {
		e.endTask(n, "")
	}
}

// stopTasks stops the actions of all tasks, and reports whether none is in flight.
func (e *stepper) stopTasks() bool {
	e.facts.cancel(taskKey)
	acting := e.ledger.Filter((*ledger.Node).Switches)
	for _, n := range acting {
		if n.LastAction().State != record.ActionCancelling {
			e.ledger.StopAction(n, record.CodeCancelled)
			e.orders.send(n)
		}
	}
	return len(acting) == 0
}

// dropSilentTasks gives up on task actions whose agents do not answer, because another node can do the task sooner.
// It reports whether there were any.
func (e *stepper) dropSilentTasks() bool {
	silent := e.ledger.Filter(func(n *ledger.Node) bool { return n.Switches() && choose.CannotSwitch(e.view, n) != nil })
	for _, n := range silent {
		e.giveUp(n, record.CodeAgentLost, record.Document{})
	}
	return len(silent) > 0
}
