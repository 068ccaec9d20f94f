package drivertest

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// alarmSlack is by how much the run's estimate of a pause may differ from the clients' measurement. A hung server shows only after
// the agent's timeout, and a client needs a few seconds to find a new primary.
const alarmSlack = 6 * time.Second

// gap is a time between two acknowledged writes.
type gap struct{ from, to time.Time }

func (g gap) length() time.Duration { return g.to.Sub(g.from) }

// gaps returns the times of more than a second in which none of the stopped writers had a write acknowledged.
func gaps(writers ...*Writer) (found []gap) {
	var acked []ack
	for _, w := range writers {
		acked = append(acked, w.acked...)
	}
	slices.SortFunc(acked, func(a, b ack) int { return a.at.Compare(b.at) })
	for i := 1; i < len(acked); i++ {
		if g := (gap{acked[i-1].at, acked[i].at}); g.length() > time.Second {
			found = append(found, g)
		}
	}
	return found
}

// judgeAlarms compares the run's alarms with the clients' pauses, in both directions. An alarm is required if neither client could
// write. An alarm is false if the client that follows the roles could write.
func (tr *FaultTrial) judgeAlarms(follower, stayer *Writer) {
	var told []time.Time // the alarms, and the ends of the run that named an outage
	for _, e := range tr.Events(tr.runID) {
		// Without pause_ms, a retry has ended the alarm.
		if e.Type == record.EventWritesUp && e.Data["pause_ms"] != nil && slices.ContainsFunc(gaps(follower, stayer), func(g gap) bool {
			return e.TS.After(g.from) && e.TS.Before(g.to.Add(-alarmSlack))
		}) {
			tr.T.Errorf("want the alarm to last as long as the outage; got %+v, but the pauses were %v", e, gaps(follower, stayer))
		}
		if e.Type != record.EventWritesDown && e.Data["writes_down"] == nil {
			continue
		}
		told = append(told, e.TS)
		if !slices.ContainsFunc(gaps(follower), func(g gap) bool {
			return g.covers(e.TS) && (e.Type != record.EventWritesDown || g.length() >= record.WritesAlarmAfter-alarmSlack)
		}) {
			tr.T.Errorf("want no false alarm; got %+v, but the client's pauses were %v", e, gaps(follower))
		}
	}
	var outage, estimate time.Duration
	for _, g := range gaps(follower, stayer) {
		if tr.actedBy(g.from) { // an earlier outage is no pause of the run
			outage = max(outage, g.length())
		}
		if g.length() > record.WritesAlarmAfter+alarmSlack && !slices.ContainsFunc(told, g.covers) {
			tr.T.Errorf("want an alarm for the %s without writes from %s; got none", g.length(), g.from.Format(time.TimeOnly))
		}
	}
	run := tr.Run(tr.runID)
	if run.Writes != nil && run.Writes.LongestPause != nil {
		estimate = time.Duration(run.Writes.LongestPause.MS) * time.Millisecond
	}
	// A run that has failed does not watch until its retry, so its estimate may be too short.
	if estimate > follower.LongestPause()+alarmSlack || run.Retries == 0 && estimate < outage-alarmSlack {
		tr.T.Errorf("want the longest pause estimated at about %s; got %s", outage, estimate)
	}
	tr.T.Logf("longest pause: %s measured, %s estimated; %d alarms, %d retries", follower.LongestPause().Round(100*time.Millisecond), estimate, len(told), run.Retries)
}

// actedBy reports whether the run had started an action at the given time.
func (tr *FaultTrial) actedBy(t time.Time) bool {
	return slices.ContainsFunc(tr.RunNodes(tr.runID), func(n record.RunNode) bool { return len(n.Actions) > 0 && !n.Actions[0].StartTS.After(t) })
}

func (g gap) covers(t time.Time) bool { return t.After(g.from) && t.Before(g.to.Add(alarmSlack)) }

func (g gap) String() string {
	return g.from.Format(time.TimeOnly) + " to " + g.to.Format(time.TimeOnly)
}
