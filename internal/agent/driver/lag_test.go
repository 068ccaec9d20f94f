package driver

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/internal/agent"
)

// pair is a primary and its replica, checked every five seconds.
type pair struct {
	tracker LagTracker[int]
	history string
}

func (p *pair) check(t *testing.T, primary, replica int) (lag *agent.Lag, healthy bool) {
	t.Helper()
	began := time.Now()
	lag, behind, err := p.tracker.Measure(t.Context(), 10*time.Second, Measurement[int]{History: p.history, Position: primary, Asked: began,
		Applied: func(context.Context) (func(int) bool, error) { return func(at int) bool { return replica >= at }, nil }})
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Until(began.Add(5 * time.Second)))
	return lag, behind == ""
}

func TestAReplicaIsHealthyIfItHasWhatItsPrimaryHadMaxLagAgo(t *testing.T) {
	const absent = -1
	type check struct {
		primary, replica int
		lag              float64
		healthy          bool
	}
	for name, checks := range map[string][]check{
		"idle":                     {{7, 7, 0, true}, {7, 7, 0, true}, {7, 7, 0, true}, {7, 7, 0, true}},
		"always a little behind":   {{100, 99, absent, false}, {200, 199, 5, true}, {300, 299, 5, true}},
		"a dead connection":        {{100, 100, 0, true}, {200, 100, 5, true}, {300, 100, 10, true}, {400, 100, 15, false}, {400, 400, 0, true}},
		"behind when first seen":   {{100, 1, absent, false}, {100, 2, absent, false}, {100, 3, absent, false}, {100, 100, 0, true}},
		"a primary that went back": {{100, 50, absent, false}, {60, 60, 0, true}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var p pair
				for i, want := range checks {
					lag, healthy := p.check(t, want.primary, want.replica)
					if healthy != want.healthy || (lag == nil) != (want.lag == absent) || lag != nil && lag.Value != want.lag {
						t.Errorf("check %d: want %+v; got the lag %+v, healthy %v", i, want, lag, healthy)
					}
				}
			})
		})
	}
}

func TestPositionsOfAnotherHistoryProveNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pair{history: "old"}
		p.check(t, 100, 100)
		p.history = "new"
		if lag, healthy := p.check(t, 500, 100); healthy || lag != nil {
			t.Errorf("want no lag, and not healthy; got %+v, %v", lag, healthy)
		}
	})
}

func TestALongRunningTrackerStaysSmallAndNeverUnderstatesTheLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const checks = 5000
		var p pair
		for at := range checks {
			p.check(t, at, 0)
		}
		lag, _ := p.check(t, checks, checks/2)
		if truth := 5.0 * checks / 2; len(p.tracker.samples) > maxSamples || lag.Value < truth || lag.Value > truth*1.02 {
			t.Errorf("want a lag of a little over %v s from at most %d samples; got %v from %d", truth, maxSamples, lag.Value, len(p.tracker.samples))
		}
	})
}
