package datastore_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// withClock runs a test on a simulated clock. The function restart() replaces the agent, which only makes status checks.
func (p *primary) withClock(t *testing.T, test func(t *testing.T, restart func())) {
	synctest.Test(t, func(t *testing.T) {
		p.t, p.dir = t, t.TempDir()
		p.openStore()
		test(t, p.openStore)
	})
}

func TestANewAgentKnowsTheAgeOfASideAndOfOtherWorkOnTheSameProcess(t *testing.T) {
	start := "1"
	p := &primary{works: true, adjust: func(f *driver.Facts) { f.StartID, f.Side = start, &record.Side{Shard: "data", ID: "a"} }}
	p.withClock(t, func(t *testing.T, restart func()) {
		since := p.facts().Upkeep.OtherWork[0].Since
		time.Sleep(time.Minute)
		for _, start = range []string{"1", "2"} {
			restart()
			if u, same := p.facts().Upkeep, start == "1"; u.Side.Settled != same || u.OtherWork[0].Since.Equal(since) != same {
				t.Errorf("with the start %s, want the ages kept: %t; got %+v and %s", start, same, u.Side, u.OtherWork[0].Since)
			}
		}
	})
}

func TestOtherWorkKeepsItsAgeIfANewAgentMissesItAtFirst(t *testing.T) {
	p := &primary{works: true}
	p.withClock(t, func(t *testing.T, restart func()) {
		since := p.facts().Upkeep.OtherWork[0].Since
		time.Sleep(time.Hour)
		restart()
		for _, kept := range []bool{true, false} {
			p.works = false
			p.facts()
			p.works = true
			if got := p.facts().Upkeep.OtherWork[0].Since; got.Equal(since) != kept {
				t.Errorf("want the start %s kept: %t; got %s", since, kept, got)
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestANewAgentKnowsThatItsDeadServerWasThePrimary(t *testing.T) {
	p := (&primary{adjust: func(f *driver.Facts) { f.HandOverMode = driver.CannotHandOver }}).start(t)
	p.facts()
	p.with(func() { p.down = true })
	p.startAgent()
	if u := p.facts().Upkeep; !u.Writes.Is(record.WritesDown) {
		t.Errorf("want writes down; got %+v", u.Writes)
	}
	p.want(record.ActionLeave, firstTry, wire.CodeFailed, 0)
}

func TestANewAgentEndsNoOutageBeforeItCanSeeAStall(t *testing.T) {
	p := &primary{adjust: func(f *driver.Facts) { f.WritesDown(reason.New(record.ReasonTooFewReplicas, "Commits hang.")) }}
	p.withClock(t, func(t *testing.T, restart func()) {
		p.facts()
		time.Sleep(10 * time.Second)
		p.facts()
		p.adjust = nil
		restart()
		for _, want := range []record.WriteState{record.WritesDown, record.WritesUp} {
			if got := p.facts().Upkeep.Writes; !got.Is(want) {
				t.Errorf("want writes %s; got %+v", want, got)
			}
			time.Sleep(5 * time.Second)
		}
	})
}

func TestANewAgentDelaysStopsUntilItHasWatchedLongEnough(t *testing.T) {
	p := &primary{adjust: func(f *driver.Facts) { f.WatchFor = 15 * time.Second }}
	p.withClock(t, func(t *testing.T, _ func()) {
		for _, delays := range []bool{true, true, false} {
			if f := p.facts(); f.Status != wire.StatusHealthy || f.Upkeep.NeedsRestart != "" || f.UnsafeToStop != "" != delays || f.Upkeep.HandOverBlocked != "" != delays {
				t.Errorf("want a healthy node that delays stops: %t; got %+v, %+v", delays, f, f.Upkeep)
			}
			time.Sleep(8 * time.Second)
		}
	})
}

func TestOtherWorkStaysUntilANewAgentHasWatchedLongEnough(t *testing.T) {
	p := &primary{works: true, adjust: func(f *driver.Facts) { f.WatchFor = 15 * time.Second }}
	p.withClock(t, func(t *testing.T, restart func()) {
		p.facts()
		p.works = false
		restart()
		for _, want := range []int{1, 1, 0} {
			if got := p.facts().Upkeep.OtherWork; len(got) != want {
				t.Errorf("want %d pieces of other work; got %+v", want, got)
			}
			time.Sleep(8 * time.Second)
		}
	})
}

func TestAnActionForThePreviousAgentMeetsTheWorkThatTheNewOneFinds(t *testing.T) {
	checks := 0
	p := new(primary)
	p.adjust = func(f *driver.Facts) { f.WatchFor, p.works, checks = time.Hour, checks > 2, checks+1 }
	p.start(t).want(record.ActionHandOver, firstTry, record.CodePostponed, 0)
}

func TestAnUnknownLagIsExcusedOnlyAfterARestartOfTheAgent(t *testing.T) {
	for name, c := range map[string]struct {
		start, first, later string
		lag                 time.Duration
	}{
		"within max_lag":         {"1", "HEALTHY unsafe", "HEALTHY", 3 * time.Second},
		"beyond max_lag":         {"1", "HEALTHY unsafe", "UNHEALTHY", time.Hour},
		"the server has started": {"2", "UNHEALTHY", "HEALTHY", 3 * time.Second},
	} {
		p := &primary{moved: true}
		p.withClock(t, func(t *testing.T, restart func()) {
			p.facts()
			restart()
			var tracker driver.LagTracker[time.Time]
			p.adjust = func(f *driver.Facts) {
				f.StartID = c.start
				_, behind, _ := tracker.Measure(t.Context(), 10*time.Second, driver.Measurement[time.Time]{Position: time.Now(), Asked: time.Now(), Grace: p.store.LagGrace(),
					Applied: func(context.Context) (func(time.Time) bool, error) { return time.Now().Add(-c.lag).After, nil }})
				if behind != "" {
					f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonLag, "%s", behind))
				}
			}
			var got []string
			for range 4 {
				f := p.facts()
				if f.UnsafeToStop != "" {
					f.Status += " unsafe"
				}
				got = append(got, f.Status)
				time.Sleep(5 * time.Second)
			}
			if got[0] != c.first || got[3] != c.later {
				t.Errorf("%s: want first %s, and later %s; got %q", name, c.first, c.later, got)
			}
		})
	}
}

func TestAWarningWithoutAnActionStaysInTheStatusUntilAnActionSucceeds(t *testing.T) {
	const warning = "check the file"
	p := (&primary{moved: true, works: true}).start(t)
	if err := os.WriteFile(filepath.Join(p.dir, "datastore.json"), []byte(`{"finish": true, "notes": {"warning": "`+warning+`"}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	p.facts()
	p.startAgent()
	p.want(record.ActionLeave, firstTry, record.CodePostponed, 0)
	for _, want := range []bool{true, false} {
		if f := p.facts(); f.Status != wire.StatusHealthy || strings.Contains(f.StatusReason(), warning) != want {
			t.Errorf("want a healthy node that warns: %t; got %s: %s", want, f.Status, f.StatusReason())
		}
		if got := p.want(record.ActionHandOver, firstTry, "", 0).Warning; strings.Contains(got, warning) != want {
			t.Errorf("want an action that warns: %t; got %q", want, got)
		}
	}
}
