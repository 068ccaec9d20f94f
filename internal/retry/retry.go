// Package retry provides the backoff that all retry loops use.
package retry

import (
	"context"
	"time"

	"github.com/cenkalti/backoff/v5"
)

// Backoff is an exponential backoff with jitter. The delay doubles after each attempt, up to a maximum. It is not safe for concurrent use.
type Backoff struct{ policy *backoff.ExponentialBackOff }

// New returns a Backoff with the given initial and maximum delays. Jitter applies to both.
func New(first, most time.Duration) *Backoff {
	policy := backoff.NewExponentialBackOff()
	policy.InitialInterval, policy.Multiplier, policy.MaxInterval = first, 2, most
	return &Backoff{policy}
}

// Next returns the delay before the next attempt. Use it instead of Wait() if you need to select on other events too.
func (b *Backoff) Next() time.Duration { return b.policy.NextBackOff() }

// Wait sleeps until the next attempt is due. It returns false if ctx ends first.
func (b *Backoff) Wait(ctx context.Context) bool { return Sleep(ctx, b.Next()) }

// Reset makes the next wait short again, after a success.
func (b *Backoff) Reset() { b.policy.Reset() }

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
