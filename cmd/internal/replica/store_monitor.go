package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/store"
)

// observed wraps the store, so that the monitor and the metrics see its calls.
func (r *Replica) observed(inner store.Store) store.Store {
	r.monitor = newStoreMonitor(func(ctx context.Context) error {
		_, err := inner.Term(ctx)
		return err
	}, r.log)
	interceptor := &store.Interceptor{Store: inner, Call: func(ctx context.Context, method string, do func() error) error {
		if method != "Follow" { // Follow is a stream, so a long call is not a slow call
			late := time.AfterFunc(answerTimeout, r.monitor.callIsLate)
			defer late.Stop()
		}
		begun := time.Now()
		err := do()
		if err != nil && !gaveUp(ctx, begun) {
			r.monitor.callFailed(err)
			if kind := errorKind(err); kind != "" {
				r.metrics.storeErrors.WithLabelValues(method, kind).Inc()
			}
		}
		return err
	}}
	return tracedStore{countedStore{interceptor, r.metrics}, r.tracer}
}

// minCallTimeout is how long a call must have run for its timeout to count as a store failure.
const minCallTimeout = time.Second

// gaveUp reports whether the caller caused a failure, by cancelling the call or setting a very short timeout.
func gaveUp(ctx context.Context, begun time.Time) bool {
	return errors.Is(ctx.Err(), context.Canceled) || ctx.Err() != nil && time.Since(begun) < minCallTimeout
}

// storeMonitor tracks whether the primary store is available. After any failed or slow call, the monitor checks the store with a
// call of its own. If this check fails too, the store counts as unavailable until a later check succeeds.
type storeMonitor struct {
	call func(ctx context.Context) error
	log  hclog.Logger

	mu          sync.Mutex // no other lock is acquired while mu is held
	since       time.Time  // time of the first failure since the last successful check, or zero
	unavailable bool
	cause       error
	suspect     chan struct{} // wakes Run; has a buffer of one
}

func newStoreMonitor(call func(ctx context.Context) error, log hclog.Logger) *storeMonitor {
	return &storeMonitor{call: call, log: log, suspect: make(chan struct{}, 1)}
}

// callFailed is called for each call that has failed.
func (m *storeMonitor) callFailed(err error) {
	if errors.Is(err, store.ErrUnavailable) {
		m.suspectFor(err)
	}
}

// errLate is the cause that is recorded for a slow call that has not failed yet.
var errLate = fmt.Errorf("%w: no answer within %s", store.ErrUnavailable, answerTimeout)

// callIsLate is called for each call that is still running after answerTimeout.
func (m *storeMonitor) callIsLate() { m.suspectFor(errLate) }

func (m *storeMonitor) suspectFor(cause error) {
	m.mu.Lock()
	if m.since.IsZero() {
		m.since = time.Now()
	}
	m.cause = cause
	m.mu.Unlock()
	select {
	case m.suspect <- struct{}{}:
	default:
	}
}

// Unavailable returns the start and the cause of the current outage. The time is zero if the store is available.
func (m *storeMonitor) Unavailable() (since time.Time, cause error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.unavailable {
		return time.Time{}, nil
	}
	return m.since, m.cause
}

// Run checks the store after each failed or slow call, and retries until the store responds. It returns when ctx ends.
func (m *storeMonitor) Run(ctx context.Context) error {
	for {
		select {
		case <-m.suspect:
		case <-ctx.Done():
			return nil
		}
		for backoff := store.Backoff(); !m.check(ctx) && backoff.Wait(ctx); {
		}
	}
}

// check calls the store once, and reports whether it is available. An outage is logged when it begins and when it ends.
func (m *storeMonitor) check(ctx context.Context) bool {
	calling, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	err := m.call(calling)
	if ctx.Err() != nil {
		return true // the replica is stopping, so the result does not matter
	}
	before, after, since := m.update(err)
	switch {
	case !before && after:
		m.log.Warn("the primary store does not answer; runs wait until it does", "error", err)
	case before && !after:
		m.log.Info("the primary store answers again", "outage", time.Since(since).Round(time.Millisecond).String())
	}
	return !after
}

// update records the result of a check. It returns whether the store counted as unavailable before the check, whether it does now,
// and the start time of the outage.
func (m *storeMonitor) update(err error) (before, after bool, since time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before, since = m.unavailable, m.since
	m.unavailable = errors.Is(err, store.ErrUnavailable)
	if !m.unavailable {
		m.since, m.cause = time.Time{}, nil
		return before, false, since
	}
	m.cause = err
	if m.since.IsZero() {
		m.since = time.Now()
	}
	return before, true, m.since
}

// storeUnavailable reports whether this replica cannot reach the store.
func (r *Replica) storeUnavailable() bool {
	if r.monitor == nil {
		return false
	}
	since, _ := r.monitor.Unavailable()
	return !since.IsZero()
}
