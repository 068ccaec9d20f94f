package record

import (
	"maps"
	"slices"
	"time"
)

// Activity describes what a run is doing, in cases where its state alone would mislead.
type Activity string

// The activities.
const (
	ActivityNeedsApproval     Activity = "NEEDS_APPROVAL"     // the run or a stage waits for an approval
	ActivityNeedsConfirmation Activity = "NEEDS_CONFIRMATION" // the run or a stage waits for a confirmation
	ActivityWaiting           Activity = "WAITING"            // the run is held up, so nobody can tell when it will end
	ActivityFailing           Activity = "FAILING"            // the run will end FAILED after its actions in flight and its cleanup
	ActivityHolding           Activity = "HOLDING"            // its hold is granted
	ActivityOverdue           Activity = "OVERDUE"            // its hold is overdue
)

// Progress counts the nodes of a stage or a whole run. All clients display these counts, so that they agree.
type Progress struct {
	// Stage is empty if these are the counts of the whole run.
	Stage  string            `json:"stage,omitempty"`
	Counts map[NodeState]int `json:"counts"`
	Done   int               `json:"done"`
	Left   int               `json:"left"` // includes the nodes in progress
	Total  int               `json:"total"`
}

func newProgress(stage string, counts map[NodeState]int) *Progress {
	p := &Progress{Stage: stage, Counts: map[NodeState]int{}, Done: counts[NodeDone]}
	for state, n := range counts {
		if n > 0 {
			p.Counts[state], p.Total = n, p.Total+n
		}
	}
	p.Left = counts[NodePending] + counts[NodeAdded] + counts[NodeWaiting] + counts[NodeRunning]
	return p
}

// Counted returns the progress of a stage, or nil if it has not begun. A stage with `pick` counts only as many nodes as it needs.
func (st *RunStage) Counted() *Progress {
	if st.StartTS == nil && st.State != StageRunning {
		return nil
	}
	counts := st.Counts
	if st.Pick > 0 && counts[NodePending] > 0 {
		counts = maps.Clone(counts)
		counts[NodePending] = min(counts[NodePending], max(0, st.Pick-counts[NodeDone]-counts[NodeRunning]))
	}
	return newProgress(st.Name, counts)
}

// Counted returns the progress of the open stage, or of the whole run if no stage is open. The stage is preferred because the run
// counts a node as done only after the node's last stage.
func (r *Run) Counted() *Progress {
	if st := r.OpenStage(); st != nil && !r.State.Final() {
		return st.Counted()
	}
	return newProgress("", r.Counts)
}

// Doing returns the run's activity, or "" if its state says enough.
func (r *Run) Doing() Activity { return r.DoingAt(Now()) }

// DoingAt returns the run's activity at the given time. The time matters, because some waits hold the run up only if they last.
func (r *Run) DoingAt(now time.Time) Activity {
	w := r.Waiting
	switch {
	case r.State != RunRunning && r.State != RunPendingApprove:
		return ""
	case r.Outcome == RunFailed:
		return ActivityFailing
	case w.IsConfirmation():
		return ActivityNeedsConfirmation
	case r.State == RunPendingApprove, w != nil && w.For == WaitApproval:
		return ActivityNeedsApproval
	case r.Hold != nil && r.Hold.Overdue != "":
		return ActivityOverdue
	case r.Hold.Is(HoldGranted):
		return ActivityHolding
	case r.Writes.Alarmed(), w != nil && !w.Routine(now) && r.stoppedBy(w):
		return ActivityWaiting
	case r.Campaign != nil && r.Campaign.HeldUpTS != nil:
		return ActivityWaiting
	}
	return ""
}

// HeldUpFrom returns the time from which the run counts as waiting, if its wait lasts. It returns nil if the run makes progress.
func (r *Run) HeldUpFrom() *time.Time {
	switch w := r.Waiting; {
	case w == nil || !r.stoppedBy(w):
		return nil
	case w.Routine(w.Since):
		return new(w.Since.Add(RoutineFor))
	}
	return &r.Waiting.Since
}

// RoutineFor is how long the usual effects of a restart or a hand-over count as progress. After that, the run is shown as waiting.
const RoutineFor = 30 * time.Second

// Routine reports whether a healthy run has this wait too, so that it is no reason to repair or override anything. The receiver may
// be nil.
func (w *Wait) Routine(now time.Time) bool {
	switch {
	case w == nil || w.NeedsPerson() || KeySplit.In(w.Data):
		return false
	case w.For == WaitGate, w.For == WaitStep, w.For == WaitEffect, w.FollowsHandOver(), w.PreparesNeighbour():
		return now.Sub(w.Since) < RoutineFor
	}
	return false
}

// PreparesNeighbour reports whether the wait is for a linked hold that is at work, and that no rule blocks.
func (w *Wait) PreparesNeighbour() bool {
	if w.Cause() != CauseNeighbour {
		return false
	}
	inner := KeyWait.Get(w.Data)
	reason, _ := inner["for"].(string)
	data, _ := inner["data"].(map[string]any)
	return slices.Contains([]WaitReason{"", WaitGate, WaitStep, WaitHold}, WaitReason(reason)) || KeyHandedOver.Get(data)
}

// FollowsHandOver reports whether the wait is for a cluster to settle after the run has moved a primary's role.
func (w *Wait) FollowsHandOver() bool { return w != nil && KeyHandedOver.Get(w.Data) }

// stoppedBy reports whether w blocks the whole run. Some waits are part of normal progress, and some block only one group.
func (r *Run) stoppedBy(w *Wait) bool {
	switch w.For {
	case WaitAgent, WaitStore, WaitLeader, WaitUnsettled, WaitFacts, WaitStep, WaitEffect, WaitRetry:
		return true
	case WaitGate: // without these keys, the nodes are healthy and only have to stay so
		return len(KeyNamed.Get(w.Data)) > 0 || KeyStep.In(w.Data)
	case WaitSleep, WaitAction, WaitTogether:
		return false
	case WaitMaintenance:
		return w.Node != "" // the node is down, or a maintenance step failed on it
	}
	st := r.OpenStage()
	return st == nil || !slices.ContainsFunc(st.Groups, func(g StageGroup) bool {
		return g.State == GroupChecking || g.State == GroupOpen && g.Waiting == nil && !KeyStep.In(w.Data)
	})
}

// PausedForGone returns the node whose disappearance has paused the run, or "".
func (r *Run) PausedForGone() (node string) {
	if (r.State == RunPaused || r.State == RunPausing) && r.Error != nil && r.Error.Code == CodeNodeRemoved {
		node, _ = r.Error.Data["node"].(string)
	}
	return node
}

// HeldUpBy returns what the runs that wait for this one are told about it: WaitPause or WaitApproval, WaitHealth if a person has to
// repair one of its nodes, or "" if it goes on by itself.
func (r *Run) HeldUpBy() WaitReason {
	if r.Waiting.NeedsPerson() {
		return WaitHealth
	}
	return r.NeedsOperator()
}

// agentRestart is how long an agent may be away before somebody has to start it. It is well below the grace period, after which the
// node fails.
const agentRestart = 10 * time.Second

// awaitsDeadAgent reports whether the run has waited for an agent for longer than the agent's restart takes. A wait without a deadline is
// for an agent that has only lost its connection, as at the beginning of a reboot, and gets more time.
func (r *Run) awaitsDeadAgent(now time.Time) bool {
	w := r.Waiting
	if w == nil || r.State.Final() || now.Sub(w.Since) < agentRestart || w.Until == nil && now.Sub(w.Since) < RoutineFor {
		return false
	}
	return w.For == WaitAgent || w.For == WaitNode && w.Cause() == CauseKeyGone || w.For == WaitFacts && KeyStatus.Get(w.Data) == StatusUnreachable
}

// AwaitsPerson reports whether an operator has to make a decision, restore writes, repair a node, start an agent, or check a node whose
// action may still be running.
func (r *Run) AwaitsPerson() bool {
	return slices.Contains([]Activity{ActivityNeedsApproval, ActivityNeedsConfirmation, ActivityOverdue}, r.Doing()) || r.State == RunPaused ||
		r.Campaign != nil && r.Campaign.AttentionTotal > 0 || r.Unsettled+r.Counts[NodeUnknown] > 0 ||
		!r.State.Final() && r.Writes.Alarmed() || r.Waiting.OtherWorkOverdue() || r.Waiting.IsSplit() || r.Waiting.NeedsPerson() || r.awaitsDeadAgent(Now())
}
