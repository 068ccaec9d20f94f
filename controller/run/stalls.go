package run

import (
	"context"
	"sync"
	"time"
)

const (
	// beat is how often a Pulse looks at the clock.
	beat = time.Second
	// leastStall is the shortest time that counts as a stall. One beat of each is not given back, so that a control plane which is always
	// slow still reaches its deadlines.
	leastStall = 3 * time.Second
)

// Pulse notices when this process has stood still, as a frozen or swapping one does. The zero value is ready, and nil notices nothing.
type Pulse struct {
	mu    sync.Mutex
	last  time.Time // zero until Run
	stood time.Duration
}

// Run beats until ctx ends.
func (p *Pulse) Run(ctx context.Context) {
	ticker := time.NewTicker(beat)
	defer ticker.Stop()
	p.mu.Lock()
	p.last = time.Now()
	p.mu.Unlock()
	for {
		select {
		case <-ticker.C:
			p.total()
		case <-ctx.Done():
			return
		}
	}
}

// total returns how long the process has stood still so far. It counts as a beat, because the caller may wake before Run does.
func (p *Pulse) total() time.Duration {
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.last.IsZero() {
		if gap := time.Since(p.last); gap >= leastStall {
			p.stood += gap
		}
		p.last = time.Now()
	}
	return p.stood
}

// stalls collects the time in which a run could not ask its agents or hear them: the store did not answer, an agent could not be called,
// or the process stood still. Those that end before the same decision overlap, so the longest counts.
type stalls struct {
	mu      sync.Mutex
	longest time.Duration
	pulse   time.Duration // the total of the Pulse at the last take
	taken   time.Time     // when take last returned a stall
}

func (s *stalls) add(length time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.longest = max(s.longest, length)
}

// take returns the time to give back before the next decision.
func (s *stalls) take(pulse *Pulse) time.Duration {
	total := pulse.total()
	s.mu.Lock()
	defer s.mu.Unlock()
	length := min(max(s.longest, total-s.pulse), time.Since(s.taken))
	s.longest, s.pulse = 0, total
	if length < leastStall {
		return 0
	}
	s.taken = time.Now()
	return length - beat
}
