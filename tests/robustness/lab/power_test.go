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

// The defaults of etcd.lease_ttl. A replica's lease bounds a takeover. An agent notices the loss of its replica within its own lease.
const (
	leaseTTL      = 5 * time.Second
	agentLeaseTTL = 10 * time.Second
)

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

// moveAgentsOff makes a replica's machine refuse the agents until its next boot, and waits until all use other replicas.
func (s *Site) moveAgentsOff(ctx context.Context, core *Machine) error {
	for _, m := range s.Nodes {
		if err := core.Refuse(ctx, m); err != nil {
			return err
		}
	}
	for _, d := range datastores {
		for i := range 3 {
			command := fmt.Sprintf(`replictl node get --cluster %s %s -o json | grep '"replica":' | grep -v %s`, d.cluster, d.node(i+1), core.Name)
			if err := eventually(ctx, s.Admin, command, "replica"); err != nil {
				return err
			}
		}
	}
	return nil
}

// moveAgentsTo makes all agents use one replica. Afterwards, the other replicas accept agents again.
func (s *Site) moveAgentsTo(ctx context.Context, core *Machine) error {
	others := slices.DeleteFunc(slices.Clone(s.Cores), func(m *Machine) bool { return m == core })
	for _, other := range others {
		if err := s.moveAgentsOff(ctx, other); err != nil {
			return err
		}
	}
	return each(others, func(_ int, other *Machine) error { return other.Restore(ctx) })
}

func TestARunContinuesWhenTheMachineOfTheLeaderLosesItsPower(t *testing.T) {
	underLoad(t, func(ctx context.Context, s *Site, runs *Runs) error {
		// If etcd's own leader runs on the same machine, etcd holds an election, and then resets all leases to their full TTL. The
		// surviving replicore replicas take over without waiting for those leases to expire.
		for _, c := range []struct {
			with       string
			etcdOffset int // from the leader's machine to the machine of etcd's leader
			moveAgents func(ctx context.Context, leader *Machine) error
			lease      time.Duration
		}{
			{with: "all agents and the leader of etcd", moveAgents: s.moveAgentsTo, lease: agentLeaseTTL},
			{with: "the leader of etcd", moveAgents: s.moveAgentsOff, lease: leaseTTL},
			{with: "a follower of etcd", etcdOffset: 1, moveAgents: s.moveAgentsOff, lease: leaseTTL},
		} {
			leader, err := s.leader(ctx)
			if err != nil {
				return err
			}
			if err := c.moveAgents(ctx, leader); err != nil {
				return err
			}
			if err := s.MoveEtcdLeader(ctx, s.Cores[(slices.Index(s.Cores, leader)+c.etcdOffset)%len(s.Cores)]); err != nil {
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
			took := next.Sub(off).Round(time.Millisecond)
			t.Logf("%s lost its power, with %s; the next action started after %s", leader.Name, c.with, took)
			// We promise half a second after the lease expires. The test only demands that nobody waits for a second lease.
			if limit := 2 * c.lease; took > limit {
				t.Errorf("want the next action within %s; got %s", limit, took)
			}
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
