//go:build integration

package operations

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

const membershipYAML = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: NAME}
spec:
  membership: {WHAT: POLICY, grace: 5s}
  stages:
    - name: restart
      health: {settle: 0s}
      steps: [{name: restart, action: external.agent.replicante.io/restart}]
`

// addedNode adds node-3 to a cluster of two while node-1 is restarted.
func addedNode(policy string) func(*datastore) {
	return func(d *datastore) {
		d.serve(nodeFacts{id: "node-1"}, nodeFacts{id: "node-2"})
		d.apply(membershipYAML, "WHAT", "added", "POLICY", policy)
		d.mark("held", "node-1")
		run := d.startRun(d.cluster)
		d.awaitBegun(1)
		d.startAgent("node-3")
		wait.For(d.T, "the run to know node-3", func() error { return d.errUnless(d.records(run)["node-3"].Node != "", "it does not") })
		switch policy {
		case "include":
			d.finishAfter(run, record.RunDone, "node-1 DONE, node-2 DONE, node-3 DONE", "node-1 node-2 node-3")
		case "ignore":
			d.finishAfter(run, record.RunDone, "node-1 DONE, node-2 DONE, node-3 SKIPPED", "node-1 node-2")
		case "pause":
			d.resumeAfter(run, "node-3")
			d.finish(run, record.RunDone, "node-1 DONE, node-2 DONE, node-3 DONE", "node-1 node-2 node-3")
		case "fail":
			d.finishAfter(run, record.RunFailed, "node-1 DONE, node-2 NOT_REACHED, node-3 NOT_REACHED", "node-1")
		}
	}
}

// removedNode removes node-3 from a cluster of three while node-1 is restarted.
func removedNode(policy string) func(*datastore) {
	return func(d *datastore) {
		d.serve(nodeFacts{id: "node-1"}, nodeFacts{id: "node-2"})
		agent := d.startAgent("node-3")
		d.awaitNodes(3)
		d.apply(membershipYAML, "WHAT", "removed", "POLICY", policy)
		d.mark("held", "node-1")
		run := d.startRun(d.cluster)
		d.awaitBegun(1)
		d.Must(agent.Terminate(wait.Timeout))
		wait.For(d.T, "node-3 to be removed", func() error {
			return d.errUnless(d.records(run)["node-3"].Membership == record.MemberRemoved, "it is %s", d.records(run)["node-3"].Membership)
		})
		switch policy {
		case "ignore":
			d.finishAfter(run, record.RunDone, "node-1 DONE, node-2 DONE, node-3 REMOVED", "node-1 node-2")
		case "pause":
			d.resumeAfter(run, "node-3")
			d.finish(run, record.RunDone, "node-1 DONE, node-2 DONE, node-3 REMOVED", "node-1 node-2")
		case "fail":
			d.finishAfter(run, record.RunFailed, "node-1 DONE, node-2 NOT_REACHED, node-3 REMOVED", "node-1")
		}
	}
}

// resumeAfter lets the restart of node-1 finish, checks that the run pauses for the given reason, and resumes the run.
func (d *datastore) resumeAfter(run, because string) {
	d.T.Helper()
	d.clear("held", "node-1")
	if _, exit := d.replictl("run", "watch", run); exit != 6 {
		d.T.Errorf("a run that is paused was watched until exit code %d", exit)
	}
	if printed, _ := d.replictl("run", "get", run); !strings.Contains(printed, "PAUSED") || !strings.Contains(printed, because) {
		d.T.Errorf("the run does not say that it is paused because of %s", because)
	}
	if restarted := d.restarted(); !slices.Equal(restarted, []string{"node-1"}) {
		d.T.Errorf("when the run was paused, these had been restarted: %v", restarted)
	}
	if _, exit := d.replictl("run", "resume", run); exit != 0 {
		d.T.Errorf("resume ended with exit code %d", exit)
	}
}

// finishAfter lets the restart of node-1 end, and waits for the end of the run.
func (d *datastore) finishAfter(run string, state record.RunState, nodes, restarted string) {
	d.T.Helper()
	d.clear("held", "node-1")
	d.finish(run, state, nodes, restarted)
}

// finish waits for the run to end. It checks the run's state, the nodes' states, and which nodes were restarted.
func (d *datastore) finish(run string, state record.RunState, nodes, restarted string) {
	d.T.Helper()
	want := map[record.RunState]int{record.RunDone: 0, record.RunFailed: 3}[state]
	if _, exit := d.replictl("run", "watch", run); exit != want {
		d.T.Errorf("the run ended with exit code %d, not %d", exit, want)
	}
	d.replictl("run", "nodes", run)
	records := d.records(run)
	var states []string
	for _, id := range slices.SortedFunc(maps.Keys(records), record.CompareIDs) {
		states = append(states, fmt.Sprint(id, " ", records[id].State))
	}
	if got := strings.Join(states, ", "); got != nodes {
		d.T.Errorf("the nodes are %s, not %s", got, nodes)
	}
	if got := strings.Join(d.restarted(), " "); got != restarted {
		d.T.Errorf("these were restarted: %s, not %s", got, restarted)
	}
	if begun := len(d.history()); begun != len(strings.Fields(restarted)) {
		d.T.Errorf("%d restarts began", begun)
	}
}
