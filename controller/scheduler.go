package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// clockCheck bounds how long the scheduler waits before it looks at the clock again: a timer does not follow a clock that is set.
const clockCheck = time.Minute

// scheduler starts the runs of schedules at their due times. It follows the wall clock; what a due time has led to is stored
// under the term before the next one of the schedule is considered.
//
// A due time stays undecided while the cluster is busy with runs that the schedule has not started. It is tried again when one of them has given up
// its place, so that nothing is asked while nothing changes. The schedules of a cluster are decided one after the other, in the order of
// their due times.
type scheduler struct {
	term *term
	// changed holds a token once a schedule is to be considered again.
	changed chan struct{}

	mu        sync.Mutex // no other lock is taken under it
	schedules map[string]*scheduled
	deciding  map[string]bool // clusters of whose schedules a goroutine decides
	left      map[string]int  // how many runs have given up their places, by cluster
}

// scheduled is a schedule that the scheduler knows.
type scheduled struct {
	record  record.Schedule
	times   calendar.Times
	telling bool     // a goroutine tells hooks of its results
	firing  bool     // a goroutine decides about its due times
	later   *waiting // nil: its due times are decided as soon as they come
}

// waiting is when a due time that could not be decided is tried again: at a time, or earlier when a run has left the cluster.
type waiting struct {
	until time.Time
	left  int // of the cluster, before the last try
}

func newScheduler(t *term) *scheduler {
	return &scheduler{term: t, changed: make(chan struct{}, 1), schedules: map[string]*scheduled{}, deciding: map[string]bool{}, left: map[string]int{}}
}

// set makes all schedules known, in the place of those before.
func (s *scheduler) set(all []record.Schedule) {
	s.mu.Lock()
	before := s.schedules
	s.schedules = map[string]*scheduled{}
	for _, schedule := range all {
		if known := before[schedule.Name]; known != nil && known.record.CreatedTS.Equal(schedule.CreatedTS) {
			s.schedules[schedule.Name] = known
		}
	}
	s.mu.Unlock()
	for _, schedule := range all {
		s.put(schedule)
	}
}

// put makes a schedule known as it is stored, unless a later state of it is known.
func (s *scheduler) put(schedule record.Schedule) {
	times, err := playbook.TimesOf(&schedule.Spec)
	if err != nil {
		s.term.log.Error("a schedule cannot be read; this leader leaves it alone", "schedule", schedule.Name, "error", err)
		s.remove(schedule.Name)
		return
	}
	s.mu.Lock()
	known := s.schedules[schedule.Name]
	if known == nil || !known.record.CreatedTS.Equal(schedule.CreatedTS) {
		known = &scheduled{}
		s.schedules[schedule.Name] = known
	}
	if known.record.Rev < schedule.Rev {
		known.record, known.times, known.later = schedule, times, nil
	}
	s.mu.Unlock()
	s.wake()
}

// update makes a later state of a schedule known, unless it was deleted meanwhile.
func (s *scheduler) update(schedule record.Schedule) {
	times, err := playbook.TimesOf(&schedule.Spec)
	if err != nil { // it was changed meanwhile, by a later version: put says so
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.schedules[schedule.Name]
	if known != nil && known.record.CreatedTS.Equal(schedule.CreatedTS) && known.record.Rev < schedule.Rev {
		known.record, known.times = schedule, times
	}
}

func (s *scheduler) remove(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.schedules, name)
}

func (s *scheduler) wake() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// runLeft has the schedules considered again that wait in a cluster: a run has given up its place there.
func (s *scheduler) runLeft(cluster string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.left[cluster]++
	for _, one := range s.schedules {
		if one.later != nil && one.record.Spec.Cluster == cluster {
			s.wake()
			return
		}
	}
}

// Run starts what is due until ctx ends.
func (s *scheduler) Run(ctx context.Context) error {
	for {
		timer := time.NewTimer(s.fireDue())
		select {
		case <-timer.C:
		case <-s.changed:
		case <-ctx.Done():
			timer.Stop()
			return nil
		}
		timer.Stop()
	}
}

// fireDue has every schedule that is due decided about, and returns how long to wait at most until the next one is.
func (s *scheduler) fireDue() time.Duration {
	now := s.term.wall()
	wait := clockCheck
	due := map[string][]*scheduled{} // by cluster
	s.mu.Lock()
	var over, untold []*scheduled
	for _, one := range s.schedules {
		cluster := one.record.Spec.Cluster
		if ends := one.ends(s.term.shared.Term.FinishedTTL()); !one.firing && ends != nil && !ends.After(now) {
			one.firing = true
			over = append(over, one)
		}
		if !one.telling && len(untoldOf(&one.record)) > 0 {
			one.telling = true
			untold = append(untold, one)
		}
		if one.firing || one.record.Spec.Suspended || s.deciding[cluster] {
			continue
		}
		next, found := one.times.Next(one.record.SinceTS)
		switch {
		case !found:
		case next.After(now):
			wait = min(wait, next.Sub(now))
		case one.later != nil && one.later.left == s.left[cluster] && one.later.until.After(now):
			wait = min(wait, one.later.until.Sub(now))
		default:
			due[cluster] = append(due[cluster], one)
		}
	}
	for cluster, all := range due {
		s.deciding[cluster] = true
		for _, one := range all {
			one.firing = true
		}
	}
	s.mu.Unlock()
	for _, one := range untold {
		s.term.spawn(func(ctx context.Context) error { return s.tell(ctx, one) })
	}
	for _, one := range over {
		s.term.spawn(func(ctx context.Context) error { return s.expire(ctx, one) })
	}
	for cluster, all := range due {
		s.term.spawn(func(ctx context.Context) error { return s.fireAll(ctx, cluster, all) })
	}
	return wait
}

// overCheck is how often it is looked whether the run of a schedule has expired that starts nothing more.
const overCheck = time.Hour

// ends is when a schedule that starts a single run may expire: as long after that, or after why there was none, as finished runs are kept. Nil: never.
func (one *scheduled) ends(ttl time.Duration) *time.Time {
	schedule := &one.record
	if schedule.Spec.At == nil || ttl == 0 || schedule.SinceTS.Before(*schedule.Spec.At) && !schedule.Spec.Suspended {
		return nil
	}
	ends := *schedule.Spec.At
	if schedule.SinceTS.After(ends) { // it was applied or resumed when its time had passed
		ends = schedule.SinceTS
	}
	if len(schedule.Results) > 0 && schedule.Results[0].TS.After(ends) {
		ends = schedule.Results[0].TS
	}
	ends = ends.Add(ttl)
	if one.later != nil && one.later.until.After(ends) {
		ends = one.later.until
	}
	return &ends
}

// expire deletes a schedule that starts nothing more, unless its run is still kept or it was changed meanwhile.
func (s *scheduler) expire(ctx context.Context, one *scheduled) error {
	s.mu.Lock()
	schedule := one.record
	s.mu.Unlock()
	later := &waiting{until: s.term.wall().Add(overCheck)}
	defer func() {
		s.mu.Lock()
		one.firing, one.later = false, later
		s.mu.Unlock()
	}()
	if schedule.LastRunID != "" {
		if _, err := s.term.shared.Store.Run(ctx, schedule.LastRunID); !errors.Is(err, store.ErrNotFound) {
			return nil
		}
	}
	err := s.term.change(ctx, func() error {
		stored, err := store.Schedule(ctx, s.term.shared.Store, schedule.Name)
		if err != nil || stored.Rev != schedule.Rev {
			return err
		}
		if err := store.DeleteSchedule(ctx, s.term.shared.Store, s.term.shared.Term.Term, schedule.Name, nil); err != nil {
			return err
		}
		s.remove(schedule.Name)
		return nil
	})
	switch {
	case err == nil:
		s.term.log.Info("a schedule for a single run has expired", "schedule", schedule.Name)
	case errors.Is(err, store.ErrStaleTerm):
		return fmt.Errorf("delete schedule %s: %w", schedule.Name, err)
	case ctx.Err() == nil && !errors.Is(err, store.ErrNotFound):
		s.term.log.Warn("a schedule that is over cannot be deleted; trying again", "schedule", schedule.Name, "error", err)
	}
	return nil
}

// fireAll decides about the schedules of a cluster that are due, in the order of the due times that can start a run.
func (s *scheduler) fireAll(ctx context.Context, cluster string, all []*scheduled) error {
	defer func() {
		s.mu.Lock()
		delete(s.deciding, cluster)
		for _, one := range all {
			one.firing = false
		}
		s.mu.Unlock()
		s.wake()
	}()
	last := map[*scheduled]time.Time{}
	names := map[*scheduled]string{}
	s.mu.Lock()
	for _, one := range all {
		names[one] = one.record.Name
		if due := dueTimes(one.times, one.record.SinceTS, s.term.wall(), 1); len(due) > 0 {
			last[one] = due[0]
		}
	}
	s.mu.Unlock()
	slices.SortFunc(all, func(a, b *scheduled) int { return cmp.Or(last[a].Compare(last[b]), cmp.Compare(names[a], names[b])) })
	for _, one := range all {
		if err := s.fire(ctx, one); err != nil || ctx.Err() != nil {
			return s.endedBy(ctx, err)
		}
	}
	return nil
}

// fire decides about the due times of a schedule that have come, and stores what became of them. The last one may have to wait.
func (s *scheduler) fire(ctx context.Context, one *scheduled) error {
	s.mu.Lock()
	schedule, times, left := one.record, one.times, s.left[one.record.Spec.Cluster]
	current := s.schedules[schedule.Name] == one && !schedule.Spec.Suspended
	s.mu.Unlock()
	due := dueTimes(times, schedule.SinceTS, s.term.wall(), record.MaxScheduleResults)
	if !current || len(due) == 0 { // it was deleted or suspended meanwhile, or the clock was put back
		return nil
	}
	decided := schedule
	var later *waiting
	for i, at := range due {
		var next *time.Time
		if i+1 < len(due) {
			next = &due[i+1]
		}
		result, inTheWay, err := s.decide(ctx, &decided, at, next)
		if err != nil || ctx.Err() != nil {
			return err
		}
		if result == nil {
			later = &waiting{until: tryAgain(&schedule.Spec, times, at, s.term.wall(), inTheWay), left: left}
			if inTheWay != "" {
				decided.WaitFor(record.ScheduleWait{DueTS: at, RunID: inTheWay})
			}
			break
		}
		result.Untold = s.term.notifier.OfSchedule(&decided, result)
		decided.AddResult(*result)
		s.report(schedule.Name, *result)
	}
	s.mu.Lock()
	one.later = later
	s.mu.Unlock()
	if later != nil && len(due) == 1 && decided.InTheWay(due[0]) == schedule.InTheWay(due[0]) { // nothing has changed
		return nil
	}
	return s.save(ctx, decided, due)
}

// tryAgain is when a due time is tried again that could not be decided: once it is too late, or the next one has come. If it was not a run that
// was in the way, it is soon.
func tryAgain(spec *record.ScheduleSpec, times calendar.Times, due, now time.Time, inTheWay string) time.Time {
	until := due.Add(spec.Within() + time.Millisecond)
	if inTheWay == "" {
		return now.Add(clockCheck)
	}
	if next, found := times.Next(due); found && next.Before(until) {
		return next
	}
	return until
}

// endedBy is err, unless it is that the term is over.
func (s *scheduler) endedBy(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// save stores what became of due times. A schedule that was changed meanwhile keeps the change; one that was deleted stays deleted.
func (s *scheduler) save(ctx context.Context, decided record.Schedule, due []time.Time) error {
	next := decided
	for {
		next.Rev++
		err := retryUnavailable(ctx, func() error { return store.SaveSchedule(ctx, s.term.shared.Store, s.term.shared.Term.Term, next, nil) })
		switch {
		case err == nil:
			s.update(next)
			return nil
		case errors.Is(err, store.ErrNotFound):
			return nil
		case errors.Is(err, store.ErrStaleTerm), ctx.Err() != nil:
			return fmt.Errorf("save schedule %s: %w", decided.Name, err)
		case !errors.Is(err, store.ErrConflict):
			s.term.log.Error("what became of the due times of a schedule cannot be stored", "schedule", decided.Name, "error", err)
			s.update(next)
			return nil
		}
		stored, err := s.read(ctx, decided.Name)
		if errors.Is(err, store.ErrNotFound) || err == nil && !stored.CreatedTS.Equal(decided.CreatedTS) {
			return nil
		}
		if err != nil {
			return err
		}
		for _, result := range decided.Results {
			for _, at := range due {
				if result.DueTS.Equal(at) {
					stored.AddResult(result)
				}
			}
		}
		if decided.Waiting != nil {
			stored.WaitFor(*decided.Waiting)
		}
		next = stored
	}
}

func (s *scheduler) read(ctx context.Context, name string) (schedule record.Schedule, err error) {
	err = retryUnavailable(ctx, func() (err error) {
		schedule, err = store.Schedule(ctx, s.term.shared.Store, name)
		return err
	})
	if err != nil {
		err = fmt.Errorf("read schedule %s: %w", name, err)
	}
	return schedule, err
}

// report logs and counts what became of a due time.
func (s *scheduler) report(name string, result record.ScheduleResult) {
	fields := []any{"schedule", name, "due", result.DueTS.Format(time.RFC3339)}
	code := ""
	if result.Reason != nil {
		code = result.Reason.Code
		fields = append(fields, "reason", code)
		for _, key := range []string{"run", "cluster", "freeze", "error", "playbook", "later"} {
			if value, found := result.Reason.Data[key]; found {
				fields = append(fields, key, value)
			}
		}
	}
	switch result.State {
	case record.FiringStarted:
		s.term.log.Info("a schedule has started a run", append(fields, "run", result.RunID)...)
	case record.FiringSkipped:
		s.term.log.Warn("a schedule has skipped a due time", fields...)
	default:
		s.term.log.Error("a schedule could not start its run", fields...)
	}
	if s.term.scheduleResult != nil {
		s.term.scheduleResult(result.State, code)
	}
}
