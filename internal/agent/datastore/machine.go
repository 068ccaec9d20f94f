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
	"github.com/replicante-io/playbooks/internal/agent/entries"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/agent/supervisor/host"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// How long machineCheck caches its result. A result with a refusal expires sooner, because an operator may be fixing the cause. Another
// instance of the server may be there for good, so that result expires when the instance ends.
const (
	cleanTTL  = 30 * time.Second
	caveatTTL = 2 * time.Second
)

// machineCheck finds problems on the machine that block built-in actions, such as a wrong unit or a second instance of the server.
type machineCheck struct {
	file       *config.Datastore
	supervisor supervisor.Supervisor
	host       *host.Host
	neighbours func() ([]entries.Entry, error)
	owners     sync.Map // the record.NodeKey of each machine.Process that is known to be a neighbour's

	mu    sync.Mutex // no other lock of this package is taken while mu is held
	pid   int
	until time.Time
	found []record.NodeReason
	// At the last check, others had the other instances of the server that had not joined, and named was the number of neighbours.
	others []int
	named  int
}

// caveats returns the problems on the machine. It caches them for a short time, or until the server's PID changes.
func (s *machineCheck) caveats(ctx context.Context, status *serverStatus) []record.NodeReason {
	s.mu.Lock()
	defer s.mu.Unlock()
	beside, _ := s.neighbours() // unreadable reports the error
	if status.PID != s.pid || len(beside) != s.named || time.Now().After(s.until) || slices.ContainsFunc(s.others, machine.Gone) {
		ctx, cancel := context.WithTimeout(ctx, s.file.Timeout)
		defer cancel()
		recent := &machineCheck{file: s.file, supervisor: s.host.Recent(status.PID), host: s.host}
		s.found = slices.Concat(recent.ofSupervisor(ctx, status), s.ofControlPlane(ctx), s.unreadable())
		s.pid, s.named, s.until = status.PID, len(beside), time.Now().Add(cleanTTL)
		if len(s.found) > 0 {
			s.until = time.Now().Add(caveatTTL)
		}
		s.others = s.instances(ctx, status)
		s.found = slices.Concat(s.found, s.ofInstances(status, s.others), recent.risks(ctx, status), s.ofUnjoined(ctx, status, len(s.others) > 0))
	}
	return slices.Clone(s.found)
}

// fresh returns the problems that refuse an action, without using the cache.
func (s *machineCheck) fresh(ctx context.Context, status *serverStatus) []record.NodeReason {
	return append(s.ofSupervisor(ctx, status), s.ofInstances(status, s.instances(ctx, status))...)
}

func (s *machineCheck) ofSupervisor(ctx context.Context, status *serverStatus) (caveats []record.NodeReason) {
	var bySupervisor []string
	if s.file.Replace.Restart == "" && s.file.Restarts() {
		bySupervisor = append(bySupervisor, record.ActionRestart, record.ActionUpgrade, record.ActionUpgradeSeries)
	}
	reboots := s.rebootsBySupervisor()
	if reboots {
		bySupervisor = append(bySupervisor, record.ActionReboot)
	}
	if len(bySupervisor) > 0 {
		if why := s.wrongSupervisor(ctx, status); why != nil {
			caveats = append(caveats, driver.Obstacle(record.ObstacleUnsupported, reason.From(record.ReasonUnit, why), bySupervisor...))
		}
	}
	if reboots && len(caveats) == 0 && !s.file.Accepts(config.AcceptManualStart) {
		if why := s.staysDown(ctx); why != nil {
			caveats = append(caveats, driver.Obstacle(record.ObstacleUnsupported, why, record.ActionReboot))
		}
	}
	return caveats
}

// instances returns the other instances of the server that have not joined, if the agent may do something that affects them.
func (s *machineCheck) instances(ctx context.Context, status *serverStatus) []int {
	if s.file.Upgrades() && !s.file.UpgradesImage() || s.file.Allows("patch", "reboot") {
		joined := s.joined(ctx)
		return slices.DeleteFunc(otherInstances(status, s.host.Listener), func(pid int) bool { return joined(pid) != nil })
	}
	return nil
}

func (s *machineCheck) ofInstances(status *serverStatus, others []int) []record.NodeReason {
	if len(others) == 0 {
		return nil
	}
	actions := record.MachineActions
	if s.file.UpgradesImage() {
		actions = []string{record.ActionPatch, record.ActionReboot}
	}
	var names []string
	for _, pid := range others[:min(len(others), 3)] {
		names = append(names, fmt.Sprintf("process %d (%s)", pid, cmp.Or(machine.Service(pid), "in no service")))
	}
	why := reason.New(record.ReasonSharedMachine, "the machine has another instance of %s, which has not joined: %s", machine.Name(status.PID), strings.Join(names, ", ")).
		Advise("%s", joinAdvice)
	return []record.NodeReason{driver.Obstacle(record.ObstacleSharedMachine, why, actions...)}
}

// wrongSupervisor returns why the supervisor in the agent's file is not the server's, or nil.
func (s *machineCheck) wrongSupervisor(ctx context.Context, status *serverStatus) error {
	pid := status.PID
	if status.remote || status.Status == wire.StatusUnavailable {
		pid = 0
	}
	err := s.supervisor.Check(ctx, pid)
	if err == nil && status.remote && s.supervisor.Ref() != (supervisor.Ref{}) {
		return reason.Errorf("the server at %s is not on this machine", s.file.Address).Advise("correct datastore.address")
	}
	if err != nil && pid != 0 && s.file.Container == nil {
		if proxy, _ := machine.SocketHolder(s.file.Address); machine.InContainer(proxy) && proxy != pid && s.supervisor.Check(ctx, proxy) == nil {
			return nil // the unit is Docker's own
		}
		if machine.ContainerOf(pid).Engine != "" {
			return reason.Errorf("%s does not contain the server, which runs in a container", s.supervisor).Advise("name that container in datastore.container")
		}
	}
	return err
}

// expire makes the next status check look at the machine again.
func (s *machineCheck) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.until = time.Time{}
}

// rebootsBySupervisor reports whether the built-in reboot relies on the supervisor in the agent's file to start the server.
func (s *machineCheck) rebootsBySupervisor() bool {
	return s.file.Replace.Reboot == "" && s.supervisor.Ref() != supervisor.Ref{} && s.file.Allows("reboot")
}

// covers reports whether an unmet need is one that fresh() judges too.
func (s *machineCheck) covers(unmet record.NodeReason) bool {
	ref := s.supervisor.Ref()
	return s.rebootsBySupervisor() && unmet.CauseID() == reasonOf(needs.Finding{Verdict: needs.StaysDown, Setting: cmp.Or(ref.Unit, ref.Container)}).Value().CauseID()
}

// staysDown returns why the server would not start at boot, or nil.
func (s *machineCheck) staysDown(ctx context.Context) *reason.Reason {
	switch f, err := s.supervisor.StaysDown(ctx); {
	case err != nil:
		return reason.From(record.ReasonUnit, err)
	case f != nil:
		return reasonOf(needs.Finding{Verdict: needs.StaysDown, Setting: f.Setting, Cause: f.Cause, Advice: f.Advice})
	}
	return nil
}

// otherInstances returns the other processes on the machine that run the server's program.
func otherInstances(status *serverStatus, listener func(address string) (int, error)) []int {
	if status.PID == 0 {
		return nil
	}
	others := slices.DeleteFunc(machine.Instances(status.PID), machine.OfControlPlane) // see risks
	for _, address := range status.Companions {
		if len(others) > 0 {
			pid, _ := listener(address) // after an error pid is 0, which matches no process
			others = slices.DeleteFunc(others, func(other int) bool { return other == pid })
		}
	}
	return others
}
