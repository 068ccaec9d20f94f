package spelling_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/spelling"
)

func TestNearestFindsTheWordThatWasMeant(t *testing.T) {
	known := []string{"max_failures", "max_unavailable", "order_by", "batch", "steps", "by"}
	for word, want := range map[string]string{
		"maxFailures": "max_failures", "max-failures": "max_failures", "MAX_FAILURES": "max_failures", "max_failure": "max_failures",
		"btach": "batch", "batchSizes": "batch", "step": "steps", "order": "order_by",
		"foo": "", "": "", "on": "", "x": "", strings.Repeat("batch", 20): "",
	} {
		if got := spelling.Nearest(word, known); got != want {
			t.Errorf("nearest to %q is %q, want %q", word, got, want)
		}
	}
}

// The name in a Cluster document may be compared with thousands of cluster names.
func TestANameCostsLittleForEachKnownOne(t *testing.T) {
	known := slices.Repeat([]string{"redis-300"}, 1000)
	if each := testing.AllocsPerRun(3, func() { spelling.Nearest("postgres-100", known) }) / 1000; each > 4 {
		t.Errorf("%.1f allocations for each known name, want at most 4", each)
	}
}
