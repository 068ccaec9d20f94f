package ledger

import (
	"iter"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// noStage stands in for the current stage when the pass has none left.
var noStage playbook.Stage

// StageSpec returns the current stage as adapted for the current pass. The result is empty if the pass has no stage left.
func (r *Records) StageSpec() *playbook.Stage {
	if r.Run.StageIndex >= len(r.Pass.Stages) {
		return &noStage
	}
	return r.Pass.Stages[r.Run.StageIndex]
}

// Stage returns the record of the current stage, or nil if the pass has none left.
func (r *Records) Stage() *record.RunStage {
	if r.Run.StageIndex >= len(r.Pass.Stages) {
		return nil
	}
	return r.StageRecord(r.StageSpec().Name, r.Pass.Kind, r.Pass.Number)
}

// StageOpen reports whether the current stage has chosen its targets.
func (r *Records) StageOpen() bool {
	st := r.Stage()
	return st != nil && st.State == record.StageRunning
}

// LastStage reports whether the current stage is the last of its pass.
func (r *Records) LastStage() bool { return r.Run.StageIndex == len(r.Pass.Stages)-1 }

// StageRecord returns the record of a stage in a pass, or nil. Passes that foldEnded has merged share one record.
func (r *Records) StageRecord(name string, kind record.PassKind, number int) *record.RunStage {
	if at := r.RecordIndex(name, kind, number); at >= 0 {
		return &r.Run.Stages[at]
	}
	return nil
}

// RecordIndex returns the index of a stage's record in Run.Stages, or -1.
func (r *Records) RecordIndex(name string, kind record.PassKind, number int) int {
	for i := range r.Run.Stages {
		if st := &r.Run.Stages[i]; st.Name == name && st.Pass == kind && st.PassNumber >= number {
			return i
		}
	}
	return -1
}

// SpecIndex returns the index of a stage in the playbook, or -1.
func (r *Records) SpecIndex(name string) int {
	return slices.IndexFunc(r.Spec.Stages, func(s playbook.Stage) bool { return s.Name == name })
}

// SpecOf returns a stage as the playbook defines it.
func (r *Records) SpecOf(name string) *playbook.Stage { return &r.Spec.Stages[r.SpecIndex(name)] }

// StageWait returns the wait of the current stage if it has this reason, or nil.
func (r *Records) StageWait(reason record.WaitReason) *record.Wait {
	if st := r.Stage(); st != nil && st.Waiting != nil && st.Waiting.For == reason {
		return st.Waiting
	}
	return nil
}

// budgetRecords yields the records of a stage that share their failure budget with the current pass. A retry, a rollback and a cleanup
// each begin a new budget.
func (r *Records) budgetRecords(stage string) iter.Seq[*record.RunStage] {
	return func(yield func(*record.RunStage) bool) {
		stages := r.SinceRetry()
		for i := range stages {
			st := &stages[i]
			shares := !st.Pass.AfterOutcome()
			if r.Pass.AfterOutcome() {
				shares = st.Pass == r.Pass.Kind && st.PassNumber == r.Pass.Number
			}
			if shares && st.Name == stage && !yield(st) {
				return
			}
		}
	}
}

// Budget counts the nodes of a stage over all passes that share its max_failures.
type Budget struct {
	Total    int
	Failed   int // the number of FAILED or UNKNOWN nodes
	Allowed  int // the failures that max_failures allows
	Accepted int // the failures that an operator has accepted
	// Harmed is true if one of the failed nodes has come back from its restart with a harm. The next node might do the same, so the stage
	// then allows no failure.
	Harmed bool
}

// Budget returns the failure budget of a stage.
func (r *Records) Budget(stage *playbook.Stage) Budget {
	var b Budget
	for st := range r.budgetRecords(stage.Name) {
		b.Total += st.Total
		b.Failed += st.Counts[record.NodeFailed] + st.Counts[record.NodeUnknown]
		b.Accepted = max(b.Accepted, st.AcceptedFailures)
		for n := range r.harmed {
			entry := n.LastWork()
			b.Harmed = b.Harmed || entry != nil && entry.State == record.NodeStageFailed && entry.Name == st.Name && entry.Pass == st.Pass && entry.PassNumber == st.PassNumber
		}
	}
	if !b.Harmed {
		b.Allowed = stage.MaxFailures.Of(b.Total)
	}
	return b
}

// Picked returns how many nodes are done with the current stage, including those that were done before a retry.
func (r *Records) Picked() int { return r.pickedBefore + r.Stage().Counts[record.NodeDone] }

// RecountPicked counts the nodes that were done with the current stage before this pass.
func (l *nodeWriter) RecountPicked() {
	l.pickedBefore = 0
	if l.Pass.Kind != record.PassRetry || l.StageSpec().Pick == nil {
		return
	}
	for _, n := range l.Nodes {
		if l.Entry(n) == nil && n.DoneWith(l.StageSpec().Name) {
			l.pickedBefore++
		}
	}
}

// changeStage marks the current stage's record for the next commit, and returns the record for the caller to modify.
func (l *runWriter) changeStage() *record.RunStage {
	l.runChanged = true
	return l.Stage()
}

// OpenStage opens the current stage for the target nodes. The map keys gives each target's group. The argument total also counts the
// nodes that fail or miss the stage without entering a batch.
func (l *Ledger) OpenStage(total int, targets []*Node, keys map[*Node]string) {
	st := l.changeStage()
	st.State, st.StartTS, st.Waiting, st.Total = record.StageRunning, new(l.Now), nil, total
	st.Counts = map[record.NodeState]int{}
	if total > 0 {
		st.Counts[record.NodePending] = total
	}
	l.RecountPicked()
	if pick := l.StageSpec().Pick; pick != nil && (l.Pass.Kind == record.PassMain || l.Pass.Kind == record.PassRetry) {
		st.Pick = max(0, pick.Count-l.pickedBefore)
	}
	members := map[string][]*Node{}
	for _, n := range targets {
		members[keys[n]] = append(members[keys[n]], n)
		switch {
		case l.Pass.AfterOutcome():
			l.ReopenNode(n)
		case l.Pass.Kind == record.PassRetry:
			l.continueEntry(n)
		}
		if l.listsTargets() {
			entry := l.EnsureEntry(n)
			entry.Group = keys[n]
			if entry.Role == "" && l.StageSpec().Targets.MentionsRole() {
				entry.Role = n.Fact.Role
			}
		}
	}
	l.makeGroups(members)
	l.AddEvent(record.Event{Type: record.EventStageStarted, Stage: st.Name, Data: l.WithPass(record.Document{"nodes": int64(total)})})
}

// listsTargets reports whether each target gets an entry when the stage opens. A stage that targets all nodes avoids these writes.
func (r *Records) listsTargets() bool {
	stage := r.StageSpec()
	return stage.Targets != nil || stage.Groups != nil || r.Pass.Kind != record.PassMain && r.Pass.Kind != record.PassNewcomers
}

// SetBatchesAhead records how many more batches the current stage expects.
func (l *runWriter) SetBatchesAhead(batches int) { l.changeStage().Batches = l.Stage().Batch + batches }

// SetStageWait records what the current stage waits for.
func (l *runWriter) SetStageWait(wait *record.Wait) { l.replaceWait(&l.Stage().Waiting, wait) }

// DropStageWait clears the wait of the current stage if it has the given reason. The next such wait gets a full timeout.
func (l *runWriter) DropStageWait(reason record.WaitReason) {
	if l.StageWait(reason) != nil {
		l.SetStageWait(nil)
	}
}

// SetStageError records why the current stage cannot continue.
func (l *runWriter) SetStageError(err *record.Error) { l.changeStage().Error = err }

// ApproveStage records the approval of the current stage.
func (l *runWriter) ApproveStage() {
	st := l.changeStage()
	st.Approved, st.Waiting = true, nil
}

// AcceptFailures records that an operator has accepted the failures of the current stage so far.
func (l *runWriter) AcceptFailures() {
	l.changeStage().AcceptedFailures = l.Budget(l.StageSpec()).Failed
}

// RestartLadder restarts the ramp-up of the open stage: the stage returns to its first batch size and first settle time. The failures
// that remain count as accepted.
func (l *runWriter) RestartLadder() {
	for st := range l.budgetRecords(l.StageSpec().Name) {
		st.AcceptedFailures = 0
		for i := range st.Groups {
			st.Groups[i].Acted = 0
		}
	}
	l.AcceptFailures()
	for _, g := range l.Groups {
		l.GroupRecord(g).LadderFrom += l.BatchesBefore(g)
	}
}

// CountUnseenRestart records that a batch has passed although the expected restart was not observed.
func (l *runWriter) CountUnseenRestart() { l.changeStage().Unseen++ }

// RaiseDelay tracks the longest delay between an action and its node going down.
func (l *runWriter) RaiseDelay(delay time.Duration) {
	if delay.Milliseconds() > l.Stage().DelayMS {
		l.changeStage().DelayMS = delay.Milliseconds()
	}
}

// UncountPending updates the open stage's counts to exclude the nodes that were not picked.
func (l *runWriter) UncountPending() {
	st := l.changeStage()
	st.Total -= st.Counts[record.NodePending]
	delete(st.Counts, record.NodePending)
}

// CloseStage ends the current stage and moves on to the next. The stage is FAILED if it has an error, or more failures than max_failures.
func (l *runWriter) CloseStage() {
	st, state := l.changeStage(), record.StageDone
	if b := l.Budget(l.StageSpec()); b.Failed > b.Allowed || st.Error != nil {
		state = record.StageFailed
	}
	if l.StageSpec().Pick != nil {
		st.Batches = st.Batch
	}
	l.endStage(st, state)
	l.Groups, l.byKey = nil, nil
	l.Run.StageIndex++
}

// endStage ends a stage together with its open batches.
func (l *runWriter) endStage(st *record.RunStage, state record.StageState) {
	for i := range st.Groups {
		l.endBatch(st.Name, &st.Groups[i], state)
	}
	st.State, st.Waiting, st.EndTS, st.HeldSince = state, nil, new(l.Now), nil
	l.AddEvent(record.Event{Type: record.EventStageFinished, Stage: st.Name, Data: l.WithPass(record.Document{"state": string(state)})})
}
