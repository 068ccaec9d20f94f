package store

import (
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
)

// Backoff returns the backoff for retrying a call that failed with ErrUnavailable.
func Backoff() *retry.Backoff { return retry.New(50*time.Millisecond, time.Second) }
