package policy_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

// votingWorld is a cluster whose primaries vote on all shards. The first nodes are the primaries, and the other nodes follow them in turn.
type votingWorld struct {
	*builtinWorld
	shards int
}

func votingCluster(t *testing.T, playbook string, shards, copies int) votingWorld {
	w := votingWorld{copyOn(t, shards*copies, playbook, record.Document{"batch": int64(100)}), shards}
	for i := 1; i <= shards*copies; i++ {
		w.assign(i, i <= shards)
	}
	w.load(false)
	return w
}

func (w votingWorld) assign(number int, leads bool) {
	w.set(fmt.Sprint("node-", number), func(n *record.Node) {
		n.Role, n.Upkeep.VotingShard, n.Kinds = "SECONDARY", "votes", append(n.Kinds, record.FeaturePostpone)
		n.Shards = []record.Shard{{ID: fmt.Sprint("data-", number%w.shards), Role: n.Role}}
		if leads {
			n.Role, n.Shards[0].Role = record.RolePrimary, record.RolePrimary
			n.Shards = append(n.Shards, record.Shard{ID: "votes", Role: n.Role, MinHealthyCopies: w.shards/2 + 1})
		}
	})
}

func (w votingWorld) acting(kind string) (nodes []string) {
	for _, name := range sorted(w.orders) {
		if w.orders[name].Action.Kind == kind {
			nodes = append(nodes, name)
		}
	}
	return nodes
}

// idle lets ten seconds pass, in which no action ends.
func (w votingWorld) idle() {
	w.admit()
	for range 5 {
		w.observe()
		w.pass(2 * time.Second)
	}
}

// restarts moves the run on until stop() is true, and returns the nodes that have restarted together.
func (w votingWorld) restarts(stop func() bool) string {
	var together []string
	for range 40 {
		w.idle()
		handing := w.acting(record.ActionHandOver)
		if len(handing) > 1 {
			w.t.Fatalf("want one hand-over at a time; got %v", handing)
		}
		if stop() {
			break
		}
		if len(handing) == 1 {
			number := int(handing[0][len("node-")] - '0')
			w.assign(number, false)
			w.assign(number+w.shards, true)
			w.ends(handing[0], record.ActionDone, nil)
			continue
		}
		if nodes := w.acting(record.ActionRestart); len(nodes) > 0 {
			together = append(together, strings.ReplaceAll(strings.Join(nodes, " "), "node-", ""))
		}
		for range len(w.orders) {
			w.move()
		}
	}
	return strings.Join(together, ", ")
}

func (w votingWorld) wantRestarts(want string) {
	w.t.Helper()
	if got := w.restarts(func() bool { return w.run.State.Final() }); got != want {
		w.t.Fatalf("want the restarts %q; got %q, and the wait %+v", want, got, w.run.Waiting)
	}
}

func TestABatchTakesOneCopyOfEachShardAndLeavesTheVotersAMajority(t *testing.T) {
	w := votingCluster(t, "restart", 5, 3)
	if plan := w.planned(); len(plan.Stages[0].Batches) != 6 {
		t.Errorf("want the plan to show six batches; got %+v", plan.Stages[0].Batches)
	}
	w.wantRestarts("6, 10 11 7 8 9, 12 13 14 15, 1 2, 3 4, 5")
	w.ended(record.RunDone)
}

func TestNoOverridePutsTwoCopiesOfAShardIntoOneBatch(t *testing.T) {
	w := votingCluster(t, "restart", 1, 5)
	w.run.OverrideLimit = true
	w.load(false)
	w.wantRestarts("2, 3, 4, 5, 1")
}

func TestAShardWithAnUnhealthyCopyWaitsWhileTheOthersGoOn(t *testing.T) {
	w := votingCluster(t, "restart", 3, 3)
	w.set("node-2", breaks)
	w.wantRestarts("4, 6 7, 9")
	if wait := w.run.Waiting; wait == nil || wait.Node != "node-2" || wait.Until == nil || wait.Data["spread"] != true {
		t.Fatalf("want a limited wait for node-2; got %+v", wait)
	}
	w.set("node-2", recovers)
	w.wantRestarts("5, 8, 1, 2, 3")
}

func TestTheFirstNodeThatHasWorkGoesAlone(t *testing.T) {
	w := votingCluster(t, "patch", 4, 2)
	for _, name := range []string{"node-6", "node-7", "node-8"} {
		w.set(name, needsRestart)
	}
	w.wantRestarts("6, 7 8")
}

func TestAHandOverKeepsItsTurnWhenTheLeaderOrItsAgentCrashes(t *testing.T) {
	w := votingCluster(t, "restart", 5, 2)
	w.restarts(func() bool { return len(w.acting(record.ActionHandOver)) > 0 })
	for _, crash := range []func(){w.crash, func() { w.end("node-1", record.ActionUnknown, record.CodeLost) }, func() { w.end("node-1", record.ActionFailed, "exit") }} {
		crash()
		w.idle()
		w.idle()
		if handing := w.acting(record.ActionHandOver); fmt.Sprint(handing) != "[node-1]" {
			t.Fatalf("want only node-1 to hand over; got %v", handing)
		}
	}
	w.wantRestarts("1 2, 3 4, 5")
}

func TestARunWaitsForTheHandOverOfAHold(t *testing.T) {
	w := votingCluster(t, "restart", 5, 2)
	w.restarts(func() bool { return len(w.acting(record.ActionRestart)) == 4 })
	w.apply(policy.Holds{{RunID: "hold", Node: "node-5", State: record.HoldWaiting}})
	w.wantRestarts("10 7 8 9")
	if wait := w.run.Waiting; wait == nil || wait.Node != "node-5" {
		t.Fatalf("want a wait for node-5; got %+v", wait)
	}
	w.apply(policy.Holds{})
	w.wantRestarts("1 2, 3 4, 5")
}

func TestANodeThatGoesLateComesJustBeforeThePrimary(t *testing.T) {
	w := votingCluster(t, "restart", 1, 4)
	w.set("node-2", func(n *record.Node) { n.Upkeep.GoesLate = true })
	w.wantRestarts("3, 4, 2, 1")
}

func TestNodesFollowTheirOrderBeforeAndAfterThoseThatGoLate(t *testing.T) {
	w := votingCluster(t, "restart", 1, 5)
	w.set("node-2", func(n *record.Node) { n.Upkeep.GoesLate, n.Upkeep.Order = true, 1 })
	w.set("node-3", func(n *record.Node) { n.Upkeep.GoesLate = true })
	w.set("node-4", func(n *record.Node) { n.Upkeep.Order = record.MaxOrder })
	w.wantRestarts("5, 4, 3, 2, 1")
}
