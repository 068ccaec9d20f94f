package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// program returns the systemd unit, the command line and the state directory of a machine's replica or agent.
func (s *Site) program(m *Machine) (unit, command, state string) {
	if slices.Contains(s.Cores, m) {
		return "replicore", "replicore server --config /etc/replicante/replicore.yaml", "/var/lib/replicante"
	}
	return "repliagent", "repliagent --config /etc/replicante/repliagent.yaml", "/var/lib/replicante-agent"
}

func dropIn(unit string) string {
	return fmt.Sprintf("/etc/systemd/system/%s.service.d/clock.conf", unit)
}

const restart = "systemctl daemon-reload && systemctl restart "

// withClock switches a machine to a test build whose wall clock can be shifted. withoutClock switches back. A test build is needed
// because all machines share one kernel clock, and libfaketime does not work for Go programs.
func (s *Site) withClock(ctx context.Context, m *Machine) error {
	unit, command, state := s.program(m)
	service := fmt.Sprintf("[Service]\nEnvironment=REPLICANTE_FAILPOINTS=%s/failpoints REPLICANTE_BREAK=%s\nExecStart=\nExecStart=/usr/local/bin/%s\n",
		state, os.Getenv("REPLICANTE_BREAK"), command)
	if err := errors.Join(run(ctx, "install", filepath.Join(s.config.Tools, unit), filepath.Join(m.Root(), "usr/local/bin", unit)),
		m.Write(dropIn(unit), service, 0o644)); err != nil {
		return err
	}
	_, err := m.Run(ctx, restart+unit)
	return err
}

// WithClocks switches all machines to test builds whose clock Break can shift. These builds also violate the guarantees that
// REPLICANTE_BREAK lists.
func (s *Site) WithClocks(ctx context.Context) error {
	if err := each(slices.Concat(s.Cores, s.Nodes), func(_ int, m *Machine) error { return s.withClock(ctx, m) }); err != nil {
		return err
	}
	return errors.Join(s.AwaitHealthy(ctx), s.sync(ctx))
}

func (s *Site) withoutClock(ctx context.Context, m *Machine) error {
	unit, _, _ := s.program(m)
	_, err := m.Run(ctx, "rm "+dropIn(unit)+" && "+restart+unit)
	return err
}

// stepClock sets the clock offset of a program that withClock has started.
func (s *Site) stepClock(ctx context.Context, m *Machine, by time.Duration) error {
	_, _, state := s.program(m)
	return eventually(ctx, m.Run, fmt.Sprintf("curl -sSf --unix-socket %s/failpoints -d by=%s http://failpoints/clock", state, by), "")
}
