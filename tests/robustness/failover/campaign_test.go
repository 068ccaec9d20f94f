//go:build integration

package failover

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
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

func TestACampaignOverHundredsOfClustersSurvivesFiveLeadersAndStopsAtItsBudget(t *testing.T) {
	const clusters, size, atOnce, kills, startsPerTerm = 300, 5, 30, 5, 180
	broken := []int{40, 100, 160, 220}
	lastBroken := broken[len(broken)-1]
	in := start(t, cluster.Config{Replicas: 2, Agents: 1})
	in.Timeout = wait.Within(campaignTimeout)

	// The third node of each broken cluster needs a command that fails until the repair.
	command := filepath.Join(t.TempDir(), "convert")
	in.Must(os.WriteFile(command, []byte("#!/bin/sh\ntest -e \"$0.repaired\"\n"), 0o700))
	var brokenNodes []string
	for _, number := range broken {
		brokenNodes = append(brokenNodes, fmt.Sprintf(`"node-%06d"`, 2*clusters+number))
	}
	// Two channels make the test independent of the machine's speed. The channel "permits" limits how many actions run under each
	// leader. The channel "overBudget" keeps later clusters from overtaking the last broken cluster.
	permits, overBudget := make(chan struct{}, clusters*size), make(chan struct{})
	fleet := in.startShops(clusters, size, command, func(cluster string) {
		gate := permits
		if cluster > shop(lastBroken) {
			gate = overBudget
		}
		select {
		case <-gate:
		case <-t.Context().Done():
		}
	})
	permit := func(actions int) {
		for range actions {
			permits <- struct{}{}
		}
	}
	in.apply(upgradeShops, strings.Join(brokenNodes, ", "), `"10%"`) // a fixed at_once: only the broken clusters could be canaries

	id := in.startCampaign()
	firstTerm := in.Run(id).Term
	permit(2 * atOnce) // so that the leader is busy when it dies
	for i := range kills {
		permit(startsPerTerm)
		wait.Within(campaignTimeout).Until(in.T, "the leader has done its share", func() bool { return len(fleet.started()) >= (i+1)*startsPerTerm })
		in.killLeader()
	}
	close(permits)
	in.AwaitRun(id, "all broken clusters have failed", func(run record.Run) bool { return run.Counts[record.NodeFailed] >= len(broken) })
	close(overBudget)
	run := in.AwaitRun(id, "it has finished", finished)
	if run.State != record.RunFailed || run.Error.Code != record.CodeClustersFailed || run.Term < firstTerm+kills {
		t.Fatalf("the campaign began in term %d, and ended %s in term %d: %+v", firstTerm, run.State, run.Term, run.Error)
	}

	before, upgraded, children := fleet.started(), map[string]int{}, map[string]string{}
	for step, times := range before {
		if times != 1 {
			t.Errorf("%+v was started %d times", step, times)
		}
		if step.step == "upgrade" {
			upgraded[step.cluster]++
		}
	}
	for _, n := range in.RunNodes(id) {
		var number int
		_, err := fmt.Sscanf(n.Node, "shop-%d", &number)
		in.Must(err)
		state, nodes, runs := record.NodeDone, size, 1
		switch {
		case slices.Contains(broken, number):
			state, nodes = record.NodeFailed, 2
		case number >= lastBroken+atOnce, number > lastBroken && n.State != record.NodeDone: // the other clusters may have started before the failure
			state, nodes, runs = record.NodeNotReached, 0, 0
		}
		if n.State != state || upgraded[n.Node] != nodes || len(n.Children) != runs {
			t.Errorf("%s is %s with %d upgraded nodes and %d children, instead of %s with %d and %d: %+v", n.Node, n.State, upgraded[n.Node], len(n.Children), state, nodes, runs, n.Error)
		}
		if child := n.Child(); child != nil {
			children[n.Node] = child.RunID
		}
	}

	in.Must(os.WriteFile(command+".repaired", nil, 0o600))
	_, err := in.Client.Command(t.Context(), id, record.Command{Verb: record.VerbRetry})
	in.Must(err)
	if run = in.AwaitRun(id, "its retry has finished", finished); run.State != record.RunDone || run.Counts[record.NodeDone] != clusters {
		t.Fatalf("the retry ended %s with clusters %v: %+v", run.State, run.Counts, run.Error)
	}
	after := fleet.started()
	if want := clusters*size + len(broken); len(after) != want {
		t.Errorf("the agents have started %d different steps instead of %d", len(after), want)
	}
	for step, times := range after {
		if want := map[string]int{"convert": 2, "upgrade": 1}[step.step]; times != want {
			t.Errorf("%+v was started %d times instead of %d; %d before the retry", step, times, want, before[step])
		}
	}
	for _, n := range in.RunNodes(id) {
		if len(n.Children) != 1 || children[n.Node] != "" && children[n.Node] != n.Child().RunID {
			t.Errorf("%s has the children %+v; before the retry it had %q", n.Node, n.Children, children[n.Node])
		}
	}
}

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
