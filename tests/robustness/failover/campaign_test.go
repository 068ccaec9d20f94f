//go:build integration

package failover

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/cmdtest"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

// campaignTimeout is how long a step of these tests may take on a busy machine.
const campaignTimeout = 3 * time.Minute

// upgradeShops is a format string for a playbook and its campaign. The arguments are the nodes that run the fleet's command, and
// at_once.
const upgradeShops = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: upgrade}
spec:
  stages:
    - name: upgrade
      health: {settle: 0s}
      steps:
        - {name: convert, when: 'node.id in [%s]', action: external.agent.replicante.io/command}
        - {name: upgrade, action: agent.replicante.io/test.success}
---
apiVersion: replicante.io/v1
kind: Campaign
metadata: {name: upgrade-shops}
spec:
  stages:
    - name: all
      at_once: %s
      max_failures: 3
      run: {playbook: upgrade}
`

// shop returns the name of a simulated cluster. Numbers start at 1.
func shop(number int) string { return fmt.Sprintf("shop-%05d", number) }

// shops are simulated clusters.
type shops struct {
	mu     sync.Mutex
	starts map[shopStep]int
}

// shopStep identifies a step of the playbook "upgrade" on one node.
type shopStep struct{ cluster, node, step string }

// started returns how often the agents have started each step.
func (s *shops) started() map[shopStep]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.starts)
}

// startShops serves simulated clusters until the test ends. Their agents call hold() before each action.
func (in *installation) startShops(clusters, size int, command string, hold func(cluster string)) *shops {
	in.T.Helper()
	s := &shops{starts: map[shopStep]int{}}
	ctx, stop := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() {
		err := cmdtest.RunFleet(ctx, cmdtest.FleetConfig{
			Nodes: clusters * size, Clusters: clusters, Cluster: "shop", Listen: "127.0.0.1:0", Endpoints: in.Endpoints, Prefix: "/replicante",
			Command: command, Log: hclog.NewNullLogger(),
			Starting: func(cluster, node string, action wire.Action) {
				s.mu.Lock()
				s.starts[shopStep{cluster, node, action.Metadata[wire.MetaStep]}]++
				s.mu.Unlock()
				hold(cluster)
			},
		})
		if err != nil {
			in.T.Errorf("serve the simulated clusters: %v", err)
		}
	})
	in.T.Cleanup(func() {
		stop()
		serving.Wait()
	})
	wait.Within(campaignTimeout).Until(in.T, "the control plane knows all simulated nodes", func() bool {
		known, _ := in.Client.Clusters(in.T.Context())
		present := 0
		for _, c := range known {
			present += c.Present
		}
		return present == clusters*size+len(in.Nodes)
	})
	return s
}

func (in *installation) apply(format string, args ...any) {
	in.T.Helper()
	_, err := in.Client.Apply(in.T.Context(), []client.File{{Name: "test.yaml", Data: fmt.Appendf(nil, format, args...)}})
	in.Must(err)
}

func (in *installation) startCampaign() string {
	in.T.Helper()
	run, err := in.Client.Start(in.T.Context(), record.RunRequest{Playbook: "upgrade-shops", Cluster: "shop-*"})
	in.Must(err)
	return run.ID
}

func finished(run record.Run) bool { return run.FinishTS != nil }

func TestAWindowAndAFreezeHoldUpNoOtherCluster(t *testing.T) {
	const clusters, size = 5, 2
	const document = "apiVersion: replicante.io/v1\nkind: Cluster\nmetadata: {name: %s}\nspec: {%s}\n"
	in := start(t, cluster.Config{Replicas: 1, Agents: 1})
	in.Timeout = wait.Within(campaignTimeout)
	fleet := in.startShops(clusters, size, "/bin/true", func(string) {})
	in.apply(upgradeShops, `"none"`, "1")
	// The blocked clusters come first in the campaign, and only one child may run at a time.
	in.apply(document, shop(1), fmt.Sprintf(`windows: [{cron: "0 12 * * %d", for: 1h}]`, time.Now().UTC().AddDate(0, 0, 3).Weekday()))
	in.apply("apiVersion: replicante.io/v1\nkind: Freeze\nmetadata: {name: sales}\nspec: {clusters: [%s], reason: sales}\n", shop(2))

	id := in.startCampaign()
	awaitHeld := func(held int) {
		t.Helper()
		run := in.AwaitRun(id, fmt.Sprintf("only %d clusters are left", held), func(run record.Run) bool {
			return run.Counts[record.NodeDone] >= clusters-held && run.Waiting != nil && run.Waiting.For == record.WaitCluster
		})
		if run.Waiting.Node != shop(1) || run.Waiting.Until == nil || time.Until(*run.Waiting.Until) < 48*time.Hour {
			t.Errorf("the campaign does not wait for the window of %s: %+v", shop(1), run.Waiting)
		}
		for _, n := range in.RunNodes(id) {
			if n.Node <= shop(held) && (n.State != record.NodePending || len(n.Children) > 0) {
				t.Errorf("%s is held, and is %s with the children %+v", n.Node, n.State, n.Children)
			}
		}
		if started := fleet.started(); len(started) != (clusters-held)*size {
			t.Errorf("%d clusters are held, and the agents have started %v", held, started)
		}
	}
	awaitHeld(2)
	in.Must(in.Client.DeleteFreeze(t.Context(), "sales"))
	awaitHeld(1)
	in.apply(document, shop(1), "description: always open")
	if run := in.AwaitRun(id, "it has finished", finished); run.State != record.RunDone || len(fleet.started()) != clusters*size {
		t.Errorf("the campaign ended %s, and the agents have started %v", run.State, fleet.started())
	}
}
