package installer

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// countable is a machine whose count fails while pending is negative.
type countable struct {
	Installer
	pending, installations, counts atomic.Int64
	busy                           atomic.Bool
}

func (c *countable) ListsChanged() time.Time { return time.Unix(1, 0) }

func (c *countable) LastChange() (time.Time, bool) {
	return time.Unix(c.installations.Load(), 0), c.busy.Load()
}

func (c *countable) CountPatch(context.Context, []string, string) (int, error) {
	c.counts.Add(1)
	if c.pending.Load() < 0 {
		return 0, errors.New("https://user:secret@mirror is broken")
	}
	return int(c.pending.Load()), nil
}

func TestUpdatesAreCountedHourlyAndAreUnknownInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		machine := &countable{}
		machine.pending.Store(3)
		counter := &Counter{Installer: machine, Log: hclog.NewNullLogger()}
		const unknown = -1
		after := func(d time.Duration, want int, counts int64) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			got := counter.Latest()
			if *cmp.Or(got.Count, new(unknown)) != want || machine.counts.Load() != counts || strings.Contains(got.Unknown, "secret") {
				t.Errorf("want %d updates after %d counts; got %+v after %d", want, counts, got, machine.counts.Load())
			}
		}
		after(0, unknown, 0)
		go counter.Run(t.Context())
		after(90*time.Minute, 3, 2)
		machine.busy.Store(true)
		machine.installations.Add(1)
		machine.pending.Store(0)
		after(time.Minute, unknown, 2)
		machine.busy.Store(false)
		after(time.Minute, 0, 3)
		machine.pending.Store(-1)
		after(time.Hour, unknown, 4)
	})
}
