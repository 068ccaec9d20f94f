package tunnel

import (
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/tests/stored"
)

func TestWrittenByEachReleaseTheDiscoveredReplicasAreRead(t *testing.T) {
	all := []string{"https://core-1.example:16016", "https://core-2.example:16016", "https://core-3.example:16016"}
	configured := all[:1]
	stored.Each(t, func(t *testing.T, dir string) {
		stored.Must(t, LoadDiscovered(dir, configured).remember(all))
	}, func(t *testing.T, dir string) {
		if got := LoadDiscovered(dir, configured).After(configured); !slices.Equal(got, all) {
			t.Errorf("want the replicas %q; got %q", all, got)
		}
	})
}
