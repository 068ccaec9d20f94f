package agent_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/journal"
	"github.com/replicante-io/playbooks/tests/stored"
)

func TestWrittenByEachReleaseTheMarkOfAHealthyNodeIsRead(t *testing.T) {
	wasHealthy := func(t *testing.T, dir, status string) bool {
		ctx, probed := context.WithCancel(t.Context())
		a := agent.New(agent.Config{NodeID: "db-1", ClusterID: "c", DataDir: dir, NoMachine: true, OnInfo: func(agent.Info) { probed() },
			Probe: func(context.Context) (agent.Info, error) { return agent.Info{Status: status}, nil }})
		if err := a.Run(ctx); !errors.Is(err, context.Canceled) {
			stored.Must(t, err)
		}
		return a.WasHealthy()
	}
	stored.Each(t, func(t *testing.T, dir string) {
		wasHealthy(t, dir, wire.StatusHealthy)
		stored.Must(t, os.Remove(filepath.Join(dir, journal.FileName))) // its own package records a journal
	}, func(t *testing.T, dir string) {
		if !wasHealthy(t, dir, wire.StatusUnavailable) {
			t.Error("want a node that has been healthy; got one that never was")
		}
	})
}
