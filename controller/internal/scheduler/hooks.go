package scheduler

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// The shortest and the longest delay before a failed notification is retried.
const (
	minNotifyDelay = time.Second
	maxNotifyDelay = time.Minute
)

// notification is a schedule's result that still has to be sent to a hook.
type notification struct {
	hook   string
	result record.ScheduleResult
}

// pendingNotifications returns the unsent notifications of a schedule, oldest first.
func pendingNotifications(schedule *record.Schedule) []notification {
	var all []notification
	for _, v := range slices.Backward(schedule.Results) {
		for _, hook := range v.Untold {
			all = append(all, notification{hook, v})
		}
	}
	return all
}

// notifyHooks sends the results of a schedule to hooks until none is pending. Delivery is at least once, because the pending
// hooks are stored with each result and a new leader continues with those hooks.
func (s *Scheduler) notifyHooks(ctx context.Context, entry *scheduled) error {
	backoff := retry.New(minNotifyDelay, maxNotifyDelay)
	for {
		s.mu.Lock()
		schedule := entry.record
		left := pendingNotifications(&schedule)
		entry.notifying = len(left) > 0 && s.schedules[schedule.Name] == entry
		if !entry.notifying {
			s.mu.Unlock()
			return nil
		}
		s.mu.Unlock()
		var sent []notification
		// After a hook has failed, skip its remaining results for now, so that the hook receives them in order.
		failed := map[string]bool{}
		for _, n := range left {
			failed[n.hook] = failed[n.hook] || !s.Notifier.TellSchedule(ctx, n.hook, &schedule, &n.result)
			if !failed[n.hook] {
				sent = append(sent, n)
			}
		}
		if len(sent) > 0 {
			switch err := s.saveSent(ctx, schedule, sent); {
			case errors.Is(err, store.ErrNotFound): // the schedule was deleted
				return nil
			case err != nil:
				return s.endedBy(ctx, err)
			}
		}
		if len(sent) < len(left) && !backoff.Wait(ctx) || ctx.Err() != nil {
			return nil
		}
	}
}

// saveSent stores that notifications have been sent. It returns store.ErrNotFound if the schedule is gone.
func (s *Scheduler) saveSent(ctx context.Context, schedule record.Schedule, sent []notification) error {
	for {
		changes := false
		for _, n := range sent {
			changes = schedule.Told(n.result.DueTS, n.hook) || changes
		}
		if !changes {
			s.update(schedule)
			return nil
		}
		schedule.Rev++
		err := store.RetryUnavailable(ctx, func() error {
			return store.SaveSchedule(ctx, s.Store, s.Term.Term, schedule, nil)
		})
		switch {
		case err == nil:
			s.update(schedule)
			return nil
		case errors.Is(err, store.ErrNotFound), errors.Is(err, store.ErrStaleTerm), ctx.Err() != nil:
			return fmt.Errorf("save the schedule's notification state: %w", err)
		case !errors.Is(err, store.ErrConflict):
			s.Log.Error("cannot save the notification state of a schedule", "schedule", schedule.Name, "error", err)
			s.update(schedule)
			return nil
		}
		stored, err := s.read(ctx, schedule.Name)
		if err != nil {
			return err
		}
		if !stored.CreatedTS.Equal(schedule.CreatedTS) { // the schedule was deleted and created again
			return store.ErrNotFound
		}
		schedule = stored
	}
}
