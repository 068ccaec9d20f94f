package container

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	api "github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/agent/supervisor/unit"
	"github.com/replicante-io/playbooks/internal/agent/units"
)

// This file finds out what a systemd unit or a quadlet does with a container.

// verb is what a unit does with a container at each of its starts.
type verb int

const (
	creates  verb = iota // a new container
	attaches             // starts the same container
	brings               // brings up its whole Compose project, so that the unit counts only at a boot
)

// starter is a unit that starts a container.
type starter struct {
	*unit.Service
	verb verb
	// order is the call that starts the container. It is zero if a script hides that.
	order order
	stops [][]string // the commands that stop the container
	// removes and pulls are true if any call of the unit does that.
	removes, pulls bool
}

func (e *Engine) unit(name string) *unit.Supervisor {
	return &unit.Supervisor{Name: name, Systemd: e.systemd, Run: e.run}
}

// starter returns nil unless the supervisor's unit is known to start the container.
func (s *Supervisor) starter(ctx context.Context, c *container) *starter {
	if s.Unit == nil {
		return nil
	}
	return s.Engine.readUnit(ctx, s.Unit.Name, c)
}

// findUnit returns the unit that starts a container, or nil.
func (e *Engine) findUnit(ctx context.Context, c *container) *starter {
	for _, name := range e.likelyUnits(c) {
		if found := e.readUnit(ctx, name, c); found != nil {
			return found
		}
	}
	return nil
}

// likelyUnits returns the units of the container's monitor and of the engine's clients, and the local units that call an engine.
func (e *Engine) likelyUnits(c *container) (names []string) {
	add := func(name string) {
		if name != "" && !strings.HasSuffix(name, "@.service") && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if e.name == machine.Podman {
		add(machine.Service(machine.ContainerOf(c.State.Pid).Monitor))
		add(c.Config.Labels["PODMAN_SYSTEMD_UNIT"])
	}
	for _, pid := range machine.Named(e.name) {
		if args, _ := machine.CommandLine(pid); strings.Contains(strings.Join(args, " "), c.Name) {
			add(machine.Service(pid))
		}
	}
	for _, path := range machine.System().Glob("/etc/systemd/system/*.service") {
		text, _ := machine.SystemFile(path)
		if strings.Contains(text, e.name) && (strings.Contains(text, c.Name) || strings.Contains(text, "%") || strings.Contains(text, "compose")) {
			add(filepath.Base(path))
		}
	}
	return names
}

// readUnit returns nil unless a unit is known to start the container.
func (e *Engine) readUnit(ctx context.Context, name string, c *container) *starter {
	service, err := unit.Read(ctx, e.systemd, name)
	if err != nil || !service.Loaded {
		return nil
	}
	found, env := &starter{Service: service}, service.Variables()
	for _, command := range service.Stop {
		found.stops = append(found.stops, unit.Expand(command.Args, env))
	}
	for _, command := range slices.Concat(service.Before, service.Start, service.Stop) {
		orders := ordersIn(unit.Expand(command.Args, env))
		found.removes, found.pulls = found.removes || slices.ContainsFunc(orders, order.removes), found.pulls || slices.ContainsFunc(orders, order.pulls)
	}
	for _, command := range slices.Concat(service.Before, service.Start) {
		for _, o := range ordersIn(unit.Expand(command.Args, env)) {
			dir := c.Config.Labels[labelDirectory]
			found.order = o
			switch {
			case o.compose && o.verb == "up" && dir != "" && (service.Dir == dir || strings.Contains(strings.Join(o.args, " "), dir)):
				found.verb = brings
				if found.removes && e.endsWith(ctx, o, c) {
					found.verb, found.stops = creates, append(found.stops, unit.Expand(command.Args, env))
				}
			case o.compose:
				continue
			case (o.verb == "run" || o.verb == "create") && o.flag("--name") == c.Name:
				found.verb = creates
			case o.verb == "start" && slices.Contains(o.args, c.Name):
				found.verb = attaches
			default:
				continue
			}
			return found
		}
	}
	// A script or a file of Kubernetes hides the call, but the unit waits for the container, which is as new as that start of the unit.
	waits := func(pid int) bool {
		args, _ := machine.CommandLine(pid)
		return pid == service.PID && (pid == machine.ContainerOf(c.State.Pid).Monitor || slices.Contains(args, "run") && slices.Contains(args, c.Name))
	}
	if started := machine.StartedExactly(service.PID); started != nil && (waits(service.PID) || machine.InGroup(c.State.Pid, service.Group) && c.created().After(*started)) {
		found.verb, found.order = creates, order{}
		return found
	}
	return nil
}

// endsWith reports whether a call of "compose up" ends when the container stops. Its unit then removes the container.
func (e *Engine) endsWith(ctx context.Context, up order, c *container) bool {
	if up.hasAny("-d", "--detach", "--wait") {
		return false
	}
	running, _ := e.api.ContainerList(ctx, client.ContainerListOptions{Filters: client.Filters{}.Add("label", labelProject+"="+c.Config.Labels[labelProject])})
	return up.hasAny("--abort-on-container-exit") || !slices.ContainsFunc(running.Items, func(other api.Summary) bool { return other.ID != c.ID })
}

// restartUnit restarts the container's unit. A pod ends with its last container, and would then stop that container's next start. So the
// only container of a pod is restarted with its pod.
func (s *Supervisor) restartUnit(ctx context.Context, o supervisor.Order) error {
	systemd := s.Engine.systemd
	own, err := unit.Read(ctx, systemd, s.Unit.Name)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(own.Requires, func(name string) bool { return strings.HasSuffix(name, "-pod.service") })
	if at < 0 || own.PID == 0 {
		return s.Unit.Restart(ctx, o)
	}
	pod, err := systemd.Properties(ctx, own.Requires[at])
	if err != nil {
		return err
	}
	if slices.ContainsFunc(units.Property[[]string](pod, "BoundBy"), func(name string) bool {
		other, err := systemd.Unit(ctx, name)
		return name != own.Name && (err != nil || other.IsActive())
	}) {
		return s.Unit.Restart(ctx, o)
	}
	return s.Unit.RestartWith(ctx, o, own.Requires[at])
}
