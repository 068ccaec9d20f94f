package container

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	api "github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/agent/supervisor/unit"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/escape"
)

// Supervisor is one container, by its name.
type Supervisor struct {
	Engine *Engine
	File   config.Container
	// Unit creates the container, or starts it and waits for it. It is nil if there is none.
	Unit *unit.Supervisor
	// Command is the user's command that restarts the container, or nil.
	Command []string
}

var _ supervisor.Imager = (*Supervisor)(nil)

// Of returns the supervisor of the container that a process runs in. It fails for a container that the agent cannot ask about.
func (e *Engine) Of(ctx context.Context, pid int) (*Supervisor, error) {
	c, err := e.inspect(ctx, machine.ContainerOf(pid).ID)
	if err != nil || !c.has(pid) {
		return nil, cmp.Or(err, fmt.Errorf("%s does not know the server's container", e))
	}
	s := &Supervisor{Engine: e, File: config.Container{Name: c.Name, Engine: e.name}}
	if found := e.findUnit(ctx, c); found != nil && found.verb != brings {
		s.Unit = e.unit(found.Name)
	}
	return s, nil
}

func (s *Supervisor) String() string { return "container " + s.File.Name }

// Ref implements supervisor.Supervisor.
func (s *Supervisor) Ref() supervisor.Ref {
	ref := supervisor.Ref{Engine: s.Engine.name, Container: s.File.Name}
	if s.Unit != nil {
		ref.Unit = s.Unit.Name
	}
	return ref
}

// Traits implements supervisor.Supervisor.
func (s *Supervisor) Traits() supervisor.Traits {
	return supervisor.Traits{Restarts: true, Stops: s.Unit == nil}
}

func (s *Supervisor) inspect(ctx context.Context) (*container, error) {
	return s.Engine.inspect(ctx, s.File.Name)
}

var errAbsent = errors.New("does not exist")

// existing is inspect for a container that must exist.
func (s *Supervisor) existing(ctx context.Context) (*container, error) {
	c, err := s.inspect(ctx)
	if c == nil && err == nil {
		err = reason.Errorf("%s %w", s, errAbsent).Advise("create it again, or correct its name in the agent's file")
	}
	return c, err
}

// Check implements supervisor.Supervisor.
func (s *Supervisor) Check(ctx context.Context, pid int) error {
	if s.Unit != nil {
		if err := s.Unit.Check(ctx, 0); err != nil || pid == 0 { // the unit may have removed the container
			return err
		}
	}
	c, err := s.existing(ctx)
	if errors.Is(err, errAbsent) && pid == 0 && s.File.Service != "" { // an upgrade may have been interrupted, and can create it
		return nil
	} else if err != nil {
		return err
	}
	labels, found := c.Config.Labels, s.Engine.findUnit(ctx, c)
	switch {
	case pid != 0 && machine.Started(pid) != nil && !c.has(pid):
		return reason.Errorf("%s does not contain the server", s).Advise("correct datastore.container")
	case labels["com.docker.swarm.task.id"] != "" || labels["io.kubernetes.pod.uid"] != "":
		return reason.Errorf("Swarm or Kubernetes runs %s, and would replace it if it stopped", s)
	case s.Unit != nil && s.starter(ctx, c) == nil:
		return reason.Errorf("%s does not run %s", s.Unit, s).Advise("correct datastore.unit")
	case s.Unit != nil:
	case found != nil && found.verb != brings:
		return reason.Errorf("unit %s runs %s", found.Name, s).Advise("name that unit in datastore.unit")
	case c.HostConfig.AutoRemove:
		return reason.Errorf("%s was started with --rm, so its stop removes it, and nothing says how to create it again", s).Advise("run it under Compose or a unit")
	}
	return nil
}

// State implements supervisor.Supervisor.
func (s *Supervisor) State(ctx context.Context) (supervisor.State, error) {
	if s.Unit != nil {
		if state, err := s.Unit.State(ctx); err != nil || state.Phase != supervisor.Hollow { // such a unit has left the container to the engine
			return state, err
		}
	}
	c, err := s.inspect(ctx)
	if c == nil {
		return supervisor.State{}, err
	}
	return c.state(), nil
}

func (c *container) state() supervisor.State {
	const killed = 128 + int(syscall.SIGKILL)
	now := c.State
	state := supervisor.State{Phase: supervisor.Unknown, Text: string(now.Status), RunID: c.ID[:min(len(c.ID), 12)] + "-" + now.StartedAt, PID: now.Pid,
		Exits: c.RestartCount, End: fmt.Sprintf("exited with status %d", now.ExitCode), Killed: now.ExitCode == killed}
	switch {
	case now.OOMKilled && now.ExitCode != 0:
		state.End, state.Killed = "been killed for lack of memory", true
	case now.ExitCode == killed:
		state.End = "been killed"
	}
	switch now.Status {
	case api.StateRunning:
		state.Phase = supervisor.Running
	case api.StateRestarting:
		state.Phase = supervisor.AwaitsRestart
	case api.StateRemoving, "stopping":
		state.Phase, state.Busy = supervisor.Stopping, true
	case api.StateCreated, api.StateExited, api.StateDead, "stopped", "configured", "initialized": // the last three are Podman's
		state.Phase = supervisor.Idle
		if now.ExitCode != 0 || now.Error != "" {
			state.Phase = supervisor.Failed
		}
	}
	return state
}

// Limits implements supervisor.Supervisor.
func (s *Supervisor) Limits(ctx context.Context) (limits supervisor.Limits, err error) {
	if s.Unit != nil {
		limits, err = s.Unit.Limits(ctx)
	}
	c, failed := s.inspect(ctx)
	if c == nil {
		return limits, cmp.Or(err, failed)
	}
	const usual = 10 // seconds
	own := supervisor.Limit{After: seconds(*cmp.Or(c.Config.StopTimeout, new(usual))), Kills: s.Engine.String() + " kills " + c.Name,
		Advice: "raise its stop timeout: stop_grace_period in Compose, StopTimeout in a quadlet, or else --stop-timeout"}
	if s.Command == nil && s.Unit == nil {
		limits.Unattended = own
		return limits, err
	}
	stops := [][]string{s.Command}
	if by := s.starter(ctx, c); s.Command == nil && by != nil {
		stops = by.stops
	}
	if order := stopIn(stops); order != nil {
		if order.timeout != nil {
			own.After, own.Advice = seconds(*order.timeout), "raise the timeout in the command that stops it"
		}
		if limits.Stop.After == 0 || own.After > 0 && own.After < limits.Stop.After {
			limits.Stop = own
		}
	}
	return limits, err
}

// seconds converts a timeout of the engine, for which -1 is none, and 0 is a kill at once.
func seconds(timeout int) time.Duration {
	if timeout < 0 {
		return 0
	}
	return max(time.Duration(timeout)*time.Second, time.Millisecond)
}

// Restart implements supervisor.Supervisor.
func (s *Supervisor) Restart(ctx context.Context, o supervisor.Order) error {
	if s.Unit != nil {
		return s.restartUnit(ctx, o)
	}
	if err := s.Stop(ctx, o); err != nil {
		return err
	}
	return s.Start(ctx)
}

// Stop implements supervisor.Supervisor.
func (s *Supervisor) Stop(ctx context.Context, o supervisor.Order) error {
	if s.Unit != nil {
		return errors.ErrUnsupported
	}
	c, err := s.inspect(ctx)
	if c == nil {
		return err
	}
	o.Action.Say("stopping %s", s)
	stopped := make(chan error, 1)
	go func() {
		_, err := s.Engine.api.ContainerStop(ctx, c.ID, client.ContainerStopOptions{Timeout: new(int(supervisor.StopTimeout.Seconds()))})
		stopped <- err
	}()
	// A shell that waits for the server does not pass the signal on. The pause lets the engine note the stop, or it would start the
	// container again.
	signal := cmp.Or(unix.SignalNum("SIG"+strings.TrimPrefix(c.Config.StopSignal, "SIG")), signalNumber(c.Config.StopSignal), syscall.SIGTERM)
	if c.has(o.PID) && o.PID != c.State.Pid && !machine.Catches(c.State.Pid, signal) {
		server := machine.Find(o.PID)
		defer time.AfterFunc(time.Second, func() {
			if server.Runs() {
				_ = syscall.Kill(server.PID, signal)
			}
		}).Stop()
	}
	return s.Engine.failed(<-stopped)
}

func signalNumber(text string) syscall.Signal {
	number, _ := strconv.Atoi(text) // 0 for a name
	return syscall.Signal(number)
}

// Start implements supervisor.Supervisor. The engine's reason for a failed start names paths, so it stays on the node.
func (s *Supervisor) Start(ctx context.Context) error {
	if s.Unit != nil {
		return errors.ErrUnsupported
	}
	c, err := s.existing(ctx)
	if err != nil {
		return err
	}
	if _, err = s.Engine.api.ContainerStart(ctx, c.ID, client.ContainerStartOptions{}); err != nil && ctx.Err() == nil && !client.IsErrConnectionFailed(err) {
		return &supervisor.NotStartedError{Supervisor: s.String(), End: fmt.Sprintf("not been started; `%s start %s` on the node says why", s.Engine.name, escape.Shell(c.Name))}
	}
	return s.Engine.failed(err)
}

// StaysDown implements supervisor.Supervisor.
func (s *Supervisor) StaysDown(ctx context.Context) (*supervisor.Fault, error) {
	if s.Unit != nil {
		return s.Unit.StaysDown(ctx)
	}
	c, err := s.existing(ctx)
	if err != nil {
		return nil, err
	}
	if found := s.Engine.findUnit(ctx, c); found != nil {
		if f, err := s.Engine.unit(found.Name).StaysDown(ctx); f == nil {
			return nil, err
		}
	}
	fault := func(cause, advice string) (*supervisor.Fault, error) {
		return &supervisor.Fault{Setting: c.Name, Cause: cause + ", so it stays down after a reboot", Advice: advice, When: supervisor.AtBoot}, nil
	}
	name, policy := "docker.service", c.HostConfig.RestartPolicy
	if s.Engine.name == machine.Podman {
		name = "podman-restart.service"
	}
	if policy.IsNone() {
		return fault("it has no restart policy", "give it the restart policy always")
	} else if !policy.IsAlways() && !policy.IsUnlessStopped() {
		return fault("its restart policy is only for failures", "give it the restart policy always")
	}
	service, err := unit.Read(ctx, s.Engine.systemd, name)
	if err != nil || !service.Loaded && s.Engine.name == machine.Docker { // a snap has another unit
		return nil, cmp.Or(err, errors.New("Docker has no unit "+name))
	}
	if starts, err := s.Engine.systemd.StartsUnasked(ctx, name); err != nil {
		return nil, err
	} else if !starts {
		return fault(name+" does not start at boot", "run systemctl enable "+name)
	}
	onlyAlways := func(c supervisor.Command) bool {
		return slices.Contains(c.Args, "restart-policy=always") && !slices.Contains(c.Args, "restart-policy=unless-stopped")
	}
	if policy.IsUnlessStopped() && slices.ContainsFunc(service.Start, onlyAlways) {
		return fault(name+" ignores the restart policy unless-stopped", "give it the restart policy always")
	}
	return nil, nil
}
