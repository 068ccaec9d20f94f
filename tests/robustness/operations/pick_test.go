//go:build integration

package operations

import (
	"slices"
)

// pick backs up the replica with the least lag, and falls back to the next replica if the backup fails.
func pick(d *datastore) {
	d.serve(
		nodeFacts{id: "node-1", role: "PRIMARY", shard: "s"},
		nodeFacts{id: "node-2", role: "SECONDARY", shard: "s", lag: 900},
		nodeFacts{id: "node-3", role: "SECONDARY", shard: "s", lag: 20},
		nodeFacts{id: "node-4", role: "SECONDARY", shard: "s", lag: 3},
	)
	d.apply(`
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: NAME}
spec:
  stages:
    - name: backup
      targets: 'node.role == "SECONDARY"'
      order_by: 'node.shards.map(s, s.lag.value)'
      pick: 1
      max_failures: 1
      health: {settle: 0s}
      steps: [{name: backup, action: external.agent.replicante.io/restart}]
`)
	d.backup(0, "node-4")
	d.mark("broken", "node-4")
	d.backup(0, "node-4", "node-3")
	d.mark("broken", "node-3")
	d.backup(3, "node-4", "node-3")
}

// backup runs the playbook, and checks the exit code and which nodes were tried.
func (d *datastore) backup(want int, tried ...string) {
	d.T.Helper()
	before := len(d.history())
	if _, exit := d.replictl("run", "start", d.cluster, "--wait"); exit != want {
		d.T.Errorf("the backup ended with exit code %d, not %d", exit, want)
	}
	var nodes []string
	for _, r := range d.history()[before:] {
		nodes = append(nodes, r.node)
		if r.ended.IsZero() != d.is("broken", r.node) {
			d.T.Errorf("the backup of %s succeeded: %t", r.node, !r.ended.IsZero())
		}
	}
	if !slices.Equal(nodes, tried) {
		d.T.Errorf("the nodes that were tried are %v, not %v", nodes, tried)
	}
}
