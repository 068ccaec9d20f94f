//go:build lab

package lab

import (
	"context"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// programs calls do() concurrently for two systemd units: the leader, and an agent that is running an action.
func (s *Site) programs(ctx context.Context, do func(m *Machine, unit string, pid int) error) error {
	leader, err := s.leader(ctx)
	if err != nil {
		return err
	}
	node := s.Nodes[1]
	if err := s.awaitAction(ctx, node); err != nil {
		return err
	}
	return each([]*Machine{node, leader}, func(i int, m *Machine) error {
		unit := []string{"repliagent", "replicore"}[i]
		pid, err := m.mainPID(ctx, unit)
		if err != nil {
			return err
		}
		return do(m, unit, pid)
	})
}

func TestProgramsThatTheKernelKillsForTheirMemoryAreRestarted(t *testing.T) {
	underLoad(t, func(ctx context.Context, s *Site, _ *Runs) error {
		return s.programs(ctx, func(m *Machine, unit string, pid int) error {
			end, err := m.TakeMemory(ctx, unit)
			if err != nil {
				return err
			}
			if err := m.awaitRestart(ctx, unit, pid); err != nil {
				return err
			}
			return end()
		})
	})
}

func TestTheWatchdogRestartsProgramsThatHang(t *testing.T) {
	underLoad(t, func(ctx context.Context, s *Site, _ *Runs) error {
		return s.programs(ctx, func(m *Machine, unit string, pid int) error {
			hung := time.Now()
			if err := m.Signal(ctx, unit, unix.SIGSTOP); err != nil {
				return err
			}
			err := m.awaitRestart(ctx, unit, pid)
			t.Logf("%s on %s was restarted after %s", unit, m.Name, time.Since(hung).Round(time.Second))
			return err
		})
	})
}
