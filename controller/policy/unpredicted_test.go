package policy_test

import (
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

// comparingStarts returns a queued run of a built-in playbook, on agents that compare each start with their prediction.
func comparingStarts(t *testing.T, playbook string) *builtinWorld {
	w := copyOf(t, playbook)
	for name := range w.known {
		w.set(name, func(n *record.Node) { n.Kinds = append(slices.Clone(n.Kinds), record.FeatureUnpredicted) })
	}
	return w
}

func (w *builtinWorld) change(name, seen string) []record.UnpredictedChange {
	return []record.UnpredictedChange{{Name: name, Predicted: "yes", Seen: seen, SeenTS: w.now.Add(time.Second)}}
}

// startedWith lets a node's agent report a start of its server, with these changes.
func (w *builtinWorld) startedWith(node string, changes []record.UnpredictedChange) {
	w.pass(2 * time.Second)
	w.set(node, func(n *record.Node) {
		n.Upkeep.StoreStartTS, n.Upkeep.Unpredicted = new(w.now.Add(-time.Second)), changes
	})
}

// comesBack ends a node's restart with a report of the changes.
func (w *builtinWorld) comesBack(node string, changes []record.UnpredictedChange) {
	w.t.Helper()
	w.moveUntil(func() bool { return w.orders[node].Action.Kind == record.ActionRestart })
	w.startedWith(node, changes)
	id := w.orders[node].Action.ID
	w.set(node, func(n *record.Node) { n.StartID = id })
	w.done = append(w.done, node+"/restart")
	delete(w.orders, node)
	w.apply(policy.Ended{Node: node, ActionID: id, State: record.ActionDone, StartReport: &record.StartReport{Unpredicted: changes}})
}

func (w *builtinWorld) wantPauseFor(name string) {
	w.t.Helper()
	w.moveUntil(func() bool { return w.run.State == record.RunPaused })
	if got := record.UnpredictedOf(w.run.Error); len(got) != 1 || got[0].Name != name {
		w.t.Fatalf("want a pause for %s; got %+v\n%s", name, w.run.Error, w.story())
	}
}

// wantTold waits for a node's next action, and checks how many changes its agent is told of.
func (w *builtinWorld) wantTold(node string, count int) {
	w.t.Helper()
	w.moveUntil(func() bool { return w.orders[node].Action.ID != "" })
	if told, _ := w.orders[node].Action.Args["unpredicted"].([]any); len(told) != count {
		w.t.Fatalf("want %s told of %d changes; got %v", node, count, told)
	}
}

func TestAResumeAcceptsOneUnpredictedChangeForTheLaterNodes(t *testing.T) {
	w := comparingStarts(t, "restart")
	w.comesBack("node-2", w.change("appendonly", "no"))
	if w.run.State != record.RunPaused {
		t.Fatalf("want a pause at once; got %s", w.run.State)
	}
	w.crash()
	w.wantPauseFor("appendonly")
	w.apply(command(record.VerbResume))
	w.crash()
	w.wantTold("node-3", 1)
	w.comesBack("node-3", slices.Concat(w.change("appendonly", "no"), w.change("hz", "20")))
	w.wantPauseFor("hz")
	w.apply(command(record.VerbResume))
	w.wantTold("node-1", 3)
	w.endsAs(record.RunDone, "the primary is node-2")
}

func TestTheResumeOfAnotherPauseAcceptsNoChange(t *testing.T) {
	w := comparingStarts(t, "restart")
	w.moveUntil(func() bool { return len(w.orders) > 0 })
	w.apply(command(record.VerbPause))
	w.comesBack("node-2", w.change("appendonly", "no"))
	w.apply(command(record.VerbResume))
	w.wantPauseFor("appendonly")
	w.wantDone("node-2/restart")
}

func TestACampaignAcceptsNoChange(t *testing.T) {
	w := comparingStarts(t, "restart")
	w.comesBack("node-2", w.change("appendonly", "no"))
	resume := command(record.VerbResume)
	resume.Caller.Kind = record.CallerCampaign
	w.apply(resume)
	w.wantPauseFor("appendonly")
	w.wantDone("node-2/restart")
}

func TestTheLastNodePausesNothing(t *testing.T) {
	w := comparingStarts(t, "restart")
	w.comesBack("node-1", w.change("hz", "20"))
	w.endsAs(record.RunDone, "the primary is node-2")
}

func TestANewRunPausesForAChangeUntilItsNodeStartsWithoutIt(t *testing.T) {
	for _, mended := range []bool{false, true} {
		w := comparingStarts(t, "restart")
		earlier := w.change("appendonly", "no")
		w.startedWith("node-2", earlier)
		w.comesBack("node-2", nil) // the second restart reports no new unpredicted change
		if mended {
			w.wantTold("node-3", 0)
			w.endsAs(record.RunDone, "the primary is node-2")
			continue
		}
		w.startedWith("node-2", earlier)
		w.wantPauseFor("appendonly")
		w.wantDone("node-2/restart")
		w.apply(command(record.VerbResume))
		w.wantTold("node-3", 1)
	}
}

func TestAChangeDoesNotConcernServersThatHaveStartedSince(t *testing.T) {
	w := comparingStarts(t, "restart")
	w.startedWith("node-3", w.change("hz", "20"))
	w.pass(time.Minute)
	w.startedWith("node-1", nil)
	w.startedWith("node-2", nil)
	w.wantTold("node-2", 0)
	w.endsAs(record.RunDone, "the primary is node-2")
}

func TestARetryForgetsAChangeThatARestartOutsideTheRunHasEnded(t *testing.T) {
	w := comparingStarts(t, "restart")
	w.comesBack("node-2", w.change("appendonly", "no"))
	w.apply(command(record.VerbResume))
	for range 2 {
		w.wantTold("node-1", 1)
		w.end("node-1", record.ActionFailed, record.CodeBadStart)
		w.ended(record.RunFailed)
		w.retry()
	}
	w.pass(time.Minute)
	w.startedWith("node-2", nil)
	w.wantTold("node-1", 0)
}

func TestAHoldIsJudgedWithAChangeButDoesNotPause(t *testing.T) {
	w := comparingStarts(t, "hold")
	w.run.Hold = &record.Hold{RunID: w.run.ID, Node: "node-1", State: record.HoldWaiting}
	w.set("node-2", func(n *record.Node) { n.Upkeep.Unpredicted = w.change("appendonly", "no") })
	w.load(false)
	w.wantTold("node-1", 1)
}

func TestAStageThatOnlyStartsServersIsNotPaused(t *testing.T) {
	w := comparingStarts(t, "restart")
	known := w.known
	w.world = newWorld(t, 3, "  stages: [{name: start, health: none, steps: [{name: check, action: "+record.ActionPreparePatch+"}]}]") // like a start, it stops nothing
	w.known = known
	w.load(false)
	w.admit()
	id := w.orders["node-1"].Action.ID
	delete(w.orders, "node-1")
	w.apply(policy.Ended{Node: "node-1", ActionID: id, State: record.ActionDone, StartReport: &record.StartReport{Unpredicted: w.change("hz", "20")}})
	w.moveUntil(func() bool { return w.run.State.Final() })
	w.wantDone("node-2/check node-3/check")
}
