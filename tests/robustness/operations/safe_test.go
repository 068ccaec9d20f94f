//go:build integration

package operations

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// These playbooks rely on the defaults, as a beginner's playbooks would. Only the timings are shortened.
func TestPlaybooksThatRelyOnDefaultsAreSafe(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Store: testenv.SQLite})
	for _, test := range []struct {
		cluster, name string
		operation     func(*datastore)
	}{
		{"etcd", "members of etcd are restarted one by one, whatever the batch", etcdMembers},
		{"galera", "a Galera cluster that is down is bootstrapped", galeraBootstrap},
		{"repair", "sick nodes are repaired, though more of them are down than may be", repairSick},
		{"backup", "a backup is made while a replica is dead", backupBesideDead},
		{"switchover", "a switchover stops when the old primary stays down", switchover},
		{"caches", "a dead cache does not hold up the others", deadCache},
		{"joining", "a node that joins for hours holds up nobody and comes last", joiningNode},
		{"password", "a run stops at the first node when the probe has a wrong password", wrongPassword},
		{"roles", "every node is restarted though the primary moves", primaryMoves},
		{"late-restart", "no node is touched before the late restart of another one", lateRestart},
		{"late-reboot", "no machine is touched before the late reboot of another one", lateReboot},
		{"stopped-reboot", "a machine is rebooted once while its datastore is stopped", rebootWhileStopped},
		{"nights", "a restart that no node survives takes down one node, however often it is tried", everyNight},
		{"dies", "a run stops when a node dies after its restart", diesLater},
		{"dies-last", "a run does not end DONE when a node has died after its restart", diesBeforeTheEnd},
		{"recovers", "a run goes on when a node recovers that had passed", recovers},
		{"retried", "a retry does the rest when the node that died is up again", retryAfterDeath},
		{"rolled-back", "a rollback does not wait for the node that is why it is needed", rollbackBesideDead},
		{"two-runs", "two shared runs take one node at a time", twoRuns},
		{"two-shards", "no shard loses its copies where nodes have several", severalShards},
		{"disabled", "a disabled node holds up nobody", disabledNode},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			test.operation(newDatastore(t, in, test.cluster))
		})
	}
}

// Use longHealth for a health check that should pass, and shortHealth for a health check that should time out.
const (
	longHealth  = "health: {timeout: 2m, interval: 500ms, settle: 500ms}"
	shortHealth = "health: {timeout: 6s, interval: 500ms, settle: 500ms}"
)

// stages applies a playbook with these stages.
func (d *datastore) stages(stages ...string) {
	d.T.Helper()
	d.apply("apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: NAME}\nspec:\n  stages:\n" + strings.Join(stages, ""))
}

// stage returns a stage with one step and the given keys.
func stage(name, action string, keys ...string) string {
	return fmt.Sprintf("    - name: %s\n      %s\n      steps: [{name: act, action: external.agent.replicante.io/%s}]\n", name, strings.Join(keys, "\n      "), action)
}

// runToEnd starts the playbook, and waits until its run has ended in this state.
func (d *datastore) runToEnd(state record.RunState, args ...string) record.Run {
	d.T.Helper()
	return d.ended(d.startRun(d.cluster, args...), state)
}

func (d *datastore) ended(id string, state record.RunState) (run record.Run) {
	d.T.Helper()
	wait.For(d.T, "the end of the run", func() error {
		run = d.Run(id)
		return d.errUnless(run.State.Final() || run.State == record.RunPaused, "it is %s and waits for %+v", run.State, run.Waiting)
	})
	d.replictl("run", "get", id)
	d.replictl("run", "nodes", id)
	if run.State != state {
		d.T.Errorf("the run is %s and not %s: %+v", run.State, state, run.Error)
	}
	return run
}

// begun checks which nodes have started actions, and in which order.
func (d *datastore) begun(want ...string) {
	d.T.Helper()
	var nodes []string
	for _, r := range d.history() {
		nodes = append(nodes, r.node)
	}
	if !slices.Equal(nodes, want) {
		d.T.Errorf("actions began on %v, not on %v", nodes, want)
	}
}

// oneByOne checks that each restart began only after the previous node was up again.
func (d *datastore) oneByOne() {
	d.T.Helper()
	history := d.history()
	for i, r := range history[1:] {
		if up := history[i].ended.Add(d.restartsLate + catchUp/2); r.begun.Before(up) {
			d.T.Errorf("the restart of %s began %s before %s was up again", r.node, up.Sub(r.begun), history[i].node)
		}
	}
}

// awaitStatus waits until the control plane reports the given status for the nodes.
func (d *datastore) awaitStatus(status record.Status, nodes ...string) {
	d.T.Helper()
	wait.For(d.T, fmt.Sprintf("%v to be %s", nodes, status), func() error {
		known, err := d.Client.Nodes(d.T.Context(), d.cluster)
		for _, id := range nodes {
			if err == nil && !slices.ContainsFunc(known, func(n record.Node) bool { return n.NodeID == id && n.Status == status }) {
				err = fmt.Errorf("%s is not", id)
			}
		}
		return err
	})
}

// alike returns count nodes with the same facts.
func alike(count int, facts nodeFacts) []nodeFacts {
	var nodes []nodeFacts
	for _, id := range nodeIDs(count) {
		facts.id = id
		nodes = append(nodes, facts)
	}
	return nodes
}

func etcdMembers(d *datastore) {
	d.promote("node-1")
	d.serve(alike(3, nodeFacts{shard: "members", copies: 2})...)
	d.stages(stage("restart", "restart", `batch: "100%"`, longHealth))
	d.runToEnd(record.RunDone)
	d.oneByOne()
	d.begun("node-1", "node-2", "node-3")
}

// galeraBootstrap starts the node with the latest data first. The attribute "zone" stands in for the age of the data.
func galeraBootstrap(d *datastore) {
	nodes := alike(3, nodeFacts{shard: "members", copies: 2})
	nodes[0].zone, nodes[1].zone, nodes[2].zone = "c", "a", "b"
	d.serve(nodes...)
	d.mark("dead", nodeIDs(3)...)
	d.awaitStatus(record.StatusUnavailable, nodeIDs(3)...)
	d.stages(stage("bootstrap", "start", "order_by: node.attributes.zone", "pick: 1", longHealth),
		stage("join", "start", `targets: 'node.status != "HEALTHY"'`, longHealth))
	d.runToEnd(record.RunDone)
	d.begun("node-2", "node-1", "node-3")
}

func repairSick(d *datastore) {
	d.serve(alike(5, nodeFacts{shard: "s", copies: 1})...)
	d.mark("sick", "node-2", "node-3", "node-5")
	d.awaitStatus(record.StatusUnhealthy, "node-2", "node-3", "node-5")
	d.stages(stage("repair", "repair", `targets: 'node.status != "HEALTHY"'`, longHealth))
	d.runToEnd(record.RunDone)
	d.begun("node-2", "node-3", "node-5")
}

func backupBesideDead(d *datastore) {
	d.promote("node-1")
	d.serve(alike(4, nodeFacts{shard: "s"})...)
	d.mark("dead", "node-2")
	d.awaitStatus(record.StatusUnavailable, "node-2")
	d.stages(stage("dump", "dump", `targets: 'node.role == "SECONDARY"'`, "pick: 1", "health: none"))
	d.runToEnd(record.RunDone)
	d.begun("node-3")
}

// switchover stops the primary, promotes a replica, and starts the old primary, which fails to come up. The next stage must then run
// on no node.
func switchover(d *datastore) {
	d.promote("node-1")
	d.serve(alike(3, nodeFacts{shard: "s"})...)
	d.apply("apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: NAME}\nspec:\n  together: [[demote, promote]]\n  stages:\n" +
		stage("demote", "stop", `targets: 'node.role == "PRIMARY"'`, "health: none") +
		stage("promote", "dump", `targets: 'node.role == "SECONDARY"'`, "pick: 1", longHealth) +
		stage("rejoin", "restart", `targets: 'node.status != "HEALTHY"'`, shortHealth) +
		stage("replicas", "restart", `targets: 'node.status == "HEALTHY"'`, shortHealth))
	d.runToEnd(record.RunFailed)
	d.begun("node-1", "node-2", "node-1")
}

func deadCache(d *datastore) {
	const count = 100
	d.serve(alike(count, nodeFacts{})...)
	d.mark("dead", "node-50")
	d.awaitStatus(record.StatusUnavailable, "node-50")
	d.stages(stage("restart", "restart", `batch: "10%"`, `max_failures: "1%"`, shortHealth))
	d.runToEnd(record.RunFailed)
	restarted := d.restarted()
	if slices.Sort(restarted); len(slices.Compact(restarted)) != count {
		d.T.Errorf("%d of %d nodes were restarted", len(restarted), count)
	}
}

func joiningNode(d *datastore) {
	d.mark("joining", "node-1")
	d.serveAgents(alike(4, nodeFacts{shard: "s"})...)
	d.awaitNodes(3)
	d.awaitStatus(record.StatusJoining, "node-1")
	d.stages(stage("restart", "restart", longHealth))
	run := d.startRun(d.cluster)
	d.awaitBegun(4)
	d.clear("joining", "node-1")
	d.ended(run, record.RunDone)
	d.begun("node-2", "node-3", "node-4", "node-1")
}

func wrongPassword(d *datastore) {
	d.serve(alike(3, nodeFacts{shard: "s"})...)
	d.mark("dead", nodeIDs(3)...) // the probes report the nodes as dead
	d.awaitStatus(record.StatusUnavailable, nodeIDs(3)...)
	d.stages(stage("restart", "restart", shortHealth))
	d.runToEnd(record.RunFailed)
	d.begun("node-1")
}

func primaryMoves(d *datastore) {
	d.promote("node-1")
	d.serve(alike(3, nodeFacts{shard: "s"})...)
	d.stages(stage("replicas", "restart", `targets: 'node.role == "SECONDARY"'`, longHealth),
		stage("primary", "restart", `targets: 'node.role == "PRIMARY"'`, longHealth))
	d.mark("held", "node-3")
	run := d.startRun(d.cluster)
	d.awaitBegun(2)
	d.promote("node-2") // node-2 has already been restarted
	d.clear("held", "node-3")
	d.ended(run, record.RunDone)
	d.oneByOne()
	restarted := d.restarted()
	if slices.Sort(restarted); !slices.Equal(slices.Compact(restarted), nodeIDs(3)) {
		d.T.Errorf("only %v were restarted", restarted)
	}
}

func lateRestart(d *datastore) {
	d.restartsLate = 1500 * time.Millisecond // longer than the settle time
	d.serve(alike(3, nodeFacts{shard: "s"})...)
	d.stages(stage("restart", "restart, wait_for: restart", longHealth))
	d.runToEnd(record.RunDone)
	d.oneByOne()
	d.begun("node-1", "node-2", "node-3")
}

func everyNight(d *datastore) {
	d.serve(alike(3, nodeFacts{shard: "s"})...)
	d.mark("fragile", nodeIDs(3)...)
	d.stages(stage("restart", "restart", shortHealth))
	for range 3 {
		d.runToEnd(record.RunFailed)
		d.awaitStatus(record.StatusUnavailable, "node-1")
	}
	d.begun("node-1", "node-1", "node-1")
}

// dieDuringNext kills node-1 after it has passed its health check, while node-2 is restarting.
func (d *datastore) dieDuringNext(count int, health string) (run string) {
	d.T.Helper()
	d.serve(alike(count, nodeFacts{shard: "s"})...)
	d.stages(stage("restart", "restart", health))
	d.mark("held", "node-2")
	run = d.startRun(d.cluster)
	d.awaitBegun(2)
	d.mark("dead", "node-1")
	d.awaitStatus(record.StatusUnavailable, "node-1")
	d.clear("held", "node-2")
	return run
}

func diesLater(d *datastore) {
	d.ended(d.dieDuringNext(5, shortHealth), record.RunFailed)
	d.begun("node-1", "node-2")
}

func diesBeforeTheEnd(d *datastore) {
	d.ended(d.dieDuringNext(2, shortHealth), record.RunFailed)
	d.begun("node-1", "node-2")
}

func recovers(d *datastore) {
	run := d.dieDuringNext(3, longHealth)
	wait.For(d.T, "the run to wait for node-1", func() error {
		waiting := d.Run(run).Waiting
		return d.errUnless(waiting != nil && waiting.For == record.WaitHealth && waiting.Node == "node-1", "it waits for %+v", waiting)
	})
	d.clear("dead", "node-1")
	d.ended(run, record.RunDone)
	d.begun("node-1", "node-2", "node-3")
}

func retryAfterDeath(d *datastore) {
	run := d.dieDuringNext(4, shortHealth)
	d.ended(run, record.RunFailed)
	d.clear("dead", "node-1")
	d.awaitNodes(4)
	if _, exit := d.replictl("run", "retry", run); exit != 0 {
		d.T.Fatal("the run was not retried")
	}
	d.ended(run, record.RunDone)
	restarted := d.restarted()
	if slices.Sort(restarted); !slices.Equal(slices.Compact(restarted), nodeIDs(4)) {
		d.T.Errorf("only %v were restarted", restarted)
	}
}

func rollbackBesideDead(d *datastore) {
	d.serve(alike(4, nodeFacts{shard: "s"})...)
	d.mark("fragile", "node-2")
	d.stages(stage("change", "restart", "on_failure: rollback", "rollback: [{name: undo, action: external.agent.replicante.io/dump}]", shortHealth))
	d.runToEnd(record.RunFailed)
	d.begun("node-1", "node-2", "node-2", "node-1")
}

func twoRuns(d *datastore) {
	d.serve(alike(4, nodeFacts{shard: "s"})...)
	d.apply("apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: NAME}\nspec:\n  concurrency: shared\n  stages:\n" + stage("restart", "restart", longHealth))
	d.mark("held", "node-1")
	runs := []string{d.startRun(d.cluster, "--node", "node-1", "--node", "node-2"), d.startRun(d.cluster, "--node", "node-3", "--node", "node-4")}
	wait.For(d.T, "one of them to wait for the other", func() error {
		for _, run := range runs {
			if waiting := d.Run(run).Waiting; waiting != nil && waiting.For == record.WaitNode {
				return nil
			}
		}
		return fmt.Errorf("none does")
	})
	d.clear("held", "node-1")
	for _, run := range runs {
		d.ended(run, record.RunDone)
	}
	d.oneByOne()
	if restarted := d.restarted(); len(restarted) != 4 {
		d.T.Errorf("these were restarted: %v", restarted)
	}
}

func severalShards(d *datastore) {
	d.serve(nodeFacts{id: "node-1", shard: "a b"}, nodeFacts{id: "node-2", shard: "b c"}, nodeFacts{id: "node-3", shard: "c a"})
	d.stages(stage("restart", "restart", `groups: {by: 'node.shards[0].id', at_once: "100%"}`, longHealth))
	d.runToEnd(record.RunDone)
	d.oneByOne()
	if restarted := d.restarted(); len(restarted) != 3 {
		d.T.Errorf("only %v were restarted", restarted)
	}
}

func disabledNode(d *datastore) {
	d.serve(alike(3, nodeFacts{shard: "s"})...)
	d.mark("dead", "node-3")
	d.awaitStatus(record.StatusUnavailable, "node-3")
	if _, exit := d.replictl("node", "disable", "node-3", "--reason", "new disk on Friday"); exit != 0 {
		d.T.Fatal("the node was not disabled")
	}
	const all = `'nodes.all(n, n.status == "HEALTHY")'`
	d.stages(stage("restart", "restart", "guard: "+all, "max_unavailable: 1", "health: {check: "+all+", timeout: 2m, interval: 500ms}"))
	run := d.runToEnd(record.RunDone)
	d.begun("node-1", "node-2")
	left := d.records(run.ID)["node-3"]
	if n := len(left.History); n == 0 || left.State != record.NodeSkipped || left.History[n-1].Cause == nil || left.History[n-1].Cause.Code != record.CauseDisabled {
		d.T.Errorf("the run says of the disabled node: %+v", left)
	}
}

// limit tests a run that waits for an unhealthy node outside its targets. A new leader takes over during the wait.
func limit(d *datastore) {
	d.serve(alike(3, nodeFacts{shard: "s"})...)
	d.mark("sick", "node-3")
	d.awaitStatus(record.StatusUnhealthy, "node-3")
	d.stages(stage("restart", "restart", longHealth))
	run := d.startRun(d.cluster, "--node", "node-1", "--node", "node-2")
	waits := func() error {
		waiting := d.Run(run).Waiting
		return d.errUnless(waiting != nil && waiting.For == record.WaitNode && strings.Contains(waiting.Message, "node-3"), "it waits for %+v", waiting)
	}
	wait.For(d.T, "the run to wait for node-3", waits)
	d.killLeader()
	wait.For(d.T, "the run to wait for node-3 with another leader", waits)
	d.begun()
	d.clear("sick", "node-3")
	d.ended(run, record.RunDone)
	d.begun("node-1", "node-2")
}
