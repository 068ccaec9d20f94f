package kafka

import (
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

func TestAMetadataVersionThatLagsComesWithItsCommand(t *testing.T) {
	for _, c := range []struct {
		version  string
		features features
		want     string
	}{
		{"4.3.2", features{21, 30}, "3.9: kafka-features.sh --bootstrap-server … upgrade --feature metadata.version=30"},
		{"3.9.1", features{17, 21}, "an early level of 3.7: kafka-features.sh …--feature metadata.version=21"},
		{"8.0.0-ccs", features{21, 25}, "3.9: …--feature metadata.version=25"},
		{"3.9.1", features{21, 24}, ""}, // the further levels are in development
		{"3.9.1", features{}, ""},
	} {
		a, got := recorded.Load[answers](t, "combined"), ""
		a.Node.Version, a.Features = c.version, c.features
		if u := judge(a, testMaxLag).Unfinalized; u != nil {
			got = u.Value + ": " + u.Command
		}
		recorded.Text(t, c.version, got, c.want)
	}
}
