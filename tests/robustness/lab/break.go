package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/tests/robustness/faults"
	"github.com/replicante-io/playbooks/tests/robustness/traffic"
	"github.com/replicante-io/playbooks/tests/robustness/validate"
)

// busyTimeout bounds the search for a node that executes a command.
const busyTimeout = 2 * time.Second

// Break injects a fault into its target machines, repairs them, and returns their names. It may be called concurrently. A call waits
// while another fault is using its machines.
func (s *Site) Break(ctx context.Context, f faults.Fault) (string, error) {
	machines, err := s.take(ctx, f)
	if err != nil {
		return "", err
	}
	defer s.release(machines, time.Now())
	var names []string
	for _, m := range machines {
		names = append(names, m.Name)
	}
	return strings.Join(names, " "), each(machines, func(_ int, m *Machine) error { return s.breakMachine(ctx, m, f) })
}

// take reserves and returns the fault's target machines, as soon as no other fault is using them.
func (s *Site) take(ctx context.Context, f faults.Fault) ([]*Machine, error) {
	for deadline := time.Now().Add(busyTimeout); ; {
		if f.Target == faults.BusyNode && time.Now().After(deadline) {
			f.Target = faults.Node
		}
		candidates, n, err := s.candidates(ctx, f)
		if err != nil {
			return nil, err
		}
		s.mu.Lock()
		candidates = slices.DeleteFunc(candidates, func(m *Machine) bool { return s.broken[m] })
		if len(candidates) >= n {
			for _, m := range candidates[:n] {
				s.broken[m] = true
			}
			s.mu.Unlock()
			return candidates[:n], nil
		}
		s.mu.Unlock()
		if !retry.Sleep(ctx, 5*time.Millisecond) {
			return nil, faults.ErrMissed
		}
	}
}

// candidates returns the machines that a fault can target, in order of preference, and how many of them the fault needs.
func (s *Site) candidates(ctx context.Context, f faults.Fault) (all []*Machine, n int, err error) {
	from := func(machines []*Machine) []*Machine {
		first := f.Nth % len(machines)
		return slices.Concat(machines[first:], machines[:first])
	}
	switch f.Target {
	case faults.ControlPlane:
		return from(s.Cores), len(s.Cores), nil
	case faults.EtcdQuorum:
		return from(s.Cores), len(s.Cores)/2 + 1, nil
	case faults.Leader, faults.Follower:
		leader, err := s.leader(ctx)
		return slices.DeleteFunc(from(s.Cores), func(m *Machine) bool { return (m == leader) != (f.Target == faults.Leader) }), 1, err
	case faults.BusyNode:
		return slices.DeleteFunc(from(s.Nodes), func(m *Machine) bool { return !traffic.Working(s.Shared(), m.Name) }), 1, nil
	}
	return from(s.Nodes), 1, nil
}

// release frees the machines, and records which agents may have been unreachable during the fault. A broken node affects only its
// own agent. A broken control machine may have had the leader, so it affects all agents.
func (s *Site) release(machines []*Machine, from time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range machines {
		delete(s.broken, m)
		fault := validate.AgentFault{From: from, To: time.Now()}
		if !slices.Contains(s.Cores, m) {
			fault.Node = m.Name
		}
		s.faults = append(s.faults, fault)
	}
}

// breakMachine breaks and repairs one machine. It returns when the machine's programs are running again.
func (s *Site) breakMachine(ctx context.Context, m *Machine, f faults.Fault) (err error) {
	var repair func(context.Context) error
	switch f.Action {
	case faults.PowerOff:
		_, err = m.PowerOff(ctx)
		repair = m.PowerOn
	case faults.CutOff:
		err, repair = m.Lose(ctx, 100, In, Out), m.Restore
	case faults.Deafen:
		err, repair = m.Lose(ctx, 100, In), m.Restore
	case faults.Mute:
		err, repair = m.Lose(ctx, 100, Out), m.Restore
	case faults.LosePackets:
		err, repair = m.Lose(ctx, 1+f.Nth%20, In, Out), m.Restore
	case faults.Delay:
		repair, err = m.Delay(ctx, f.By, f.By/2)
	case faults.FillDisk:
		err, repair = m.FillDisk(), m.EmptyDisk
	case faults.StepClock:
		err, repair = s.stepClock(ctx, m, f.By), func(ctx context.Context) error { return s.stepClock(ctx, m, 0) }
	case faults.Hang, faults.TakeMemory:
		repair, err = s.endProgram(ctx, m, f.Action)
	default:
		return fmt.Errorf("no machine has the fault %s", f.Kind())
	}
	if err != nil {
		return err
	}
	retry.Sleep(ctx, f.Lasts)
	if err := repair(ctx); err != nil {
		return err
	}
	unit, _, _ := s.program(m)
	running := "systemctl is-active " + unit
	if slices.Contains(s.Cores, m) {
		running += " && systemctl is-active etcd" // etcd exits when it cannot write
	}
	return eventually(ctx, m.Run, running, "active")
}

// endProgram makes a machine's replica or agent hang, or run out of memory. The returned function waits until systemd has restarted
// the program.
func (s *Site) endProgram(ctx context.Context, m *Machine, action faults.Action) (restarted func(context.Context) error, err error) {
	unit, _, _ := s.program(m)
	pid, err := m.mainPID(ctx, unit)
	if err != nil {
		return nil, err
	}
	end := func() error { return nil }
	if action == faults.Hang {
		err = m.Signal(ctx, unit, unix.SIGSTOP)
	} else {
		end, err = m.TakeMemory(ctx, unit)
	}
	return func(ctx context.Context) error { return errors.Join(m.awaitRestart(ctx, unit, pid), end()) }, err
}
