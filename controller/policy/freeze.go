package policy

import (
	"time"

	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Freeze is a freeze as it is stored, with its times.
type Freeze struct {
	record.Freeze
	period calendar.Period
}

// NewFreeze makes the freeze of what is stored. One whose times this version cannot read holds always.
func NewFreeze(stored record.Freeze) Freeze {
	period, err := playbook.PeriodOf(&stored.Spec)
	if err != nil {
		period = calendar.Period{From: &stored.CreatedTS}
	}
	return Freeze{stored, period}
}

// Freezes are all freezes of a cluster. As an input they replace those that a run knew.
type Freezes []Freeze

// Holding is the freeze that holds at a time and ends last, with its end, nil for never; nil where none holds.
func (fs Freezes) Holding(at time.Time) (held *Freeze, until *time.Time) {
	for i := range fs {
		one := &fs[i]
		if !one.period.Holds(at) {
			continue
		}
		ends := one.period.Ends(at)
		later := until != nil && (ends == nil || ends.After(*until))
		sameEnd := (until == nil) == (ends == nil) && (ends == nil || ends.Equal(*until))
		if held == nil || later || sameEnd && one.Name < held.Name {
			held, until = one, ends
		}
	}
	return held, until
}

// begins is when the next freeze begins after a time at which none holds; nil for never.
func (fs Freezes) begins(after time.Time) *time.Time {
	var first *time.Time
	for i := range fs {
		if begins := fs[i].period.Begins(after); begins != nil && (first == nil || begins.Before(*first)) {
			first = begins
		}
	}
	return first
}

func (fs Freezes) apply(p *Engine) *record.RejectedError {
	p.freezes, p.calendar = fs, calendarWait{}
	return nil
}

// freezeWait is the wait for the end of the freeze that holds; nil where none does, or the run overrides it.
func (p *Engine) freezeWait() *record.Wait {
	if p.run.OverrideFreeze {
		return nil
	}
	held, until := p.freezes.Holding(p.wallClock())
	if held == nil {
		return nil
	}
	data := record.Document{"freeze": held.Name}
	if held.Spec.Reason != "" {
		data["why"] = held.Spec.Reason
	}
	return &record.Wait{For: record.WaitFreeze, Since: p.now, Until: until, Data: data}
}

// frozen reports whether a freeze holds that the run does not override.
func (p *Engine) frozen() bool {
	wait := p.closedByCalendar()
	return wait != nil && wait.For == record.WaitFreeze
}

// nextFreeze is when a freeze ends or begins that matters to the run, by the clock of its records; nil for never.
func (p *Engine) nextFreeze() *time.Time {
	if len(p.freezes) == 0 || p.run.OverrideFreeze || p.run.State != record.RunPending && !p.progresses() {
		return nil
	}
	var at *time.Time
	if p.frozen() {
		at = p.closedByCalendar().Until
	} else {
		at = p.freezes.begins(p.wallClock())
	}
	if at == nil {
		return nil
	}
	return later(*at, p.offset)
}

// queuePlace is what a plan has done about the place of its run in the queue of the cluster.
type queuePlace int

const (
	placeKept    queuePlace = iota // nothing: the run has begun, or this leader is new
	placeTaken                     // it waits there
	placeGivenUp                   // it waits for the end of a freeze
)

// NextPlace says which place in the queue of its cluster the run gets if the next Apply or Resume puts it there: after all others, whatever the
// clocks of leaders are.
func (p *Engine) NextPlace(place time.Time) { p.nextPlace = &place }

// queueLast gives the run the last place in the queue of its cluster.
func (p *Engine) queueLast() {
	queued := p.now
	if p.nextPlace != nil {
		queued = *p.nextPlace
	}
	p.run.QueuedTS = &queued
}

// updateQueue gives a run that is to begin its place in the queue of its cluster. While the cluster is frozen the run has none: it would be in the
// way of those that override the freeze.
func (p *Engine) updateQueue() {
	next := placeKept
	switch {
	case p.run.State != record.RunPending:
	case p.frozen():
		next, p.behind = placeGivenUp, Queue{}
	default:
		next = placeTaken
	}
	if next != p.place {
		p.place, p.effects.EnterQueue, p.effects.LeaveQueue = next, next == placeTaken, next == placeGivenUp
	}
}
