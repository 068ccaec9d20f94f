package ledger

import (
	"time"

	"github.com/replicante-io/playbooks/record"
)

// While the control plane cannot reach agents, timeouts must not run. This file extends deadlines after such an outage. It does not extend
// backoffs, sleeps, pauses, windows or freezes, which need no agent. It also does not extend the exit from maintenance, which is urgent.

// takeoverMargin is the minimum time that a new leader gets to poll agents before anything times out.
const takeoverMargin = 10 * time.Second

// absence is an outage of the control plane that has just ended.
type absence struct {
	*Ledger
	length time.Duration
	// takeover is true after a change of leader. The length is then an upper bound: the time since the last commit.
	takeover bool
}

// ForgiveAbsence extends deadlines after a takeover, by the time since the last commit. That gap means that there was no leader, or that
// the previous leader's clock was different. Health checks restart their settle time.
func (l *Ledger) ForgiveAbsence() { absence{l, l.Now.Sub(l.Run.UpdateTS), true}.extendDeadlines() }

// ForgiveStall extends deadlines by the time in which this leader could not reach agents. That time does not count as settle time either.
func (l *Ledger) ForgiveStall(length time.Duration) { absence{l, length, false}.extendDeadlines() }

func (a absence) extendDeadlines() {
	if a.length <= 0 {
		return
	}
	for _, s := range a.Stopwatches() {
		if *s.since != nil {
			*s.since, a.runChanged = a.shiftStart(*s.since), true
		}
	}
	if until := a.Run.ApprovalUntil; until != nil {
		a.change().ApprovalUntil = new(until.Add(a.length))
	}
	if m := a.Maintenance(); m.LostTS != nil {
		m.LostTS = a.shiftStart(m.LostTS)
		a.SetMaintenance(m)
	}
	a.SetFinalCheck(a.wait(a.Run.FinalCheck, true))
	if st := a.Stage(); st != nil {
		a.replaceWait(&st.Waiting, a.wait(st.Waiting, true))
		for i := range st.Groups {
			a.replaceWait(&st.Groups[i].Waiting, a.wait(st.Groups[i].Waiting, true))
		}
	}
	for _, n := range a.Nodes {
		a.extendNodeDeadlines(n)
	}
}

// shiftStart moves a start time forward by the length of the outage, but not into the future.
func (a absence) shiftStart(since *time.Time) *time.Time {
	return new(since.Add(max(0, min(a.length, a.Now.Sub(*since)))))
}

func (a absence) extendNodeDeadlines(n *Node) {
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
		n.LostTS = a.shiftStart(n.LostTS)
		a.mark(n)
	}
	if entry := n.LastBatch(); entry != nil && entry.HealthyTS != nil && (entry.State.InBatch() || entry.Restarted) {
		entry.HealthyTS = a.shiftStart(entry.HealthyTS)
		if a.takeover {
			entry.HealthyTS = nil
			a.mark(n)
		}
	}
}

// wait returns a wait with its deadline adjusted for the outage. The argument shared is true if the wait belongs to a stage or a group.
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

// deadline extends a deadline by the length of the outage. Unless the argument `always` is true, it does so only if less than
// takeoverMargin + settle remains. This avoids rewriting every node's record, and is fair because datastores and actions kept
// running during the outage. After a takeover, at least takeoverMargin + settle remains.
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
