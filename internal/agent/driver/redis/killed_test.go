//go:build integration && outside

package redis

import (
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestAServerThatIsKilledAtItsStopFailsTheRunIfItHasLostWrites(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		settings string
		signal   syscall.Signal
		exit     int
		says     string
	}{
		"killed before its save":      {"save 3600 1", syscall.SIGKILL, 3, "has not saved its data"},
		"stopped cleanly":             {"save 3600 1", syscall.SIGTERM, 0, "DONE"},
		"killed, but nothing is lost": {"appendonly yes", syscall.SIGKILL, 0, "DONE"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", c.settings)
			f := l.attach()
			l.Must(l.clients[0].Set(t.Context(), "balance", "old", 0).Err())
			l.Must(l.clients[0].Save(t.Context()).Err())
			l.Must(l.clients[0].Set(t.Context(), "balance", "new", 0).Err())
			l.servers[0].StopSignal = c.signal
			says(f, c.exit, quickly, c.says)
			if kept := l.clients[0].Get(t.Context(), "balance").Val() == "new"; kept != (c.exit == 0) {
				t.Errorf("want the last write kept only if the run is DONE; got kept %t", kept)
			}
		})
	}
}
