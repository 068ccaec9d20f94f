//go:build integration

package operations

import (
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// guard makes a node unhealthy during a run whose guard requires all nodes to be healthy.
func guard(d *datastore) {
	var nodes []nodeFacts
	for _, id := range nodeIDs(4) {
		nodes = append(nodes, nodeFacts{id: id})
	}
	d.serve(nodes...)
	d.apply(`
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: NAME}
spec:
  stages:
    - name: restart
      guard: {check: {quorum: 'nodes.filter(n, n.status == "HEALTHY").size() >= 4'}}
      health: {settle: 0s}
      steps: [{name: restart, action: external.agent.replicante.io/restart}]
`)
	d.mark("held", "node-1")
	run := d.startRun(d.cluster)
	d.awaitBegun(1)
	d.mark("sick", "node-4")
	failed := time.Now()
	d.clear("held", "node-1")
	wait.For(d.T, "the run to wait for its guard", func() error {
		waiting := d.Run(run).Waiting
		return d.errUnless(waiting != nil && waiting.For == record.WaitGuard, "it waits for %+v", waiting)
	})
	printed, _ := d.replictl("run", "get", run)
	for _, text := range []string{"quorum", "node-4", "replication is broken"} {
		if !strings.Contains(strings.Join(strings.Fields(printed), " "), text) {
			d.T.Errorf("the run does not say %q", text)
		}
	}
	recovered := time.Now()
	d.clear("sick", "node-4")
	if _, exit := d.replictl("run", "watch", run); exit != 0 {
		d.T.Errorf("the run ended with exit code %d", exit)
	}
	for _, r := range d.history()[1:] {
		if r.begun.Before(recovered) {
			d.T.Errorf("the restart of %s began %s after node-4 became unhealthy, and before it recovered", r.node, r.begun.Sub(failed))
		}
	}
	if restarted := d.restarted(); len(restarted) != 4 {
		d.T.Errorf("the restarts that succeeded are %v", restarted)
	}
}
