package render

import (
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/record"
)

// Some changes of a run have no event: a pause of writes before its alarm, the line of a long step, and a routine wait that turns
// into a hold-up. An EventPrinter finds them by comparing the run with what it has printed.

// repeatAfter is the least time between two messages on the same subject, because a message with a figure changes constantly.
const repeatAfter = 5 * time.Second

// quietFor is how long a routine wait lasts before it gets a line. It is above the usual settle time of the built-in playbooks.
const quietFor = 6 * time.Second

// said is what an EventPrinter has last printed about the run's wait, and about each shard whose writes are down.
type said struct {
	wait remark
	// waitSeen is when the wait that began at waitSince was first seen. The two times come from different clocks.
	waitSince, waitSeen time.Time
	handOver            time.Time // when the beginning of the last hand-over was printed
	outages             map[string]remark
}

type remark struct {
	gist string
	at   time.Time // the zero time if an event has made the remark
}

func (r remark) outdated(gist string, now time.Time) bool {
	return gist != r.gist && now.Sub(r.at) >= repeatAfter
}

func (s *said) note(event *record.Event) {
	switch {
	case event.Type == record.EventWritesUp:
		delete(s.outages, Field(event.Data, "shard"))
	case event.Type == record.EventNodeState: // the next node may have the same wait
		s.wait = remark{}
	case event.Explanation == nil:
	case event.Type == record.EventWritesDown:
		s.setOutage(Field(event.Data, "shard"), remark{gist: event.Explanation.String()})
	case event.Type == record.EventRunWaiting:
		s.wait = remark{gist: waitGist(record.WaitReason(Field(event.Data, "for")), event.Explanation)}
	}
}

func (s *said) setOutage(shard string, r remark) {
	if s.outages == nil {
		s.outages = map[string]remark{}
	}
	s.outages[shard] = r
}

// waitGist returns the part of a wait's explanation that is worth a new message if it changes.
func waitGist(reason record.WaitReason, e *record.Explanation) string {
	if reason == record.WaitStep {
		return e.String()
	}
	return e.Headline + e.Advice
}

// PrintChanges prints what has changed in an open run without an event. Call it only after all the run's events have been printed.
func (p *EventPrinter) PrintChanges(run *record.Run, now time.Time) {
	if run.State.Final() {
		return
	}
	p.printWrites(run, now)
	w := run.Waiting
	if w == nil || w.Explanation == nil {
		return
	}
	if !w.Since.Equal(p.said.waitSince) {
		p.said.waitSince, p.said.waitSeen = w.Since, now
	}
	e, heldUp := *w.Explanation, run.Activity == record.ActivityWaiting
	due := heldUp && (mayBeRoutine(w) || w.For == record.WaitNode) || w.For == record.WaitStep
	if p.brief && mayBeRoutine(w) && !heldUp {
		e.Advice, due = "", due || now.Sub(p.said.waitSeen) >= quietFor // nothing is to be done yet, so the deadline does not matter
	}
	if gist := waitGist(w.For, &e); due && p.said.wait.outdated(gist, now) {
		p.said.wait = remark{gist, now}
		p.writeLines(now, "waiting: "+layout.OneLine(e.Headline), e.Details())
	}
}

// mayBeRoutine reports whether a healthy run has such a wait too, at least for a moment.
func mayBeRoutine(w *record.Wait) bool { return w.Routine(w.Since) }

func (p *EventPrinter) printWrites(run *record.Run, now time.Time) {
	for _, s := range run.Writes.Down() {
		if !s.Alarm && now.Sub(p.said.handOver) < quietFor { // the result of the hand-over tells a short pause
			continue
		}
		if e := explainOutage(&s); p.said.outages[s.Shard].outdated(e.String(), now) {
			p.said.setOutage(s.Shard, remark{e.String(), now})
			p.writeLines(now, outageLabel(run, &s)+layout.OneLine(e.Headline), e.Details())
		}
	}
	for _, shard := range slices.Sorted(maps.Keys(p.said.outages)) {
		is := func(state record.WriteState) bool {
			return run.Writes != nil && slices.ContainsFunc(run.Writes.Shards, func(s record.ShardWrites) bool { return s.Shard == shard && s.State == state })
		}
		if is(record.WritesDown) {
			continue
		}
		line := "writes" + optional(" in shard ", shard) + " are up again"
		if run.Campaign != nil { // a campaign knows only the alarms of its open children
			line = "the alarm for " + shard + " has ended; the run of that cluster says whether writes are up"
		} else if !is(record.WritesUp) {
			line = "it is unknown whether " + line
		}
		delete(p.said.outages, shard)
		p.writeLines(now, line, nil)
	}
}
