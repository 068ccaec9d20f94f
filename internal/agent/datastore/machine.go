package datastore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/units"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/record"
)

// How long machineCheck caches its result. A result with a refusal expires sooner, because an operator may be fixing the cause.
const (
	cleanTTL  = 30 * time.Second
	caveatTTL = 2 * time.Second
)

// machineCheck finds problems on the machine that block built-in actions, such as a wrong unit or a second instance of the server.
type machineCheck struct {
	file    *config.Datastore
	systemd *units.Manager

	mu    sync.Mutex // no other lock of this package is taken while mu is held
	pid   int
	until time.Time
	found []record.NodeReason
}

// caveats returns the problems on the machine. It caches them for a short time, or until the server's PID changes.
func (s *machineCheck) caveats(ctx context.Context, status *serverStatus) []record.NodeReason {
	s.mu.Lock()
	defer s.mu.Unlock()
	if status.PID != s.pid || time.Now().After(s.until) {
		ctx, cancel := context.WithTimeout(ctx, s.file.Timeout)
		defer cancel()
		s.found, s.pid, s.until = s.fresh(ctx, status), status.PID, time.Now().Add(cleanTTL)
		if len(s.found) > 0 {
			s.until = time.Now().Add(caveatTTL)
		}
		s.found = append(s.found, s.risks(ctx, status)...)
	}
	return slices.Clone(s.found)
}

// fresh returns the problems that refuse an action, without using the cache.
func (s *machineCheck) fresh(ctx context.Context, status *serverStatus) (caveats []record.NodeReason) {
	var byUnit []string
	if s.file.Replace.Restart == "" && s.file.Restarts() {
		byUnit = append(byUnit, record.ActionRestart, record.ActionUpgrade, record.ActionUpgradeSeries)
	}
	reboots := s.rebootsByUnit()
	if reboots {
		byUnit = append(byUnit, record.ActionReboot)
	}
	if len(byUnit) > 0 {
		if why := s.wrongUnit(ctx, status); why != nil {
			caveats = append(caveats, driver.Obstacle(record.ObstacleUnsupported, reason.From(record.ReasonUnit, why), byUnit...))
		}
	}
	if reboots && len(caveats) == 0 && !s.file.Accepts(config.AcceptManualStart) {
		if why := s.staysDown(ctx); why != nil {
			caveats = append(caveats, driver.Obstacle(record.ObstacleUnsupported, why, record.ActionReboot))
		}
	}
	if s.file.Upgrades() || s.file.Allows("patch", "reboot") {
		if why := otherInstances(status); why != "" {
			caveats = append(caveats, driver.Obstacle(record.ObstacleSharedMachine, reason.New(record.ReasonSharedMachine, "%s", why), record.MachineActions...))
		}
	}
	return caveats
}

// wrongUnit returns why datastore.unit is not the server's unit, or nil.
func (s *machineCheck) wrongUnit(ctx context.Context, status *serverStatus) error {
	name := s.file.Unit
	if name == "" {
		return nil
	}
	unit, err := s.systemd.Unit(ctx, name)
	switch {
	case err != nil:
		return reason.Errorf("%w", err).Advise("without systemd, name commands in datastore.replace")
	case unit.Masked:
		return reason.Errorf("unit %s is masked", name).Advise("run systemctl unmask %s", escape.Shell(name))
	case !unit.Loaded && unit.PID != 0:
		return reason.Errorf("the file of unit %s is gone, or has an error", name).Advise("see systemctl status %s", escape.Shell(name))
	case !unit.Loaded:
		return reason.Errorf("there is no unit %s", name).Advise("correct datastore.unit")
	case status.remote:
		return reason.Errorf("the server at %s is not on this machine", s.file.Address).Advise("correct datastore.address")
	case status.PID == 0 || status.Status == wire.StatusUnavailable || machine.InGroup(status.PID, unit.Group) || machine.Started(status.PID) == nil:
		return nil
	}
	if proxy, _ := machine.SocketHolder(s.file.Address); machine.InContainer(proxy) && proxy != status.PID {
		if machine.InGroup(proxy, unit.Group) { // the unit is Docker's own
			return nil
		}
		return reason.Errorf("unit %s does not contain the server, which runs in a container", name).
			Advise("name commands in datastore.replace")
	}
	if right := machine.Service(status.PID); right != "" {
		return reason.Errorf("unit %s does not contain the server, which runs in %s", name, right).Advise("correct datastore.unit")
	}
	return fmt.Errorf("unit %s does not contain the server (process %d), which was not started by a service", name, status.PID)
}

// expire makes the next status check look at the machine again.
func (s *machineCheck) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.until = time.Time{}
}

// rebootsByUnit reports whether the built-in reboot relies on datastore.unit to start the server.
func (s *machineCheck) rebootsByUnit() bool {
	return s.file.Replace.Reboot == "" && s.file.Unit != "" && s.file.Allows("reboot")
}

// covers reports whether an unmet need is one that fresh() judges too.
func (s *machineCheck) covers(unmet record.NodeReason) bool {
	return s.rebootsByUnit() && unmet.CauseID() == reasonOf(needs.Finding{Verdict: needs.StaysDown, Setting: s.file.Unit}).Value().CauseID()
}

// staysDown returns why the server would not start at boot, or nil.
func (s *machineCheck) staysDown(ctx context.Context) *reason.Reason {
	switch cause, advice, err := needs.WhyStaysDown(ctx, s.systemd, s.file.Unit); {
	case err != nil:
		return reason.From(record.ReasonUnit, err)
	case cause != "":
		return reasonOf(needs.Finding{Verdict: needs.StaysDown, Setting: s.file.Unit, Cause: cause, Advice: advice})
	}
	return nil
}

// otherInstances names the other processes on the machine that run the server's program, or returns "".
func otherInstances(status *serverStatus) string {
	if status.PID == 0 {
		return ""
	}
	others := slices.DeleteFunc(machine.Instances(status.PID), machine.OfControlPlane) // see risks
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
