//go:build integration

package operations

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

const canaryYAML = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: NAME}
spec:
  stages:
    - name: upgrade
      groups: {by: node.attributes.zone}
      batch: [1, "10%", "50%"]
      max_failures: 2
      health: {settle: 0s}
      steps: [{name: restart, action: external.agent.replicante.io/restart}]
`

// canary upgrades 40 nodes zone by zone. The third failure stops the run. After a repair, a retry upgrades the remaining nodes.
func canary(d *datastore) {
	var nodes []nodeFacts
	for i, id := range nodeIDs(40) {
		nodes = append(nodes, nodeFacts{id: id, zone: string("abcd"[i%4])})
	}
	d.serve(nodes...)
	d.apply(canaryYAML)
	want := [][]string{
		{"node-1"}, {"node-5", "node-9", "node-13", "node-17"}, {"node-21", "node-25", "node-29", "node-33", "node-37"},
		{"node-2"}, {"node-6", "node-10", "node-14", "node-18"}, {"node-22", "node-26", "node-30", "node-34", "node-38"},
		{"node-3"}, {"node-7", "node-11", "node-15", "node-19"}, {"node-23", "node-27", "node-31", "node-35", "node-39"},
		{"node-4"}, {"node-8", "node-12", "node-16", "node-20"}, {"node-24", "node-28", "node-32", "node-36", "node-40"},
	}
	printed, exit := d.replictl("plan", d.cluster)
	if planned := plannedBatches(printed); exit != 0 || !slices.EqualFunc(planned, want, slices.Equal) {
		d.T.Errorf("the plan, with exit code %d, has the batches %v", exit, planned)
	}

	broken := []string{"node-9", "node-14", "node-18"}
	d.mark("broken", broken...)
	if _, exit := d.replictl("run", "start", d.cluster, "--wait"); exit != 3 {
		d.T.Errorf("the run with three broken nodes ended with exit code %d", exit)
	}
	d.checkBatches(d.history(), want[:5])
	if restarted := d.restarted(); len(restarted) != 12 {
		d.T.Errorf("%d nodes were restarted: %v", len(restarted), restarted)
	}
	d.clear("broken", broken...)
	if _, exit := d.replictl("run", "retry", "last", "--wait"); exit != 0 {
		d.T.Errorf("the retry after the repair ended with exit code %d", exit)
	}
	restarted := d.restarted()
	if slices.Sort(restarted); len(restarted) != 40 || len(slices.Compact(restarted)) != 40 {
		d.T.Errorf("the restarts that succeeded are %v", restarted)
	}
	if begun := len(d.history()); begun != 43 {
		d.T.Errorf("%d restarts began, for 40 nodes of which 3 failed once", begun)
	}
	if run := d.lastRun(); run.State != record.RunDone || run.Counts[record.NodeDone] != 40 {
		d.T.Errorf("the run is %s with nodes %v", run.State, run.Counts)
	}

	// If nothing fails, the run uses the planned batches.
	if _, exit := d.replictl("run", "start", d.cluster, "--wait"); exit != 0 {
		d.T.Errorf("the run of healthy nodes ended with exit code %d", exit)
	}
	d.checkBatches(d.history()[43:], want)
}

func (d *datastore) lastRun() record.Run {
	d.T.Helper()
	runs, err := d.Client.Runs(d.T.Context(), client.RunFilter{Cluster: d.cluster, Limit: 1})
	d.Must(err)
	if len(runs) == 0 {
		d.T.Fatal("there is no run")
	}
	return runs[0]
}

var plannedBatch = regexp.MustCompile(`^\d+ +\S+ +\d+ +\S+ +(node-.*)$`)

// plannedBatches parses the output of a plan, and returns the nodes of each batch.
func plannedBatches(printed string) (batches [][]string) {
	for line := range strings.Lines(printed) {
		if match := plannedBatch.FindStringSubmatch(strings.TrimSpace(line)); match != nil {
			batches = append(batches, strings.Split(match[1], ", "))
		}
	}
	return batches
}

// checkBatches checks that the restarts match the given batches exactly, and that the batches did not overlap.
func (d *datastore) checkBatches(restarts []restartOf, batches [][]string) {
	d.T.Helper()
	var over time.Time
	for i, batch := range batches {
		var nodes []string
		begin := over
		for _, r := range restarts[:min(len(batch), len(restarts))] {
			nodes = append(nodes, r.node)
			if r.begun.Before(begin) {
				d.T.Errorf("batch %d: the restart of %s began %s before the batch before it was over", i+1, r.node, begin.Sub(r.begun))
			}
			if r.ended.After(over) {
				over = r.ended
			}
		}
		restarts = restarts[len(nodes):]
		want := slices.Sorted(slices.Values(batch))
		if slices.Sort(nodes); !slices.Equal(nodes, want) {
			d.T.Errorf("batch %d was %v, not %v", i+1, nodes, want)
		}
	}
	if len(restarts) > 0 {
		d.T.Errorf("after the last batch there were further restarts: %s", fmt.Sprint(restarts))
	}
}
