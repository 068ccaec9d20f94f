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

// For how long the caveats of a setting are kept: not long if there are any, because somebody may be mending them.
const (
	keepClean   = 30 * time.Second
	keepCaveats = 2 * time.Second
)

// setting finds what on the machine stands in the way of built-in actions: a wrong unit, or another instance of the program.
type setting struct {
	file    *config.Datastore
	systemd *units.Manager

	mu    sync.Mutex // no lock of this package is taken under it
	pid   int
	until time.Time
	found []record.Caveat
}

// caveats is fresh, but keeps its answer for a while.
func (s *setting) caveats(ctx context.Context, seen *sight) []record.Caveat {
	s.mu.Lock()
	defer s.mu.Unlock()
	if seen.PID != s.pid || time.Now().After(s.until) {
		ctx, cancel := context.WithTimeout(ctx, s.file.Timeout)
		defer cancel()
		s.found, s.pid, s.until = s.fresh(ctx, seen), seen.PID, time.Now().Add(keepClean)
		if len(s.found) > 0 {
			s.until = time.Now().Add(keepCaveats)
		}
	}
	return slices.Clone(s.found)
}

func (s *setting) fresh(ctx context.Context, seen *sight) (caveats []record.Caveat) {
	var byUnit []string
	if s.file.Replace.Restart == "" && s.file.Allows("restart", "upgrade") {
		byUnit = append(byUnit, record.ActionRestart, record.ActionUpgrade)
	}
	reboots := s.file.Replace.Reboot == "" && s.file.Unit != "" && s.file.Allows("reboot")
	if reboots {
		byUnit = append(byUnit, record.ActionReboot)
	}
	if len(byUnit) > 0 {
		if why := s.wrongUnit(ctx, seen); why != "" {
			caveats = append(caveats, record.Caveat{Code: record.CodeUnsupported, Message: why, Actions: byUnit})
		}
	}
	if reboots && len(caveats) == 0 {
		if why := s.staysDown(ctx); why != "" {
			caveats = append(caveats, record.Caveat{Code: record.CodeUnsupported, Message: why, Actions: []string{record.ActionReboot}})
		}
	}
	if s.file.Allows("upgrade", "patch", "reboot") {
		if why := otherInstances(seen); why != "" {
			caveats = append(caveats, record.Caveat{Code: record.CodeSharedMachine, Message: why, Actions: record.MachineActions})
		}
	}
	return caveats
}

// wrongUnit returns why the unit of the file is not that of the server, or "".
func (s *setting) wrongUnit(ctx context.Context, seen *sight) string {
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
	case seen.remote:
		return "the server at " + s.file.Address + " is not on this machine; correct datastore.address"
	case seen.PID == 0 || seen.Status == wire.StatusUnavailable || machine.InGroup(seen.PID, unit.Group) || machine.Started(seen.PID) == nil:
		return ""
	}
	if right := machine.Service(seen.PID); right != "" {
		return fmt.Sprintf("unit %s does not contain the server, which runs in %s; correct datastore.unit", name, right)
	}
	return fmt.Sprintf("unit %s does not contain the server (process %d), which was not started by a service", name, seen.PID)
}

// staysDown returns why the server would not start at boot, or "".
func (s *setting) staysDown(ctx context.Context) string {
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
func otherInstances(seen *sight) string {
	if seen.PID == 0 {
		return ""
	}
	others := machine.Instances(seen.PID)
	for _, address := range seen.Companions {
		if len(others) > 0 {
			pid, _ := machine.Listener(address) // 0 matches none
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
	return "the machine has another instance of " + machine.Name(seen.PID) + ": " + strings.Join(names, ", ")
}
