//go:build integration

package operations

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// shards restarts four shards of three nodes in parallel. Each shard restarts one node at a time, and its primary last.
func shards(d *datastore) {
	const perShard = 3
	var nodes []nodeFacts
	shardOf := map[string]string{}
	for i, id := range nodeIDs(12) {
		facts := nodeFacts{id: id, role: "SECONDARY", shard: fmt.Sprintf("shard-%d", i/perShard+1)}
		if i%perShard == 1 {
			facts.role = "PRIMARY"
		}
		shardOf[id] = facts.shard
		nodes = append(nodes, facts)
	}
	d.serve(nodes...)
	d.apply(`
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: NAME}
spec:
  stages:
    - name: restart
      groups: {by: 'node.shards[0].id', at_once: "100%"}
      order_by: 'node.role == "PRIMARY"'
      health: {settle: 0s}
      steps: [{name: restart, action: external.agent.replicante.io/restart}]
`)
	d.mark("held", nodeIDs(12)...)
	run := d.startRun(d.cluster)
	for round, want := range []string{"node-1 node-4 node-7 node-10", "node-3 node-6 node-9 node-12", "node-2 node-5 node-8 node-11"} {
		var begun []string // one node per shard; the restarts block until all have begun
		for _, r := range d.awaitBegun(4 * (round + 1))[4*round:] {
			begun = append(begun, r.node)
		}
		slices.SortFunc(begun, func(a, b string) int { return strings.Compare(shardOf[a], shardOf[b]) })
		if got := strings.Join(begun, " "); got != want {
			d.T.Errorf("the nodes that are restarted together are %s, not %s", got, want)
		}
		d.clear("held", begun...)
	}
	if _, exit := d.replictl("run", "watch", run); exit != 0 {
		d.T.Errorf("the run ended with exit code %d", exit)
	}
	over := map[string]time.Time{}
	for _, r := range d.history() {
		shard := shardOf[r.node]
		if r.begun.Before(over[shard]) {
			d.T.Errorf("the restart of %s began %s before the node of %s before it was healthy", r.node, over[shard].Sub(r.begun), shard)
		}
		over[shard] = r.ended.Add(catchUp / 2)
	}
	if restarted := d.restarted(); len(restarted) != 12 {
		d.T.Errorf("the restarts that succeeded are %v", restarted)
	}
}
