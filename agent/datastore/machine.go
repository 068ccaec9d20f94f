package datastore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/agent/internal/units"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// How long machineCheck caches its result. A result with a refusal expires sooner, because an operator may be fixing the cause.
const (
	keepClean   = 30 * time.Second
	keepCaveats = 2 * time.Second
)

// machineCheck finds problems on the machine that block built-in actions, such as a wrong unit or a second instance of the server.
type machineCheck struct {
	file    *config.Datastore
	systemd *units.Manager

	mu    sync.Mutex // no other lock of this package is taken while mu is held
	pid   int
	until time.Time
	found []record.Obstacle
}

// caveats returns the problems on the machine. It caches them for a short time, or until the server's PID changes.
func (s *machineCheck) caveats(ctx context.Context, status *serverStatus) []record.Obstacle {
	s.mu.Lock()
	defer s.mu.Unlock()
	if status.PID != s.pid || time.Now().After(s.until) {
		ctx, cancel := context.WithTimeout(ctx, s.file.Timeout)
		defer cancel()
		s.found, s.pid, s.until = s.fresh(ctx, status), status.PID, time.Now().Add(keepClean)
		if len(s.found) > 0 {
			s.until = time.Now().Add(keepCaveats)
		}
		s.found = append(s.found, s.risks(ctx, status)...)
	}
	return slices.Clone(s.found)
}

// fresh returns the problems that refuse an action, without using the cache.
func (s *machineCheck) fresh(ctx context.Context, status *serverStatus) (caveats []record.Obstacle) {
	var byUnit []string
	if s.file.Replace.Restart == "" && s.file.Allows("restart", "upgrade") {
		byUnit = append(byUnit, record.ActionRestart, record.ActionUpgrade)
	}
	reboots := s.file.Replace.Reboot == "" && s.file.Unit != "" && s.file.Allows("reboot")
	if reboots {
		byUnit = append(byUnit, record.ActionReboot)
	}
	if len(byUnit) > 0 {
		if why := s.wrongUnit(ctx, status); why != "" {
			caveats = append(caveats, record.Obstacle{Kind: record.ObstacleUnsupported, Cause: why, Actions: byUnit})
		}
	}
	if reboots && len(caveats) == 0 {
		if why := s.staysDown(ctx); why != "" {
			caveats = append(caveats, record.Obstacle{Kind: record.ObstacleUnsupported, Cause: why, Actions: []string{record.ActionReboot}})
		}
	}
	if s.file.Allows("upgrade", "patch", "reboot") {
		if why := otherInstances(status); why != "" {
			caveats = append(caveats, record.Obstacle{Kind: record.ObstacleSharedMachine, Cause: why, Actions: record.MachineActions})
		}
	}
	return caveats
}

// wrongUnit returns why datastore.unit is not the server's unit, or "".
func (s *machineCheck) wrongUnit(ctx context.Context, status *serverStatus) string {
	name := s.file.Unit
	if name == "" {
		return ""
	}
	unit, err := s.systemd.Unit(ctx, name)
	switch {
	case err != nil:
		return err.Error() + "; without systemd, name commands in datastore.replace"
	case !unit.Loaded:
		return "there is no unit " + name + ", or it is masked; correct datastore.unit"
	case status.remote:
		return "the server at " + s.file.Address + " is not on this machine; correct datastore.address"
	case status.PID == 0 || status.Status == wire.StatusUnavailable || machine.InGroup(status.PID, unit.Group) || machine.Started(status.PID) == nil:
		return ""
	}
	if proxy, _ := machine.SocketHolder(s.file.Address); machine.InContainer(proxy) && proxy != status.PID {
		if machine.InGroup(proxy, unit.Group) { // the unit is Docker's own
			return ""
		}
		return fmt.Sprintf("unit %s does not contain the server, which runs in a container; name commands in datastore.replace", name)
	}
	if right := machine.Service(status.PID); right != "" {
		return fmt.Sprintf("unit %s does not contain the server, which runs in %s; correct datastore.unit", name, right)
	}
	return fmt.Sprintf("unit %s does not contain the server (process %d), which was not started by a service", name, status.PID)
}

// staysDown returns why the server would not start at boot, or "".
func (s *machineCheck) staysDown(ctx context.Context) string {
	starts, err := s.systemd.StartsAtBoot(ctx, s.file.Unit)
	switch {
	case err != nil:
		return err.Error()
	case !starts:
		return "unit " + s.file.Unit + " would not start at boot; run systemctl enable " + s.file.Unit
	}
	return ""
}

// otherInstances names the other processes on the machine that run the server's program, or returns "".
func otherInstances(status *serverStatus) string {
	if status.PID == 0 {
		return ""
	}
	others := machine.Instances(status.PID)
	for _, address := range status.Companions {
		if len(others) > 0 {
			pid, _ := machine.Listener(address) // after an error pid is 0, which matches no process
			others = slices.DeleteFunc(others, func(other int) bool { return other == pid })
		}
	}
	if len(others) == 0 {
		return ""
	}
	var names []string
	for _, pid := range others[:min(len(others), 3)] {
		names = append(names, fmt.Sprintf("process %d (%s)", pid, cmp.Or(machine.Service(pid), "in no service")))
	}
	return "the machine has another instance of " + machine.Name(status.PID) + ": " + strings.Join(names, ", ")
}
