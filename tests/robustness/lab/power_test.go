//go:build lab

package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/tests/robustness/traffic"
	"github.com/replicante-io/playbooks/tests/robustness/validate"
)

// leaseTTL is the default etcd.lease_ttl of a replica.
const leaseTTL = 5 * time.Second

// underLoad keeps starting runs while the callback fail() injects a fault. It then validates the result.
func underLoad(t *testing.T, fail func(ctx context.Context, s *Site, runs *Runs) error) {
	t.Helper()
	s := site(t)
	if err := s.AwaitHealthy(t.Context()); err != nil {
		t.Fatal(err)
	}
	runs, err := s.StartRuns(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err = runs.NextStart(t.Context(), time.Now()); err == nil {
		begin := time.Now()
		err = errors.Join(fail(t.Context(), s, runs), s.sync(t.Context()))
		s.faults = append(s.faults, validate.AgentFault{From: begin, To: time.Now()})
	}
	if err != nil {
		installed.err = errors.New("an earlier test has not repaired what it broke")
	}
	evidence, rejected, ended := runs.End(t.Context(), 2*waitTimeout)
	if err != nil || ended != nil {
		t.Fatal(err, ended)
	}
	for _, v := range validate.Validate(evidence) {
		t.Error(v)
	}
	for _, request := range rejected {
		t.Error(request)
	}
}

// awaitAction waits until a node is executing an action's command.
func (s *Site) awaitAction(ctx context.Context, m *Machine) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for !traffic.Working(s.Shared(), m.Name) {
		if !retry.Sleep(ctx, time.Millisecond) {
			return fmt.Errorf("nothing runs on %s: %w", m.Name, ctx.Err())
		}
	}
	return nil
}

func TestARunContinuesWhenTheMachineOfTheLeaderLosesItsPower(t *testing.T) {
	underLoad(t, func(ctx context.Context, s *Site, runs *Runs) error {
		// If etcd's own leader runs on the same machine, etcd holds an election, and then resets all leases to their full TTL. The
		// surviving replicore replicas take over without waiting for those leases to expire.
		for other, where := range []string{"there", "elsewhere"} {
			leader, err := s.leader(ctx)
			if err != nil {
				return err
			}
			if err := s.MoveEtcdLeader(ctx, s.Cores[(slices.Index(s.Cores, leader)+other)%len(s.Cores)]); err != nil {
				return err
			}
			retry.Sleep(ctx, 2*time.Second) // wait for a lease renewal, because a new etcd leader extends the leases
			off, err := leader.PowerOff(ctx)
			if err != nil {
				return err
			}
			next, err := runs.NextStart(ctx, off.Add(time.Second)) // for a second, agents may still start actions that they had received
			if err != nil {
				return err
			}
			// We promise a takeover within half a second after the lease expires. Allow a second, because one host runs all
			// machines.
			if took := next.Sub(off); took > leaseTTL+time.Second {
				t.Errorf("the next action started after %s, with leases of %s", took.Round(time.Millisecond), leaseTTL)
			}
			t.Logf("%s lost its power, with the leader of etcd %s; the next action started after %s", leader.Name, where, next.Sub(off).Round(time.Millisecond))
			if err := leader.PowerOn(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

func TestANodeThatLosesItsPowerDuringAnActionStartsNothingTwice(t *testing.T) {
	underLoad(t, func(ctx context.Context, s *Site, _ *Runs) error {
		for _, m := range []*Machine{s.Nodes[0], s.Nodes[3]} {
			if err := s.awaitAction(ctx, m); err != nil {
				return err
			}
			if _, err := m.PowerOff(ctx); err != nil {
				return err
			}
			if err := m.PowerOn(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

func TestARunContinuesWhenAllMachinesRebootAtOnce(t *testing.T) {
	underLoad(t, func(ctx context.Context, s *Site, runs *Runs) error {
		all := slices.Concat(s.Cores, s.Nodes)
		if err := each(all, func(_ int, m *Machine) error {
			_, err := m.PowerOff(ctx)
			return err
		}); err != nil {
			return err
		}
		if err := each(all, func(_ int, m *Machine) error { return m.PowerOn(ctx) }); err != nil {
			return err
		}
		_, err := runs.NextStart(ctx, time.Now())
		return err
	})
}

func TestANodeThatLosesItsPowerRightAfterItHasEnrolledStaysEnrolled(t *testing.T) {
	underLoad(t, func(ctx context.Context, s *Site, _ *Runs) error {
		m := s.Nodes[4]
		if _, err := m.Run(ctx, "systemctl stop repliagent && rm -r /var/lib/replicante-agent/tls && sync"); err != nil {
			return err
		}
		if _, err := s.enrolNode(ctx, m, datastores[1]); err != nil {
			return err
		}
		if _, err := m.Run(ctx, "sync /usr/local/sbin/*-probe"); err != nil { // the guide's steps have copied the probe again
			return err
		}
		if _, err := m.PowerOff(ctx); err != nil {
			return err
		}
		if err := m.PowerOn(ctx); err != nil {
			return err
		}
		if _, err := m.Run(ctx, "cd /var/lib/replicante-agent/tls && test -s node.crt && test -s node.key && test -s ca.crt"); err != nil {
			return err
		}
		return s.AwaitHealthy(ctx)
	})
}
