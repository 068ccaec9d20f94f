package ledger

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// heartbeat is how often a run commits at least while it measures time. The last commit tells a new leader how long nobody led.
const heartbeat = time.Minute

// AlignClock keeps the times in the records in order. If this leader's clock is behind the last commit, it counts on from that commit.
func (l *runWriter) AlignClock(now time.Time) {
	l.Offset = max(0, l.Run.UpdateTS.Sub(record.Time(now)))
}

// SetNow sets the time of the next changes from the leader's clock.
func (l *runWriter) SetNow(now time.Time) { l.Now = record.Time(now.Add(l.Offset)) }

// WallClock returns the time by the leader's own clock, which decides about windows and freezes.
func (r *Records) WallClock() time.Time { return r.Now.Add(-r.Offset) }

// After returns the time d from now.
func (r *Records) After(d time.Duration) *time.Time { return new(r.Now.Add(d)) }

// Due reports whether a deadline has come. A nil deadline never does.
func (r *Records) Due(deadline *time.Time) bool { return deadline != nil && !r.Now.Before(*deadline) }

// NewWait returns a wait in the current stage that begins now.
func (r *Records) NewWait(reason record.WaitReason, timeout time.Duration, node string, data record.Document) *record.Wait {
	return &record.Wait{For: reason, Since: r.Now, Until: r.After(timeout), Stage: r.StageSpec().Name, Node: node, Data: data}
}

// ByCalendar reports whether w waits for a window or for the end of a freeze. Its end is then a time of WallClock.
func ByCalendar(w *record.Wait) bool {
	return w != nil && (w.For == record.WaitWindow || w.For == record.WaitFreeze)
}

// Stopwatch measures working time against a limit. It stands still while the run waits for people or for the calendar, and while nobody leads.
// A pause and the end of the run reset it. Its state is two fields of a record.
type Stopwatch struct {
	limit   time.Duration // 0: it measures nothing
	since   **time.Time   // nil while it stands still
	spentMS *int64        // before since
}

// RunStopwatch measures the run against spec.timeout.
func (r *Records) RunStopwatch() Stopwatch {
	return Stopwatch{r.Spec.Timeout, &r.Run.TimeoutSince, &r.Run.TimeoutSpentMS}
}

// Stopwatches lists all stopwatches. This file alone starts, stops and resets them, and carries them over a takeover.
func (r *Records) Stopwatches() []Stopwatch { return []Stopwatch{r.RunStopwatch()} }

// working reports whether time counts now. It does while one group works, even if another waits for the calendar.
func (r *Records) working() bool {
	w := r.Run.Waiting
	return r.Running() && (w == nil || w.For != record.WaitApproval && w.For != record.WaitQueue && !ByCalendar(w) || r.BatchWorks())
}

// Deadline returns when a stopwatch reaches its limit, or nil while it stands still.
func (r *Records) Deadline(s Stopwatch) *time.Time {
	if s.limit == 0 || *s.since == nil || !r.working() {
		return nil
	}
	return new((*s.since).Add(s.limit - time.Duration(*s.spentMS)*time.Millisecond))
}

// KeepTime starts and stops the stopwatches, and causes a commit if a heartbeat is due. Call it after SetRunWait.
func (l *runWriter) KeepTime() {
	for _, s := range l.Stopwatches() {
		since, spent := *s.since, *s.spentMS
		switch counts := s.limit > 0 && l.working(); {
		case counts && since == nil:
			since = new(l.Now)
		case !counts && since != nil:
			since, spent = nil, spent+max(0, l.Now.Sub(*since).Milliseconds())
		}
		if l.Run.State == record.RunPaused || l.Ended() {
			spent = 0
		}
		if since != *s.since || spent != *s.spentMS {
			*s.since, *s.spentMS, l.runChanged = since, spent, true
		}
	}
	l.timeHolds()
	if l.Due(l.NextHeartbeat()) {
		l.runChanged = true
	}
}

// timeHolds measures how long the open stage stands still. The rest of its time tells people how long its further batches will take.
func (l *runWriter) timeHolds() {
	if l.Ended() || !l.StageOpen() {
		return
	}
	w := l.Run.Waiting
	held := l.Run.State == record.RunPaused || (ByCalendar(w) || w != nil && (w.For == record.WaitGuard || w.For == record.WaitQueue)) && !l.BatchWorks()
	switch since := l.Stage().HeldSince; {
	case held && since == nil:
		l.changeStage().HeldSince = new(l.Now)
	case !held && since != nil:
		st := l.changeStage()
		st.HeldMS, st.HeldSince = st.HeldMS+max(0, l.Now.Sub(*since).Milliseconds()), nil
	}
}

// resetStopwatches gives each stopwatch its whole limit again at a resume. The run still has the error that paused it.
func (l *runWriter) resetStopwatches() {
	for _, s := range l.Stopwatches() {
		*s.spentMS = 0
	}
}

// NextHeartbeat returns when the run has to commit again, or nil while no stopwatch, approval or guard measures time.
func (r *Records) NextHeartbeat() *time.Time {
	switch approval := r.StageWait(record.WaitApproval); {
	case slices.ContainsFunc(r.Stopwatches(), func(s Stopwatch) bool { return *s.since != nil }),
		r.Run.State == record.RunPendingApprove && r.Run.ApprovalUntil != nil,
		r.Running() && approval != nil && approval.Until != nil,
		r.Progresses() && r.Run.Waiting != nil && r.Run.Waiting.For == record.WaitGuard, r.Progresses() && r.StageWait(record.WaitGuard) != nil:
		return new(r.Run.UpdateTS.Add(heartbeat))
	}
	return nil
}

// ActionDeadline returns when an action in flight is stopped or, if it is being stopped, given up.
func ActionDeadline(a *record.Action) time.Time {
	if a.State == record.ActionCancelling {
		return *a.CancelUntil
	}
	return a.DeadlineTS
}
