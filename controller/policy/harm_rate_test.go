//go:build integration && soak

package policy_test

import (
	"math/rand/v2"
	"testing"

	"github.com/replicante-io/playbooks/tests/robustness/harm"
)

// A run sees its cluster only through status checks, so several faults in quick succession can still mislead it.
func TestFewHistoriesDoHarm(t *testing.T) {
	const histories, tolerated = 20000, 50
	seed, harmful := rand.Uint64(), 0
	for stream := range uint64(histories) {
		random := rand.New(rand.NewPCG(seed, stream))
		s := newScenario(random)
		s.mishaps = s.mishaps[:random.IntN(len(s.mishaps)+1)]
		site := playScenario(t, s)
		if harms := harm.Judge(site.history); len(harms) > 0 {
			if harmful++; harmful <= tolerated {
				t.Logf("seed %d, stream %d: %s\n\n%s", seed, stream, harms[0], site.story())
			}
		}
	}
	if t.Logf("%d of %d histories did harm", harmful, histories); harmful > tolerated {
		t.Errorf("want at most %d", tolerated)
	}
}
