package policy_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// upgrade returns a stage with a restart step between a preparing and a finishing step. The given YAML keys are added to the stage.
func upgrade(keys string) string {
	return "  stages:\n    - {name: s, steps: [{name: get, action: x/get, timeout: 9h}, {name: restart, action: x/restart}, {name: undrain, action: x/undrain}], " + keys + "}\n"
}

// says changes what a node's agent reports, and leaves the node's etcd key stale.
func (w *world) says(name string, change func(*record.Node)) {
	n := w.known[name]
	change(&n)
	w.known[name] = n
}

// heldBy checks that no action runs, and that the run reports why the restart step is blocked. The argument why is the wait's code,
// or its reason if it has no code.
func (w *world) heldBy(why string) {
	w.t.Helper()
	wait := w.run.Waiting
	if len(acting(w)) > 0 || wait == nil || wait.Data["step"] != "restart" || wait.Data["code"] != why && string(wait.For) != why {
		w.t.Fatalf("want restart held by %s; the run acts on %v and waits for %+v\n%s", why, acting(w), wait, w.story())
	}
}

func override(rules ...record.Rule) policy.Command {
	return policy.Command{Command: record.Command{Verb: record.VerbResume, Override: rules, Reason: "why"}}
}

func TestANodeThatGoesDownOutsideTheBatchHoldsTheRestart(t *testing.T) {
	for keys, why := range map[string]string{
		"":                                 record.CauseMaxUnavailable,
		"health: none, max_unavailable: 1": record.CauseMaxUnavailable,
		"max_unavailable: 3, min_healthy_copies: 2":                  record.CauseCopies,
		`health: none, guard: 'nodes.all(n, n.status == "HEALTHY")'`: string(record.WaitGuard),
	} {
		w := maintained(t, 3, upgrade(keys))
		w.does("get")
		w.status("node-3", record.StatusUnavailable)
		w.does("get -")
		w.heldBy(why)
		until := *w.run.Waiting.Until
		w.crash()
		if w.heldBy(why); w.run.Waiting.Until.Sub(until).Abs() > 3*time.Minute {
			t.Errorf("%s: want a new leader to wait until about %s; got %s", keys, until, w.run.Waiting.Until)
		}
		w.status("node-3", record.StatusHealthy)
		w.does("restart")
		w.status("node-3", record.StatusUnavailable)
		w.does("restart undrain") // steps after the restart are never blocked
	}
}

func TestAHeldRestartFailsItsRunAfterAnHour(t *testing.T) {
	w := maintained(t, 3, upgrade(""))
	w.does("get")
	w.status("node-3", record.StatusUnavailable)
	w.does("get -")
	w.pass(time.Hour)
	if w.ended(record.RunFailed); w.run.Error.Code != record.CodeLimitTimeout {
		t.Errorf("want limit_timeout; got %+v", w.run.Error)
	}
}

func TestANodeThatAnotherRunHasTakenCountsBeforeTheRestart(t *testing.T) {
	w := maintained(t, 5, upgrade("max_unavailable: 2"))
	w.does("get")
	w.status("node-3", record.StatusUnavailable)
	w.others["node-5"] = reservation.Holder{RunID: "run-2"}
	w.does("get -")
	w.heldBy(record.CauseMaxUnavailable)
}

func TestWhatTheBatchItselfHasChangedHoldsNothing(t *testing.T) {
	w := newWorld(t, 3, upgrade(`guard: 'nodes.all(n, n.status == "HEALTHY" && !has(n.attributes.drained)) && nodes.exists_one(n, n.role == "PRIMARY")'`))
	for name := range w.known {
		w.known[name] = healthy(w, name)
	}
	w.members(true)
	w.admit()
	w.does("get")
	w.says("node-1", func(n *record.Node) {
		n.Status, n.Role, n.Attributes = record.StatusLeaving, "SECONDARY", record.Document{"drained": true}
	})
	w.says("node-2", func(n *record.Node) { n.Role = record.RolePrimary })
	w.does("get restart")
}

func TestAProbesObjectionHoldsOnlyTheStepThatTakesItsNodeOut(t *testing.T) {
	for _, lift := range []func(*world){
		func(w *world) { w.says("node-1", func(n *record.Node) { n.UnsafeToStop = "" }) },
		func(w *world) { w.apply(override(record.RuleUnsafeToStop)) },
	} {
		w := maintained(t, 2, upgrade(""))
		w.says("node-1", func(n *record.Node) { n.UnsafeToStop = "a backup is running" })
		w.does("get -")
		if w.heldBy(record.CauseUnsafeToStop); w.run.Waiting.Data["why"] != "a backup is running" {
			t.Errorf("want the probe's words; got %+v", w.run.Waiting)
		}
		w.apply(override(record.RuleLimit, record.RuleCopies))
		w.apply(policy.Command{Command: record.Command{Verb: record.VerbResume, OverrideLimit: true}})
		w.does("-")
		lift(w)
		w.does("restart")
	}
}

func TestAReplicaThatBecomesThePrimaryWhileItsRestartIsHeldHandsOverFirst(t *testing.T) {
	w := maintained(t, 2, strings.Replace(upgrade(""), "x/get", `x/get, when: 'has(node.role) && node.role == "PRIMARY"'`, 1))
	w.says("node-1", func(n *record.Node) { n.UnsafeToStop = "a backup is running" })
	w.does("-")
	w.says("node-1", func(n *record.Node) { n.Role, n.UnsafeToStop = record.RolePrimary, "" })
	w.does("get restart")
}

func TestACaveatHoldsTheStepThatItIsAboutUntilItsOwnRuleIsOverridden(t *testing.T) {
	w := maintained(t, 2, upgrade(""))
	w.says("node-1", func(n *record.Node) {
		n.Upkeep = &record.Upkeep{Caveats: []record.Caveat{{Code: record.CodeDowntime}, {Code: record.CodeUnsupported, Actions: []string{"x/other"}}, {Code: record.CodeDataLoss}}}
	})
	w.does("get -")
	w.heldBy(record.CodeDataLoss)
	w.apply(override(record.RuleUnsafeToStop, record.RuleSharedMachine))
	w.apply(policy.Command{Command: record.Command{Verb: record.VerbResume, OverrideLimit: true}})
	w.does("-")
	w.apply(override(record.RuleDataLoss))
	w.does("restart")
}

func TestADeclaredEffectComesBeforeTheNameOfAnAction(t *testing.T) {
	w := maintained(t, 1, upgrade(""))
	w.says("node-1", func(n *record.Node) {
		n.UnsafeToStop, n.Effects = "no", map[string]record.Effect{"x/restart": record.EffectNone, "x/undrain": record.EffectStop}
	})
	w.does("get restart -")
	if step := w.run.Waiting.Data["step"]; step != "undrain" {
		t.Errorf("want undrain held; got %v", step)
	}
}

func TestAStepThatIsSkippedIsNotHeld(t *testing.T) {
	w := maintained(t, 1, strings.Replace(upgrade(""), "x/restart", "x/restart, when: 'has(node.attributes.stale)'", 1))
	w.says("node-1", func(n *record.Node) { n.UnsafeToStop = "no" })
	w.does("get undrain -")
}

func TestAFreezeHoldsTheRestartOfAnOpenBatchOnlyAfterAPause(t *testing.T) {
	w := maintained(t, 2, upgrade(""))
	w.does("get")
	w.freeze("sales", 0, time.Hour)
	w.does("get restart undrain -")
	w.thaw("sales")
	w.does("get")
	w.apply(command(record.VerbPause))
	w.does("get -")
	w.freeze("sales", 0, time.Hour)
	w.apply(command(record.VerbResume))
	if w.heldBy(string(record.WaitFreeze)); len(w.asked) > 0 {
		t.Errorf("want no agent asked during the freeze; got %v", w.asked)
	}
	w.pass(time.Hour)
	w.does("restart")
}

func TestAHeldRunExitsMaintenance(t *testing.T) {
	w := maintained(t, 3, inMaintenance+upgrade(""))
	w.does("enter get")
	w.status("node-3", record.StatusUnhealthy)
	w.does("get exit -")
	w.crash()
	w.status("node-3", record.StatusHealthy)
	w.does("enter restart")
}

func TestAGuardThatMaintenanceMakesFalseDoesNotHoldItsRunForEver(t *testing.T) {
	w := maintained(t, 2, inMaintenance+upgrade("guard: 'nodes.all(n, !n.attributes.paused)'"))
	w.work()
	w.ended(record.RunDone)
}

func TestANodeThatIsUnhealthyAgainAfterMaintenanceWasEnteredAgainBlocksTheRestart(t *testing.T) {
	w := maintained(t, 3, inMaintenance+upgrade(""))
	w.does("enter get")
	w.status("node-3", record.StatusUnhealthy)
	w.does("get exit -")
	w.status("node-3", record.StatusHealthy)
	w.observe()
	w.status("node-3", record.StatusUnhealthy)
	w.does("enter exit -")
	w.heldBy(record.CauseMaxUnavailable)
}

func TestAGuardThatMaintenanceMakesFalseDoesNotHideTheObjectionOfAProbe(t *testing.T) {
	w := maintained(t, 2, inMaintenance+upgrade("guard: 'nodes.all(n, !n.attributes.paused)'"))
	w.does("enter get exit enter")
	w.says("node-1", func(n *record.Node) { n.UnsafeToStop = "a backup is running" })
	w.does("enter exit -")
	w.heldBy(record.CauseUnsafeToStop)
}

func TestMaintenanceThatSomebodyHasEndedIsEnteredAgain(t *testing.T) {
	w := maintained(t, 1, inMaintenance+upgrade(""))
	w.does("enter get")
	w.setPaused(false)
	w.does("get enter restart undrain exit -")
	if !w.had(record.EventMaintenanceSwitchedOff) {
		t.Errorf("want an event that says so; got\n%s", w.story())
	}
}

func TestTheRestartsOfABatchShareOneStatusCheck(t *testing.T) {
	w := maintained(t, 50, upgrade(`batch: "100%"`))
	w.observe()
	states := map[string]record.ActionState{}
	for _, node := range acting(w) {
		states[node] = record.ActionDone
	}
	polls := 0
	w.meanwhile = func(answered bool) []policy.Input { polls++; return nil }
	if w.endAll(states); polls != 1 || len(w.orders) != 50 || slices.ContainsFunc(acting(w), func(n string) bool { return w.orders[n].Action.Step != "restart" }) {
		t.Errorf("want 50 restarts after one poll; got %d orders after %d", len(w.orders), polls)
	}
}

// Processing the facts that unblock the batch also closes the request for those facts. The engine must still discard the facts, or
// it would process them in an endless loop.
func TestTheTurnPassesOnWhenAnAnswerShowsThatTheDeadPrimaryIsBack(t *testing.T) {
	w := newWorld(t, 3, "  stages: [{name: s, health: {settle: 0s}, steps: [{name: restart, action: x/restart}]}]")
	primary, replica := []record.Shard{{ID: "a", Role: "PRIMARY"}}, []record.Shard{{ID: "a", Role: "SECONDARY"}}
	w.says("node-1", func(n *record.Node) { n.Shards = replica })
	w.says("node-2", func(n *record.Node) { n.Shards = replica })
	w.says("node-3", func(n *record.Node) { n.Status, n.LastShards = record.StatusUnavailable, primary })
	w.members(true)
	w.admit()
	w.watch(10 * time.Second)
	w.says("node-3", func(n *record.Node) { n.Status, n.Shards, n.LastShards = record.StatusHealthy, primary, nil })
	if node := w.does("restart"); node != "node-1" {
		t.Errorf("want node-1 restarted first; got %s", node)
	}
}
