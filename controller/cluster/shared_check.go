package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// CheckResult is the result of one round of a status check.
type CheckResult struct {
	// Round identifies a shared round. All callers with the same Round share the Nodes slice, and must not change it. Round is 0 if
	// the result is not shared.
	Round int64
	Nodes []record.Node
	// Stalled is how long the control plane could not call an agent.
	Stalled time.Duration
}

// sharedChecks holds the shared status checks that are in use.
type sharedChecks struct {
	mu        sync.Mutex
	byCluster map[string]*sharedCheck
	rounds    atomic.Int64 // counts rounds, over all clusters
}

// sharedCheck checks all enabled nodes of a cluster for any number of callers, so a thousand decisions cost as many queries as
// one. A round begins as soon as a caller waits for it. Callers that arrive during a round wait for the next round, so that a
// result is never older than the call.
type sharedCheck struct {
	check *StatusCheck
	ctx   context.Context // ends when the last user leaves
	stop  context.CancelFunc
	work  sync.WaitGroup

	users int // guarded by sharedChecks.mu

	mu      sync.Mutex
	next    *sharedRound // the round that has not begun yet; nil if nobody waits for it
	running bool
}

// sharedRound is one round. Its fields are written before done is closed.
type sharedRound struct {
	since  time.Time     // facts must be newer than this to satisfy all waiting callers
	maxAge time.Duration // the lowest wire.MaxAge of the waiting callers
	done   chan struct{}
	seen   CheckResult
}

// Share is one user's handle on the shared status check of a cluster. It is not safe for concurrent use.
type Share struct {
	inventory *Inventory
	*sharedCheck
	since time.Time // when this user first called Round
}

// Share joins the shared status check of a cluster's enabled nodes. The caller must call Leave when it is done.
func (v *Inventory) Share(cluster string) *Share {
	s := &v.shared
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.byCluster[cluster]
	if c == nil {
		c = &sharedCheck{check: v.NewStatusCheck(cluster)}
		c.ctx, c.stop = context.WithCancel(context.Background())
		if s.byCluster == nil {
			s.byCluster = map[string]*sharedCheck{}
		}
		s.byCluster[cluster] = c
	}
	c.users++
	return &Share{inventory: v, sharedCheck: c}
}

// Leave releases the handle. When the last user leaves, the queries in flight are cancelled.
func (s *Share) Leave() {
	checks := &s.inventory.shared
	checks.mu.Lock()
	s.users--
	last := s.users == 0
	if last {
		delete(checks.byCluster, s.check.cluster)
	}
	checks.mu.Unlock()
	if last {
		s.stop()
		s.work.Wait()
	}
}

// Round waits for the next round, and returns the status of all enabled nodes. It returns an empty result when ctx ends.
func (s *Share) Round(ctx context.Context) CheckResult {
	now := time.Now()
	if s.since.IsZero() {
		s.since = now
	}
	s.mu.Lock()
	if s.next == nil {
		s.next = &sharedRound{maxAge: wire.MaxFactAge, done: make(chan struct{})}
	}
	round := s.next
	round.maxAge = min(round.maxAge, wire.MaxAge(ctx))
	if round.since.Before(s.since) {
		round.since = s.since
	}
	if !s.running {
		s.running = true
		s.work.Go(func() { s.run(s.inventory) })
	}
	s.mu.Unlock()
	select {
	case <-round.done:
		return round.seen
	case <-ctx.Done():
		return CheckResult{}
	}
}

// run runs one round after another until no caller waits.
func (c *sharedCheck) run(v *Inventory) {
	for {
		c.mu.Lock()
		round := c.next
		c.next = nil
		wanted := round != nil && c.ctx.Err() == nil
		c.running = wanted
		c.mu.Unlock()
		if !wanted {
			return
		}
		round.seen = c.check.round(wire.WithMaxAge(c.ctx, round.maxAge), v.Enabled(c.check.cluster), round.since)
		round.seen.Round = v.shared.rounds.Add(1)
		close(round.done)
	}
}
