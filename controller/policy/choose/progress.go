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
	Rest    RunMove = iota // nothing, until an input comes
	PutBack                // take the nodes of a retry out of their final states
	AwaitRunApproval
	TimeOut     // spec.timeout is over
	StopNow     // a pause or cancel has waited for stages that run together
	Pause       // no action is in flight any more
	WorkOnStage // see Stage
	LeavePass   // the outcome is decided, and no action is in flight
)

// Run returns the next move of a run. The first case that applies wins.
func Run(r *ledger.Records) RunMove {
	pausing := r.Run.State == record.RunPausing && !r.Run.AfterTogether
	switch {
	case len(r.Run.PutBack) > 0: // first, because everything below counts failed nodes
		return PutBack
	case r.Run.State == record.RunPendingApprove:
		return AwaitRunApproval
	case r.Due(r.Deadline(r.RunStopwatch())): // what stops the run comes before what could start work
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
	OpenStage    // see Targets
	OnFailure    // do what on_failure says
	FailStage    // whatever on_failure says
	ClosePick    // enough nodes are done
	WorkOnGroups // see Turn and Batch
)

// Stage returns the next move of the current stage, with the error for OnFailure and FailStage. Locking is true while a group waits for
// the answer to a lock request.
//
// The first case that applies wins, and the order matters. OnFailure comes before FailStage, so that a pause or a rollback is not skipped.
// Both come before ClosePick and WorkOnGroups, so that a stage which has failed neither ends well nor opens a batch.
// A new reason to fail also belongs in OverBudget, which holds steps and lock answers until the move is made.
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
	}
	return WorkOnGroups, nil
}

// approved reports whether the current stage may open. An approval holds for all passes.
func approved(r *ledger.Records) bool {
	stage := r.StageSpec()
	return stage.Approval == nil || slices.ContainsFunc(r.Run.Stages, func(st record.RunStage) bool { return st.Name == stage.Name && st.Approved })
}

// MayStart reports whether a step may start now.
func MayStart(r *ledger.Records) bool { return MayWork(r) && maintenanceAllows(r) }

// MayWork is MayStart without regard to maintenance.
func MayWork(r *ledger.Records) bool { return r.MayAct() && !OverBudget(r) }

// OverBudget reports whether the open stage must not start anything more. In a cleanup it is false: there the open batch does all its steps.
func OverBudget(r *ledger.Records) bool {
	return r.StageOpen() && !r.Pass.AfterOutcome() && tooManyFailed(r, r.StageSpec())
}

// tooManyFailed reports whether more nodes have failed in a stage than it allows, and than an operator has accepted.
func tooManyFailed(r *ledger.Records, stage *playbook.Stage) bool {
	if stage.OnFailure == playbook.FailureContinue {
		return false
	}
	b := r.Budget(stage)
	return b.Failed > max(b.Allowed, b.Accepted)
}

// BudgetError returns the error of a stage with too many failures, or nil if it is within its budget.
func BudgetError(r *ledger.Records, stage *playbook.Stage) *record.Error {
	if !tooManyFailed(r, stage) {
		return nil
	}
	b, data := r.Budget(stage), stageFailures(r, stage.Name)
	data["nodes"], data["max_failures"] = int64(b.Total), int64(b.Allowed)
	return &record.Error{Code: record.CodeMaxFailures, Data: data}
}

// Recounted returns an error of too many failures in the current stage, with the nodes that have failed since. It returns nil for other
// errors, and if none has.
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

// AnyPending reports whether a batch of the open stage may still take a node.
func AnyPending(r *ledger.Records) bool {
	return !pickedAll(r) && slices.ContainsFunc(r.Groups, func(g *ledger.Group) bool { return len(r.Pending(g)) > 0 })
}

// LeftToPick returns how many nodes the open stage needs besides those that are done or in a batch. Without pick, it has no bound.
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

// mostPicked returns how many nodes can be done with the open stage if no more fail.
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

// NotPicked returns the cause for a node that a stage did not need.
func NotPicked(stage string) *record.Error {
	return &record.Error{Code: record.CauseNotPicked, Data: record.Document{"stage": stage}}
}

// fullPicks returns the stages that ended DONE with all the nodes they wanted. Other nodes have replaced those that failed there.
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

// endedDone reports whether a stage ended DONE in its last retry or, without one, in the main pass.
func endedDone(r *ledger.Records, stage string) bool {
	for _, st := range slices.Backward(r.Run.Stages) {
		if st.Name == stage && (st.Pass == record.PassMain || st.Pass == record.PassRetry) {
			return st.State == record.StageDone
		}
	}
	return false
}
