package driver

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/agent"
)

// pair is a primary and its replica, looked at every five seconds.
type pair struct {
	trail   LagTracker[int]
	history string
}

func (p *pair) look(t *testing.T, primary, replica int) (lag *agent.Lag, healthy bool) {
	t.Helper()
	began := time.Now()
	lag, behind, err := p.trail.Measure(t.Context(), 10*time.Second, Measurement[int]{History: p.history, Position: primary, Asked: began,
		Applied: func(context.Context) (func(int) bool, error) { return func(at int) bool { return replica >= at }, nil }})
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Until(began.Add(5 * time.Second)))
	return lag, behind == ""
}

func TestAReplicaIsHealthyIfItHasWhatItsPrimaryHadMaxLagAgo(t *testing.T) {
	const absent = -1
	type look struct {
		primary, replica int
		lag              float64
		healthy          bool
	}
	for name, looks := range map[string][]look{
		"idle":                     {{7, 7, 0, true}, {7, 7, 0, true}, {7, 7, 0, true}, {7, 7, 0, true}},
		"always a little behind":   {{100, 99, absent, false}, {200, 199, 5, true}, {300, 299, 5, true}},
		"a dead line":              {{100, 100, 0, true}, {200, 100, 5, true}, {300, 100, 10, true}, {400, 100, 15, false}, {400, 400, 0, true}},
		"behind when first seen":   {{100, 1, absent, false}, {100, 2, absent, false}, {100, 3, absent, false}, {100, 100, 0, true}},
		"a primary that went back": {{100, 50, absent, false}, {60, 60, 0, true}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var p pair
				for i, want := range looks {
					lag, healthy := p.look(t, want.primary, want.replica)
					if healthy != want.healthy || (lag == nil) != (want.lag == absent) || lag != nil && lag.Value != want.lag {
						t.Errorf("look %d: want %+v; got the lag %+v, healthy %v", i, want, lag, healthy)
					}
				}
			})
		})
	}
}

func TestPositionsOfAnotherHistoryProveNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pair{history: "old"}
		p.look(t, 100, 100)
		p.history = "new"
		if lag, healthy := p.look(t, 500, 100); healthy || lag != nil {
			t.Errorf("want no lag, and not healthy; got %+v, %v", lag, healthy)
		}
	})
}

func TestALongTrailStaysSmallAndNeverUnderstatesTheLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const looks = 5000
		var p pair
		for at := range looks {
			p.look(t, at, 0)
		}
		lag, _ := p.look(t, looks, looks/2)
		if truth := 5.0 * looks / 2; len(p.trail.marks) > maxMarks || lag.Value < truth || lag.Value > truth*1.02 {
			t.Errorf("want a lag of a little over %v s from at most %d marks; got %v from %d", truth, maxMarks, lag.Value, len(p.trail.marks))
		}
	})
}
