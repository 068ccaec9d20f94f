package ledger

import (
	"time"

	"github.com/replicante-io/playbooks/record"
)

// Time in which the control plane could not ask counts against nobody. This file alone gives it back. Backoffs, sleeps, pauses, the calendar and
// the exit from maintenance get none: they need no answer, or must not wait.

// takeoverMargin is the least time that a new leader has to ask once more before anything times out.
const takeoverMargin = 10 * time.Second

// absence is such a time. It ends now.
type absence struct {
	*Ledger
	length time.Duration
	// takeover is true if the length is only a bound: the time since the last commit.
	takeover bool
}

// ForgiveAbsence gives back the time since the last commit after a takeover: either nobody led, or the last leader's clock was different.
// A health check watches its nodes for the whole settle time again.
func (l *Ledger) ForgiveAbsence() { absence{l, l.Now.Sub(l.Run.UpdateTS), true}.giveBack() }

// ForgiveStall gives back a time in which this leader could not ask. It does not count as settle either.
func (l *Ledger) ForgiveStall(length time.Duration) { absence{l, length, false}.giveBack() }

func (a absence) giveBack() {
	if a.length <= 0 {
		return
	}
	for _, s := range a.Stopwatches() {
		if *s.since != nil {
			*s.since, a.runChanged = a.began(*s.since), true
		}
	}
	if until := a.Run.ApprovalUntil; until != nil {
		a.change().ApprovalUntil = new(until.Add(a.length))
	}
	if m := a.Maintenance(); m.LostTS != nil {
		m.LostTS = a.began(m.LostTS)
		a.SetMaintenance(m)
	}
	if st := a.Stage(); st != nil {
		a.replaceWait(&st.Waiting, a.wait(st.Waiting, true))
		for i := range st.Groups {
			a.replaceWait(&st.Groups[i].Waiting, a.wait(st.Groups[i].Waiting, true))
		}
	}
	for _, n := range a.Nodes {
		a.giveBackTo(n)
	}
}

// began moves the beginning of a measurement, but not into the future.
func (a absence) began(since *time.Time) *time.Time {
	return new(since.Add(max(0, min(a.length, a.Now.Sub(*since)))))
}

func (a absence) giveBackTo(n *Node) {
	if action := n.LastAction(); n.Acts() {
		switch next := a.deadline(ActionDeadline(action), 0, false); {
		case next.Equal(ActionDeadline(action)):
		case action.State == record.ActionCancelling:
			a.AwaitStop(n, &next)
		default:
			action.DeadlineTS = next
			a.mark(n)
		}
	}
	if part := n.Part(); part.Task == record.TaskAwaiting && a.MaintenanceIs(record.MaintenanceEntering) {
		a.SetTask(n, part.Task, new(a.deadline(*part.Until, 0, false)))
	}
	if n.LastEntry() == nil {
		return
	}
	a.SetNodeWait(n, a.wait(n.LastEntry().Waiting, false))
	if n.LostTS != nil {
		n.LostTS = a.began(n.LostTS)
		a.mark(n)
	}
	if entry := n.LastBatch(); entry != nil && entry.HealthyTS != nil && (entry.State.InBatch() || entry.Restarted) {
		entry.HealthyTS = a.began(entry.HealthyTS)
		if a.takeover {
			entry.HealthyTS = nil
			a.mark(n)
		}
	}
}

// wait returns a wait after the absence. Shared is true if it is that of a stage or a group.
func (a absence) wait(wait *record.Wait, shared bool) *record.Wait {
	if wait == nil || wait.Until == nil || wait.For == record.WaitRetry || wait.For == record.WaitSleep || wait.For == record.WaitPause || ByCalendar(wait) {
		return wait
	}
	next := *wait
	if wait.For == record.WaitApproval {
		next.Until = new(wait.Until.Add(a.length))
		return &next
	}
	var settle time.Duration
	if health := a.StageSpec().Health; wait.For == record.WaitGate && health != nil {
		settle = health.LongestSettle()
	}
	until := a.deadline(*wait.Until, settle, wait.For == record.WaitGuard || shared && !a.takeover)
	if until.Equal(*wait.Until) {
		return wait
	}
	next.Until = &until
	if wait.For != record.WaitGuard {
		next.Since = wait.Since.Add(until.Sub(*wait.Until))
	}
	return &next
}

// deadline moves a deadline by the absence: always, or only if it leaves less than takeoverMargin and settle. That spares a commit of all
// nodes, whose datastores and actions have gone on meanwhile. After a takeover, the result leaves at least that much.
func (a absence) deadline(deadline time.Time, settle time.Duration, always bool) time.Time {
	least, moved := a.Now.Add(takeoverMargin+settle), deadline.Add(a.length)
	switch {
	case !always && !deadline.Before(least):
		return deadline
	case a.takeover && moved.Before(least):
		return least
	}
	return moved
}
