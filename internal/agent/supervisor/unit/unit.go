// Package unit is the supervisor of a server in a systemd service.
package unit

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/agent/units"
	"github.com/replicante-io/playbooks/internal/escape"
)

// Supervisor is one service. systemd carries out a restart even if the agent exits, and stops the service in order at a shutdown.
type Supervisor struct {
	supervisor.None
	Name    string
	Systemd *units.Manager
	Run     func(*exec.Cmd) error // runs a command as a child of this process
}

func (s *Supervisor) String() string { return "unit " + s.Name }

// Ref implements supervisor.Supervisor.
func (s *Supervisor) Ref() supervisor.Ref { return supervisor.Ref{Unit: s.Name} }

// Traits implements supervisor.Supervisor.
func (s *Supervisor) Traits() supervisor.Traits { return supervisor.Traits{Restarts: true} }

// Check implements supervisor.Supervisor.
func (s *Supervisor) Check(ctx context.Context, pid int) error {
	name := s.Name
	unit, err := s.Systemd.Unit(ctx, name)
	switch {
	case err != nil:
		return reason.Errorf("%w", err).Advise("without systemd, name commands in datastore.replace")
	case unit.Masked:
		return reason.Errorf("unit %s is masked", name).Advise("run systemctl unmask %s", escape.Shell(name))
	case !unit.Loaded && unit.PID != 0:
		return reason.Errorf("the file of unit %s is gone, or has an error", name).Advise("see systemctl status %s", escape.Shell(name))
	case !unit.Loaded:
		return reason.Errorf("there is no unit %s", name).Advise("correct datastore.unit")
	case pid == 0 || machine.InGroup(pid, unit.Group) || machine.Started(pid) == nil:
		return nil
	}
	if right := machine.Service(pid); right != "" {
		return reason.Errorf("unit %s does not contain the server, which runs in %s", name, right).Advise("correct datastore.unit")
	}
	return fmt.Errorf("unit %s does not contain the server (process %d), which was not started by a service", name, pid)
}

// State implements supervisor.Supervisor.
func (s *Supervisor) State(ctx context.Context) (supervisor.State, error) {
	u, err := s.Systemd.Unit(ctx, s.Name)
	if err != nil {
		return supervisor.State{}, err
	}
	return stateOf(u), nil
}

func stateOf(u units.Unit) supervisor.State {
	state := supervisor.State{Phase: phaseOf(u), Text: u.Active + " (" + u.Sub + ")", Busy: u.Busy, RunID: u.InvocationID, PID: u.PID, Exits: u.Exits(), End: u.End(),
		Killed: u.Result == "timeout" || u.Result == "oom-kill"}
	if u.Died {
		state.Text = "active, but its processes have exited"
	}
	return state
}

func phaseOf(u units.Unit) supervisor.Phase {
	switch {
	case !u.Loaded:
		return supervisor.Absent
	case u.Died, u.Active == "failed":
		return supervisor.Failed
	case u.AwaitsRestart():
		return supervisor.AwaitsRestart
	case u.Sub == "exited":
		return supervisor.Hollow
	case u.Active == "active" && u.Sub != "running":
		return supervisor.Unknown
	case u.IsActive():
		return supervisor.Running
	case u.Active == "activating":
		return supervisor.Starting
	case u.Active == "deactivating", u.Active == "maintenance":
		return supervisor.Stopping
	case u.Active == "inactive":
		return supervisor.Idle
	}
	return supervisor.Unknown
}

// Limits implements supervisor.Supervisor.
func (s *Supervisor) Limits(ctx context.Context) (supervisor.Limits, error) {
	u, err := s.Systemd.Unit(ctx, s.Name)
	return limitsOf(s.Name, u), err
}

func limitsOf(name string, u units.Unit) supervisor.Limits {
	kills := "systemd kills " + name
	limits := supervisor.Limits{Stop: supervisor.Limit{After: u.StopTimeout, Kills: kills, Advice: "raise TimeoutStopSec"}, LastStart: u.LastStart}
	if strings.HasPrefix(u.Type, "notify") { // otherwise systemd does not wait until the server is ready
		limits.Start = supervisor.Limit{After: u.StartTimeout, Kills: kills, Advice: "raise TimeoutStartSec"}
	}
	return limits
}

// Restart implements supervisor.Supervisor.
func (s *Supervisor) Restart(ctx context.Context, o supervisor.Order) error {
	return s.RestartWith(ctx, o, s.Name)
}

// RestartWith restarts the unit by restarting a unit to which it is bound.
func (s *Supervisor) RestartWith(ctx context.Context, o supervisor.Order, carrier string) error {
	o.Action.Say("restarting unit %s", carrier)
	err := s.Systemd.RestartWith(ctx, s.Name, carrier)
	if failed, is := errors.AsType[*units.NotStartedError](err); is {
		return &supervisor.NotStartedError{Supervisor: s.String(), End: failed.Unit.End()}
	}
	return err
}
