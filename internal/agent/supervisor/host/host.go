// Package host chooses the supervisors of a machine's servers, and reboots the machine.
package host

import (
	"context"
	"os"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/process"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/agent/supervisor/command"
	"github.com/replicante-io/playbooks/internal/agent/supervisor/unit"
	"github.com/replicante-io/playbooks/internal/agent/units"
	"github.com/replicante-io/playbooks/internal/config"
)

// Host implements supervisor.Host for this machine. It connects on first use.
type Host struct {
	Systemd *units.Manager
	// Named is the supervisor that the agent's file names.
	Named  supervisor.Supervisor
	reaper *process.Reaper
}

// New returns the Host of an agent's file. The reaper may be nil.
func New(file *config.Datastore, reaper *process.Reaper) *Host {
	h := &Host{Systemd: &units.Manager{}, reaper: reaper}
	h.Named = h.Open(supervisor.Ref{Unit: file.Unit})
	if action := file.Replace.Restart; action != "" {
		h.Named = command.Supervisor{Supervisor: h.Named, Action: action, Reaper: reaper}
	}
	return h
}

// Close closes all connections.
func (h *Host) Close() { h.Systemd.Close() }

// Open implements supervisor.Host.
func (h *Host) Open(ref supervisor.Ref) supervisor.Supervisor {
	if ref.Unit != "" {
		return h.unit(ref.Unit)
	}
	return supervisor.None{}
}

func (h *Host) unit(name string) *unit.Supervisor {
	return &unit.Supervisor{Name: name, Systemd: h.Systemd, Run: h.reaper.RunCommand}
}

// Of implements supervisor.Host.
func (h *Host) Of(ctx context.Context, pid int) (supervisor.Supervisor, error) {
	name := machine.Service(pid)
	if name == "" || h.Boot() == nil {
		return nil, nil
	}
	if u, err := h.Systemd.Unit(ctx, name); err != nil || u.PID != pid {
		return nil, err
	}
	return h.unit(name), nil
}

// Definition implements supervisor.Host.
func (h *Host) Definition(ctx context.Context, first supervisor.Supervisor, pid int) (*supervisor.Definition, error) {
	if first != nil && h.Boot() != nil {
		if d, err := first.Definition(ctx, pid); d != nil || err != nil {
			return d, err
		}
	}
	s, err := h.Of(ctx, pid)
	if s == nil {
		return nil, err
	}
	return s.Definition(ctx, pid)
}

// Boot implements supervisor.Host.
func (h *Host) Boot() supervisor.Boot {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return nil
	}
	return unit.Boot{Systemd: h.Systemd}
}

// Reboot begins a reboot of the machine, regardless of ShutdownBlockers.
func (h *Host) Reboot(ctx context.Context) error { return h.Systemd.Reboot(ctx) }

// ShutdownBlockers returns the processes that have asked to block a shutdown.
func (h *Host) ShutdownBlockers(ctx context.Context) ([]int, error) {
	return units.ShutdownBlockers(ctx)
}
