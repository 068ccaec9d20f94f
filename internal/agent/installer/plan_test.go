package installer

import (
	"strings"
	"testing"
)

// The start of a run refuses another series too, but it cannot read a version that a step computes.
func TestAnUpgradeInstallsOnlyTheSeriesThatWasAskedFor(t *testing.T) {
	plan := Plan{Changes: []Change{{"redis-server", "5:7.0.15-1", "5:7.2.10-1"}}}
	for series, wantRefused := range map[string]bool{"": true, "7.4": true, "7.2": false} {
		tool := Tool{Config: Config{Series: series}}
		err := tool.CheckUpgrade(plan, []string{"redis-server"}, "", func(string) (string, error) { return "", nil })
		if refused := err != nil && strings.Contains(err.Error(), "changes the release series"); refused != wantRefused {
			t.Errorf("series %q: got %v", series, err)
		}
	}
}
