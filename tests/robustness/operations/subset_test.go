//go:build integration

package operations

import (
	"strings"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// subset restarts part of a cluster. A down node counts as unavailable even if the run does not include it.
func subset(d *datastore) {
	var nodes []nodeFacts
	for i, id := range nodeIDs(4) {
		nodes = append(nodes, nodeFacts{id: id, zone: string("ab"[i%2])})
	}
	d.serve(nodes...)
	d.apply(`
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: NAME}
spec:
  stages:
    - name: restart
      max_unavailable: 1
      health: {settle: 0s}
      steps: [{name: restart, action: external.agent.replicante.io/restart}]
`)
	d.mark("sick", "node-2")
	run := d.startRun(d.cluster, "--where", `node.attributes.zone == "a"`)
	wait.For(d.T, "the run to wait for node-2", func() error {
		waiting := d.Run(run).Waiting
		return d.errUnless(waiting != nil && waiting.For == record.WaitNode && strings.Contains(waiting.Message, "node-2"), "it waits for %+v", waiting)
	})
	d.clear("sick", "node-2")
	d.finish(run, record.RunDone, "node-1 DONE, node-2 SKIPPED, node-3 DONE, node-4 SKIPPED", "node-1 node-3")
	d.checkReason(run, "node-2", `the nodes that match its "where" filter`)

	run = d.startRun(d.cluster, "--node", "node-4", "--node", "node-2")
	d.finish(run, record.RunDone, "node-1 SKIPPED, node-2 DONE, node-3 SKIPPED, node-4 DONE", "node-1 node-3 node-2 node-4")
	d.checkReason(run, "node-1", "2 named nodes")

	if printed, exit := d.replictl("run", "start", d.cluster, "--node", "node-5"); exit != 1 || !strings.Contains(printed, "node-5") {
		d.T.Errorf("a run for an unknown node was started with exit code %d", exit)
	}
	if begun := len(d.history()); begun != 4 {
		d.T.Errorf("%d restarts began", begun)
	}
}

// checkReason checks why a node was left out.
func (d *datastore) checkReason(run, node, reason string) {
	d.T.Helper()
	printed, _ := d.replictl("run", "nodes", run)
	for line := range strings.Lines(printed) {
		if strings.HasPrefix(line, node+" ") {
			if !strings.Contains(line, reason) {
				d.T.Errorf("%q does not give the reason %q", line, reason)
			}
			return
		}
	}
	d.T.Errorf("%s is not printed", node)
}
