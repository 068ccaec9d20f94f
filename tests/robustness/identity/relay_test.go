//go:build integration

package identity

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

// A playbook runs while the replicas are killed. No node may leave its cluster, and no action may start twice. The first and the
// last agent have no port.
func TestAgentsWithoutEtcdStayRegisteredWhileReplicasAreKilled(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Replicas: 3, Agents: 6, TLS: true, Relayed: []string{"test"},
		NoPort: func(_, node string) bool { return node == cluster.NodeID(0) || node == cluster.NodeID(5) }})
	run := in.begin("4")
	for range 3 {
		time.Sleep(3 * time.Second) // let the run make progress
		leader, err := in.client().Leader(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, replica := range in.Replicas {
			if replica.Name == leader.Name {
				replica.Kill()
				if err := replica.Start(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	in.done(run.ID)
	in.startedOnce(1)
	nodes, err := in.client().RunNodes(t.Context(), run.ID, nil, 0)
	if err != nil || len(nodes) != len(in.Nodes) {
		t.Fatalf("%d nodes: %v", len(nodes), err)
	}
	for _, node := range nodes {
		if node.State != record.NodeDone || node.Membership != record.MemberKnown {
			t.Errorf("node %s is %s, %s", node.Node, node.State, node.Membership)
		}
	}

	// An agent that stops cleanly is deregistered immediately.
	stopped := time.Now()
	for _, i := range []int{0, 2} {
		if err := in.Agents[i].Terminate(wait.Timeout); err != nil {
			t.Fatal(err)
		}
		in.awaitPresent(in.Cluster, in.Nodes[i], false)
	}
	if took := time.Since(stopped); took > 8*time.Second {
		t.Errorf("the key of an agent that has stopped was there for %s", took)
	}

	in.replictl("node", "disable", in.Nodes[1])
	wait.For(in.T, "no replica registers the disabled node", func() error {
		if log := in.Agents[1].LogTail(); !strings.Contains(log, "of a node that is disabled") {
			return errors.New(log)
		}
		return nil
	})
	in.replictl("node", "enable", in.Nodes[1])
	in.awaitPresent(in.Cluster, in.Nodes[1], true)
}

// awaitPresent waits until the node's Present field has the given value.
func (in installation) awaitPresent(cluster, id string, present bool) {
	in.T.Helper()
	wait.For(in.T, fmt.Sprintf("the presence of node %s is %t", id, present), func() error {
		node, err := in.client().Node(in.T.Context(), cluster, id)
		if err != nil || node.Present != present {
			return fmt.Errorf("it is %+v, %w", node, err)
		}
		return nil
	})
}
