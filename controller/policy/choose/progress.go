package choose

import (
	"maps"
	"math"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// RunMove is what comes next for a run as a whole.
type RunMove int

// The moves of a run.
const (
	Rest    RunMove = iota // do nothing until the next input
	PutBack                // requeue the nodes that a retry has selected
	AwaitRunApproval
	TimeOut     // spec.timeout has expired
	StopNow     // the `together` stages have ended, so apply the deferred pause or cancel
	Pause       // become PAUSED, because no action is in flight any more
	WorkOnStage // see Stage
	LeavePass   // the outcome is decided, and no action is in flight
)

// Run returns the next move of a run. The first case that applies wins.
func Run(r *ledger.Records) RunMove {
	pausing := r.Run.State == record.RunPausing && !r.Run.AfterTogether
	switch {
	case len(r.Run.PutBack) > 0:
		// This case must come first, because the cases below count the failed nodes.
		return PutBack
	case r.Run.State == record.RunPendingApprove:
		return AwaitRunApproval
	case r.Due(r.Deadline(r.RunStopwatch())): // check the reasons to stop before anything can start work
		return TimeOut
	case r.Run.AfterTogether && r.Together() == nil && !(r.Run.State == record.RunPausing && FinishesBatch(r)):
		return StopNow
	case pausing && r.ActionsInFlight == 0 && !r.AnyUnwinding() && !r.InMaintenance():
		return Pause
	case !r.Progresses():
		return Rest
	case !r.Ending():
		return WorkOnStage
	case r.ActionsInFlight == 0 && !r.AnyUnwinding():
		return LeavePass
	}
	return Rest
}

// StageMove is what comes next for the current stage.
type StageMove int

// The moves of a stage.
const (
	NextPass StageMove = iota // the pass has no stage left
	AwaitStageApproval
	OpenStage     // see Targets
	OnFailure     // apply on_failure
	FailStage     // fail the stage, regardless of on_failure
	ClosePick     // enough nodes are done
	PauseForRules // the run began under earlier rules, and is between two batches
	WorkOnGroups  // see Turn and Batch
)

// Stage returns the next move of the current stage, with the error for OnFailure and FailStage. The argument locking is true while a
// group waits for the answer to a lock request.
//
// The first case that applies wins, and the order matters. OnFailure comes before FailStage, so that a pause or a rollback is not skipped.
// Both come before ClosePick and WorkOnGroups, so that a failed stage neither succeeds nor opens a batch.
// If you add a reason to fail, add it to OverBudget too. OverBudget blocks new steps and batches until the engine has made the move.
func Stage(r *ledger.Records, locking bool) (StageMove, *record.Error) {
	switch {
	case r.Stage() == nil:
		return NextPass, nil
	case !r.StageOpen() && !approved(r):
		return AwaitStageApproval, nil
	case !r.StageOpen():
		return OpenStage, nil
	case OverBudget(r), r.Pass.Kind == record.PassCleanup && r.Stage().Error == nil && tooManyFailed(r, r.StageSpec()):
		return OnFailure, BudgetError(r, r.StageSpec())
	case picksTooFew(r):
		return FailStage, pickError(r)
	case pickedAll(r) && !r.BatchOpen() && !locking:
		return ClosePick, nil
	case pausesForRules(r) && AnyPending(r) && !r.BatchOpen():
		return PauseForRules, nil
	}
	return WorkOnGroups, nil
}

// pausesForRules reports whether the run has to pause before its next batch, because it began under earlier rules.
func pausesForRules(r *ledger.Records) bool { return r.OwesPause() && beginsNewWork(r) }

// beginsNewWork reports whether the run can stop before its next batch and leave no node half done. That is false in a rollback, in a
// cleanup, amid stages that run together, and if the node is out of service already.
func beginsNewWork(r *ledger.Records) bool {
	return !r.Pass.AfterOutcome() && !r.StageSpec().Always && !amidTogether(r) && !TraitsOf(r).IgnoresAllRules
}

// amidTogether reports whether the run has opened a batch of stages that run together, and has not finished those stages.
func amidTogether(r *ledger.Records) bool {
	return r.Stage() != nil && r.Together() != nil && (r.LaterTogether() || r.Stage().Batch > 0)
}

// approved reports whether the current stage may open. An approval is valid for all passes.
func approved(r *ledger.Records) bool {
	stage := r.StageSpec()
	return stage.Approval == nil || slices.ContainsFunc(r.Run.Stages, func(st record.RunStage) bool { return st.Name == stage.Name && st.Approved })
}

// MayStart reports whether a step may start now.
func MayStart(r *ledger.Records) bool { return MayWork(r) && maintenanceAllows(r) }

// MayWork reports whether the state of the run and the failure budget let a step start. Unlike MayStart, it ignores maintenance.
func MayWork(r *ledger.Records) bool { return r.MayAct() && !OverBudget(r) }

// OverBudget reports whether the open stage has too many failures to start anything more. It is always false in a cleanup, so that the
// open batch finishes its steps.
func OverBudget(r *ledger.Records) bool {
	return r.StageOpen() && !r.Pass.AfterOutcome() && tooManyFailed(r, r.StageSpec())
}

// tooManyFailed reports whether the failures of a stage exceed both max_failures and the number that an operator has accepted.
func tooManyFailed(r *ledger.Records, stage *playbook.Stage) bool {
	b := r.Budget(stage)
	return (stage.OnFailure != playbook.FailureContinue || b.Harmed && !r.Pass.AfterOutcome()) && b.Failed > max(b.Allowed, b.Accepted)
}

// BudgetError returns the error of a stage with too many failures, or nil if it is within its budget.
func BudgetError(r *ledger.Records, stage *playbook.Stage) *record.Error {
	if !tooManyFailed(r, stage) {
		return nil
	}
	b, data := r.Budget(stage), stageFailures(r, stage.Name)
	data["nodes"], data["max_failures"] = int64(b.Total), int64(b.Allowed)
	if b.Harmed && (stage.OnFailure == playbook.FailureContinue || stage.MaxFailures.Of(b.Total) > 0) {
		data["harmed"] = true
	}
	return &record.Error{Code: record.CodeMaxFailures, Data: data}
}

// Recounted updates a max_failures error of the current stage with the nodes that have failed since. It returns a copy, or nil if err is
// a different error or no more nodes have failed.
func Recounted(r *ledger.Records, err *record.Error) *record.Error {
	if err == nil || err.Code != record.CodeMaxFailures || r.Stage() == nil || err.Data["stage"] != r.StageSpec().Name {
		return nil
	}
	failures := stageFailures(r, r.StageSpec().Name)
	if before, _ := err.Data["failed"].(int64); failures["failed"].(int64) <= before {
		return nil
	}
	data := maps.Clone(err.Data)
	maps.Copy(data, failures)
	return &record.Error{Code: err.Code, Data: data}
}

// stageFailures describes the failed nodes that took part in a stage.
func stageFailures(r *ledger.Records, stage string) record.Document {
	tookPart := func(entry record.NodeStage) bool {
		return entry.Name == stage && entry.State != record.NodeStageNotReached
	}
	failed := r.Filter(func(n *ledger.Node) bool { return n.Failed() && slices.ContainsFunc(n.Stages, tookPart) })
	return record.Document{"stage": stage, "failed": int64(len(failed)), "named": NameFailed(failed)}
}

// NameFailed names the first few nodes with their errors.
func NameFailed(nodes []*ledger.Node) []any {
	named := []any{}
	for _, n := range nodes[:min(len(nodes), MaxNamed)] {
		item := map[string]any{"node": n.ID()}
		if n.Error != nil {
			item["error"] = ledger.ErrorData(n.Error)
		}
		named = append(named, item)
	}
	return named
}

// AnyPending reports whether any node of the open stage is still waiting for a batch.
func AnyPending(r *ledger.Records) bool {
	return !pickedAll(r) && slices.ContainsFunc(r.Groups, func(g *ledger.Group) bool { return len(r.Pending(g)) > 0 })
}

// LeftToPick returns how many more nodes `pick` needs, not counting nodes that are done or in a batch. Without `pick` it returns MaxInt.
func LeftToPick(r *ledger.Records) int {
	pick := r.StageSpec().Pick
	if pick == nil {
		return math.MaxInt
	}
	return pick.Count - r.Picked() - r.Stage().Counts[record.NodeRunning]
}

func pickedAll(r *ledger.Records) bool {
	pick := r.StageSpec().Pick
	return pick != nil && r.Picked() >= pick.Count
}

// mostPicked returns how many nodes can complete the open stage if no more nodes fail.
func mostPicked(r *ledger.Records) int {
	return r.Picked() + r.Stage().Counts[record.NodeRunning] + r.Stage().Counts[record.NodePending]
}

func picksTooFew(r *ledger.Records) bool {
	pick := r.StageSpec().Pick
	return pick != nil && r.Stage().Total > 0 && mostPicked(r) < pick.AtLeast
}

func pickError(r *ledger.Records) *record.Error {
	data := stageFailures(r, r.StageSpec().Name)
	data["nodes"], data["picked"], data["at_least"] = int64(r.Stage().Total), int64(mostPicked(r)), int64(r.StageSpec().Pick.AtLeast)
	return &record.Error{Code: record.CodePickTooFew, Data: data}
}

// NotPicked returns the reason to record for a node that a stage did not pick.
func NotPicked(stage string) *record.Error {
	return &record.Error{Code: record.CauseNotPicked, Data: record.Document{"stage": stage}}
}

// fullPicks returns the `pick` stages that ended DONE with their full count of nodes. Any node that failed in such a stage was replaced.
func fullPicks(r *ledger.Records) []string {
	var full []string
	for i := range r.Spec.Stages {
		stage := &r.Spec.Stages[i]
		if stage.Pick != nil && endedDone(r, stage.Name) && len(r.Filter(func(n *ledger.Node) bool { return n.DoneWith(stage.Name) })) >= stage.Pick.Count {
			full = append(full, stage.Name)
		}
	}
	return full
}

// endedDone reports whether a stage ended DONE in its latest retry, or in the main pass if it was never retried.
func endedDone(r *ledger.Records, stage string) bool {
	for _, st := range slices.Backward(r.Run.Stages) {
		if st.Name == stage && (st.Pass == record.PassMain || st.Pass == record.PassRetry) {
			return st.State == record.StageDone
		}
	}
	return false
}
