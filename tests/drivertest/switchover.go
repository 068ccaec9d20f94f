package drivertest

import (
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
)

// switchover moves the role away from a primary, and then to each replica that may have it. It kills the agent during the first of those moves.
func (tr *trial) switchover() {
	tr.write(trickle)
	tr.recordBaseline()
	first := tr.primaries[0]
	if tr.topology.HandOverPoints == 0 || tr.topology.NoSwitchover != "" {
		tr.refusesSwitchover("from="+first.Name, tr.topology.NoSwitchover)
		return
	}
	tr.AwaitDone(tr.startSwitchover("from", first))
	if slices.Contains(tr.cluster.Primaries(tr.ctx()), first) {
		tr.T.Fatalf("want the role moved away from %s", first.Name)
	}
	if tr.topology.NoChoice != "" {
		tr.refusesSwitchover("to="+first.Name, tr.topology.NoChoice)
	} else {
		tr.switchToEach(tr.Node(first).Shards[0].ID)
	}
	for _, n := range tr.Nodes() {
		if n.StartID != tr.starts[n.NodeID] && !tr.topology.HandOverRestarts {
			tr.T.Errorf("want no restart; got one of %s", n.NodeID)
		}
	}
	tr.Must(tr.cluster.Paused(tr.ctx()))
	tr.judgeWrites(never)
}

func (tr *trial) switchToEach(shard string) {
	moves := 0
	for _, n := range tr.Nodes() {
		target, primaries := tr.Server(n.NodeID), tr.AwaitPrimaries(tr.cluster)
		if n.Shards[0].ID != shard {
			continue
		}
		if printed := tr.Try("", nil, "plan", record.SwitchoverPlaybook, "-p", "to="+n.NodeID); printed.Exit != 0 {
			tr.T.Logf("the operator reads:\n%s", printed.Stderr)
			continue
		}
		source := primaries[slices.IndexFunc(primaries, func(s *Server) bool { return tr.Node(s).Shards[0].ID == shard })]
		agent, kills := tr.Agents[source.Name], source != target && moves == 0
		if kills {
			tr.Must(agent.Arm(tr.ctx(), failpoint.HandingOver, tr.topology.HandOverPoints, "kill"))
		}
		id := tr.startSwitchover("to", target)
		if kills {
			tr.Timeout.Until(tr.T, "the agent is killed", func() bool { return !agent.Running() })
			tr.Must(agent.Start(tr.ctx()))
		}
		tr.AwaitDone(id)
		if !slices.Contains(tr.cluster.Primaries(tr.ctx()), target) {
			tr.T.Fatalf("want %s to be the primary", target.Name)
		}
		if source != target {
			moves++
		}
	}
	if moves == 0 {
		tr.T.Error("want a switchover to a named node; got only refusals")
	}
}

func (tr *trial) startSwitchover(param string, s *Server) (runID string) {
	return tr.StartRun(record.RunRequest{Playbook: record.SwitchoverPlaybook, Cluster: ClusterID, Params: record.Document{param: s.Name}}).ID
}

func (tr *trial) refusesSwitchover(param, why string) {
	printed := tr.Try("", nil, "run", "start", record.SwitchoverPlaybook, "--yes", "-p", param)
	tr.T.Logf("the operator reads:\n%s", printed.Stderr)
	if printed.Exit == 0 || !strings.Contains(printed.Stderr, "role cannot move") || !strings.Contains(printed.Stderr, why) {
		tr.T.Errorf("want the switchover refused with %q; got %+v", why, printed)
	}
}
