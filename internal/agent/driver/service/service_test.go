package service

import (
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

func TestEachPhaseHasItsStatusAndKey(t *testing.T) {
	for phase, want := range map[supervisor.Phase]struct{ status, key string }{
		supervisor.Running:       {"HEALTHY", ""},
		supervisor.Starting:      {"JOINING", "starting"},
		supervisor.AwaitsRestart: {"UNAVAILABLE", "server_down"},
		supervisor.Failed:        {"UNAVAILABLE", "server_down"},
		supervisor.Idle:          {"UNAVAILABLE", "server_down"},
		supervisor.Hollow:        {"", "unit"},
		supervisor.Absent:        {"", "unit"},
		supervisor.Unknown:       {"UNKNOWN", ""},
	} {
		f := judge("unit db", supervisor.State{Phase: phase, Text: "dozing"})
		if f.Status != want.status {
			t.Errorf("phase %d: want %q; got %q", phase, want.status, f.Status)
		}
		if want.key != "" {
			recorded.Values(t, append(f.Reasons, f.Obstacles...), want.key)
		}
	}
}
