package mongo

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/store"
)

const (
	// maxTogether limits how many changes share one transaction.
	maxTogether = 64
	// sharedBytes is the maximum size of a commit that may share a transaction with other commits.
	sharedBytes = 128 << 10
	// sharedTimeout is the timeout of a shared transaction. It limits how long that transaction can delay the next transaction.
	sharedTimeout = 5 * time.Second
)

// write stores a change. Small changes that arrive while a transaction is under way are batched into the next transaction.
//
// A shared transaction is tried once. If it fails for any reason, each caller retries its change in a separate transaction, so that
// a refused or blocked change does not delay the others. After ErrUnavailable the change may still be stored, and the caller must
// not access the change again.
func (s *Store) write(ctx context.Context, c *change) error {
	if c.shared {
		c.shared = false
		select {
		case stored := <-s.share(ctx, c):
			if stored {
				return nil
			}
		case <-ctx.Done():
			return fmt.Errorf("%w: waiting for a shared transaction: %w", store.ErrUnavailable, ctx.Err())
		}
	}
	return s.transactChanges(ctx, []*change{c}, always)
}

// share queues a change for a shared transaction. The channel receives true if the change was definitely stored.
func (s *Store) share(ctx context.Context, c *change) <-chan bool {
	q := &s.plainQueue
	if c.fenced {
		q = &s.fencedQueue
	}
	stored := make(chan bool, 1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed() {
		stored <- false
		return stored
	}
	idle := q.add(waiter{c, ctx, stored})
	if idle {
		s.transactions.Go(func() { s.drain(q) })
	}
	return stored
}

// drain stores the changes of a queue until it is empty.
func (s *Store) drain(q *queue) {
	for group := q.next(); len(group) > 0; group = q.next() {
		changes := make([]*change, len(group))
		for i, w := range group {
			changes[i] = w.change
		}
		ctx, cancel := context.WithTimeout(context.Background(), sharedTimeout)
		err := s.transactChanges(ctx, changes, func(int) bool { return false })
		cancel()
		for _, w := range group {
			w.stored <- err == nil
		}
	}
}

// waiter is a change that waits for its transaction.
type waiter struct {
	*change
	ctx    context.Context
	stored chan<- bool
}

// queue holds the changes that wait for a shared transaction. It needs no size limit, because each change has a blocked caller.
type queue struct {
	mu       sync.Mutex // no other lock is taken while mu is held
	waiting  []waiter
	draining bool
}

// add appends a change, and reports whether the caller must start draining the queue.
func (q *queue) add(w waiter) (idle bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	idle, q.draining, q.waiting = !q.draining, true, append(q.waiting, w)
	return idle
}

// next removes and returns the changes for the next transaction. They all have the same term, and no two concern the same run.
// Changes whose context has ended are dropped.
func (q *queue) next() (group []waiter) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = slices.DeleteFunc(q.waiting, func(w waiter) bool {
		if w.ctx.Err() != nil {
			return true
		}
		excludes := func(taken waiter) bool { return taken.term != w.term || w.runID != "" && taken.runID == w.runID }
		if len(group) == maxTogether || slices.ContainsFunc(group, excludes) {
			return false
		}
		group = append(group, w)
		return true
	})
	q.draining = len(group) > 0
	return group
}
