package policy_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

func rolled(keys string) string {
	return "  stages: [{name: s, steps: [{name: a, action: x/a, timeout: 1m}], " + keys + "}]\n"
}

// loops lets time pass while a node's datastore restarts every four seconds, too quickly for a status check to find it down.
func (w *world) loops(name string, d time.Duration) {
	for i := range d / (4 * time.Second) {
		w.says(name, func(n *record.Node) { n.StartID = fmt.Sprint(w.now.Unix(), i) })
		w.watch(4 * time.Second)
	}
}

func TestANodeThatKeepsStartingDoesNotSettle(t *testing.T) {
	w := replicated(t, 2, rolled("health: {settle: 10s, timeout: 1m}"))
	w.admit()
	w.end(w.does("a"), record.ActionDone, "")
	w.loops("node-1", 2*time.Minute)
	w.want("node-1", record.NodeFailed)
	w.want("node-2", record.NodeNotReached)
}

func TestAFinishedNodeThatStartsAgainHasToSettleAgain(t *testing.T) {
	for _, keeps := range []bool{false, true} {
		w := replicated(t, 3, rolled("health: {settle: 10s, timeout: 1m}"))
		w.admit()
		w.end(w.does("a a"), record.ActionDone, "")
		if w.loops("node-1", 40*time.Second); len(acting(w)) > 0 || w.run.Waiting.For != record.WaitHealth {
			t.Fatalf("want a wait for node-1; the run acts on %v and waits for %+v", acting(w), w.run.Waiting)
		}
		if w.crash(); keeps {
			w.loops("node-1", 2*time.Minute)
			w.want("node-1", record.NodeFailed)
			continue
		}
		w.does("a -")
		w.ended(record.RunDone)
	}
}

func TestSettleAdvancesWithBatchesThatActed(t *testing.T) {
	w := replicated(t, 4, `  stages: [{name: s, steps: [{name: a, action: x/a, when: 'node.id != "node-1"'}], health: {settle: [1m, 10s], timeout: 5m}}]`+"\n")
	w.admit()
	w.does("a")
	for _, settle := range []time.Duration{time.Minute, 10 * time.Second} {
		began := w.now
		if w.does("a a"); w.now.Sub(began) < settle || w.now.Sub(began) > settle+5*time.Second {
			t.Errorf("want the next node after %s; got it after %s", settle, w.now.Sub(began))
		}
	}
}

func TestCopiesAreMissingUntilTheirNodeIsForgotten(t *testing.T) {
	w := replicated(t, 3, rolled("max_unavailable: 3, targets: 'node.id != \"node-3\"'")+"  membership: {removed: ignore}\n")
	for name := range w.known { // without shards, the whole cluster counts as one shard
		w.says(name, func(n *record.Node) { n.MinHealthyCopies = 2 })
	}
	w.members(true)
	w.says("node-3", func(n *record.Node) { n.Present, n.Status = false, record.StatusUnreachable })
	w.members(true)
	w.admit()
	if w.does("-"); w.run.Waiting.Data["code"] != record.CauseCopies {
		t.Fatalf("want a wait for copies; got %+v", w.run.Waiting)
	}
	delete(w.known, "node-3")
	w.apply(policy.Forgotten{Node: "node-3", Actor: "op"})
	w.does("a a -")
}

func TestAStallIsGivenBackAndIsNoSettle(t *testing.T) {
	w := replicated(t, 1, rolled("health: {settle: 20s, timeout: 30s}"))
	w.admit()
	w.end(w.does("a"), record.ActionDone, "")
	w.watch(2 * time.Second)
	w.now = w.now.Add(time.Minute)
	w.apply(policy.Tick{}, policy.Stalled{For: time.Minute})
	w.watch(15 * time.Second)
	w.want("node-1", record.NodeRunning)
	w.watch(5 * time.Second)
	w.ended(record.RunDone)
}

func TestANodeIsAskedOnceMoreBeforeItFailsItsCheck(t *testing.T) {
	w := replicated(t, 1, rolled("health: {settle: 0s, timeout: 30s, interval: 25s}"))
	w.admit()
	w.end(w.does("a"), record.ActionDone, "")
	w.status("node-1", record.StatusJoining)
	w.observe()
	w.status("node-1", record.StatusHealthy)
	w.pass(30 * time.Second)
	w.ended(record.RunDone)
}

func TestALateFirstPollLeavesTimeToSettle(t *testing.T) {
	w := replicated(t, 1, rolled("health: {settle: 5s, timeout: 20s}"))
	w.admit()
	w.end(w.does("a"), record.ActionDone, "")
	w.pass(20 * time.Second)
	w.watch(10 * time.Second)
	w.ended(record.RunDone)
}

func TestASilentAgentGetsItsLostAfterWhateverEndsMeanwhile(t *testing.T) {
	w := replicated(t, 1, rolled("health: none"))
	w.admit()
	w.does("a")
	w.checks = basicChecks // a new leader would not know that the agent is silent
	w.apply(policy.AgentSilent{Node: "node-1", Reason: "no route"})
	w.says("node-1", func(n *record.Node) { n.Present, n.Status = false, record.StatusUnreachable })
	w.members(true)
	w.watch(4 * time.Minute) // longer than both the grace period and the step's timeout
	w.end("node-1", record.ActionDone, "")
	w.ended(record.RunDone)
}
