//go:build integration && outside

package failover

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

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
