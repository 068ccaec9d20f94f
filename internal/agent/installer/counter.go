package installer

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// PartialError says why a count would be too low. Its text leaves the node.
type PartialError string

func (e PartialError) Error() string { return string(e) }

// ErrNoLists means that a source has no cached list.
const ErrNoLists PartialError = "the package lists of a source have not been downloaded"

const (
	// A Counter counts once per countEvery. It counts sooner after the packages or the lists have changed, which it checks once per
	// checkEvery.
	countEvery   = time.Hour
	checkEvery   = 15 * time.Second
	countTimeout = 5 * time.Minute
)

// Counter counts the pending updates in the background, because a count takes too long for a status check.
type Counter struct {
	Installer Installer
	Packages  []string
	Unit      string
	Log       hclog.Logger

	last atomic.Pointer[count]
}

type count struct {
	record.Updates
	at, packages, lists time.Time // when it was counted, and when the packages and the lists had last changed
}

// Latest returns the last count. It returns nil for a nil Counter.
func (c *Counter) Latest() *record.Updates {
	if c == nil {
		return nil
	}
	last := c.last.Load()
	if changed, _ := c.Installer.LastChange(); last == nil || !changed.Equal(last.packages) {
		return &record.Updates{Unknown: "the agent is about to count them"}
	}
	return &last.Updates
}

// Run counts until ctx ends.
func (c *Counter) Run(ctx context.Context) {
	for ctx.Err() == nil {
		changed, busy := c.Installer.LastChange()
		next, last := &count{at: time.Now(), packages: changed, lists: c.Installer.ListsChanged()}, c.last.Load()
		if !busy && (last == nil || next.at.Sub(last.at) >= countEvery || !changed.Equal(last.packages) || !next.lists.Equal(last.lists)) {
			next.Updates = c.count(ctx, next.lists)
			c.last.Store(next)
		}
		retry.Sleep(ctx, checkEvery)
	}
}

func (c *Counter) count(ctx context.Context, lists time.Time) record.Updates {
	counting, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	pending, err := c.Installer.CountPatch(counting, c.Packages, c.Unit)
	if err == nil && lists.IsZero() {
		err = ErrNoLists
	}
	switch partial, isPartial := errors.AsType[PartialError](err); {
	case isPartial:
		return record.Updates{Unknown: partial.Error()}
	case err == nil:
		return record.Updates{Count: &pending, ListsTS: &lists}
	case ctx.Err() == nil:
		c.Log.Warn("cannot count the pending updates", "error", err)
	}
	// The error stays on the node, because it may quote a source with its password.
	return record.Updates{Unknown: "the count has failed; see the agent's log"}
}
