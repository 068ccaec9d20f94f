package policy

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Two passes can follow the outcome of a run. The rollback undoes stages on the nodes that they touched, the last stage first.
// The cleanup runs the `always` stages. Both passes reopen nodes that have ended, stage by stage.

// scheduleRollback records that the open stage has to be rolled back. That begins once no action is in flight.
func (e *stager) scheduleRollback() {
	e.ledger.SetRollback(record.RunRollback{State: record.RollbackPending, Number: e.ledger.Passes(record.PassRollback) + 1, Stage: e.ledger.StageSpec().Name})
}

// cancelRollback drops a rollback that has not begun.
func (e *stager) cancelRollback() {
	if choose.RollbackDue(e.view) {
		rollback := *e.ledger.Run.Rollback
		rollback.State = record.RollbackCancelled
		e.ledger.SetRollback(rollback)
	}
}

// beginRollback begins to undo the stage that failed or, with rollback_run, all stages.
func (e *stager) beginRollback() {
	rollback, touched := *e.ledger.Run.Rollback, map[*ledger.Node]bool{}
	wholeRun := e.ledger.SpecOf(rollback.Stage).OnFailure != playbook.FailureRollback
	for _, stage := range slices.Backward(e.ledger.Spec.Stages) {
		failed := stage.Name == rollback.Stage
		if len(stage.Rollback) == 0 || !failed && !wholeRun {
			continue
		}
		nodes := e.ledger.Filter(func(n *ledger.Node) bool { return n.TouchedBy(stage.Name) })
		for _, n := range nodes {
			touched[n] = true
		}
		if failed || len(nodes) > 0 {
			rollback.Stages = append(rollback.Stages, stage.Name)
		}
	}
	rollback.State = record.RollbackRunning
	e.ledger.SetRollback(rollback)
	e.ledger.SetState(record.RunRollingBack)
	e.ledger.BeginPass(record.PassRollback, rollback.Stages)
	e.ledger.AddEvent(record.Event{Type: record.EventRunRollingBack, Stage: rollback.Stage,
		Data: record.Document{"stages": ledger.ListData(rollback.Stages), "nodes": int64(len(touched))}})
}

// toRollBack returns the nodes on which a stage still has to be undone. It omits nodes on which this rollback has already failed.
func (e *stager) toRollBack(stage string) []*ledger.Node {
	failed := func(entry record.NodeStage) bool {
		return entry.Pass == record.PassRollback && entry.PassNumber == e.ledger.Pass.Number &&
			entry.State != record.NodeStageDone && entry.State != record.NodeStagePending && !entry.State.InBatch()
	}
	return e.ledger.Filter(func(n *ledger.Node) bool { return n.TouchedBy(stage) && !slices.ContainsFunc(n.Stages, failed) })
}

// openRollback opens a stage of the rollback. It fails at once on nodes that are removed or may still run an action.
func (e *stager) openRollback() {
	stage := e.ledger.StageSpec().Name
	targets := e.toRollBack(stage)
	e.ledger.OpenStage(len(targets), targets, nil)
	e.resetGroups()
	e.ledger.SetBatchesAhead(choose.RollbackBatches(e.Records(), targets))
	for _, n := range targets {
		if n.Unsettled() {
			e.failNode(n, &record.Error{Code: record.CodeUnsettled, Data: record.Document{"run": e.ledger.Run.ID, "node": n.ID(), "stage": stage}})
		} else if n.Removed() {
			e.failNode(n, &record.Error{Code: record.CauseRemoved})
		}
	}
}

// stagesLeft returns the remaining stages of the pass. Pass skip = 0 to include the current stage, and skip = 1 to start after it.
func (e *core) stagesLeft(skip int) []*playbook.Stage {
	return e.ledger.Pass.Stages[min(e.ledger.Run.StageIndex+skip, len(e.ledger.Pass.Stages)):]
}

// rolledBack finishes a rollback stage for a node. The node becomes ROLLBACK_FAILED at the first error, or ROLLED_BACK after its last stage.
func (e *core) rolledBack(n *ledger.Node, err *record.Error) {
	rollback := *e.ledger.Run.Rollback
	switch {
	case err != nil:
		rollback.Failed++
		e.ledger.ReplaceEnd(n, record.NodeRollbackFailed, &record.Error{Code: record.CodeRollbackFailed,
			Data: record.Document{"stage": e.ledger.StageSpec().Name, "error": ledger.ErrorData(err)}})
	case slices.ContainsFunc(e.stagesLeft(1), func(s *playbook.Stage) bool { return n.TouchedBy(s.Name) }):
		e.awaitNextStage(n)
	default:
		rollback.RolledBack++
		e.ledger.ReplaceEnd(n, record.NodeRolledBack, nil)
	}
	e.ledger.SetRollback(rollback)
}

// endRollback records the result of a running rollback. Nodes that the rollback did not reach count as failed.
// It returns false if the commit fills up before it is done.
func (e *stager) endRollback() bool {
	if e.ledger.Pass.Kind != record.PassRollback || e.ledger.Run.Rollback.State != record.RollbackRunning {
		return true
	}
	failed := func(n *ledger.Node) bool { return n.State == record.NodeRollbackFailed }
	for _, stage := range e.stagesLeft(0) {
		for _, n := range slices.DeleteFunc(e.toRollBack(stage.Name), failed) {
			if e.yield() {
				return false
			}
			e.rolledBack(n, e.whyStopped())
		}
	}
	rollback := *e.ledger.Run.Rollback
	switch {
	case e.ledger.Run.Kill:
		rollback.State = record.RollbackCancelled
	case rollback.Failed > 0:
		rollback.State = record.RollbackFailed
	default:
		rollback.State = record.RollbackDone
	}
	e.ledger.SetRollback(rollback)
	kind, data := record.EventRunRolledBack, record.Document{"state": string(rollback.State), "rolled_back": int64(rollback.RolledBack)}
	if rollback.State != record.RollbackDone {
		kind, data["failed"], data["named"] = record.EventRunRollbackFailed, int64(rollback.Failed), choose.NameFailed(e.ledger.Filter(failed))
	}
	e.ledger.AddEvent(record.Event{Type: kind, Stage: rollback.Stage, Data: data})
	return true
}

// whyStopped returns why a rollback or a cleanup did not go on.
func (e *core) whyStopped() *record.Error {
	if e.ledger.Run.Error != nil && e.ledger.Run.Outcome == record.RunCancelled {
		return e.ledger.Run.Error
	}
	return &record.Error{Code: record.CauseRunFailed}
}

func (e *stager) beginCleanup(outcome record.RunState) {
	e.ledger.SetOutcome(choose.RunEnd(e.Records(), outcome))
	if e.ledger.Run.State == record.RunRollingBack {
		e.ledger.SetState(record.RunRunning)
	}
	e.ledger.BeginPass(record.PassCleanup, nil)
}

// failCleanup fails the run during a cleanup stage. The stage finishes its open batches and opens no more. Later cleanup stages still run.
func (e *stager) failCleanup(err *record.Error) {
	if e.ledger.Run.Outcome == record.RunDone {
		e.ledger.SetOutcome(record.RunFailed, err)
	}
	for _, n := range e.ledger.Nodes {
		if entry := e.ledger.Entry(n); entry != nil && entry.State == record.NodeStagePending && n.Reopened() {
			e.skipReopened(n, record.NodeStageNotReached, err)
		}
	}
	for _, g := range e.batches.groups {
		e.facts.cancel(e.stageKey(ForSelection, g))
	}
	if !e.ledger.StageOpen() {
		e.closeStage()
	}
}
