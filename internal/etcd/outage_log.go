package etcd

import (
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/retry"
)

// NewBackoff returns the backoff for retrying failed etcd calls.
func NewBackoff() *retry.Backoff { return retry.New(50*time.Millisecond, 2*time.Second) }

// reasonsLogged limits the log lines per outage. Errors may contain changing numbers, which makes each error distinct.
const reasonsLogged = 5

// OutageLog logs each distinct error of an outage once, and logs the recovery. It is not safe for concurrent use.
type OutageLog struct {
	Log      hclog.Logger
	Down, Up string // the messages for a failure and for the recovery
	since    time.Time
	reasons  map[string]bool // the errors logged during this outage
}

// Failed is called after every failure.
func (o *OutageLog) Failed(err error) {
	if o.since.IsZero() {
		o.since, o.reasons = time.Now(), map[string]bool{}
	}
	if reason := fmt.Sprint(err); !o.reasons[reason] && len(o.reasons) < reasonsLogged {
		o.reasons[reason] = true
		o.Log.Warn(o.Down, "error", err)
	}
}

// Succeeded is called after every success.
func (o *OutageLog) Succeeded() {
	if !o.since.IsZero() {
		o.Log.Info(o.Up, "outage", time.Since(o.since).Round(time.Millisecond).String())
		o.since = time.Time{}
	}
}
