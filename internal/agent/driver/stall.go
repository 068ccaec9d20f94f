package driver

import "time"

// StalledAfter is how long writes must have waited without any progress before a driver reports them as down.
const StalledAfter = 2 * time.Second

// Stall distinguishes stuck writes from slow writes. P is a position or a counter that changes with each commit.
// A Stall is not safe for concurrent use.
type Stall[P comparable] struct {
	progress P
	since    *time.Time // nil if no write was waiting
}

// Observe takes the result of a status check. It returns how long writes have been seen waiting at the same progress.
func (s *Stall[P]) Observe(waiting bool, progress P, now time.Time) time.Duration {
	switch {
	case !waiting:
		s.since = nil
		return 0
	case s.since == nil || progress != s.progress:
		s.progress, s.since = progress, &now
	}
	return now.Sub(*s.since)
}
