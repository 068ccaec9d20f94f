package agenda

import (
	"cmp"
	"container/heap"
	"context"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

const (
	// maxSteps bounds a forecast. A step is one due time in one class of clusters.
	maxSteps = 200_000
	// maxWaits bounds how many freezes and windows one start is followed through.
	maxWaits = 30
)

// never stands for an end that is not known.
var never = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// advance decides all due times before until, in their order. If it has to give up, it returns the first one that it has not decided.
func (f *forecast) advance(ctx context.Context, until time.Time, decided func(*schedule, time.Time, []Collision)) (stopped *time.Time) {
	for len(f.due) > 0 && f.due[0].next.Before(until) {
		at := f.due[0].next
		if f.steps > maxSteps || ctx.Err() != nil {
			return &at
		}
		var starts []*start
		for len(f.due) > 0 && f.due[0].next.Equal(at) {
			one := &start{schedule: f.due[0], at: at}
			one.decide()
			starts, f.steps = append(starts, one), f.steps+len(one.targets)
			f.moveFirst(at)
		}
		for _, one := range starts { // only now: a start also collides with those that are decided after it
			decided(one.schedule, at, one.collisions())
		}
	}
	return nil
}

// skipTo leaves out all due times before a time.
func (f *forecast) skipTo(at time.Time) {
	for len(f.due) > 0 && f.due[0].next.Before(at) {
		f.moveFirst(at.Add(-time.Nanosecond))
	}
}

// moveFirst moves the schedule that is due first to its next due time after a time.
func (f *forecast) moveFirst(after time.Time) {
	f.steps++
	if next, comes := f.due[0].times.Next(after); comes {
		f.due[0].next = next
		heap.Fix(&f.due, 0)
	} else {
		heap.Pop(&f.due)
	}
}

// rules are those of some clusters, with the latest answers. Times only go forward, so an answer holds until its end.
type rules struct {
	choose.Rules
	held     *choose.Freeze
	heldTo   time.Time
	openings map[[2]*playbook.Spec]opening // by campaign, which may be nil, and playbook
}

// frozen returns the freeze that is in effect at a time, or nil, and its end.
func (r *rules) frozen(at time.Time) (*choose.Freeze, time.Time) {
	if r.held == nil || !at.Before(r.heldTo) {
		held, until := r.Freezes.Holding(at)
		r.held, r.heldTo = held, *cmp.Or(until, &never)
	}
	return r.held, r.heldTo
}

// opening is when a run can open its first batch, and what it waits for until then.
type opening struct {
	at     time.Time
	window string // whose window is closed first: "cluster", "playbook" or "campaign"
	freeze string // the first freeze in its way
}

// opening follows a run that is due at a time through all freezes and windows. Campaign may be nil.
func (r *rules) opening(campaign, spec *playbook.Spec, due time.Time) opening {
	key := [2]*playbook.Spec{campaign, spec}
	if known := r.openings[key]; due.Before(known.at) {
		return known
	}
	o := opening{at: due}
	if r.Document == nil && len(r.Freezes)+len(spec.Windows) == 0 && campaign == nil { // nothing to ask about
		return o
	}
	for waits := 0; o.at != never; waits++ {
		wait, whose := choose.ClosedAtStart(r.Rules, spec, false, false, o.at), "playbook"
		if wait == nil && campaign != nil {
			wait, whose = choose.ClosedAtStart(choose.Rules{}, campaign, false, false, o.at), "campaign"
		}
		if wait == nil {
			break
		}
		if choose.ByClusterRule(wait) {
			whose = "cluster"
		}
		if name, isFreeze := wait.Data["freeze"].(string); isFreeze {
			o.freeze = cmp.Or(o.freeze, name)
		} else {
			o.window = cmp.Or(o.window, whose)
		}
		o.at = *cmp.Or(wait.Until, &never)
		if waits == maxWaits {
			o.at = never
		}
	}
	r.openings[key] = o
	return o
}

// place is a run that a schedule has started in a class of clusters.
type place struct {
	*start
	target *target
	begins time.Time
}

// start is one due time of a schedule.
type start struct {
	*schedule
	at    time.Time
	found []finding
}

// recall notes that the last run of a schedule is waiting for the calendar. Wait may be nil.
func (s *schedule) recall(wait *record.Wait) {
	if wait == nil || wait.For != record.WaitWindow && wait.For != record.WaitFreeze && (wait.For != record.WaitCluster || wait.Until == nil) {
		return
	}
	s.waitsUntil = *cmp.Or(wait.Until, &never)
	if s.mode == single && len(s.targets) > 0 {
		t := &s.targets[0]
		t.class.queue = append(t.class.queue, place{&start{schedule: s}, t, s.waitsUntil})
	}
}

// skips reports whether the schedule gives a start up rather than queueing it.
func (s *schedule) skips() bool { return s.Spec.IfRunning == record.IfRunningSkip }

// decide asks what the scheduler asks at a due time, and then what the run asks in each of its clusters.
func (s *start) decide() {
	if s.skips() && s.mode != spreads && !s.waitsUntil.Before(s.at) {
		s.note(finding{cause: CauseSchedule, outcome: Skipped, with: s.Name, until: s.waitsUntil}, s.clusters)
		return
	}
	for i := range s.targets {
		s.decideIn(&s.targets[i])
	}
}

func (s *start) decideIn(t *target) {
	in, deadline := t.class, s.at.Add(s.Spec.Within())
	held, heldTo := in.rules.frozen(s.at)
	if held != nil && s.mode == single { // the start is rejected, and nothing makes it up
		s.note(finding{cause: CauseFreeze, outcome: Skipped, with: held.Name, until: heldTo}, in.clusters)
		return
	}
	var campaign *playbook.Spec
	if s.mode == staged {
		campaign = s.spec
	}
	o := in.rules.opening(campaign, t.spec, s.at)
	closed := finding{cause: CauseWindow, outcome: Waits, window: o.window, until: o.at}
	if held != nil {
		closed.cause, closed.with = CauseFreeze, held.Name
		if o.at.Equal(heldTo) {
			closed.window = ""
		}
	} else if o.window != "" {
		closed.with = o.freeze
	}
	if s.mode == spreads && s.skips() && o.at.After(deadline) {
		closed.outcome = Skipped
		s.note(closed, in.clusters)
		return
	}
	mine := place{s, t, o.at}
	in.queue = slices.DeleteFunc(in.queue, func(p place) bool { return p.begins.Before(s.at) })
	if !t.later && !mine.meetOthers(&closed, deadline) {
		return
	}
	if o.at.After(s.at) {
		s.note(closed, in.clusters)
	}
	s.waitsUntil = latest(s.waitsUntil, o.at)
	if !t.later && t.spec.Approval == nil { // a run enters the queue when it is approved
		in.queue = append(slices.DeleteFunc(in.queue, func(p place) bool { return p.schedule == s.schedule }), mine)
	}
}

// meetOthers notes the first run that is in the way of a new one. It is false if the new one is skipped for that.
func (p place) meetOthers(closed *finding, deadline time.Time) bool {
	in := p.target.class
	for _, other := range in.queue {
		if p.target.spec.Concurrency == record.Shared && other.target.spec.Concurrency == record.Shared {
			continue
		}
		// A run that waits for the calendar lets other playbooks pass. A campaign creates its runs only when the calendar is open.
		blocks := other.begins.Equal(p.at) || other.mode == single && other.target.playbook == p.target.playbook
		if !blocks || p.mode != single && p.begins.After(p.at) {
			if other.begins.Equal(p.begins) && other.schedule != p.schedule {
				closed.shares = other.Name
			}
			continue
		}
		met := p.behind(other)
		if met.outcome == Waits && other.begins.After(deadline) {
			met.outcome = Skipped
		}
		if other.at.Equal(p.at) && other.begins.Equal(p.at) {
			back := finding{cause: CauseSchedule, outcome: First, with: p.Name}
			if p.mode != single || other.mode != single { // the order is that of their commits
				back, met.either = other.behind(p), true
				back.either = true
			}
			if !slices.ContainsFunc(other.found, func(f finding) bool { return f.cause == CauseSchedule && f.with != p.Name }) {
				other.note(back, in.clusters)
			}
		}
		p.note(met, in.clusters)
		return met.outcome != Skipped
	}
	return true
}

// behind returns what a run does while another one is in its way.
func (p place) behind(other place) finding {
	f := finding{cause: CauseSchedule, outcome: Queued, with: other.Name}
	if other.begins.After(p.at) {
		f.until = other.begins
	}
	if p.skips() && p.mode != staged {
		f.outcome = Waits
	}
	return f
}
