package store

import (
	"context"
	"errors"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
)

// Backoff returns the backoff for retrying a call that failed with ErrUnavailable.
func Backoff() *retry.Backoff { return retry.New(50*time.Millisecond, time.Second) }

// RetryUnavailable retries do() while it fails with ErrUnavailable, until ctx ends. It returns the result of the last call.
func RetryUnavailable(ctx context.Context, do func() error) error {
	backoff := Backoff()
	for {
		err := do()
		if !errors.Is(err, ErrUnavailable) || !backoff.Wait(ctx) {
			return err
		}
	}
}
