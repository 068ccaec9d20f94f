package replica

import "testing"

func TestMemoryIsReturnedOnceAfterEachBurst(t *testing.T) {
	const heap = 1 << 30
	var m memory
	var allocated uint64
	for _, step := range []struct {
		what      string
		agents    int
		allocates uint64
		percent   int
		returns   bool
	}{
		{"agents arrive", 5000, heap, arrivingPercent, false},
		{"they have arrived", 5000, 1 << 20, usualPercent, true},
		{"they only ping", 5000, 1 << 20, usualPercent, false},
		{"a small run", 5000, heap / 10, usualPercent, false},
		{"it is not worth a collection", 5000, 1 << 20, usualPercent, false},
		{"a large run, and agents leave", 4000, heap, usualPercent, false},
		{"it is over", 4000, 1 << 20, usualPercent, true},
	} {
		allocated += step.allocates
		if percent, returns := m.sample(step.agents, allocated, heap); percent != step.percent || returns != step.returns {
			t.Errorf("%s: want GOGC %d, and memory returned: %t; got %d, %t", step.what, step.percent, step.returns, percent, returns)
		}
	}
}
