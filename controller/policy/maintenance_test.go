package policy_test

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

const inMaintenance = `  maintenance:
    enter: {steps: [{name: enter, action: x/enter, wait_for: 'nodes.all(n, n.attributes.paused)'}], pick: 1}
    exit: {steps: [{name: exit, action: x/exit}], pick: 1}
`

// seenToExit is a playbook with maintenance whose exit step has a wait_for.
var seenToExit = strings.Replace(inMaintenance, "x/exit", "x/exit, wait_for: 'nodes.all(n, !n.attributes.paused)'", 1)

// twoSteps returns a stage with the steps "a" and "b", plus the given YAML keys.
func twoSteps(keys string) string {
	return "  stages:\n    - {name: s, steps: [{name: a, action: x/a}, {name: b, action: x/b}], " + keys + "}\n"
}

func maintained(t *testing.T, nodes int, spec string) *world {
	w := newWorld(t, nodes, spec)
	w.setPaused(false)
	w.members(true)
	w.admit()
	return w
}

func (w *world) setPaused(paused bool) {
	w.paused = paused
	for name, n := range w.known {
		n.Attributes = maps.Clone(n.Attributes)
		n.Attributes["paused"] = paused
		w.known[name] = n
	}
}

// carryOut applies the effect of a node's action to the cluster's maintenance mode.
func (w *world) carryOut(node string) {
	if a := w.orders[node].Action; a.Pass == record.PassMaintenance {
		w.setPaused(a.Stage == record.StageEnter)
	}
}

// checkMaintenance checks a commit before it is stored. Work may start only in maintenance. A run that stops must have exited
// maintenance, or must report that it has not.
func (w *world) checkMaintenance(commit record.Commit) {
	if w.spec.Maintenance == nil {
		return
	}
	state := cmp.Or(commit.Run.Maintenance, &record.Maintenance{State: record.MaintenanceOff}).State
	on, off := state == record.MaintenanceOn || state == record.MaintenanceAlreadyOn, state == record.MaintenanceOff
	switching := map[string]bool{}
	for name, n := range committedNodes(w.nodes, commit) {
		for i, a := range n.Actions {
			if a.Pass == record.PassMaintenance && a.State.InFlight() {
				switching[a.Stage] = true
			}
			forward := a.Pass != record.PassMaintenance && a.Pass != record.PassRollback && a.Pass != record.PassCleanup
			if i >= len(w.nodes[name].Actions) && forward && !on && n.Stages[len(n.Stages)-1].Interrupted == nil {
				w.t.Fatalf("%s starts step %s while maintenance is %s\n%s", name, a.Step, state, w.story())
			}
		}
		if off && n.Maintenance != nil && n.Maintenance.Entered {
			w.t.Fatalf("maintenance is OFF although %s has entered\n%s", name, w.story())
		}
	}
	if len(switching) > 1 || commit.Run.State.Final() && !off && state != record.MaintenanceLeftOn || commit.Run.State == record.RunPaused && on {
		w.t.Fatalf("the run is %s, maintenance is %s, and %v are in flight\n%s", commit.Run.State, state, switching, w.story())
	}
}

// checkMaintenanceAtRest checks an idle run. In maintenance, the run must be expecting an answer or a timer. Otherwise it must
// report what it waits for.
func (w *world) checkMaintenanceAtRest() {
	m := w.run.Maintenance
	if w.wake != nil || len(w.asked)+len(w.orders) > 0 {
		return
	}
	if w.checkWaits(false); m != nil && m.State != record.MaintenanceOff && m.State != record.MaintenanceLeftOn {
		w.t.Fatalf("nothing moves while maintenance is %s\n%s", m.State, w.story())
	}
}

// does checks that the run starts exactly the given steps within two minutes. The last step stays in flight.
// A final "-" means that no further step may start.
func (w *world) does(steps string) (node string) {
	w.t.Helper()
	want := strings.Fields(steps)
	var got []string
	for range 120 {
		for _, node := range acting(w) {
			if w.orders[node].Stop != "" {
				continue
			}
			if got = append(got, w.orders[node].Action.Step); slices.Equal(got, want) {
				return node
			}
			w.end(node, record.ActionDone, "")
		}
		w.watch(time.Second)
	}
	if !slices.Equal(append(got, "-"), want) {
		w.t.Fatalf("the run did %v, want %v\n%s", got, want, w.story())
	}
	return ""
}

func (w *world) fails(steps string) {
	w.t.Helper()
	w.end(w.does(steps), record.ActionFailed, record.CodeExit)
}

func (w *world) had(kind record.EventType) bool {
	return slices.ContainsFunc(w.events, func(e record.Event) bool { return e.Type == kind })
}

func TestMaintenanceSpansAllBatchesAndEndsBeforeTheCleanup(t *testing.T) {
	w := maintained(t, 2, inMaintenance+twoSteps("batch_pause: 10s")+"    - {name: z, always: true, steps: [{name: z, action: x/z}]}\n")
	w.does("enter")
	w.crash()
	w.does("enter a b a b exit")
	w.crash()
	w.does("exit z z -")
	w.ended(record.RunDone)
}

func TestMaintenanceThatWasOnStaysOn(t *testing.T) {
	w := maintained(t, 1, inMaintenance+twoSteps(""))
	w.setPaused(true)
	w.does("a b -")
	if w.ended(record.RunDone); !w.run.Maintenance.AlreadyOn {
		t.Errorf("the run has forgotten that it was on: %+v", w.run.Maintenance)
	}
}

func TestMaintenanceThatEndedDuringAPauseBecomesTheRunsOwn(t *testing.T) {
	w := maintained(t, 2, inMaintenance+twoSteps(""))
	w.setPaused(true)
	w.does("a")
	w.apply(command(record.VerbPause))
	w.does("a b -")
	w.setPaused(false)
	w.apply(command(record.VerbResume))
	w.does("enter a b exit -")
	if w.ended(record.RunDone); w.run.Maintenance.AlreadyOn {
		t.Errorf("want maintenance to be the run's own; got %+v", w.run.Maintenance)
	}
}

func TestANodeThatWentDownInMaintenanceStillHasItsTurn(t *testing.T) {
	w := maintained(t, 2, inMaintenance+twoSteps("batch_pause: 10s"))
	w.end(w.does("enter a b"), record.ActionDone, "")
	w.tellStatus("node-2", record.StatusUnavailable)
	if node := w.does("exit enter a"); node != "node-2" {
		t.Errorf("it acts on %s\n%s", node, w.story())
	}
}

func TestAPauseEndsTheBatchAndThenMaintenance(t *testing.T) {
	w := maintained(t, 2, inMaintenance+twoSteps(""))
	w.does("enter a")
	w.apply(command(record.VerbPause))
	w.does("a b exit -")
	w.ended(record.RunPaused)
	w.apply(command(record.VerbResume))
	w.does("enter a b exit -")
}

func TestMaintenanceEndsWhileTheRunWaits(t *testing.T) {
	sick := func(w *world) { w.tellStatus("node-3", record.StatusUnhealthy) }
	recovers := func(w *world) { w.tellStatus("node-3", record.StatusHealthy) }
	const two = `targets: 'node.id != "node-3"', `
	for name, c := range map[string]struct {
		stages     string
		hold, free func(*world)
	}{
		"guard":           {twoSteps(two + `guard: 'nodes.all(n, n.status == "HEALTHY")'`), sick, recovers},
		"default limit":   {twoSteps(two), sick, recovers},
		"max_unavailable": {twoSteps(two + "max_unavailable: 1"), sick, recovers},
		"freeze":          {twoSteps(two), func(w *world) { w.freeze("f", 0, time.Hour) }, func(w *world) { w.thaw("f") }},
		"approval": {twoSteps("pick: 1") + "    - {name: t, approval: required, pick: 1, steps: [{name: a, action: x/a}, {name: b, action: x/b}]}\n",
			func(*world) {}, func(w *world) { w.apply(command(record.VerbApprove)) }},
	} {
		t.Run(name, func(t *testing.T) {
			w := maintained(t, 3, inMaintenance+c.stages)
			w.does("enter a")
			c.hold(w)
			w.does("a b exit -")
			c.free(w)
			w.does("enter a b exit -")
			w.ended(record.RunDone)
		})
	}
}

func TestMaintenanceEndsAtOnceWhenAnotherNodeGoesDown(t *testing.T) {
	for _, returns := range []bool{true, false} {
		w := maintained(t, 3, inMaintenance+twoSteps("pick: 1"))
		w.does("enter a")
		if w.tellStatus("node-2", record.StatusUnavailable); w.orders["node-3"].Action.Step != "exit" {
			t.Fatalf("it acts on %v\n%s", acting(w), w.story())
		}
		if w.does("a exit -"); returns {
			w.tellStatus("node-2", record.StatusHealthy)
			w.does("enter b exit -")
		} else if w.pass(time.Hour); w.run.State != record.RunFailed || w.run.Error.Code != record.CodeMaintenanceTimeout {
			t.Errorf("the run is %s: %+v", w.run.State, w.run.Error)
		}
	}
}

func TestMaintenanceEndsWhenTheAgentOfAnActionDies(t *testing.T) {
	w := maintained(t, 2, inMaintenance+twoSteps(""))
	w.checks = basicChecks // a new leader would not know yet that the agent is silent
	if w.apply(policy.AgentSilent{Node: w.does("enter a")}); w.orders["node-2"].Action.Step != "exit" {
		t.Fatalf("it acts on %v\n%s", acting(w), w.story())
	}
}

// A control plane with its own etcd loses all node keys when it restarts.
func TestMaintenanceStaysOnWhileAllAgentsRegisterAgain(t *testing.T) {
	for _, c := range []struct {
		status record.Status // of the last node
		after  time.Duration
		next   string
	}{{record.StatusHealthy, 0, "b"}, {record.StatusUnavailable, 0, "exit"}, {record.StatusUnreachable, 11 * time.Second, "exit"}} {
		w := maintained(t, 3, inMaintenance+twoSteps(""))
		set := func(status record.Status, names ...string) {
			for _, name := range names {
				n := w.known[name]
				n.Status, n.Present = status, status != record.StatusUnreachable
				w.known[name] = n
			}
		}
		w.does("enter a")
		set(record.StatusUnreachable, "node-1", "node-2", "node-3")
		w.crash()
		w.members(true)
		set(record.StatusHealthy, "node-1", "node-2")
		w.members(true)
		w.end("node-1", record.ActionDone, "")
		if w.watch(10 * time.Second); len(acting(w)) > 0 {
			t.Fatalf("want no action while an agent is missing; got some on %v\n%s", acting(w), w.story())
		}
		if said := text.ForRun(w.run).Waiting; !strings.Contains(said.Message, "reconnect") || !strings.Contains(said.Explanation.Headline, "reconnect") {
			t.Errorf("want a wait for the agents; got %+v", said)
		}
		set(c.status, "node-3")
		w.members(true)
		if w.watch(c.after + time.Second); len(acting(w)) != 1 || w.orders[acting(w)[0]].Action.Step != c.next {
			t.Errorf("node-3 is %s: want step %s\n%s", c.status, c.next, w.story())
		}
	}
}

func TestAFailureEndsMaintenanceAndARetryEntersAgain(t *testing.T) {
	w := maintained(t, 1, inMaintenance+twoSteps(""))
	w.fails("enter a b")
	w.does("exit -")
	w.ended(record.RunFailed)
	w.retry()
	w.admit()
	w.does("enter b exit -")
	w.ended(record.RunDone)
}

func TestARollbackRunsInMaintenance(t *testing.T) {
	w := maintained(t, 2, inMaintenance+twoSteps("on_failure: rollback, rollback: [{name: undo, action: x/u}]"))
	w.fails("enter a")
	w.does("exit enter undo exit -")
}

func TestARollbackSaysWhenItSkipsMaintenance(t *testing.T) {
	for _, held := range []bool{true, false} {
		w := maintained(t, 2, inMaintenance+twoSteps("on_failure: rollback, rollback: [{name: undo, action: x/u}]"))
		w.fails("enter a")
		want := "exit enter undo exit -"
		if held {
			w.apply(policy.Holds{{RunID: "hold", Node: "node-2"}})
			want = "exit undo -"
		}
		if w.does(want); w.had(record.EventMaintenanceSkipped) != held {
			t.Errorf("want the event only if a node is held; held is %t:\n%s", held, w.story())
		}
	}
}

func TestAnotherNodeExitsIfOneFailsOrIsSilent(t *testing.T) {
	w := maintained(t, 3, inMaintenance+twoSteps("pick: 1"))
	w.fails("enter a b exit")
	w.apply(policy.AgentSilent{Node: w.does("exit")})
	w.does("exit -")
	w.ended(record.RunDone)
}

func TestARunThatCannotExitSaysSo(t *testing.T) {
	for _, byHand := range []bool{true, false} {
		w := maintained(t, 1, seenToExit+twoSteps(""))
		w.fails("enter a b exit")
		if w.fails("exit"); !w.had(record.EventMaintenanceStuck) || w.run.Waiting.For != record.WaitMaintenance {
			t.Fatalf("it waits for %+v\n%s", w.run.Waiting, w.story())
		}
		if byHand {
			w.setPaused(false)
			w.does("-")
			w.ended(record.RunDone)
			continue
		}
		w.pass(time.Hour)
		w.fails("exit")
		if w.ended(record.RunFailed); w.run.Error.Code != record.CodeMaintenanceLeftOn || !w.had(record.EventMaintenanceLeftOn) {
			t.Errorf("want maintenance_left_on as error and event; got %+v\n%s", w.run.Error, w.story())
		}
		w.retry()
		w.admit()
		w.does("exit -")
		w.ended(record.RunDone)
	}
}

func TestAnExitWithoutEffectIsTriedOnAnotherNode(t *testing.T) {
	w := maintained(t, 2, inMaintenance+twoSteps("pick: 1"))
	first := w.does("enter a b exit")
	w.end(first, record.ActionDone, "")
	w.setPaused(true)
	if wait := w.run.Waiting; wait.Data["wait_for"] != "!(nodes.all(n, n.attributes.paused))" || w.does("exit") == first {
		t.Errorf("it waited for %+v\n%s", wait, w.story())
	}
}

func TestExitRunsAsSoonAsTheOnlyNodeIsFree(t *testing.T) {
	w := maintained(t, 2, inMaintenance+twoSteps(""))
	w.does("enter a")
	w.tellStatus("node-2", record.StatusUnreachable)
	w.pass(6 * time.Minute)
	w.does("a exit")
}

func TestAnEnterThatFailsIsUndone(t *testing.T) {
	w := maintained(t, 1, seenToExit+twoSteps(""))
	w.fails("enter")
	w.fails("exit") // maintenance was not on
	w.does("-")
	if w.want("node-1", record.NodeNotReached); w.run.Error.Code != record.CodeMaintenanceFailed || w.had(record.EventMaintenanceStuck) {
		t.Errorf("want maintenance_failed, and no stuck exit; got %+v\n%s", w.run.Error, w.story())
	}
}

func TestAnEnterThatFailsBesideARunningActionIsUndone(t *testing.T) {
	w := maintained(t, 3, inMaintenance+twoSteps("batch: 2"))
	w.does("enter a")
	w.end("node-2", record.ActionDone, "")
	w.end("node-2", record.ActionFailed, record.CodeNeverStarted)
	w.tellStatus("node-3", record.StatusUnavailable)
	w.end("node-2", record.ActionDone, "") // exit
	w.tellStatus("node-3", record.StatusHealthy)
	for _, node := range []string{"node-3", "node-2"} {
		w.watch(3 * time.Second)
		w.end(node, record.ActionFailed, record.CodeExit)
	}
	if w.run.Maintenance.State != record.MaintenanceExiting || w.orders["node-1"].Action.Step != "a" {
		t.Errorf("maintenance is %s\n%s", w.run.Maintenance.State, w.story())
	}
}

func TestAnEnterThatEndsAfterExitIsUndoneAgain(t *testing.T) {
	w := maintained(t, 3, inMaintenance+twoSteps("max_failures: 1"))
	late := w.does("enter")
	w.apply(policy.AgentSilent{Node: late})
	w.does("enter a")
	w.apply(command(record.VerbPause))
	w.does("a b exit -")
	w.setPaused(true)
	w.end(late, record.ActionFailed, record.CodeTimeout)
	w.does("exit -")
	w.ended(record.RunPaused)
}

func TestACleanupWaitsForANodeWhoseRepeatedExitIsUnsettled(t *testing.T) {
	for outcome, settles := range map[record.RunState]bool{record.RunDone: true, record.RunFailed: false} {
		t.Run(string(outcome), func(t *testing.T) {
			w := maintained(t, 3, inMaintenance+twoSteps(`targets: 'node.id == "node-1"'`)+"    - {name: z, always: true, steps: [{name: z, action: x/z}]}\n")
			late := w.does("enter")
			w.apply(policy.AgentSilent{Node: late})
			w.does("enter a b exit z")
			w.end(late, record.ActionDone, "") // maintenance is on again
			w.end(late, record.ActionFailed, record.CodeExit)
			w.apply(policy.AgentSilent{Node: "node-3"}) // the second node that tries to exit
			w.end(w.does("z exit"), record.ActionDone, "")
			w.end(w.does("z"), record.ActionDone, "") // on the node whose enter came late
			w.watch(10 * time.Second)
			if wait := w.run.Waiting; w.run.State.Final() || wait == nil || wait.For != record.WaitUnsettled {
				t.Fatalf("want the cleanup to wait for node-3; got a run that is %s\n%s", w.run.State, w.story())
			}
			if settles {
				w.end("node-3", record.ActionDone, "")
				w.does("z")
				w.end("node-3", record.ActionDone, "")
			}
			w.does("-")
			w.ended(outcome)
		})
	}
}

func TestACleanupLeavesOutNoNodeWhoseEnterIsUnsettled(t *testing.T) {
	w := maintained(t, 3, inMaintenance+twoSteps(`targets: 'node.id == "node-1"'`)+"    - {name: z, always: true, steps: [{name: z, action: x/z}]}\n")
	late := w.does("enter")
	w.apply(policy.AgentSilent{Node: late})
	w.does("enter a b exit")
	for i := 0; i < 100 && !w.run.State.Final(); i++ {
		for _, node := range acting(w) {
			if node != late {
				w.end(node, record.ActionDone, "")
			}
		}
		w.watch(10 * time.Second)
	}
	w.ended(record.RunFailed)
	if got := w.nodes[late].Error; got == nil || got.Code != record.CodeCleanupFailed {
		t.Errorf("want the cleanup failed on %s; got %+v\n%s", late, got, w.story())
	}
}

func TestWithoutPickEachNodeEntersAndExits(t *testing.T) {
	w := maintained(t, 2, strings.ReplaceAll(inMaintenance, ", pick: 1", "")+twoSteps(""))
	w.does("enter enter a b a b exit exit -")
	w.ended(record.RunDone)
}

const muting = `  maintenance:
    enter: {steps: [{name: enter, action: x/enter, wait_for: 'nodes.all(n, n.attributes.paused)'}]}
    exit: {steps: [{name: exit, action: x/exit}]}
`

func TestExitIsOwedToEachNodeUntilItSucceeds(t *testing.T) {
	w := maintained(t, 2, muting+twoSteps("pick: 1"))
	w.fails("enter enter a b exit exit") // the other node has made the wait_for of the `enter` step false
	w.does("exit -")
	w.ended(record.RunDone)
}

func TestAForgottenNodeIsReleasedFromExitAndNamed(t *testing.T) {
	w := maintained(t, 2, muting+"  membership: {removed: ignore}\n"+twoSteps(""))
	w.does("enter enter a")
	w.says("node-2", func(n *record.Node) { n.Present, n.Status = false, record.StatusUnreachable })
	w.members(true)
	w.does("a exit -")
	delete(w.known, "node-2")
	w.apply(policy.Forgotten{Node: "node-2", Actor: "op"})
	w.does("enter b exit -")
	if w.ended(record.RunDone); !slices.Equal(w.run.Maintenance.Released, []string{"node-2"}) || !w.had(record.EventMaintenanceReleased) {
		t.Errorf("want node-2 named; got %+v\n%s", w.run.Maintenance, w.story())
	}
}

func TestARunDoesNotTakeItsOwnLateEnterForSomebodyElses(t *testing.T) {
	w := maintained(t, 2, inMaintenance+twoSteps(`targets: 'node.id == "node-1"'`))
	late := w.does("enter")
	w.tellStatus(late, record.StatusUnreachable)
	w.apply(policy.AgentSilent{Node: late})
	w.does("exit -")
	w.setPaused(true)
	w.tellStatus(late, record.StatusHealthy)
	w.does("a")
	w.end(late, record.ActionDone, "")
	w.does("a b exit -")
}

func TestANodeWhoseProbeHangsEndsMaintenance(t *testing.T) {
	w := maintained(t, 2, inMaintenance+twoSteps(""))
	w.does("enter a")
	w.says("node-2", func(n *record.Node) { n.Status, n.Hangs = record.StatusUnknown, true })
	w.members(true)
	w.end("node-1", record.ActionDone, "")
	w.does("exit -")
}
