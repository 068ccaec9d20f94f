package run

import (
	"context"
	"sync"
	"time"
)

const (
	// beat is how often a Pulse reads the clock.
	beat = time.Second
	// leastStall is the shortest delay that counts as a stall. A stall extends deadlines by its length minus one beat, so that
	// deadlines still expire on a control plane that is always slow.
	leastStall = 3 * time.Second
)

// Pulse detects that this process has stalled, for example because it was frozen or swapping. The zero value is ready to use. A
// nil Pulse detects nothing.
type Pulse struct {
	mu    sync.Mutex
	last  time.Time // zero until Run() is called
	stood time.Duration
}

// Run reads the clock once per beat until ctx ends.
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

// total returns how long the process has stalled so far. It also reads the clock itself, because after a stall the caller may
// wake before Run does.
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

// stalls measures the time during which a run could not talk to its agents. The cause may be an unavailable store, a failure to
// make calls, or a stalled process. Stalls that end before the same decision overlap, so only the longest counts.
type stalls struct {
	mu      sync.Mutex
	longest time.Duration
	pulse   time.Duration // the value of Pulse.total() at the last call to take()
	taken   time.Time     // when take() last returned a stall
}

func (s *stalls) add(length time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.longest = max(s.longest, length)
}

// take returns the time by which to extend the run's deadlines, and resets the measurement.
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
