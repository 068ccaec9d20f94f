//go:build integration

package page_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// fleetPlaybook fails on every hundredth node, and waits between its stages.
const fleetPlaybook = `apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: upgrade}
spec:
  stages:
    - name: first
      batch: 5%
      health: {settle: 0s}
      max_failures: 100%
      on_failure: continue
      steps:
        - {name: one, action: agent.replicante.io/test.success}
        - {name: two, action: agent.replicante.io/test.fail, when: 'node.id.endsWith("77")'}
    - name: second
      batch: 5%
      health: {settle: 0s}
      approval: required
      steps: [{name: one, action: agent.replicante.io/test.success}]
`

// The test follows a run from a follower replica while the leader is killed. FLEET sets the number of simulated nodes.
func TestThePageShowsAFleetAsReplictlDoes(t *testing.T) {
	nodes := 2000
	if text := os.Getenv("FLEET"); text != "" {
		var err error
		if nodes, err = strconv.Atoi(text); err != nil {
			t.Fatal(err)
		}
	}
	browser := openBrowser(t)
	in := testenv.Start(t, cluster.Config{Replicas: 3, Cluster: "fleet", LeaseTTL: 5 * time.Second})
	startFleet(t, "--cluster", "fleet", "--nodes", strconv.Itoa(nodes), "--etcd", strings.Join(in.Endpoints, ","))
	in.Apply(fleetPlaybook)
	run, leader := runOf(t, in.Do("run", "start", "upgrade", "-o", "json")).ID, in.AwaitLeader()
	follower := in.Replicas[0]
	if follower == leader {
		follower = in.Replicas[1]
	}
	tab := openTab(t, browser, follower.URL)
	tab.awaitText("Nothing waits")
	t.Logf("at the follower, the first grid of %d nodes came after %.0f ms", nodes, tab.visitRun(follower.URL+"/runs/"+run+"?stage=*"))

	tab.await("nodes have been worked on", "document.querySelector('.numbers').innerText.includes('failed')")
	leader.Kill()
	killed := time.Now()
	tab.await("another replica leads", "/(core-.) leads/.exec(document.querySelector('.settings').textContent)[1] !== "+quote(leader.Name)+" && document.querySelector('.freshness').innerText === 'live'")
	t.Logf("the page was live again %d ms after the leader was killed", time.Since(killed).Milliseconds())

	compare := func(when string, counts map[string]int) {
		t.Helper()
		for state, count := range counts {
			if got := figure(tab, state); got != count {
				t.Errorf("%s: the page shows %d nodes as %s, replictl %d", when, got, state, count)
			}
		}
	}
	tab.await("the second stage waits", "document.querySelector('.sentence').innerText.includes('approv')")
	compare("between the stages", runOf(t, in.Do("run", "get", run, "-o", "json")).Counts)
	for _, replica := range in.Replicas {
		if replica != leader && replica != follower { // this replica has not served the run yet
			other := openTab(t, browser, replica.URL)
			other.awaitText("approve or reject it")
			t.Logf("while the run waits, the first grid comes after %.0f ms", other.visitRun(replica.URL+"/runs/"+run))
		}
	}
	in.Do("run", "approve", run)
	tab.await("the run has ended", "['done', 'failed'].includes(document.querySelector('.sentence .state').innerText.trim())")
	counts := runOf(t, in.Do("run", "get", run, "-o", "json")).Counts
	compare("at the end", counts)
	total := 0
	for _, count := range counts {
		total += count
	}
	if total != nodes || counts["FAILED"] != nodes/100 {
		t.Errorf("replictl counts %v", counts)
	}
}

// startFleet registers simulated nodes. The flags go to replibench fleet.
func startFleet(t *testing.T, flags ...string) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	fleet := exec.CommandContext(ctx, filepath.Join(testenv.Programs(t), "replibench"), append([]string{"fleet"}, flags...)...)
	out, err := fleet.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := fleet.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		_ = fleet.Wait()
	})
	if err := json.NewDecoder(out).Decode(new(any)); err != nil {
		t.Fatalf("the fleet is not ready: %v", err)
	}
}

func runOf(t *testing.T, text string) (r run) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return r
}

// figure is the number of nodes that the page shows in a state.
func figure(tab *tab, state string) int {
	tab.t.Helper()
	return eval[int](tab, fmt.Sprintf(`Number(document.querySelector('.numbers').innerText.replace(/[\s,]+/g, (s) => s.includes(',') ? '' : ' ').match(new RegExp('(\\d+) %s'))?.[1] ?? 0)`, strings.ToLower(state)))
}
