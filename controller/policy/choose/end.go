package choose

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// maxDone limits how many completed stages and steps are listed in the explanation of a node's state.
const maxDone = 20

// Ending is the final state that a node gets when its pass ends.
type Ending struct {
	State   record.NodeState
	Cause   *record.Error
	Failure bool // true if Cause is also the node's error
	// Entry is the final state of the node's open entry, or "" if it has none.
	Entry      record.NodeStageState
	EntryCause *record.Error
}

// NodeEnd decides the final state of an unfinished node when its pass ends. The node must have no action in flight.
func (v *View) NodeEnd(n *ledger.Node, outcome record.RunState) Ending {
	if n.BatchEntry() != nil {
		return memberEnd(v.Records, n, outcome)
	}
	stopped := &record.Error{Code: record.CauseRunFailed}
	if outcome == record.RunCancelled {
		stopped = &record.Error{Code: record.CauseRunCancelled}
	}
	var end Ending
	switch before, done := n.BeforeRetry(), outcome == record.RunDone; {
	case done && n.State != record.NodeAdded:
		end.State, end.Cause = v.Untaken(n, nil)
	case done: // the node joined when only the cleanup was left
		end = Ending{State: record.NodeSkipped, Cause: &record.Error{Code: record.CauseJoined, Data: record.Document{"policy": "cleanup"}}}
	case before != nil:
		end = Ending{State: before.State, Cause: before.Cause, Failure: true}
	case n.State == record.NodeWaiting:
		after := ""
		if passed := n.PassedStages(); len(passed) > 0 {
			after = passed[len(passed)-1]
		}
		end = Ending{State: record.NodeIncomplete, Cause: withDone(n, &record.Error{Code: stopped.Code, Data: record.Document{"after": after}})}
	default:
		end = Ending{State: record.NodeNotReached, Cause: stopped}
	}
	if entry := n.LastEntry(); entry != nil && entry.State == record.NodeStagePending {
		end.Entry, end.EntryCause = record.NodeStageNotReached, stopped
	}
	return end
}

// memberEnd decides the final state of a node that is in an open batch when the pass ends.
func memberEnd(r *ledger.Records, n *ledger.Node, outcome record.RunState) Ending {
	end := Ending{State: record.NodeNotReached, Entry: record.NodeStageNotReached, Cause: withDone(n, Position(r, n))}
	switch {
	case n.AwaitsEnd():
		end = Ending{State: record.NodeUnknown, Entry: record.NodeStageUnknown, Cause: n.LastAction().Error, Failure: true}
	case n.LastEntry().FailedAttempts > 0:
		last := n.LastActionOf(n.LastEntry())
		state := StateAfter(last)
		end = Ending{State: state, Entry: record.NodeStageState(state), Cause: last.Error, Failure: true}
	case outcome == record.RunCancelled:
		end.State, end.Entry = record.NodeCancelled, record.NodeStageCancelled
	case n.Worked():
		end.State = record.NodeIncomplete
	}
	end.EntryCause = end.Cause
	return end
}

// StateAfter returns the final state of a node that gets no further attempt after this unsuccessful one.
func StateAfter(attempt *record.Action) record.NodeState {
	if attempt.State == record.ActionUnknown {
		return record.NodeUnknown
	}
	return record.NodeFailed
}

// Position describes how far a node in a batch had progressed when its work was interrupted.
func Position(r *ledger.Records, n *ledger.Node) *record.Error {
	entry := n.LastEntry()
	if step := r.Step(n); step != nil && r.IsCurrent(entry) {
		return &record.Error{Code: record.CauseBeforeStep, Data: record.Document{"stage": entry.Name, "step": step.Name}}
	}
	return &record.Error{Code: record.CauseBeforeHealth, Data: record.Document{"stage": entry.Name}}
}

// withDone adds a node's completed work to err, in place. It lists passed stages by name, and steps of unfinished stages as stage/step.
func withDone(n *ledger.Node, err *record.Error) *record.Error {
	var done []string
	passed := n.PassedStages()
	for i := range n.Actions {
		a := &n.Actions[i]
		name := a.Stage
		if !slices.Contains(passed, a.Stage) {
			name += "/" + a.Step
		}
		if a.State == record.ActionDone && n.Stands(a) && !slices.Contains(done, name) {
			done = append(done, name)
		}
	}
	if len(done) > 0 {
		err.Data["done"] = ledger.ListData(done[max(0, len(done)-maxDone):])
	}
	return err
}

// Untaken returns the final state of a node that has no stage left. If the node missed a stage because its role changed, the cause says so.
// The argument seen may be nil.
func (v *View) Untaken(n *ledger.Node, seen *Facts) (record.NodeState, *record.Error) {
	switch entry, excluded := n.LastWork(), whyExcluded(v, n, seen); {
	case omissionReason(excluded).Undone(): // whatever else the node has passed, such as a download
		return record.NodeSkipped, excluded
	case entry != nil && entry.Cause != nil && entry.Cause.Code == record.CauseRoleChanged:
		return record.NodeSkipped, entry.Cause
	case n.State != record.NodePending:
		return record.NodeDone, excluded
	case excluded != nil:
		return record.NodeSkipped, excluded
	case omissionReason(n.LastCause()).Code == record.CauseNeededLater:
		return record.NodeSkipped, n.LastCause()
	case n.Remains():
		return record.NodeSkipped, RoleChanged(n.MeantFor, n)
	}
	return record.NodeSkipped, WhyUntouched(v.Records, n)
}

// WhyUntouched returns why a completed run did nothing on a node. A stage picked other nodes, the node was gone until its stage had
// ended, or no stage targeted the node.
func WhyUntouched(r *ledger.Records, n *ledger.Node) *record.Error {
	for _, change := range slices.Backward(n.History) {
		if change.Cause != nil && change.Cause.Code == record.CauseNotPicked {
			return change.Cause
		}
	}
	if entry := n.LastEntry(); entry != nil && omissionReason(entry.Cause).Code == record.CauseRemoved {
		return entry.Cause
	}
	// A stage without `targets` does not record which nodes it did not pick, so derive the cause from the playbook.
	for i := range r.Spec.Stages {
		if stage := &r.Spec.Stages[i]; stage.Pick != nil && stage.Targets == nil && !n.Newcomer {
			return NotPicked(stage.Name)
		}
	}
	return &record.Error{Code: record.CauseNoStage}
}

// GraceEnd returns the deadline for a node's missing etcd key to reappear, or nil if there is no deadline. A node in an open batch
// has no deadline unless MayBeLost is true.
func GraceEnd(v *View, n *ledger.Node) *time.Time {
	if n.GoneTS == nil || n.Removed() || v.Ended() || !v.Begun() || n.BatchEntry() != nil && !MayBeLost(v.Records, n) {
		return nil
	}
	if v.HoldOn(n) != nil || NeedsNoAgent(v.Records, n) { // a held node may be gone for as long as its holder needs
		return nil
	}
	if MayBeLost(v.Records, n) {
		return new(n.GoneTS.Add(max(v.Grace, lostAfter(v.Records, n))))
	}
	return new(n.GoneTS.Add(v.Grace))
}

// defaultLostAfter is how long the agent of an action may be silent, unless its step says otherwise.
const defaultLostAfter = 5 * time.Minute

// lostAfter returns how long a node's agent may be silent during the current step. It returns 0 if only the step's timeout applies.
// That is the default for reboots.
func lostAfter(r *ledger.Records, n *ledger.Node) time.Duration {
	if step := r.Step(n); step.LostAfter > 0 || endsAgent(step) {
		return step.LostAfter
	}
	return defaultLostAfter
}

// SilenceEnd returns the time at which the run gives up on the silent agent of a node in a batch. It is nil if the agent answers, or
// if lostAfter is 0.
func SilenceEnd(v *View, n *ledger.Node) *time.Time {
	silence, silent := v.Silent[n]
	if !silent || n.Switched() || !n.Acts() && n.LastEntry().State != record.NodeStageSettling || lostAfter(v.Records, n) == 0 {
		return nil
	}
	return new(silence.Since.Add(lostAfter(v.Records, n)))
}

// MayBeLost reports whether the node has an action in flight whose result would be lost if the machine has died.
// It is false for a step that is expected to stop the agent, because such a step gets its whole timeout.
func MayBeLost(r *ledger.Records, n *ledger.Node) bool {
	entry := n.BatchEntry()
	return entry != nil && n.Acts() && !n.Switched() && r.IsCurrent(entry) && !endsAgent(r.Step(n))
}

// endsAgent reports whether a step is expected to stop the agent.
func endsAgent(step *playbook.Step) bool {
	return step.Reboots() || step.OnUnknown == playbook.UnknownHealth
}

// RollbackDue reports whether the run has to be rolled back before it ends.
func RollbackDue(v *View) bool { return rollbackPending(v.Records) && !v.Unstorable }

func rollbackPending(r *ledger.Records) bool {
	return r.Run.Rollback != nil && r.Run.Rollback.State == record.RollbackPending && r.Run.Outcome == record.RunFailed
}

// CleanupDue reports whether the `always` stages have to run before the run ends. They are skipped if no stage has begun since the last cleanup.
func CleanupDue(v *View) bool {
	always := slices.ContainsFunc(v.Spec.Stages, func(s playbook.Stage) bool { return s.Always })
	if !always || v.Run.StartTS == nil || v.Unstorable || v.Pass.Kind == record.PassCleanup {
		return false
	}
	return v.Pass.Kind != record.PassRetry || slices.ContainsFunc(v.SinceRetry(), func(st record.RunStage) bool { return st.StartTS != nil })
}

// RunEnd returns the final state and the error of a run whose nodes have all ended. A run that completed all stages still fails in two
// cases: a node failed and `pick` did not replace it, or a retry or resolve command left nodes unfinished.
func RunEnd(r *ledger.Records, outcome record.RunState) (record.RunState, *record.Error) {
	var failed []*ledger.Node
	if anyFailed(r) {
		full := fullPicks(r)
		failed = r.Filter(func(n *ledger.Node) bool { return n.Failed() && !n.FailedOnlyIn(full) })
	}
	switch left := nodesLeft(r); {
	case r.MaintenanceIs(record.MaintenanceLeftOn):
		return record.RunFailed, leftOnError(r)
	case outcome == record.RunCancelled:
		return outcome, r.Run.Error
	case outcome == record.RunFailed || len(failed) > 0:
		data := record.Document{"failed": int64(len(failed)), "nodes": int64(len(r.Nodes)), "named": NameFailed(failed)}
		return record.RunFailed, cmp.Or(r.Run.Error, &record.Error{Code: record.CodeNodesFailed, Data: data})
	case left > 0:
		return record.RunFailed, &record.Error{Code: record.CodeNodesLeft, Data: record.Document{"nodes": int64(left)}}
	}
	return record.RunDone, nil
}

// leftOnError returns the error of a run that could not turn maintenance off. This error takes precedence, and wraps any earlier error.
func leftOnError(r *ledger.Records) *record.Error {
	before := cmp.Or(r.Run.Error, r.Maintenance().Error)
	if before.Code == record.CodeMaintenanceLeftOn {
		return before
	}
	data := record.Document{"before": ledger.ErrorData(before)}
	maps.Copy(data, r.Maintenance().Error.Data)
	return &record.Error{Code: record.CodeMaintenanceLeftOn, Data: data}
}

func anyFailed(r *ledger.Records) bool {
	return r.Run.Counts[record.NodeFailed]+r.Run.Counts[record.NodeUnknown] > 0
}

func nodesLeft(r *ledger.Records) int {
	counts := r.Run.Counts
	return counts[record.NodeNotReached] + counts[record.NodeIncomplete] + counts[record.NodeCancelled] +
		counts[record.NodeRolledBack] + counts[record.NodeRollbackFailed]
}
