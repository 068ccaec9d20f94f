// Package host chooses the supervisors of a machine's servers, and reboots the machine.
package host

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"sync"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/process"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/agent/supervisor/command"
	"github.com/replicante-io/playbooks/internal/agent/supervisor/container"
	"github.com/replicante-io/playbooks/internal/agent/supervisor/unit"
	"github.com/replicante-io/playbooks/internal/agent/units"
	"github.com/replicante-io/playbooks/internal/config"
)

// Host implements supervisor.Host for this machine. It connects on first use.
type Host struct {
	Systemd *units.Manager
	// Named is the supervisor that the agent's file names. Container is the container behind it, and Companion is that of its helper process.
	// Those two are nil unless the file names them.
	Named                supervisor.Supervisor
	Container, Companion supervisor.Imager

	reaper  *process.Reaper
	restart []string // the user's command that restarts the server, or nil
	memory  memory
	opened  sync.Map // the engines in use, by name

	network, companionNetwork *container.Network // nil without that container
	forwarded                 sync.Map           // the last process behind each published port, by address
}

// New returns the Host of an agent's file. The argument restart is the command of replace.restart. The reaper may be nil.
func New(file *config.Datastore, restart []string, reaper *process.Reaper) *Host {
	h := &Host{Systemd: &units.Manager{}, reaper: reaper, restart: restart}
	h.Named = h.Open(supervisor.Ref{Unit: file.Unit})
	if file.Container != nil {
		own := h.container(*file.Container, file.Unit)
		own.Command = restart
		h.Named, h.Container, h.network = own, own, container.NewNetwork(own)
	}
	if s := file.Companion(); s != nil && s.Container != nil {
		companion := h.container(*s.Container, s.Unit)
		h.Companion, h.companionNetwork = companion, container.NewNetwork(companion)
	}
	if action := file.Replace.Restart; action != "" {
		h.Named = command.Supervisor{Supervisor: h.Named, Action: action, Reaper: reaper}
	}
	return h
}

// Close closes all connections.
func (h *Host) Close() {
	h.Systemd.Close()
	for _, e := range h.opened.Range {
		e.(*container.Engine).Close()
	}
}

func (h *Host) engine(name string) *container.Engine {
	e, known := h.opened.Load(name)
	if !known {
		e, _ = h.opened.LoadOrStore(name, container.NewEngine(name, h.Systemd, h.reaper.RunCommand))
	}
	return e.(*container.Engine)
}

// Open implements supervisor.Host.
func (h *Host) Open(ref supervisor.Ref) supervisor.Supervisor {
	switch {
	case ref.Container != "":
		return h.container(config.Container{Name: ref.Container, Engine: ref.Engine}, ref.Unit)
	case ref.Unit != "":
		return h.unit(ref.Unit)
	}
	return supervisor.None{}
}

func (h *Host) unit(name string) *unit.Supervisor {
	return &unit.Supervisor{Name: name, Systemd: h.Systemd, Run: h.reaper.RunCommand}
}

func (h *Host) container(block config.Container, unit string) *container.Supervisor {
	s := &container.Supervisor{Engine: h.engine(block.Engine), File: block}
	if unit != "" {
		s.Unit = h.unit(unit)
	}
	return s
}

// containerOf returns nil if the process is in no container of an engine.
func (h *Host) containerOf(ctx context.Context, pid int) (*container.Supervisor, error) {
	switch in := machine.ContainerOf(pid); {
	case in == machine.Container{}:
		return nil, nil
	case in.Rootless:
		return nil, errors.New("it runs in a rootless container")
	case in.Engine == "":
		return nil, errors.New("it runs in a container of neither Docker nor Podman")
	default:
		return h.engine(in.Engine).Of(ctx, pid)
	}
}

// Of returns the supervisor that runs a process, or nil if there is none. A service such as cron, which contains more than it starts, is
// none.
func (h *Host) Of(ctx context.Context, pid int) (supervisor.Supervisor, error) {
	if s, err := h.containerOf(ctx, pid); err != nil {
		return nil, err
	} else if s != nil {
		return s, nil
	}
	name := machine.Service(pid)
	if name == "" || h.Boot() == nil {
		return nil, nil
	}
	if u, err := h.Systemd.Unit(ctx, name); err != nil || u.PID != pid && !machine.Launches(u.PID, pid) {
		return nil, err
	}
	return h.unit(name), nil
}

// Contained is a container as an agent's file would name it.
type Contained struct {
	config.Container
	Unit string // that runs the container, or ""
	// Published has the address on the machine of each published port.
	Published map[uint16]netip.AddrPort
}

// Describe returns nil if a process is in no container of an engine.
func (h *Host) Describe(ctx context.Context, pid int) (*Contained, error) {
	s, err := h.containerOf(ctx, pid)
	if s == nil {
		return nil, err
	}
	found := &Contained{Unit: s.Ref().Unit}
	if found.Container, err = s.Describe(ctx); err == nil {
		found.Published, err = s.Published(ctx)
	}
	return found, err
}

// Definition implements supervisor.Host. A container counts even if the agent's file names only a unit or a command.
func (h *Host) Definition(ctx context.Context, first supervisor.Supervisor, pid int) (*supervisor.Definition, error) {
	if machine.ContainerOf(pid) == (machine.Container{}) {
		return h.definition(ctx, first, first != nil && h.Boot() != nil, pid)
	}
	question := fmt.Sprint("definition ", pid, first != nil)
	return recall(&h.memory, question, pid, func() (*supervisor.Definition, bool, error) {
		d, err := h.definition(ctx, first, first != nil && first.Ref().Container != "", pid)
		return d, false, err
	})
}

func (h *Host) definition(ctx context.Context, first supervisor.Supervisor, asksFirst bool, pid int) (*supervisor.Definition, error) {
	if asksFirst {
		if d, err := first.Definition(ctx, pid); d != nil || err != nil {
			return d, err
		}
	}
	s, err := h.Of(ctx, pid)
	if s == nil {
		return nil, err
	}
	if found, is := s.(*container.Supervisor); is && first != nil && first.Traits().Indirect {
		found.Command = h.restart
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
