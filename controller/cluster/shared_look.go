package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// Seen is what one round of questions to agents found.
type Seen struct {
	// Round is the same for everybody who was given the same Nodes, which nobody may change. It is 0 if nobody else has them.
	Round int64
	Nodes []record.Node
	// Stalled is how long the control plane could not call an agent.
	Stalled time.Duration
}

// sharedLooks are the looks at whole clusters that are in use.
type sharedLooks struct {
	mu        sync.Mutex
	byCluster map[string]*sharedLook
	rounds    atomic.Int64 // counts rounds, over all clusters
}

// sharedLook looks at all enabled nodes of a cluster for everybody who needs them at the same time: a thousand decisions cost as many questions as one. A round
// begins as soon as somebody waits for it, and whoever comes while it goes on waits for the next one: an answer is never older than its question.
type sharedLook struct {
	look *Look
	ctx  context.Context // until nobody uses the look
	stop context.CancelFunc
	work sync.WaitGroup

	users int // guarded by sharedLooks.mu

	mu      sync.Mutex
	next    *sharedRound // that has not begun; nil: nobody waits for one
	running bool
}

// sharedRound is one round. Its fields are written before done is closed.
type sharedRound struct {
	since  time.Time     // since when the last one needs facts that waits for it
	maxAge time.Duration // the lowest wire.MaxAge of those who wait for it
	done   chan struct{}
	seen   Seen
}

// Share is one user's part in the looks at a cluster. It is for one goroutine.
type Share struct {
	inventory *Inventory
	*sharedLook
	since time.Time // of the first round
}

// Share makes a look at all enabled nodes of a cluster, which others may use as well. Whoever has it must Leave it.
func (v *Inventory) Share(cluster string) *Share {
	s := &v.shared
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.byCluster[cluster]
	if l == nil {
		l = &sharedLook{look: v.NewLook(cluster)}
		l.ctx, l.stop = context.WithCancel(context.Background())
		if s.byCluster == nil {
			s.byCluster = map[string]*sharedLook{}
		}
		s.byCluster[cluster] = l
	}
	l.users++
	return &Share{inventory: v, sharedLook: l}
}

// Leave ends the use of the look. The last one ends its questions.
func (s *Share) Leave() {
	looks := &s.inventory.shared
	looks.mu.Lock()
	s.users--
	last := s.users == 0
	if last {
		delete(looks.byCluster, s.look.cluster)
	}
	looks.mu.Unlock()
	if last {
		s.stop()
		s.work.Wait()
	}
}

// Round is that of a Look, of all enabled nodes. It returns early, with nothing, when ctx ends.
func (s *Share) Round(ctx context.Context) Seen {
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
		return Seen{}
	}
}

// run goes round until nobody waits.
func (l *sharedLook) run(v *Inventory) {
	for {
		l.mu.Lock()
		round := l.next
		l.next = nil
		wanted := round != nil && l.ctx.Err() == nil
		l.running = wanted
		l.mu.Unlock()
		if !wanted {
			return
		}
		round.seen = l.look.round(wire.WithMaxAge(l.ctx, round.maxAge), v.Enabled(l.look.cluster), round.since)
		round.seen.Round = v.shared.rounds.Add(1)
		close(round.done)
	}
}
