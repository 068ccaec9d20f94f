package ledger

import (
	"reflect"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// A run stops in two phases. First, a failure or a cancel sets the outcome, or a pause makes the run PAUSING. From then on no step starts.
// Second, once no action is in flight, the run ends or becomes PAUSED. It does not wait for the remaining steps of the batch.

// Begun reports whether the run has left the queue of its cluster.
func (r *Records) Begun() bool {
	return r.Run.State != record.RunPending && r.Run.State != record.RunPendingApprove
}

// Ended reports whether the run is in a final state.
func (r *Records) Ended() bool { return r.Run.State.Final() }

// Ending reports whether nothing more starts in this pass. Only a kill stops a rollback or a cleanup.
func (r *Records) Ending() bool { return r.Run.Outcome != "" && (!r.Pass.AfterOutcome() || r.Run.Kill) }

// Running reports whether the run is RUNNING and has no outcome yet.
func (r *Records) Running() bool { return r.Run.Running() }

// Progresses reports whether the state of the run lets its stages move on.
func (r *Records) Progresses() bool {
	switch r.Run.State {
	case record.RunRunning, record.RunCancelling, record.RunRollingBack:
		return true
	case record.RunPausing:
		return r.Run.AfterTogether
	}
	return false
}

// MayAct reports whether the state of the run lets steps start and be verified.
func (r *Records) MayAct() bool {
	return !r.Ending() && (r.Run.State == record.RunRunning || r.Run.AfterTogether || r.Pass.AfterOutcome() && r.Progresses())
}

// AwaitsRetry reports whether the run was retried after its end, and is still queued.
func (r *Records) AwaitsRetry() bool {
	return r.Run.State == record.RunPending && r.Pass.Kind == record.PassRetry
}

// change marks the run's record for the next commit, and returns the record for the caller to modify.
func (l *runWriter) change() *record.Run {
	l.runChanged = true
	return &l.Run
}

// SetState changes the state of the run, and nothing else.
func (l *runWriter) SetState(state record.RunState) { l.change().State = state }

// SetError records why the run stops.
func (l *runWriter) SetError(err *record.Error) { l.change().Error = err }

// SetOutcome records how the run will end, and why.
func (l *runWriter) SetOutcome(outcome record.RunState, err *record.Error) {
	run := l.change()
	run.Outcome, run.Error = outcome, err
}

// RequireApproval makes a new run wait for its approval. A timeout of 0 means no timeout.
func (l *runWriter) RequireApproval(timeout time.Duration) {
	l.SetState(record.RunPendingApprove)
	if timeout > 0 {
		l.Run.ApprovalUntil = l.After(timeout)
	}
}

// DropApprovalTimeout makes the run wait for its approval indefinitely.
func (l *runWriter) DropApprovalTimeout() { l.change().ApprovalUntil = nil }

// Enqueue gives an approved run a place in the queue of its cluster.
func (l *runWriter) Enqueue(place time.Time) {
	run := l.change()
	run.State, run.QueuedTS, run.ApprovalUntil = record.RunPending, &place, nil
}

// Start begins a queued run, and restarts the grace period of nodes that are gone.
func (l *Ledger) Start() {
	run := l.change()
	run.State, run.Pass, run.PassNumber = record.RunRunning, l.Pass.Kind, l.Pass.Number
	if run.StartTS == nil {
		run.StartTS = new(l.Now)
	}
	l.fence = true
	l.allowMaintenance()
	for _, n := range l.Nodes {
		if n.GoneTS != nil {
			l.SetGone(n)
		}
	}
	l.AddEvent(record.Event{Type: record.EventRunStarted})
}

// Fail sets the outcome to FAILED. This overrides a pause, and any stop that StopAfterTogether has deferred.
func (l *runWriter) Fail(err *record.Error) {
	if l.Run.State == record.RunPausing || l.Run.State == record.RunPaused || l.Run.AfterTogether {
		l.Run.State = record.RunRunning
	}
	l.Run.AfterTogether = false
	l.SetOutcome(record.RunFailed, err)
}

// Stop makes the run PAUSING or CANCELLING, with immediate effect.
func (l *runWriter) Stop(state record.RunState) {
	run := l.change()
	run.State, run.AfterTogether = state, false
	if state == record.RunCancelling {
		run.Outcome, run.ApprovalUntil = record.RunCancelled, nil
	}
}

// StopAfterTogether makes the run PAUSING or CANCELLING, but lets it finish the stages that run together.
func (l *runWriter) StopAfterTogether(state record.RunState) {
	run := l.change()
	run.State, run.AfterTogether = state, true
}

// SetKill records whether actions in flight are stopped instead of awaited.
func (l *runWriter) SetKill(kill bool) { l.change().Kill = kill }

// Resume ends a pause, and resets the stopwatches.
func (l *runWriter) Resume() {
	l.resetStopwatches()
	run := l.change()
	run.State, run.AfterTogether, run.Error = record.RunRunning, false, nil
	l.allowMaintenance()
}

// End gives the run its final state. All its nodes must have ended.
func (l *Ledger) End(state record.RunState, err *record.Error) {
	run := l.change()
	run.State, run.Error, run.AfterTogether, run.EndTS = state, err, false, new(l.Now)
	l.SetRunWait(nil)
	l.ReportStates() // report the nodes first, because the run's end must be the last event
	l.AddEvent(record.Event{Type: record.EventRunFinished, Data: WithCause(l.endWrites(record.Document{"state": string(state)}), err)})
}

// SetFinalCheck records what the final check waits for. A nil wait ends the check.
func (l *runWriter) SetFinalCheck(wait *record.Wait) { l.replaceWait(&l.Run.FinalCheck, wait) }

// SetConclusion records what a run that is about to end DONE has left out.
func (l *runWriter) SetConclusion(c *record.Conclusion) { l.change().Conclusion = c }

// StampFinish sets finish_ts once the run has ended, has no unsettled action, and is not kept by a campaign. After a retry it clears finish_ts.
func (l *runWriter) StampFinish() {
	switch finished := l.Ended() && l.Run.Unsettled == 0 && !l.Run.Kept; {
	case finished && l.Run.FinishTS == nil:
		l.change().FinishTS = new(l.Now)
	case !finished && l.Run.FinishTS != nil:
		l.change().FinishTS = nil
	}
}

// Reopen puts an ended run back into the queue, to retry the given stages.
func (l *runWriter) Reopen(place time.Time, stages []string) {
	run := l.change()
	run.EndTS, run.Outcome, run.Error, run.Rollback, run.Conclusion = nil, "", nil, nil, nil
	l.SetRunWait(nil)
	l.reopenWrites()
	run.State, run.QueuedTS = record.RunPending, &place
	l.BeginPass(record.PassRetry, stages)
	l.fence = true
}

// CountRetry records that a person has retried the run.
func (l *runWriter) CountRetry() { l.change().Retries++ }

// AddSuccessor records that another run has taken over some nodes. It counts their states itself.
func (l *runWriter) AddSuccessor(s record.Successor) {
	s.Nodes, s.Counts = slices.SortedFunc(slices.Values(s.Nodes), record.CompareIDs), map[record.NodeState]int{}
	for _, n := range l.Named(s.Nodes) {
		s.Counts[n.State]++
	}
	l.change().Successors = append(slices.Clip(l.Run.Successors), s)
}

// SetPutBack records the finished nodes that a retry has yet to requeue.
func (l *runWriter) SetPutBack(nodes []string) { l.change().PutBack = nodes }

// SetRollback replaces the record of the run's rollback.
func (l *runWriter) SetRollback(rollback record.RunRollback) { l.change().Rollback = &rollback }

// OverrideLimit records that the run ignores the default limit, missing copies and the rules of the cluster.
func (l *runWriter) OverrideLimit() { l.change().OverrideLimit = true }

// Override records that the run ignores the given rules.
func (l *runWriter) Override(rules []record.Rule) {
	all := slices.Concat(l.Run.Override, rules)
	slices.Sort(all)
	l.change().Override = slices.Compact(all)
}

// Accept records that a person has accepted unpredicted changes. If the list is full, it forgets the oldest changes, and the run may
// pause for those again.
func (l *runWriter) Accept(changes []record.UnpredictedChange) {
	for _, c := range changes {
		if accepted := l.Run.Accepted; !c.In(accepted) {
			l.change().Accepted = append(slices.Clone(accepted[max(0, len(accepted)-2*record.MaxUnpredicted):]), c)
		}
	}
}

// SetRestored records that the store has been restored from a backup.
func (l *runWriter) SetRestored() {
	l.change().RestoredTS = new(l.Now)
	l.AddEvent(record.Event{Type: record.EventRunRestored})
}

// SetHasPrimaries records that the run has seen a primary in its cluster.
func (l *runWriter) SetHasPrimaries() { l.change().HasPrimaries = true }

// SetLastCommand records an operator's command for the whole run.
func (l *runWriter) SetLastCommand(c record.Command, actor string) {
	l.change().LastCommand = &record.LastCommand{Verb: c.Verb, Actor: actor, Reason: c.Reason, TS: l.Now}
}

// RequestedBy reports whether the named actor is one of the run's requesters.
func (r *Records) RequestedBy(name string) bool { return r.Run.AskedFor(name) }

// AddRequesters adds actors to the run's requesters.
func (l *runWriter) AddRequesters(names ...string) {
	for _, name := range names {
		if !l.RequestedBy(name) {
			l.change().AlsoRequestedBy = append(slices.Clone(l.Run.AlsoRequestedBy), name)
		}
	}
}

// SetRunWait records what the run waits for. A new wait causes an event, and so does a wait that becomes overdue or needs a person. Other new
// details of the same wait do not.
func (l *runWriter) SetRunWait(next *record.Wait) {
	old := l.Run.Waiting
	l.replaceWait(&l.Run.Waiting, next)
	if l.Run.Waiting == old {
		return
	}
	old, next = worthAnEvent(old), worthAnEvent(next)
	if old.Same(next) && (old == nil || record.KeyOverdue.Get(old.Data) == record.KeyOverdue.Get(next.Data) && old.IsSplit() == next.IsSplit() &&
		old.NeedsPerson() == next.NeedsPerson() && record.KeySplit.In(old.Data) == record.KeySplit.In(next.Data)) ||
		next == nil && l.Ended() && old.For != record.WaitUnsettled {
		return
	}
	event := record.Event{Type: record.EventRunWaiting, Data: record.Document{}}
	if next != nil {
		event.Stage, event.Node = next.Stage, next.Node
		event.Data["for"], event.Data["since"] = string(next.For), next.Since.Format(time.RFC3339Nano)
		if next.Until != nil {
			event.Data["until"] = next.Until.Format(time.RFC3339Nano)
		}
		if len(next.Data) > 0 {
			event.Data["about"] = map[string]any(next.Data)
		}
	} else if l.Ended() {
		event.Data["state"] = string(l.Run.State)
	}
	l.AddEvent(event)
}

// worthAnEvent returns w, or nil if w only waits for healthy nodes to settle. That wait follows every batch, so it gets no event.
func worthAnEvent(w *record.Wait) *record.Wait {
	if w != nil && w.For == record.WaitGate && w.OnlySettles() || w.PreparesNeighbour() {
		return nil
	}
	return w
}

// replaceWait replaces a wait in the run's record if the new wait differs.
func (l *runWriter) replaceWait(wait **record.Wait, next *record.Wait) {
	if !(*wait).Same(next) || next != nil && !sameData((*wait).Data, next.Data) {
		*wait, l.runChanged = next, true
	}
}

func sameData(a, b record.Document) bool {
	return len(a) == len(b) && (len(a) == 0 || reflect.DeepEqual(a, b))
}
