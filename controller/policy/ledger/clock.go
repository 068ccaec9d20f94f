package ledger

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// heartbeat is the longest interval between commits while a timeout is running. A new leader uses the time of the last commit to
// estimate how long there was no leader.
const heartbeat = time.Minute

// AlignClock keeps the timestamps in the records in order. If this leader's clock is behind the last commit, Offset makes up the difference.
func (l *runWriter) AlignClock(now time.Time) {
	l.Offset = max(0, l.Run.UpdateTS.Sub(record.Time(now)))
}

// SetNow sets the timestamp for subsequent changes, given the time on the leader's clock.
func (l *runWriter) SetNow(now time.Time) { l.Now = record.Time(now.Add(l.Offset)) }

// WallClock returns the time on the leader's own clock, without Offset. Windows and freezes use this time.
func (r *Records) WallClock() time.Time { return r.Now.Add(-r.Offset) }

// After returns the time d from now.
func (r *Records) After(d time.Duration) *time.Time { return new(r.Now.Add(d)) }

// Due reports whether a deadline has been reached. A nil deadline is never due.
func (r *Records) Due(deadline *time.Time) bool { return deadline != nil && !r.Now.Before(*deadline) }

// NewWait returns a wait in the current stage that begins now.
func (r *Records) NewWait(reason record.WaitReason, timeout time.Duration, node string, data record.Document) *record.Wait {
	return &record.Wait{For: reason, Since: r.Now, Until: r.After(timeout), Stage: r.StageSpec().Name, Node: node, Data: data}
}

// ByCalendar reports whether w waits for a window or for the end of a freeze. If so, w.Until is a WallClock time.
func ByCalendar(w *record.Wait) bool {
	return w != nil && (w.For == record.WaitWindow || w.For == record.WaitFreeze)
}

// Stopwatch measures working time against a limit. It stops while the run waits for an operator, a window or a freeze, and while there is
// no leader. It is reset when the run pauses or ends. It keeps its state in two fields of a record.
type Stopwatch struct {
	limit   time.Duration // 0 disables the stopwatch
	since   **time.Time   // when the stopwatch last started; the field is nil while it is stopped
	spentMS *int64        // the time measured before that start
}

// RunStopwatch measures the run against spec.timeout.
func (r *Records) RunStopwatch() Stopwatch {
	return Stopwatch{r.Spec.Timeout, &r.Run.TimeoutSince, &r.Run.TimeoutSpentMS}
}

// Stopwatches lists all stopwatches. The ledger starts, stops and resets every stopwatch in this list, and adjusts it after a takeover.
func (r *Records) Stopwatches() []Stopwatch { return []Stopwatch{r.RunStopwatch()} }

// stopwatchesRun reports whether the stopwatches should run. They run while any group has a batch in progress, even if another group
// waits for a window or a freeze.
func (r *Records) stopwatchesRun() bool {
	w := r.Run.Waiting
	return r.Running() && (w == nil || w.For != record.WaitApproval && w.For != record.WaitQueue && !ByCalendar(w) || r.BatchWorks())
}

// Deadline returns the time at which a stopwatch reaches its limit, or nil while the stopwatch is stopped.
func (r *Records) Deadline(s Stopwatch) *time.Time {
	if s.limit == 0 || *s.since == nil || !r.stopwatchesRun() {
		return nil
	}
	return new((*s.since).Add(s.limit - time.Duration(*s.spentMS)*time.Millisecond))
}

// KeepTime starts and stops the stopwatches, and causes a commit if a heartbeat is due. Call it after SetRunWait.
func (l *runWriter) KeepTime() {
	for _, s := range l.Stopwatches() {
		since, spent := *s.since, *s.spentMS
		switch counts := s.limit > 0 && l.stopwatchesRun(); {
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
	l.measureBlockedTime()
	if l.Due(l.NextHeartbeat()) {
		l.runChanged = true
	}
}

// measureBlockedTime measures how long the open stage is paused or blocked. Estimates for the remaining batches exclude this time.
func (l *runWriter) measureBlockedTime() {
	if l.Ended() || !l.StageOpen() {
		return
	}
	w := l.Run.Waiting
	blocked := l.Run.State == record.RunPaused || (ByCalendar(w) || w != nil && (w.For == record.WaitGuard || w.For == record.WaitQueue)) && !l.BatchWorks()
	switch since := l.Stage().HeldSince; {
	case blocked && since == nil:
		l.changeStage().HeldSince = new(l.Now)
	case !blocked && since != nil:
		st := l.changeStage()
		st.HeldMS, st.HeldSince = st.HeldMS+max(0, l.Now.Sub(*since).Milliseconds()), nil
	}
}

// resetStopwatches resets all stopwatches when the run resumes. At this point, Run.Error is still the error that paused the run.
func (l *runWriter) resetStopwatches() {
	for _, s := range l.Stopwatches() {
		*s.spentMS = 0
	}
}

// NextHeartbeat returns the time at which the run has to commit again. It returns nil if no stopwatch, approval timeout or guard
// timeout is running.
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

// ActionDeadline returns the time at which an action in flight times out. If the action is already being stopped, it returns the
// time at which the run stops waiting for the action.
func ActionDeadline(a *record.Action) time.Time {
	if a.State == record.ActionCancelling {
		return *a.CancelUntil
	}
	return a.DeadlineTS
}
