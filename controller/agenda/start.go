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
	// maxSteps limits the work of a forecast. One step evaluates one due time for one group of equivalent clusters.
	maxSteps = 200_000
	// maxWaits limits how many consecutive freezes and closed windows the forecast follows for one start.
	maxWaits = 30
)

// never is a placeholder for an unknown end time.
var never = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// advance evaluates all due times in order, up to the argument until. If it has to stop early, it returns the first due time that it
// did not evaluate.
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
		for _, one := range starts { // report afterwards, because a later start can add a collision to an earlier one
			decided(one.schedule, at, one.collisions())
		}
	}
	return nil
}

// skipTo skips all due times that are earlier than the given time.
func (f *forecast) skipTo(at time.Time) {
	for len(f.due) > 0 && f.due[0].next.Before(at) {
		f.moveFirst(at.Add(-time.Nanosecond))
	}
}

// moveFirst takes the schedule that is due first, and advances it to its next due time after the given time.
func (f *forecast) moveFirst(after time.Time) {
	f.steps++
	if next, hasNext := f.due[0].times.Next(after); hasNext {
		f.due[0].next = next
		heap.Fix(&f.due, 0)
	} else {
		heap.Pop(&f.due)
	}
}

// rules holds the freezes and windows of some clusters, and caches the latest results. The forecast only moves forward in time, so a
// result stays valid until its end time.
type rules struct {
	choose.Rules
	held        *choose.Freeze
	frozenUntil time.Time
	openings    map[[2]*playbook.Spec]opening // keyed by campaign (or nil) and playbook
}

// frozen returns the freeze in effect at the given time, and when it ends. The freeze is nil if there is none.
func (r *rules) frozen(at time.Time) (*choose.Freeze, time.Time) {
	if r.held == nil || !at.Before(r.frozenUntil) {
		held, until := r.Freezes.Holding(at)
		r.held, r.frozenUntil = held, *cmp.Or(until, &never)
	}
	return r.held, r.frozenUntil
}

// opening holds the time at which a run can open its first batch, and what the run waits for until then.
type opening struct {
	at     time.Time
	window string // the owner of the first closed window: "cluster", "playbook" or "campaign"
	freeze string // the first freeze that blocks the run
}

// opening computes the earliest time at which freezes and windows let a due run begin. The argument campaign may be nil.
func (r *rules) opening(campaign, spec *playbook.Spec, due time.Time) opening {
	key := [2]*playbook.Spec{campaign, spec}
	if known := r.openings[key]; due.Before(known.at) {
		return known
	}
	o := opening{at: due}
	if r.Document == nil && len(r.Freezes)+len(spec.Windows) == 0 && campaign == nil { // there are no freezes or windows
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
		if record.KeyFreeze.In(wait.Data) {
			o.freeze = cmp.Or(o.freeze, record.KeyFreeze.Get(wait.Data))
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

// place is the queue entry of a scheduled run. Equivalent clusters (see the type class) share one queue.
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

// addWaitingRun adds the schedule's last run to the forecast if that run is waiting for a window or a freeze. The argument wait may be nil.
func (s *schedule) addWaitingRun(wait *record.Wait) {
	if wait == nil || wait.For != record.WaitWindow && wait.For != record.WaitFreeze && (wait.For != record.WaitCluster || wait.Until == nil) {
		return
	}
	s.waitsUntil = *cmp.Or(wait.Until, &never)
	if s.mode == single && len(s.targets) > 0 {
		t := &s.targets[0]
		t.class.queue = append(t.class.queue, place{&start{schedule: s}, t, s.waitsUntil})
	}
}

// skips reports whether the schedule skips a blocked start rather than queueing it.
func (s *schedule) skips() bool { return s.Spec.IfRunning == record.IfRunningSkip }

// decide simulates the scheduler's checks for a due time, and then the run's own checks in each cluster.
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
	held, frozenUntil := in.rules.frozen(s.at)
	if held != nil && s.mode == single { // the start is rejected, and is not repeated later
		s.note(finding{cause: CauseFreeze, outcome: Skipped, with: held.Name, until: frozenUntil}, in.clusters)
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
		if o.at.Equal(frozenUntil) {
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
	if !t.later && !mine.checkQueue(&closed, deadline) {
		return
	}
	if o.at.After(s.at) {
		s.note(closed, in.clusters)
	}
	s.waitsUntil = latest(s.waitsUntil, o.at)
	if !t.later && t.spec.Approval == nil { // a run that needs approval is not queued until it is approved
		in.queue = append(slices.DeleteFunc(in.queue, func(p place) bool { return p.schedule == s.schedule }), mine)
	}
}

// checkQueue records the first queued run that blocks the new run. It returns false if the new run is skipped as a result.
func (p place) checkQueue(closed *finding, deadline time.Time) bool {
	in := p.target.class
	for _, other := range in.queue {
		if p.target.spec.Concurrency == record.Shared && other.target.spec.Concurrency == record.Shared {
			continue
		}
		// A run that waits for a window or a freeze does not block other playbooks. A campaign creates a child only after such waits.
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
			// The order of the two runs is unknown if either belongs to a campaign: the run that is stored first goes first.
			if p.mode != single || other.mode != single {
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

// behind returns the finding for a run that is blocked by the other run.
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
