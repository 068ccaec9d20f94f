//go:build integration

package failover

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

// A third-party agent responds with values that could break a store, a parser or a client. The same values appear in its etcd key,
// and in the probe output of a regular agent.
func TestAMalformedAgentResponseFailsOnlyItsOwnNode(t *testing.T) {
	t.Parallel()
	probed := filepath.Join(t.TempDir(), "attributes")
	in := start(t, cluster.Config{Replicas: 1, Agents: 2, AgentYAML: func(id string) string {
		if id != "node-02" {
			return ""
		}
		return "probe: {command: [sh, -c, '" + `printf %s "{\"status\": \"HEALTHY\", \"attributes\": "; cat "$1" 2>&- || echo "{}"; echo "}"` + "', probe, " + probed + "], interval: 1s}"
	}})
	foreign, err := in.StartForeignAgent(t.Context(), in.Cluster, "foreign", filepath.Join(t.TempDir(), "executions"))
	in.Must(err)
	t.Cleanup(foreign.Close)
	wait.Within(progressTimeout).Until(in.T, "the foreign node is known", func() bool {
		nodes, err := in.Client.Nodes(t.Context(), in.Cluster)
		return err == nil && len(nodes) == 3
	})
	values := cluster.HostileValues()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		t.Run(name, func(t *testing.T) {
			in := in.with(t)
			if err := foreign.SetHostile(t.Context(), values[name]); err != nil {
				t.Logf("its key stays: %v", err)
			}
			in.Must(os.WriteFile(probed, []byte(values[name]), 0o600))
			run := in.startRun("short-timeout", 100*time.Millisecond)
			in.AwaitRun(run.ID, "the run ends", func(run record.Run) bool { return run.State.Final() })
			for _, n := range in.RunNodes(run.ID) {
				if n.Node != foreign.Node && n.State != record.NodeDone {
					t.Errorf("%s is %s: %+v", n.Node, n.State, n.Error)
				}
			}
			if nodes, err := in.Client.Nodes(t.Context(), in.Cluster); err != nil || len(nodes) != 3 {
				t.Errorf("%d nodes are known: %v", len(nodes), err)
			}
			in.Must(foreign.SetHostile(t.Context(), ""))
			wait.Within(time.Minute).Until(in.T, "nothing of the run is unsettled", func() bool { run = in.Run(run.ID); return run.FinishTS != nil && run.Unsettled == 0 })
		})
	}
	leader := in.leader() // a new leader must be able to claim the stored records
	leader.Kill()
	in.Must(leader.Start(t.Context()))
	in.awaitReady(leader)
	in.Must(os.Remove(probed))
	wait.Within(progressTimeout).Until(in.T, "the node with hostile attributes is healthy", func() bool {
		node, err := in.Client.Node(t.Context(), in.Cluster, "node-02")
		return err == nil && node.Status == record.StatusHealthy
	})
	nodes, err := in.Client.Nodes(t.Context(), in.Cluster)
	if err != nil || slices.ContainsFunc(nodes, func(n record.Node) bool { return n.Status == record.StatusUnreachable }) {
		t.Errorf("the nodes are %+v, %v", nodes, err)
	}
}
