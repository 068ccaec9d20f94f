package policy

import (
	"time"

	"github.com/replicante-io/playbooks/record"
)

// wallClock is the time by the clock of this leader, which decides about times of the day.
func (p *Engine) wallClock() time.Time { return p.now.Add(-p.offset) }

// closedByCalendar is the wait for the time from which the calendar lets batches be opened; nil where it does now. A freeze comes before the windows of
// the playbook.
func (p *Engine) closedByCalendar() *record.Wait {
	if !p.calendar.known {
		wait := p.freezeWait()
		if wait == nil && len(p.spec.Windows) > 0 && !p.spec.Windows.Open(p.wallClock()) {
			wait = &record.Wait{For: record.WaitWindow, Since: p.now}
			if opens, found := p.spec.Windows.Opens(p.wallClock()); found {
				wait.Until = &opens
			}
		}
		p.calendar = calendarWait{true, wait}
	}
	return p.calendar.wait
}

// calendarWait is what closedByCalendar has found in an Apply.
type calendarWait struct {
	known bool
	wait  *record.Wait
}

// mayOpenBatch reports whether the calendar lets batches be opened. It keeps neither what undoes a run or cleans up after it, nor stages that
// run together once a batch of the first of them has opened.
func (p *Engine) mayOpenBatch() bool {
	return p.closedByCalendar() == nil || p.pass.afterOutcome || p.goesOnTogether()
}

// goesOnTogether reports whether a batch has opened in stages that run together, and they have not ended.
func (p *Engine) goesOnTogether() bool {
	return p.together() != nil && p.stage().Batch > 0 || p.laterTogether()
}

// awaitCalendar has the groups that have no open batch wait until the calendar lets them open one, and reports whether they do. No agent is asked
// meanwhile.
func (p *Engine) awaitCalendar() bool {
	var closed *record.Wait
	if !p.mayOpenBatch() {
		closed = p.closedByCalendar()
		p.dropGuard()
	}
	st := p.stage()
	for i := range st.Groups {
		rec := &st.Groups[i]
		g := p.groups[rec.Key]
		switch {
		case p.active(g):
		case closed != nil && p.hasPending(g):
			p.awaitOpening(g, *closed)
		case rec.Waiting != nil && byCalendar(rec.Waiting):
			p.replaceWait(&rec.Waiting, nil)
		}
	}
	return closed != nil
}

// byCalendar reports whether a wait ends by the calendar, and so by the leader's own clock.
func byCalendar(w *record.Wait) bool { return w.For == record.WaitWindow || w.For == record.WaitFreeze }

func (p *Engine) hasPending(g *group) bool {
	p.dropTaken(g)
	return len(g.pending) > 0
}

// awaitOpening has a group wait until the calendar lets it open a batch.
func (p *Engine) awaitOpening(g *group, wait record.Wait) {
	p.cancelRequest(p.selectionKey(g))
	for _, n := range g.pending { // it is nobody's turn: each has its full time when it is again
		if e := p.entryOf(n); e != nil && e.Waiting != nil {
			p.setWait(n, e, nil)
			p.touch(n)
		}
	}
	rec := p.groupRecord(g)
	wait.Stage = p.stageSpec().Name
	if old := rec.Waiting; old != nil && old.For == wait.For {
		wait.Since = old.Since
	}
	p.replaceWait(&rec.Waiting, &wait)
}

// waitOver is when a wait of a group ends by the clock of the run's records.
func (p *Engine) waitOver(w *record.Wait) time.Time {
	if byCalendar(w) {
		return w.Until.Add(p.offset)
	}
	return *w.Until
}
