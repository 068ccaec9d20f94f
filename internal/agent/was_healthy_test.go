package agent_test

import (
	"context"
	"errors"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
)

func TestAnAgentRemembersThatItsNodeHasBeenHealthy(t *testing.T) {
	dir := t.TempDir()
	for i, start := range []struct {
		node, status string
		want         bool
	}{
		{"db-1", wire.StatusUnavailable, false},
		{"db-1", wire.StatusHealthy, true},
		{"db-1", wire.StatusUnavailable, true},
		{"clone", wire.StatusUnavailable, false},
	} {
		ctx, probed := context.WithCancel(t.Context())
		a := agent.New(agent.Config{NodeID: start.node, ClusterID: "c", DataDir: dir, NoMachine: true, OnInfo: func(agent.Info) { probed() },
			Probe: func(context.Context) (agent.Info, error) { return agent.Info{Status: start.status}, nil }})
		if err := a.Run(ctx); err != nil && !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		if got := a.WasHealthy(); got != start.want {
			t.Errorf("start %d, as %s with a datastore that is %s: want WasHealthy %t; got %t", i+1, start.node, start.status, start.want, got)
		}
	}
}
