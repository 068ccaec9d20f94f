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
	// atOnce is of how many runs a hook is told at the same time.
	atOnce = 4
	// maxRuns bounds the runs that a queue holds; those beyond are read from the store once there is room.
	maxRuns  = 10000
	pageSize = 1000
	// keptCheck is how often it is looked whether what is undelivered has expired with its run.
	keptCheck = time.Hour
	// maxEarly is how often in a row a run is due again because the receiver has answered for another one: it may be this run's event that gets
	// no answer.
	maxEarly = 3
	// doubtFor is how long it is looked whether a commit in doubt was stored after all.
	doubtFor = time.Hour
)

// queue is of which runs one hook still has to be told. It holds no events: these are in the store.
type queue struct {
	n     *Notifier
	hook  *hook
	limit int // of runs

	mu      sync.Mutex // taken last
	runs    map[string]*entry
	more    bool          // the store has runs that the queue has not
	reading bool          // one of the workers reads them
	silent  bool          // a run has noAnswer
	hold    time.Time     // nothing is sent before: the receiver wants it so
	changed chan struct{} // closed, and replaced, when there may be something to do

	finding sync.Mutex           // taken first, and held while Alertmanager is asked for its silences
	earlier map[string][]silence // of earlier leaders, by run, until the run is looked at; nil: not read yet
}

// entry is a run of which a hook has to be told.
type entry struct {
	run         string
	due         time.Time
	busy        bool // a worker has it
	again       bool // there is something new, since the worker took it
	backoff     *retry.Backoff
	begun       time.Time // in this term
	since       time.Time // when the next event began to wait; zero: none does, or it is not known yet
	noAnswer    bool      // the last try got none: it is due as soon as another one does
	early       int       // how often in a row it was due for that, and not by its backoff
	undelivered bool
	doubtUntil  time.Time // until when it is looked whether there is anything at all

	// Of Alertmanager:
	silences  []silence // of the run, as far as they are known
	searched  bool      // these are all that there are
	endsSince time.Time // when ending them failed first; zero: it has not
}

// idle reports whether the entry is there only to be counted.
func (e *entry) idle() bool { return !e.busy && e.undelivered && e.since.IsZero() }

func newQueue(n *Notifier, hook *hook) *queue {
	return &queue{n: n, hook: hook, limit: maxRuns, runs: map[string]*entry{}, more: true, changed: make(chan struct{})}
}

// signal wakes the workers. The lock is held.
func (q *queue) signal() {
	close(q.changed)
	q.changed = make(chan struct{})
}

// entryOf is the entry of a run; nil if the queue is full. The lock is held.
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

// dropIdle makes room by what is only counted. The lock is held.
func (q *queue) dropIdle() bool {
	for run, e := range q.runs {
		if e.idle() {
			delete(q.runs, run)
			return true
		}
	}
	return false
}

// wake has the hook told of a run now.
func (q *queue) wake(run string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if e := q.entryOf(run); e != nil {
		e.due, e.again, e.doubtUntil = time.Now(), true, time.Time{}
		q.signal()
	}
}

// wakeLater has it looked whether a commit in doubt was stored.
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

// work tells the hook of one run after the other, until ctx ends.
func (q *queue) work(ctx context.Context) error {
	for {
		e, err := q.take(ctx)
		if e == nil || err != nil {
			return err
		}
		next, err := q.tell(ctx, e)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, store.ErrStaleTerm):
			return err
		case err != nil:
			next = time.Now().Add(e.backoff.Next())
			if errors.Is(err, store.ErrUnavailable) { // which is reported elsewhere
				break
			}
			q.hook.log.Warn("cannot read or save what the hook has to be told; will try again", "run", e.run, "error", err)
		}
		q.put(e, next)
	}
}

// take waits for a run whose turn has come; nil if ctx ends first.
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

// next is the entry that is due first, of those that no worker has, and how many are not idle. The lock is held.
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

// put gives an entry back, which is due next; the zero time stands for never.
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

// describe notes what metrics say of a run. The lock is held.
func (q *queue) describe(e *entry, d *record.Delivery) {
	e.undelivered, e.since = d.Undelivered != nil, time.Time{}
	if d.Pending() && (q.hook.Format != FormatAlertmanager || d.Attempts > 0) { // a silence that holds waits for nothing
		e.since = d.SinceTS
	}
}

// answered notes whether the receiver answers. If it does again, what got no answer before is due now.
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

// holdFor has nothing sent for a time, as the receiver wants it.
func (q *queue) holdFor(d time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.hold = time.Now().Add(min(d, maxHold))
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
