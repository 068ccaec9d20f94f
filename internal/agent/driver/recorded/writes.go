package recorded

import (
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// WritesAndWork checks the facts against two patterns, as described at Text(). The first pattern is matched with "STATE: CAUSE ADVICE",
// and the second with "KIND: WHAT" of all other work. An empty pattern expects no report, or no work.
func WritesAndWork(t testing.TB, f driver.Facts, writes, work string) {
	t.Helper()
	var report, listed strings.Builder
	if w := f.Writes; w != nil {
		fmt.Fprintf(&report, "%s: %s %s", w.State, w.Cause, w.Advice)
	}
	for _, w := range f.OtherWork() {
		fmt.Fprintf(&listed, "%s: %s; ", w.Work, w.Cause)
	}
	Text(t, "Writes", report.String(), writes)
	Text(t, "OtherWork", listed.String(), work)
}
