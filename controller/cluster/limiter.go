package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// A cluster's calls in flight are limited to (share * free slots). So a single cluster gets three quarters of the limit, and each
	// cluster gets less as more become busy. This is the dynamic threshold rule for shared memory switches (Choudhury and Hahne, 1998).
	share = 3
	// Each cluster is guaranteed limit/floors calls in flight, however busy the others are. The guarantee ends when the total reaches
	// mostLimits times the limit.
	floors     = 32
	mostLimits = 4
)

// Limiter limits the concurrent short calls to agents. The calls of each cluster start in order of arrival. A cluster whose calls
// all time out does not block other clusters. A queued call needs no goroutine, which matters because a large batch queues
// thousands.
type Limiter struct {
	limit int
	floor int

	mu       sync.Mutex
	busy     int
	workers  sync.WaitGroup
	clusters map[string]*calls
	waiting  []*calls // the clusters that have queued calls
}

// calls tracks the running and queued calls of one cluster.
type calls struct {
	cluster string
	busy    int
	waiting []func()
}

// NewLimiter returns a Limiter for the given number of concurrent calls. It allows a few more for clusters that would otherwise starve.
func NewLimiter(limit int) *Limiter {
	return &Limiter{limit: limit, floor: max(1, limit/floors), clusters: map[string]*calls{}}
}

// Len returns the number of queued calls.
func (l *Limiter) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	count := 0
	for _, c := range l.waiting {
		count += len(c.waiting)
	}
	return count
}

// Do queues call(), and returns at once. If ctx ends before a slot is free, the limiter runs cancelled() instead.
func (l *Limiter) Do(ctx context.Context, cluster string, call, cancelled func()) {
	var taken atomic.Bool
	stop := context.AfterFunc(ctx, func() {
		if taken.CompareAndSwap(false, true) {
			cancelled()
		}
	})
	l.add(cluster, func() {
		if taken.CompareAndSwap(false, true) {
			stop()
			call()
		}
	})
}

func (l *Limiter) add(cluster string, call func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.clusters[cluster]
	if c == nil {
		c = &calls{cluster: cluster}
		l.clusters[cluster] = c
	}
	if len(c.waiting) == 0 {
		l.waiting = append(l.waiting, c)
	}
	c.waiting = append(c.waiting, call)
	l.start()
}

// Wait queues call(), and blocks until it has finished. Wait returns early if ctx ends before the call starts.
func (l *Limiter) Wait(ctx context.Context, cluster string, call func()) {
	over := make(chan struct{})
	l.Do(ctx, cluster, func() {
		defer close(over)
		call()
	}, func() { close(over) })
	<-over
}

// Finish waits for all running and queued calls. No call may be added meanwhile.
func (l *Limiter) Finish() { l.workers.Wait() }

// start starts queued calls while there are free slots. The caller holds mu.
func (l *Limiter) start() {
	for {
		c, call := l.next()
		if call == nil {
			return
		}
		l.workers.Go(func() { l.work(c, call) })
	}
}

// work runs call(), and then continues with queued calls of any cluster.
func (l *Limiter) work(c *calls, call func()) {
	for call != nil {
		call()
		l.mu.Lock()
		l.releaseSlot(c)
		c, call = l.next()
		l.start()
		l.mu.Unlock()
	}
}

// releaseSlot frees the slot of a finished call. The caller holds mu.
func (l *Limiter) releaseSlot(c *calls) {
	l.busy--
	c.busy--
	if c.busy == 0 && len(c.waiting) == 0 {
		delete(l.clusters, c.cluster)
	}
}

// next picks the cluster with the fewest calls in flight, and dequeues its oldest call. It returns nil if no call may start now.
// The caller holds mu.
func (l *Limiter) next() (*calls, func()) {
	at := -1
	for i, c := range l.waiting {
		if at < 0 || c.busy < l.waiting[at].busy {
			at = i
		}
	}
	if at < 0 || !l.room(l.waiting[at]) {
		return nil, nil
	}
	c := l.waiting[at]
	call := c.waiting[0]
	c.waiting[0] = nil
	c.waiting = c.waiting[1:]
	if len(c.waiting) == 0 {
		c.waiting = nil
		l.waiting = slices.Delete(l.waiting, at, at+1)
	}
	l.busy++
	c.busy++
	return c, call
}

// room reports whether a cluster may start another call. If the result is false, it is also false for every cluster with more calls
// in flight.
func (l *Limiter) room(c *calls) bool {
	if c.busy < l.floor {
		return l.busy < mostLimits*l.limit
	}
	return c.busy < share*(l.limit-l.busy-1)
}
