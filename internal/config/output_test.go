package config_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/config"
)

func TestTheSizeOfOutputHasAUnit(t *testing.T) {
	t.Setenv("REPLIAGENT_NODE_ID", "a")
	t.Setenv("REPLIAGENT_NODE_CLUSTER", "c")
	t.Setenv("REPLIAGENT_ETCD_ENDPOINTS", "http://127.0.0.1:2379")
	const refused = -1
	for size, want := range map[string]int64{"": 256 << 20, "0MiB": 0, "2GiB": 2 << 30, "100": refused, "1MB": refused, "-1MiB": refused, "9999999GiB": refused} {
		t.Setenv("REPLIAGENT_OUTPUT_MAX_SIZE", size)
		agent, err := config.LoadAgent("", nil)
		if want == refused && (err == nil || !strings.Contains(err.Error(), "256MiB")) || want != refused && (err != nil || agent.Output.MaxBytes() != want) {
			t.Errorf("%q: %d, %v", size, agent.Output.MaxBytes(), err)
		}
	}
}
