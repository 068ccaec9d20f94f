package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// The shortest and the longest time between two tries to tell hooks of a schedule.
const (
	firstTell = time.Second
	lastTell  = 10 * time.Minute
)

// untold is a hook that still has to be told of a result of a schedule.
type untold struct {
	hook   string
	result record.ScheduleResult
}

// untoldOf is what hooks still have to be told of a schedule, the oldest first.
func untoldOf(schedule *record.Schedule) []untold {
	var all []untold
	for i := len(schedule.Results) - 1; i >= 0; i-- {
		for _, hook := range schedule.Results[i].Untold {
			all = append(all, untold{hook, schedule.Results[i]})
		}
	}
	return all
}

// tell tells hooks of the results of a schedule until nothing is left. Which hooks have to be told is stored with each result, so that a new leader goes
// on: a hook is told at least once.
func (s *scheduler) tell(ctx context.Context, one *scheduled) error {
	backoff := retry.New(firstTell, lastTell)
	for {
		s.mu.Lock()
		schedule := one.record
		left := untoldOf(&schedule)
		one.telling = len(left) > 0 && s.schedules[schedule.Name] == one
		if !one.telling {
			s.mu.Unlock()
			return nil
		}
		s.mu.Unlock()
		var told []untold
		failed := map[string]bool{} // hooks: what follows is not sent before
		for _, u := range left {
			failed[u.hook] = failed[u.hook] || !s.term.notifier.TellSchedule(ctx, u.hook, &schedule, &u.result)
			if !failed[u.hook] {
				told = append(told, u)
			}
		}
		if len(told) > 0 {
			switch err := s.saveTold(ctx, schedule, told); {
			case errors.Is(err, store.ErrNotFound): // it was deleted
				return nil
			case err != nil:
				return s.endedBy(ctx, err)
			}
		}
		if len(told) < len(left) && !backoff.Wait(ctx) || ctx.Err() != nil {
			return nil
		}
	}
}

// saveTold stores what hooks were told of. The error is store.ErrNotFound if the schedule is gone.
func (s *scheduler) saveTold(ctx context.Context, schedule record.Schedule, told []untold) error {
	for {
		changes := false
		for _, u := range told {
			changes = schedule.Told(u.result.DueTS, u.hook) || changes
		}
		if !changes {
			s.update(schedule)
			return nil
		}
		schedule.Rev++
		err := retryUnavailable(ctx, func() error {
			return store.SaveSchedule(ctx, s.term.shared.Store, s.term.shared.Term.Term, schedule, nil)
		})
		switch {
		case err == nil:
			s.update(schedule)
			return nil
		case errors.Is(err, store.ErrNotFound), errors.Is(err, store.ErrStaleTerm), ctx.Err() != nil:
			return fmt.Errorf("save what hooks were told of: %w", err)
		case !errors.Is(err, store.ErrConflict):
			s.term.log.Error("it cannot be stored that hooks were told of a schedule", "schedule", schedule.Name, "error", err)
			s.update(schedule)
			return nil
		}
		stored, err := s.read(ctx, schedule.Name)
		if err != nil {
			return err
		}
		if !stored.CreatedTS.Equal(schedule.CreatedTS) { // another one has its name
			return store.ErrNotFound
		}
		schedule = stored
	}
}
