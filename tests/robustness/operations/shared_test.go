//go:build integration

package operations

import (
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// sharedRuns starts two runs that restart all nodes in opposite orders, while leaders are killed. Only one node may be down at a
// time.
func sharedRuns(d *datastore) {
	const count = 5
	var nodes []nodeFacts
	for i, id := range nodeIDs(count) {
		nodes = append(nodes, nodeFacts{id: id, shard: "shard", role: "SECONDARY", lag: float64(i)})
	}
	d.serve(nodes...)
	const playbook = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: NAME-DIRECTION}
spec:
  concurrency: shared
  stages:
    - name: restart
      order_by: ORDER
      batch: "50%"
      max_unavailable: 1
      health: {settle: 0s}
      steps: [{name: restart, action: external.agent.replicante.io/restart}]
`
	d.apply(playbook, "DIRECTION", "forwards", "ORDER", "'node.shards[0].lag.value'")
	d.apply(playbook, "DIRECTION", "backwards", "ORDER", "'-node.shards[0].lag.value'")
	d.mark("held", "node-3")
	runs := []string{d.startRun(d.cluster + "-forwards"), d.startRun(d.cluster + "-backwards")}
	wait.For(d.T, "node-3 to be restarted", func() error { return d.errUnless(d.is("down", "node-3"), "it is not") })
	d.killLeader()
	d.clear("held", "node-3")
	d.awaitBegun(count + 2)
	d.killLeader()
	for _, run := range runs {
		d.AwaitState(run, record.RunDone)
	}
	var over time.Time
	history := d.history()
	for i, r := range history {
		if r.begun.Before(over) {
			d.T.Errorf("the restart of %s began %s before %s was healthy", r.node, over.Sub(r.begun), history[i-1].node)
		}
		over = r.ended.Add(catchUp / 2)
	}
	if restarted := d.restarted(); len(history) != 2*count || len(restarted) != 2*count {
		d.T.Errorf("%d restarts began, and these succeeded: %v", len(history), restarted)
	}
}
