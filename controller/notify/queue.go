package notify

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// atOnce is how many runs are delivered to one hook concurrently.
	atOnce = 4
	// maxRuns limits the runs in a queue. Further runs are read from the store once there is room.
	maxRuns  = 10000
	pageSize = 1000
	// keptCheck is how often the queue checks whether undelivered events have expired with their run.
	keptCheck = time.Hour
	// maxEarly limits how many times in a row a run skips its backoff because the receiver responded for another run. The receiver
	// may be failing on this particular run's event.
	maxEarly = 3
	// doubtFor is how long the queue keeps checking whether a commit with an unknown result was stored.
	doubtFor = time.Hour
)

// queue tracks the runs that have events for one hook. The events themselves stay in the store.
type queue struct {
	n     *Notifier
	hook  *hook
	limit int // the maximum number of runs

	mu      sync.Mutex // no other lock is taken while mu is held
	runs    map[string]*entry
	more    bool          // true if the store contains runs that are not in the queue
	reading bool          // true while a worker is loading runs from the store
	silent  bool          // true if any entry has noAnswer set
	hold    time.Time     // the receiver has asked for no requests before this time
	changed chan struct{} // closed, and replaced, when there may be something to do

	finding sync.Mutex // held while silences are listed; lock it before mu
	// The field earlier contains the silences of previous leaders and of closed batches, keyed by run ID. It is nil until the silences
	// have been listed. Each run's entry takes its own silences out of this map.
	earlier map[string][]silence
}

// entry is the delivery state of one run in a queue.
type entry struct {
	run         string
	due         time.Time
	busy        bool // true while a worker is processing the entry
	again       bool // true if new events arrived while the entry was busy
	backoff     *retry.Backoff
	begun       time.Time // when this leader created the entry
	since       time.Time // when the next event began to wait; zero if none waits or it is unknown
	noAnswer    bool      // true if the last attempt got no response; any response for another run then triggers a retry
	early       int       // the number of consecutive retries that skipped the backoff (see maxEarly)
	undelivered bool
	doubtUntil  time.Time // keep polling until this time, because a commit's result is unknown

	// Only Alertmanager hooks use the following fields.
	silences  []silence // the run's known silences
	searched  bool      // whether the field silences is complete
	endsSince time.Time // the time of the first failed attempt to end the silences, or zero
}

// idle reports whether the entry has nothing to send, and is kept only for the Undelivered metric.
func (e *entry) idle() bool { return !e.busy && e.undelivered && e.since.IsZero() }

func newQueue(n *Notifier, hook *hook) *queue {
	return &queue{n: n, hook: hook, limit: maxRuns, runs: map[string]*entry{}, more: true, changed: make(chan struct{})}
}

// signal wakes the workers. The caller holds mu.
func (q *queue) signal() {
	close(q.changed)
	q.changed = make(chan struct{})
}

// entryOf returns a run's entry, and creates it if necessary. It returns nil if the queue is full. The caller holds mu.
func (q *queue) entryOf(run string) *entry {
	if e := q.runs[run]; e != nil {
		return e
	}
	if len(q.runs) >= q.limit && !q.dropIdle() {
		q.more = true
		return nil
	}
	now := time.Now()
	e := &entry{run: run, due: now, begun: now, backoff: retry.New(firstBackoff, maxBackoff)}
	q.runs[run] = e
	return e
}

// dropIdle removes one idle entry to make room, and reports whether it found one. The caller holds mu.
func (q *queue) dropIdle() bool {
	for run, e := range q.runs {
		if e.idle() {
			delete(q.runs, run)
			return true
		}
	}
	return false
}

// wake schedules a run for immediate delivery.
func (q *queue) wake(run string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if e := q.entryOf(run); e != nil {
		e.due, e.again, e.doubtUntil = time.Now(), true, time.Time{}
		q.signal()
	}
}

// wakeLater starts polling for a run's delivery after a commit whose result is unknown.
func (q *queue) wakeLater(run string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	known := q.runs[run] != nil
	if e := q.entryOf(run); e != nil {
		e.doubtUntil = time.Now().Add(doubtFor)
		if !known {
			e.due = time.Now().Add(e.backoff.Next())
		}
		q.signal()
	}
}

// work delivers the events of one run after another, until ctx ends.
func (q *queue) work(ctx context.Context) error {
	for {
		e, err := q.take(ctx)
		if e == nil || err != nil {
			return err
		}
		next, err := q.deliver(ctx, e)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, store.ErrStaleTerm):
			return err
		case err != nil:
			next = time.Now().Add(e.backoff.Next())
			if errors.Is(err, store.ErrUnavailable) { // store outages are logged elsewhere
				break
			}
			q.hook.log.Warn("cannot read or save the hook's pending notifications; will try again", "run", e.run, "error", err)
		}
		q.put(e, next)
	}
}

// take waits until an entry is due, and marks it busy. It returns nil if ctx ends first.
func (q *queue) take(ctx context.Context) (*entry, error) {
	for {
		q.mu.Lock()
		next, waiting := q.next()
		if q.more && !q.reading && waiting <= q.limit/2 {
			q.reading, q.more = true, false
			q.mu.Unlock()
			if err := q.read(ctx); err != nil || ctx.Err() != nil {
				return nil, err
			}
			continue
		}
		now := time.Now()
		var wait time.Duration
		if next != nil {
			wait = max(next.due.Sub(now), q.hold.Sub(now))
			if wait <= 0 {
				next.busy, next.again = true, false
				q.mu.Unlock()
				return next, nil
			}
		}
		changed := q.changed
		q.mu.Unlock()
		var timeUp <-chan time.Time
		stop := func() bool { return true }
		if next != nil {
			timer := time.NewTimer(wait)
			timeUp, stop = timer.C, timer.Stop
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-timeUp:
		}
		stop()
		if ctx.Err() != nil {
			return nil, nil
		}
	}
}

// next returns the earliest entry that is not busy, and the number of entries that are not idle. The caller holds mu.
func (q *queue) next() (first *entry, waiting int) {
	for _, e := range q.runs {
		if !e.busy && (first == nil || e.due.Before(first.due)) {
			first = e
		}
		if !e.idle() {
			waiting++
		}
	}
	return first, waiting
}

// put releases a busy entry, and schedules it for the given time. A zero time means that the entry has no more work.
func (q *queue) put(e *entry, next time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	e.busy = false
	switch {
	case e.again:
		e.due = time.Now()
	case !next.IsZero():
		e.due = next
	case time.Now().Before(e.doubtUntil):
		e.due = time.Now().Add(e.backoff.Next())
	default:
		delete(q.runs, e.run)
	}
	q.signal()
}

// read puts runs from the store into the queue.
func (q *queue) read(ctx context.Context) error {
	page := store.Page{Limit: pageSize}
	for {
		var found []record.Delivery
		err := q.n.retry(ctx, func() (err error) {
			found, page.Cursor, err = q.n.store.Deliveries(ctx, q.hook.Name, page)
			return err
		})
		if err != nil || ctx.Err() != nil {
			return err
		}
		q.mu.Lock()
		full := false
		for i := range found {
			if !found[i].Pending() && len(q.runs) >= q.limit {
				continue
			}
			e := q.entryOf(found[i].RunID)
			full = e == nil
			if full {
				break
			}
			if !e.busy {
				q.describe(e, &found[i])
			}
		}
		if full || page.Cursor == "" {
			q.reading = false
			q.signal()
			q.mu.Unlock()
			return nil
		}
		q.mu.Unlock()
	}
}

// describe updates the entry's fields for metrics. The caller holds mu.
func (q *queue) describe(e *entry, d *record.Delivery) {
	e.undelivered, e.since = d.Undelivered != nil, time.Time{}
	if d.Pending() && (q.hook.Format != FormatAlertmanager || d.Attempts > 0) { // an active silence does not count as lag
		e.since = d.SinceTS
	}
}

// answered records whether the receiver responded. When the receiver is back, runs that got no response become due immediately.
func (q *queue) answered(e *entry, answered bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	e.noAnswer = !answered && e.early < maxEarly
	if !e.noAnswer {
		e.early = 0
	}
	if !answered || !q.silent {
		q.silent = !answered || q.silent
		return
	}
	q.silent = false
	for _, other := range q.runs {
		if other.noAnswer {
			other.noAnswer, other.due = false, time.Now()
			other.early++
		}
	}
	q.signal()
}

// holdFor pauses all sending, to honour the receiver's Retry-After.
func (q *queue) holdFor(d time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.hold = time.Now().Add(min(d, maxHold))
}

func (q *queue) heldFor() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return time.Until(q.hold)
}

func (q *queue) stats(now time.Time) Stats {
	q.mu.Lock()
	defer q.mu.Unlock()
	var stats Stats
	for _, e := range q.runs {
		if !e.since.IsZero() {
			stats.Lag = max(stats.Lag, now.Sub(e.since))
		}
		if e.undelivered {
			stats.Undelivered++
		}
	}
	return stats
}
