// Package scheduler starts the runs of schedules, stores the result of each due time, and reports results to hooks.
package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/controller/cluster"
	"github.com/replicante-io/playbooks/controller/internal/start"
	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// clockCheck is the longest time that the scheduler sleeps. It must read the wall clock regularly, because timers ignore clock
// jumps.
const clockCheck = time.Minute

// Config holds the dependencies of a Scheduler.
type Config struct {
	Store    store.Store
	Term     record.Term
	Capacity *cluster.Capacity
	Notifier *notify.Notifier
	Wall     func() time.Time
	Log      hclog.Logger
	// Spawn runs work() in a goroutine that belongs to the term. If work() returns an error, the term ends.
	Spawn func(work func(context.Context) error) bool
	// Start starts a run once per idempotency key.
	Start func(context.Context, start.Request) (record.Run, error)
	// Change calls write(), and blocks operators from changing documents meanwhile.
	Change func(ctx context.Context, write func() error) error
	// OnResult is called with the outcome and the reason code of each due time. It may be nil.
	OnResult func(state record.FiringState, code string)
}

// Scheduler starts the runs of schedules at their due times, by the wall clock. It stores the results of a schedule under the
// leader's term before it considers that schedule again.
//
// A due time stays undecided while the cluster is busy with runs that the schedule has not started. The scheduler does not poll,
// but tries again when a run leaves the cluster's queue. It handles the schedules of a cluster one at a time, ordered by due time.
type Scheduler struct {
	Config
	// changed wakes Run when a schedule has to be considered again.
	changed chan struct{}

	mu        sync.Mutex // no other lock is taken while mu is held
	schedules map[string]*scheduled
	deciding  map[string]bool // clusters for which fireAll is running
	left      map[string]int  // the number of runs that have left the queue, by cluster
}

// scheduled is a schedule with its in-memory state.
type scheduled struct {
	record    record.Schedule
	times     calendar.Times
	notifying bool     // true while a goroutine is sending the results to hooks
	firing    bool     // true while a goroutine is handling the due times
	later     *waiting // nil unless the next try is postponed
}

// waiting describes when to retry a due time that could not be handled: at a deadline, or when a run leaves the cluster's queue.
type waiting struct {
	until time.Time
	left  int // the cluster's count in Scheduler.left before the last try
}

// New returns a Scheduler without schedules.
func New(config Config) *Scheduler {
	return &Scheduler{Config: config, changed: make(chan struct{}, 1), schedules: map[string]*scheduled{}, deciding: map[string]bool{}, left: map[string]int{}}
}

// Set replaces all schedules.
func (s *Scheduler) Set(all []record.Schedule) {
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
		s.Put(schedule)
	}
}

// Put adds or updates a stored schedule, unless the scheduler already has a newer revision.
func (s *Scheduler) Put(schedule record.Schedule) {
	times, err := playbook.TimesOf(&schedule.Spec)
	if err != nil {
		s.Log.Error("a schedule cannot be read; this leader skips it", "schedule", schedule.Name, "error", err)
		s.Remove(schedule.Name)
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

// update caches a newer revision of a schedule, unless the schedule has been deleted.
func (s *Scheduler) update(schedule record.Schedule) {
	times, err := playbook.TimesOf(&schedule.Spec)
	if err != nil { // a newer version has changed the schedule, and Put logs the error
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.schedules[schedule.Name]
	if known != nil && known.record.CreatedTS.Equal(schedule.CreatedTS) && known.record.Rev < schedule.Rev {
		known.record, known.times = schedule, times
	}
}

// Remove drops a deleted schedule.
func (s *Scheduler) Remove(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.schedules, name)
}

func (s *Scheduler) wake() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// RunLeft reports that a run has left a cluster's queue. The schedules that wait for the cluster are tried again.
func (s *Scheduler) RunLeft(cluster string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.left[cluster]++
	for _, entry := range s.schedules {
		if entry.later != nil && entry.record.Spec.Cluster == cluster {
			s.wake()
			return
		}
	}
}

// Run starts runs at their due times until ctx ends.
func (s *Scheduler) Run(ctx context.Context) error {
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

// fireDue starts goroutines for the schedules that are due. It returns how long the scheduler may sleep.
func (s *Scheduler) fireDue() time.Duration {
	now := s.Wall()
	wait := clockCheck
	due := map[string][]*scheduled{} // by cluster
	s.mu.Lock()
	var over, unsent []*scheduled
	for _, entry := range s.schedules {
		cluster := entry.record.Spec.Cluster
		if ends := entry.ends(s.Term.FinishedTTL()); !entry.firing && ends != nil && !ends.After(now) {
			entry.firing = true
			over = append(over, entry)
		}
		if !entry.notifying && len(pendingNotifications(&entry.record)) > 0 {
			entry.notifying = true
			unsent = append(unsent, entry)
		}
		if entry.firing || entry.record.Spec.Suspended || s.deciding[cluster] {
			continue
		}
		next, found := entry.times.Next(entry.record.SinceTS)
		switch {
		case !found:
		case next.After(now):
			wait = min(wait, next.Sub(now))
		case entry.later != nil && entry.later.left == s.left[cluster] && entry.later.until.After(now):
			wait = min(wait, entry.later.until.Sub(now))
		default:
			due[cluster] = append(due[cluster], entry)
		}
	}
	for cluster, all := range due {
		s.deciding[cluster] = true
		for _, entry := range all {
			entry.firing = true
		}
	}
	s.mu.Unlock()
	for _, entry := range unsent {
		s.Spawn(func(ctx context.Context) error { return s.notifyHooks(ctx, entry) })
	}
	for _, entry := range over {
		s.Spawn(func(ctx context.Context) error { return s.expire(ctx, entry) })
	}
	for cluster, all := range due {
		s.Spawn(func(ctx context.Context) error { return s.fireAll(ctx, cluster, all) })
	}
	return wait
}

// overCheck is how often a finished one-time schedule checks whether its run has expired.
const overCheck = time.Hour

// ends returns the time at which a one-time schedule may expire, or nil if it may not. The schedule is kept for ttl after it has
// started or skipped its run.
func (entry *scheduled) ends(ttl time.Duration) *time.Time {
	schedule := &entry.record
	if schedule.Spec.At == nil || ttl == 0 || schedule.SinceTS.Before(*schedule.Spec.At) && !schedule.Spec.Suspended {
		return nil
	}
	ends := *schedule.Spec.At
	if schedule.SinceTS.After(ends) { // the schedule was applied or resumed after its due time
		ends = schedule.SinceTS
	}
	if len(schedule.Results) > 0 && schedule.Results[0].TS.After(ends) {
		ends = schedule.Results[0].TS
	}
	ends = ends.Add(ttl)
	if entry.later != nil && entry.later.until.After(ends) {
		ends = entry.later.until
	}
	return &ends
}

// expire deletes a finished one-time schedule, unless its run is still stored or the schedule has changed.
func (s *Scheduler) expire(ctx context.Context, entry *scheduled) error {
	s.mu.Lock()
	schedule := entry.record
	s.mu.Unlock()
	later := &waiting{until: s.Wall().Add(overCheck)}
	defer func() {
		s.mu.Lock()
		entry.firing, entry.later = false, later
		s.mu.Unlock()
	}()
	if schedule.LastRunID != "" {
		if _, err := s.Store.Run(ctx, schedule.LastRunID); !errors.Is(err, store.ErrNotFound) {
			return nil
		}
	}
	err := s.Change(ctx, func() error {
		stored, err := store.Schedule(ctx, s.Store, schedule.Name)
		if err != nil || stored.Rev != schedule.Rev {
			return err
		}
		if err := store.DeleteSchedule(ctx, s.Store, s.Term.Term, schedule.Name, nil); err != nil {
			return err
		}
		s.Remove(schedule.Name)
		return nil
	})
	switch {
	case err == nil:
		s.Log.Info("a schedule for a single run has expired", "schedule", schedule.Name)
	case errors.Is(err, store.ErrStaleTerm):
		return fmt.Errorf("delete schedule %s: %w", schedule.Name, err)
	case ctx.Err() == nil && !errors.Is(err, store.ErrNotFound):
		s.Log.Warn("cannot delete a schedule that has ended; trying again", "schedule", schedule.Name, "error", err)
	}
	return nil
}

// fireAll handles the due schedules of a cluster. It orders them by their latest due time, because only that time can start a
// run.
func (s *Scheduler) fireAll(ctx context.Context, cluster string, all []*scheduled) error {
	defer func() {
		s.mu.Lock()
		delete(s.deciding, cluster)
		for _, entry := range all {
			entry.firing = false
		}
		s.mu.Unlock()
		s.wake()
	}()
	last := map[*scheduled]time.Time{}
	names := map[*scheduled]string{}
	s.mu.Lock()
	for _, entry := range all {
		names[entry] = entry.record.Name
		if due := dueTimes(entry.times, entry.record.SinceTS, s.Wall(), 1); len(due) > 0 {
			last[entry] = due[0]
		}
	}
	s.mu.Unlock()
	slices.SortFunc(all, func(a, b *scheduled) int { return cmp.Or(last[a].Compare(last[b]), cmp.Compare(names[a], names[b])) })
	for _, entry := range all {
		if err := s.fire(ctx, entry); err != nil || ctx.Err() != nil {
			return s.endedBy(ctx, err)
		}
	}
	return nil
}

// fire handles the due times of a schedule that have passed, and stores their results. The latest due time may stay undecided.
func (s *Scheduler) fire(ctx context.Context, entry *scheduled) error {
	s.mu.Lock()
	schedule, times, left := entry.record, entry.times, s.left[entry.record.Spec.Cluster]
	current := s.schedules[schedule.Name] == entry && !schedule.Spec.Suspended
	s.mu.Unlock()
	due := dueTimes(times, schedule.SinceTS, s.Wall(), record.MaxScheduleResults)
	if !current || len(due) == 0 { // the schedule was deleted or suspended meanwhile, or the clock was set back
		return nil
	}
	decided := schedule
	var later *waiting
	for i, at := range due {
		var next *time.Time
		if i+1 < len(due) {
			next = &due[i+1]
		}
		result, blockingRun, err := s.decide(ctx, &decided, at, next)
		if err != nil || ctx.Err() != nil {
			return err
		}
		if result == nil {
			later = &waiting{until: tryAgain(&schedule.Spec, times, at, s.Wall(), blockingRun), left: left}
			if blockingRun != "" {
				decided.WaitFor(record.ScheduleWait{DueTS: at, RunID: blockingRun})
			}
			break
		}
		result.Untold = s.Notifier.OfSchedule(&decided, result)
		decided.AddResult(*result)
		s.report(schedule.Name, *result)
	}
	s.mu.Lock()
	entry.later = later
	s.mu.Unlock()
	if later != nil && len(due) == 1 && decided.InTheWay(due[0]) == schedule.InTheWay(due[0]) { // nothing has changed
		return nil
	}
	return s.save(ctx, decided, due)
}

// tryAgain returns the time at which to retry an undecided due time. If a run is in the way, that is the end of start_within or the
// next due time, whichever comes first. After an error, the delay is clockCheck.
func tryAgain(spec *record.ScheduleSpec, times calendar.Times, due, now time.Time, blockingRun string) time.Time {
	until := due.Add(spec.Within() + time.Millisecond)
	if blockingRun == "" {
		return now.Add(clockCheck)
	}
	if next, found := times.Next(due); found && next.Before(until) {
		return next
	}
	return until
}

// endedBy returns err, or nil if the term is over.
func (s *Scheduler) endedBy(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// save stores the results of due times. It preserves concurrent changes to the schedule, and does not recreate a deleted
// schedule.
func (s *Scheduler) save(ctx context.Context, decided record.Schedule, due []time.Time) error {
	next := decided
	for {
		next.Rev++
		err := store.RetryUnavailable(ctx, func() error { return store.SaveSchedule(ctx, s.Store, s.Term.Term, next, nil) })
		switch {
		case err == nil:
			s.update(next)
			return nil
		case errors.Is(err, store.ErrNotFound):
			return nil
		case errors.Is(err, store.ErrStaleTerm), ctx.Err() != nil:
			return fmt.Errorf("save schedule %s: %w", decided.Name, err)
		case !errors.Is(err, store.ErrConflict):
			s.Log.Error("cannot store the outcomes of a schedule's due times", "schedule", decided.Name, "error", err)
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

func (s *Scheduler) read(ctx context.Context, name string) (schedule record.Schedule, err error) {
	err = store.RetryUnavailable(ctx, func() (err error) {
		schedule, err = store.Schedule(ctx, s.Store, name)
		return err
	})
	if err != nil {
		err = fmt.Errorf("read schedule %s: %w", name, err)
	}
	return schedule, err
}

// report logs and counts the result of a due time.
func (s *Scheduler) report(name string, result record.ScheduleResult) {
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
		s.Log.Info("a schedule has started a run", append(fields, "run", result.RunID)...)
	case record.FiringSkipped:
		s.Log.Warn("a schedule has skipped a due time", fields...)
	default:
		s.Log.Error("a schedule could not start its run", fields...)
	}
	if s.OnResult != nil {
		s.OnResult(result.State, code)
	}
}
