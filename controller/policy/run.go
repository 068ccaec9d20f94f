package policy

import (
	"cmp"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// Functions that advance a run, a stage or a group make at most one move, and report whether they did. After a move, everything is decided
// again from the top.

// advanceRun makes the move that choose.Run decides.
func (e *Engine) advanceRun() bool {
	switch choose.Run(e.Records()) {
	case choose.Rest:
		return false
	case choose.PutBack:
		return e.putBack()
	case choose.AwaitRunApproval:
		return e.expireApproval(e.ledger.Spec.Approval, e.ledger.Run.ApprovalUntil, "")
	case choose.TimeOut:
		e.pauseSoon(&record.Error{Code: record.CodeRunTimeout, Data: record.Document{"timeout": e.ledger.Spec.Timeout.String()}})
	case choose.StopNow:
		e.stop(e.ledger.Run.State)
	case choose.Pause:
		e.recountFailures()
		e.ledger.SetState(record.RunPaused)
		e.ledger.DropStageWait(record.WaitApproval)
		e.ledger.AddEvent(record.Event{Type: record.EventRunPaused})
	case choose.WorkOnStage:
		return e.advanceStage()
	case choose.LeavePass:
		return e.leavePass()
	}
	return true
}

// leavePass ends a pass early. If the run has failed, nodes that have passed all steps get their health check first.
func (e *Engine) leavePass() bool {
	checking := false
	for _, g := range e.batches.groups {
		if e.ledger.Run.Outcome == record.RunFailed && g.Passed > 0 {
			checking = true
			if e.checkHealth(g) {
				return true
			}
		}
	}
	if checking {
		return false
	}
	e.recountFailures()
	return e.nextPass()
}

// recountFailures updates a max_failures error. Nodes that were still working when the stage exceeded its budget may have failed since.
func (e *Engine) recountFailures() {
	if err := choose.Recounted(e.Records(), e.ledger.Run.Error); err != nil {
		e.ledger.SetError(err)
		if was := e.ledger.Stage().Error; was != nil && was.Code == err.Code {
			e.ledger.SetStageError(err)
		}
	}
}

// nextPass begins the next pass, or ends the run. The order is: remaining nodes, newcomers, final check, rollback, cleanup.
func (e *Engine) nextPass() bool {
	if e.ledger.InMaintenance() {
		return false
	}
	if choose.FinalCheckDue(e.view) {
		e.facts.cancel(subsetKey)
		return e.runFinalCheck()
	}
	if e.ledger.Run.Outcome == "" {
		if choose.NeedsStatusCheck(e.view) {
			e.checkStatuses()
			return false
		}
		if lasting := choose.Lasting(e.Records()); lasting.Outcome != choose.Open {
			return e.awaitRecovery(lasting)
		}
		if stages := choose.RemainingStages(e.Records()); len(stages) > 0 {
			e.ledger.BeginPass(record.PassRemaining, stages)
			return true
		}
		if added := e.ledger.Filter(func(n *ledger.Node) bool { return n.State == record.NodeAdded }); len(added) > 0 {
			return e.admitNewcomers(added)
		}
		e.facts.cancel(subsetKey)
	}
	return e.closePass()
}

// closePass gives all nodes their final state. Then it begins the rollback or the cleanup, or ends the run.
func (e *Engine) closePass() bool {
	if e.awaitsWrites() || e.awaitsLastStatus() {
		return false
	}
	outcome := cmp.Or(e.ledger.Run.Outcome, record.RunDone)
	finished := e.finishNodes(outcome) && e.endRollback()
	if !finished {
		return false
	}
	e.endPass(outcome)
	switch {
	case choose.RollbackDue(e.view):
		e.beginRollback()
	case choose.CleanupDue(e.view):
		e.beginCleanup(outcome)
	default:
		e.endRun(outcome)
	}
	return true
}

// awaitsLastStatus reports whether the run still waits to hear what it leaves behind.
func (e *Engine) awaitsLastStatus() bool {
	nodes := choose.LastStatusDue(e.view)
	return len(nodes) > 0 && e.facts.ask(FactKey{Purpose: ForLeftBehind}, factsEvery, false, ledger.IDs(nodes)...) == nil
}

func (e *Engine) endPass(outcome record.RunState) {
	e.unlockUnused(e.ledger.DropChosen())
	e.ledger.EndPass(outcome)
	e.resetGroups()
	e.stopAsking()
}

func (e *Engine) endRun(outcome record.RunState) {
	state, err := choose.RunEnd(e.Records(), outcome)
	if state == record.RunDone {
		e.ledger.SetConclusion(choose.Conclusion(e.Records()))
	}
	e.ledger.End(state, choose.WithLeftBehind(e.Records(), err))
	e.stopAsking()
}

// queuePlace is the engine's view of the run's position in the cluster's queue.
type queuePlace struct {
	entered, left bool // whether EnterQueue or LeaveQueue was sent last; both false unless the run is PENDING
	needed        bool // see NeedsPlace
	behind        choose.Queue
}

// NeedsPlace reports whether an approval or a retry has queued the run, and SetPlace has not been called since.
func (e *Engine) NeedsPlace() bool { return e.queue.needed && e.ledger.Run.State == record.RunPending }

// SetPlace adds the run's place in the queue to the last commit. Call it before the commit is stored.
func (e *Engine) SetPlace(commit *record.Commit, place time.Time) {
	e.queue.needed = false
	e.ledger.Enqueue(place)
	e.ledger.Amend(commit)
}

// lastPlace returns a provisional place at the end of the queue, which SetPlace replaces.
func (e *Engine) lastPlace() time.Time {
	e.queue.needed = true
	return e.ledger.Now
}

// updateQueue keeps a PENDING run in the queue. During a freeze the run leaves the queue, so that runs which override the freeze can
// overtake it.
func (e *Engine) updateQueue() {
	pending := e.ledger.Run.State == record.RunPending
	leave := pending && choose.Frozen(e.view)
	enter := pending && !leave
	e.cycle.effects.EnterQueue, e.cycle.effects.LeaveQueue = enter && !e.queue.entered, leave && !e.queue.left
	e.queue.entered, e.queue.left = enter, leave
	if leave {
		e.queue.behind = choose.Queue{}
	}
}

func (e *Engine) onAdmit() {
	if e.ledger.Run.State == record.RunPending && e.queue.entered && !choose.Frozen(e.view) {
		e.queue.behind = choose.Queue{}
		e.ledger.Start()
		if err := e.ledger.Run.Error; err != nil && err.Code == record.CodeRestored {
			e.pauseNow(err)
			e.markMaintenanceUncertain()
		}
	}
}
