//go:build integration

package identity

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

func startWithoutPorts(t *testing.T, replicas, agents int) dialling {
	t.Helper()
	return dialling{installation: start(t, cluster.Config{Replicas: replicas, Agents: agents, TLS: true, NoPort: func(string, string) bool { return true },
		AgentYAML: func(string) string {
			return `probe: {command: [/bin/echo, '{"status": "HEALTHY", "role": "SECONDARY"}']}`
		}})}
}

// Frozen processes close no connection, like a machine without power.
func TestTheLossOfAnAgentTogetherWithItsReplicaIsShown(t *testing.T) {
	t.Parallel()
	for name, leads := range map[string]bool{"Follower": false, "Leader": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			startWithoutPorts(t, 3, 4).loseMachine(leads)
		})
	}
}

// replicaName returns the replica that the first node's key names, or "" if that is unknown.
func (in dialling) replicaName() string {
	n, _ := in.client().Node(in.T.Context(), in.Cluster, in.Nodes[0])
	return n.Replica
}

// replicaOfFirstNode restarts leaders until the first node's replica has the wanted role, and returns that replica.
func (in dialling) replicaOfFirstNode(leads bool) (holder *cluster.Member) {
	wait.Until(in.T, "the node is connected", func() bool {
		name := in.replicaName()
		at := slices.IndexFunc(in.Replicas, func(m *cluster.Member) bool { return m.Name == name })
		holder = in.Replicas[max(at, 0)]
		return at >= 0
	})
	for {
		leader := in.leader()
		if (holder == leader) == leads {
			return holder
		}
		in.Must(leader.Terminate(wait.Timeout))
		in.Must(leader.Start(in.T.Context()))
		in.done(in.begin("0").ID) // all agents have moved
		wait.Until(in.T, "the agent is back at the replica that it prefers", func() bool { return in.replicaName() == holder.Name })
	}
}

func (in dialling) loseMachine(leads bool) {
	in.Apply(gated)
	replica, agent, node := in.replicaOfFirstNode(leads), in.Agents[0], in.Nodes[0]
	id := in.beginGated("10")
	wait.Until(in.T, "the agent has accepted its action", func() bool { // a request that times out would reveal the loss by itself
		nodes, err := in.client().RunNodes(in.T.Context(), id, nil, 0)
		return err == nil && nodes[0].Actions[0].State == record.ActionRunning
	})
	agent.Freeze()
	defer agent.Thaw()
	replica.Freeze()
	defer replica.Thaw()
	lost := time.Now()
	in = in.without(replica)
	for _, view := range [][2]string{
		{"node list -c test", "UNREACHABLE"},
		{"node get " + node, "replicore process " + replica.Name},
		{"cluster get test", node + " (UNREACHABLE)"},
		{"cluster get test", "Taken out of service by run " + id + ": " + node},
		{"run get " + id, "has not connected to another"},
		{"run get " + id, "agent of node " + node + " does not answer"},
	} {
		wait.Within(40*time.Second-time.Since(lost)).For(in.T, view[0]+" shows the loss", func() error { // twice the promised time
			got := in.Try("", nil, strings.Fields(view[0])...)
			if !strings.Contains(got.Stdout, view[1]) {
				return fmt.Errorf("want %q; got %+v", view[1], got)
			}
			in.T.Logf("%s after %.1f s:\n%s", view[0], time.Since(lost).Seconds(), got.Stdout)
			return nil
		})
	}
	if n, err := in.client().Node(in.T.Context(), in.Cluster, node); err != nil || !n.Present || n.ObservedTS.After(lost) {
		in.T.Errorf("want a node with a key, last observed before %s; got %+v, %v", lost, n, err)
	}
	in.Must(in.healthy(in.Nodes[1:]...)) // the other agents of that replica have moved in time
	agent.Thaw()
	in.unharmed(id)
	in.AwaitNodes(in.Cluster, len(in.Nodes), record.StatusHealthy)
}

func TestAHoldAndARenewalUseADiscoveredReplica(t *testing.T) {
	t.Parallel()
	in := startWithoutPorts(t, 2, 2)
	in.Apply(mayHold)
	agent, configured := in.Agents[0], in.Replicas[0]
	in.Must(agent.Terminate(wait.Timeout))
	in.write(configOf(agent), strings.Replace(in.read(configOf(agent)), strings.Join(in.Servers(), ", "), configured.URL, 1))
	in.Must(agent.Start(in.T.Context()))
	wait.Until(t, "the agent has saved the other replica", func() bool {
		return strings.Contains(in.read(filepath.Join(in.Dir, agent.Name, "replicas.json")), `"configured":["`+configured.URL+`"]`)
	})
	in.Must(agent.Terminate(wait.Timeout))
	configured.Kill()
	in = in.without(configured)
	in.leader()

	in.issue(in.Peers, in.Cluster+"/"+in.Nodes[0], "--node", "--ttl", shortLife)
	in.Must(agent.Start(in.T.Context()))
	wait.For(t, "the certificate is renewed", func() error { return agent.Printed("certificate renewed") })
	in.AwaitNodes(in.Cluster, len(in.Nodes), record.StatusHealthy)
	in.on(0, "hold", "--", "echo", "TOUCHED").exits(0, "TOUCHED")
}
