package ledger

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Step returns the current step of a node in an open batch, or nil if the node has passed all steps.
func (r *Records) Step(n *Node) *playbook.Step {
	if steps, at := r.StageSpec().Steps, n.LastEntry().Step; at < len(steps) {
		return &steps[at]
	}
	return nil
}

// StepToRetry returns the step at which a retry continues. This is the step where the node stopped, or the next step if the action turned
// out to be DONE. If `always` steps have run since, the node starts over, because they have undone what earlier steps prepared.
func (r *Records) StepToRetry(n *Node, entry *record.NodeStage) int {
	steps := r.StageSpec().Steps
	if entry.Interrupted != nil {
		return 0
	}
	if entry.Step >= len(steps) {
		return len(steps)
	}
	if a := n.LastActionOf(entry); a != nil && a.State == record.ActionDone && a.Step == steps[entry.Step].Name {
		return entry.Step + 1
	}
	return entry.Step
}

// CountAttempt counts a failed attempt of the node's step. Attempts that the agent never started are counted separately.
func (l *nodeWriter) CountAttempt(n *Node, neverStarted bool) {
	entry := n.LastEntry()
	entry.HealthyTS = nil
	if neverStarted {
		entry.NeverStarted++
	} else {
		entry.FailedAttempts++
	}
	l.mark(n)
}

// CountPostponed records that the agent has postponed the node's step.
func (l *nodeWriter) CountPostponed(n *Node) {
	n.LastEntry().Postponed++
	l.mark(n)
}

// NoteBefore saves the baseline for wait_for. The baseline is stored with the node's next change, at the latest with its action.
func (l *nodeWriter) NoteBefore(n *Node, before record.Document) { n.LastEntry().Before = before }

// ConfirmAction marks an ended action as DONE, because its effect has been observed.
func (l *nodeWriter) ConfirmAction(n *Node, a *record.Action) {
	a.State, a.Error = record.ActionDone, nil
	l.mark(n)
	l.addResult(n, a)
}

// PassStep moves a node in an open batch to its next step.
func (l *Ledger) PassStep(n *Node) { l.SkipTo(n, n.LastEntry().Step+1) }

// SkipTo moves a node in an open batch to the given step.
func (l *Ledger) SkipTo(n *Node, step int) {
	entry := n.LastEntry()
	entry.Step, entry.HealthyTS, entry.Before = step, nil, nil
	entry.FailedAttempts, entry.NeverStarted, entry.Postponed = 0, 0, 0
	l.SetEntry(n, entry, record.NodeStageReady, nil)
}

// AcceptEntry records that an operator has resolved a failed entry, and moves the entry to the given step. The node has passed the
// stage if no step is left.
func (l *Ledger) AcceptEntry(n *Node, entry *record.NodeStage, step int, cause *record.Error) {
	state := record.NodeStageDone
	if step < len(l.SpecOf(entry.Name).Steps) {
		state = record.NodeStageNotReached
	}
	entry.Step, entry.FailedAttempts, entry.Interrupted, entry.Well = step, 0, nil, false
	if st := l.StageRecord(entry.Name, entry.Pass, entry.PassNumber); st != nil {
		st.Resolved++
	}
	l.SetEntry(n, entry, state, cause)
}

// AlwaysLeft returns the names of the `always` steps that a node still needs, starting at the given index. If the node has already
// tried its `always` steps, these are the steps that did not succeed. The result is empty if no action has run in the entry. It is
// also empty for rollbacks and cleanups, because no retry continues them.
func (r *Records) AlwaysLeft(n *Node, entry *record.NodeStage, from int) []string {
	if entry.Pass.AfterOutcome() || n.LastActionOf(entry) == nil {
		return nil
	}
	var names []string
	steps := r.SpecOf(entry.Name).Steps
	for _, step := range steps[min(from, len(steps)):] {
		if !step.Always {
			continue
		}
		left := entry.Interrupted == nil
		for i := range n.Actions {
			if a := &n.Actions[i]; a.Step == step.Name && BelongsTo(a, entry) {
				left = a.State != record.ActionDone
			}
		}
		if left {
			names = append(names, step.Name)
		}
	}
	return names
}

// Unwinding reports whether a node in a batch was interrupted, and now runs only its `always` steps.
func (n *Node) Unwinding() bool {
	entry := n.BatchEntry()
	return entry != nil && entry.Interrupted != nil && !entry.Interrupted.Done
}

// AnyUnwinding reports whether any node was interrupted and now runs only its `always` steps.
func (r *Records) AnyUnwinding() bool { return slices.ContainsFunc(r.Members(), (*Node).Unwinding) }

// Interrupt records that a node stopped at its current step, so that only its `always` steps remain. Later calls change neither the
// recorded step nor the first error.
func (l *nodeWriter) Interrupt(n *Node, state record.NodeState, err *record.Error) {
	entry := n.LastEntry()
	stop := *cmp.Or(entry.Interrupted, &record.Interruption{Step: entry.Step})
	if stop.Error == nil {
		stop.State, stop.Error = state, err
	}
	entry.Interrupted = &stop
	l.mark(n)
}

// EndUnwinding puts a node back at the step where it was interrupted. If the argument passed is true, the node moves past the last
// step instead.
func (l *Ledger) EndUnwinding(n *Node, passed bool) {
	entry := n.LastEntry()
	stop := *entry.Interrupted
	stop.Done, entry.Interrupted = true, &stop
	if passed {
		stop.Step, entry.Interrupted = len(l.StageSpec().Steps), nil
	}
	l.SkipTo(n, stop.Step)
}
