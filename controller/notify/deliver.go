package notify

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// maxEvents limits how many events are read at a time, because a single event can list a thousand nodes.
const maxEvents = 100

// deliver sends a run's pending events to the hook, until none is left or an attempt fails. It returns the time of the next check,
// or the zero time if there is no need. It returns only store errors.
func (q *queue) deliver(ctx context.Context, e *entry) (next time.Time, err error) {
	if next, err = q.deliverAll(ctx, e); err != nil || ctx.Err() != nil {
		return next, err
	}
	err = q.n.release(ctx, e.run)
	if errors.Is(err, store.ErrConflict) || errors.Is(err, store.ErrNotFound) { // the run was reopened or deleted
		err = nil
	}
	return next, err
}

func (q *queue) deliverAll(ctx context.Context, e *entry) (next time.Time, err error) {
	d, err := q.n.store.Delivery(ctx, e.run, q.hook.Name)
	for err == nil {
		q.note(e, &d)
		switch {
		case d.Pending():
			next, err = q.deliverNext(ctx, e, &d)
			if !next.IsZero() {
				return next, err
			}
		case d.Undelivered != nil:
			return time.Now().Add(keptCheck), nil
		default:
			return time.Time{}, nil
		}
		if errors.Is(err, store.ErrConflict) { // an operator has asked for a retry
			d, err = q.n.store.Delivery(ctx, e.run, q.hook.Name)
		}
	}
	if !errors.Is(err, store.ErrNotFound) {
		return time.Time{}, err
	}
	if e.undelivered || !e.since.IsZero() {
		q.hook.log.Warn("a run expired before all its events were delivered to the hook", "run", e.run)
	}
	return time.Time{}, nil
}

// note updates the entry's fields for metrics.
func (q *queue) note(e *entry, d *record.Delivery) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.describe(e, d)
}

// deliverNext sends the next event, and saves the outcome in d. It returns the time of the next attempt (zero means now).
func (q *queue) deliverNext(ctx context.Context, e *entry, d *record.Delivery) (time.Time, error) {
	if q.hook.Format == FormatAlertmanager {
		return q.silenceBatch(ctx, e, d)
	}
	run, err := q.n.store.Run(ctx, d.RunID)
	if err != nil {
		return time.Time{}, err
	}
	event, err := q.nextEvent(ctx, d, &run)
	if err != nil {
		return time.Time{}, err
	}
	if event == nil { // the hook no longer subscribes to the remaining events
		return time.Time{}, q.delivered(ctx, e, d, d.Until)
	}
	failed := q.hook.try(ctx, func(to *receiver) (message, error) {
		return q.hook.message(to, &run, text.AudienceOf(run.Playbook.Name).ForEvent(*event), q.n.term.Installation, q.n.config.URL)
	})
	if ctx.Err() != nil {
		return time.Time{}, ctx.Err()
	}
	q.n.config.Result(q.hook.Name, failed == nil)
	if failed != nil && q.hook.rejectsForGood(failed) {
		return time.Time{}, q.refused(ctx, e, d, event.Seq, failed)
	}
	if failed != nil {
		return q.failed(ctx, e, d, failed)
	}
	q.answered(e, true)
	return time.Time{}, q.delivered(ctx, e, d, event.Seq)
}

// refused records that the receiver has permanently rejected the event with the number seq. Later events are still sent.
func (q *queue) refused(ctx context.Context, e *entry, d *record.Delivery, seq int64, why *sendError) error {
	q.answered(e, true)
	q.hook.log.Error("the hook rejected a run event; later events will still be sent", "run", d.RunID, "event", seq, "reason", why.text)
	now, until := q.n.clock.Now(), d.Until
	d.Until, d.Attempts, d.Reason = seq, d.Attempts+1, record.CleanText(why.text, maxReason)
	d.GiveUp(now)
	d.Until = until
	return q.delivered(ctx, e, d, seq)
}

// nextEvent returns the next event to send to the hook, or nil if there is none up to d.Until.
func (q *queue) nextEvent(ctx context.Context, d *record.Delivery, run *record.Run) (*record.Event, error) {
	// Start one event early, because that event may show whether the run was waiting for an operator. If it does not, assume a wait.
	after, filter := max(d.Seq-1, 0), eventFilter{hook: q.hook, run: run, waits: true}
	// Read only two events at first, because the very next event usually matches.
	for limit := 2; after < d.Until; limit = maxEvents {
		events, err := q.n.store.Events(ctx, d.RunID, after, limit)
		if err != nil {
			return nil, err
		}
		if len(events) == 0 || events[0].Seq != after+1 { // the run is expiring, and some of its events are already deleted
			return nil, fmt.Errorf("event %d of run %s: %w", after+1, d.RunID, store.ErrNotFound)
		}
		for i := range events {
			if event := &events[i]; event.Seq > d.Until {
				return nil, nil
			} else if filter.wants(event) && event.Seq > d.Seq {
				return event, nil
			}
		}
		after = events[len(events)-1].Seq
	}
	return nil, nil
}

// delivered records that all events up to seq have been handled.
func (q *queue) delivered(ctx context.Context, e *entry, d *record.Delivery, seq int64) error {
	e.backoff.Reset()
	d.Seq, d.SinceTS, d.Attempts, d.Reason = seq, q.n.clock.Now(), 0, ""
	return q.save(ctx, d)
}

func (q *queue) save(ctx context.Context, d *record.Delivery) error {
	next := *d
	next.Rev++
	return q.n.retry(ctx, func() error {
		saved, err := q.n.store.SaveDelivery(ctx, q.n.term.Term, next, nil)
		if err == nil {
			*d = saved
		}
		return err
	})
}

// failed records a failed attempt. It gives up after a day of failures, or immediately after 410 Gone.
func (q *queue) failed(ctx context.Context, e *entry, d *record.Delivery, why *sendError) (time.Time, error) {
	q.answered(e, why.answered)
	if why.wait > 0 {
		q.holdFor(why.wait)
	}
	d.Attempts++
	d.Reason = record.CleanText(why.text, maxReason)
	now := q.n.clock.Now()
	gone := why.status == http.StatusGone
	giveUp := gone || now.Sub(d.SinceTS) >= GiveUpAfter && time.Since(e.begun) >= leaderTries
	if gone { // hook.call has already logged this, once for all runs
		d.GiveUp(now)
	} else if giveUp {
		q.hook.log.Error("gave up delivering a run event after a day of failures; fix the hook, then run: replictl notify retry HOOK",
			"run", d.RunID, "attempts", d.Attempts, "reason", d.Reason)
		d.GiveUp(now)
	} else if d.Attempts == 1 {
		q.hook.log.Warn("cannot deliver a run event to the hook; retrying for up to a day", "run", d.RunID, "reason", d.Reason)
	}
	if err := q.save(ctx, d); err != nil {
		return time.Time{}, fmt.Errorf("record a failed delivery attempt: %w", err)
	}
	if giveUp {
		e.backoff.Reset()
		return time.Time{}, nil
	}
	return time.Now().Add(e.backoff.Next()), nil
}
