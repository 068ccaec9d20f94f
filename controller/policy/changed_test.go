package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

// replicated returns a run that has not begun, in a cluster whose primary is node-1.
func replicated(t *testing.T, nodes int, spec string) *world {
	w := newWorld(t, nodes, spec)
	for name := range w.known {
		w.known[name] = healthy(w, name)
		w.says(name, func(n *record.Node) { n.StartID = "first" })
	}
	w.members(true)
	return w
}

func (w *world) crashes(name string) {
	w.says(name, func(n *record.Node) { n.Status, n.Role, n.LastRole = record.StatusUnavailable, "", n.Role })
}

func (w *world) becomes(name, role string) {
	w.says(name, func(n *record.Node) { n.Status, n.Role, n.LastRole = record.StatusHealthy, role, "" })
}

// worked returns the stage/step of each action on a node.
func (w *world) worked(name string) string {
	var steps []string
	for _, a := range w.nodes[name].Actions {
		steps = append(steps, a.Stage+"/"+a.Step)
	}
	return strings.Join(steps, " ")
}

func TestADeadPrimaryAndItsReplicasAreLeftAloneUntilTheFailover(t *testing.T) {
	for _, spec := range []string{upgrade(""), upgrade("max_unavailable: 3"), upgrade("health: none")} {
		w := replicated(t, 3, spec)
		w.crashes("node-1")
		w.members(true)
		w.admit()
		if w.does("-"); w.run.Waiting == nil || w.run.Waiting.Data["code"] != record.CauseFailover {
			t.Fatalf("want a wait for the failover; got %+v", w.run.Waiting)
		}
		w.becomes("node-3", record.RolePrimary)
		w.members(true)
		if node := w.does("get restart"); node != "node-1" {
			t.Errorf("want the dead node first; got %s", node)
		}
	}
}

// A probe may get the name of the shard wrong if the server dies between two of its queries.
func TestADeadPrimaryMayHaveMisnamedItsShard(t *testing.T) {
	for _, misnamed := range []string{"", "data"} {
		w := replicated(t, 3, upgrade("max_unavailable: 3"))
		holds := func(name, role string) {
			w.says(name, func(n *record.Node) { n.Role, n.Shards = role, []record.Shard{{ID: "slot-0", Role: role}} })
		}
		holds("node-2", "SECONDARY")
		holds("node-3", "SECONDARY")
		w.crashes("node-1")
		w.says("node-1", func(n *record.Node) {
			n.Shards, n.LastShards = nil, []record.Shard{{ID: misnamed, Role: record.RolePrimary}}
		})
		w.members(true)
		w.admit()
		if w.does("-"); w.run.Waiting == nil || w.run.Waiting.Data["code"] != record.CauseFailover || w.run.Waiting.Data["shard"] != "slot-0" {
			t.Fatalf("want a wait for the failover of slot-0; got %+v", w.run.Waiting)
		}
		holds("node-3", record.RolePrimary) // now node-1 looks like the only copy of its shard
		w.members(true)
		if node := w.does("get restart"); node != "node-1" {
			t.Errorf("want the dead node first; got %s", node)
		}
	}
}

func TestAPrimaryThatCrashesInItsBatchIsNotRestarted(t *testing.T) {
	w := replicated(t, 2, upgrade(""))
	w.admit()
	w.does("get")
	w.crashes("node-1")
	w.does("get -")
	w.heldBy(record.CauseFailover)
	w.apply(override(record.RuleFailover))
	w.does("restart")
}

func TestAPrimaryThatMayBeDeadIsNotRestarted(t *testing.T) {
	for name, happen := range map[string]func(*world){
		"one probe has timed out": func(w *world) {
			w.says("node-1", func(n *record.Node) { n.Status, n.Role, n.LastRole = record.StatusUnknown, "", n.Role })
		},
		"only the agent of its replica is silent": func(w *world) {
			w.crashes("node-1")
			w.says("node-2", func(n *record.Node) { n.Status = record.StatusUnreachable })
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := replicated(t, 2, upgrade(""))
			w.admit()
			w.does("get")
			happen(w)
			w.does("get -")
			w.heldBy(record.CauseFailover)
		})
	}
}

func TestANodeThatDiesRightAfterItGotTheRoleIsAPrimary(t *testing.T) {
	w := replicated(t, 3, upgrade(""))
	w.admit()
	w.does("get")
	w.becomes("node-1", "SECONDARY")
	w.crashes("node-3")
	w.members(true)
	w.crash()
	w.does("get -")
	w.heldBy(record.CauseFailover)
}

func TestANodeThatWasTakenAsDownAndRecoversWaitsForItsTurn(t *testing.T) {
	w := replicated(t, 3, upgrade(""))
	w.crashes("node-2")
	w.members(true)
	w.admit()
	w.does("get")
	w.becomes("node-2", "SECONDARY")
	w.crashes("node-3")
	if node := w.does("get get restart"); node != "node-3" {
		t.Fatalf("want the node that is down now; got %s\n%s", node, w.story())
	}
	w.becomes("node-3", "SECONDARY")
	if w.work(); w.worked("node-2") != "s/get s/restart s/undrain" {
		t.Errorf("want node-2 to go on at its restart; got %q", w.worked("node-2"))
	}
}

func TestAFinishedNodeThatStartsAgainHoldsTheNextRestart(t *testing.T) {
	w := replicated(t, 3, upgrade("health: {settle: 10m, timeout: 1h}"))
	w.admit()
	w.does("get restart undrain -")
	w.watch(9 * time.Minute)
	w.does("get")
	w.says("node-1", func(n *record.Node) { n.StartID = "second" })
	w.does("get -")
	w.heldBy(record.CauseMaxUnavailable)
	w.watch(8*time.Minute + 30*time.Second)
	if len(acting(w)) == 0 {
		t.Errorf("want the restart once the node has settled; the run waits for %+v", w.run.Waiting)
	}
}

// blockedByFinishedNode returns a run that has waited two minutes to restart node-2, because the finished node-1 has the given status.
func blockedByFinishedNode(t *testing.T, status record.Status) *world {
	w := replicated(t, 3, upgrade("health: {timeout: 5m}"))
	w.admit()
	w.does("get restart undrain get")
	w.status("node-1", status)
	w.does("get -")
	return w
}

func TestAFinishedNodeThatHoldsTheNextRestartFailsAfterItsTimeout(t *testing.T) {
	w := blockedByFinishedNode(t, record.StatusUnhealthy)
	w.watch(4 * time.Minute)
	if w.ended(record.RunFailed); w.nodes["node-1"].Error.Code != record.CodeHealthLost {
		t.Errorf("want node-1 failed with health_lost; got %+v", w.nodes["node-1"].Error)
	}
}

func TestARetryLetsAFinishedNodeSettleAfterItsRestart(t *testing.T) {
	w := blockedByFinishedNode(t, record.StatusUnavailable)
	w.says("node-1", func(n *record.Node) { n.Status, n.StartID = record.StatusJoining, "second" })
	w.apply(command(record.VerbCancel))
	w.ended(record.RunCancelled)
	w.tellStatus("node-1", record.StatusHealthy)
	w.retry()
	w.admit()
	w.does("restart")
}

func TestARetryGivesAFinishedNodeItsWholeTimeToRecover(t *testing.T) {
	w := blockedByFinishedNode(t, record.StatusUnhealthy)
	w.apply(command(record.VerbCancel))
	w.pass(time.Hour)
	w.retry()
	w.admit()
	w.watch(4 * time.Minute)
	w.want("node-1", record.NodeDone)
	w.watch(2 * time.Minute)
	w.want("node-1", record.NodeFailed)
}

func TestARetryStartsTheNodeThatFinishedNodesNeedAndNoOther(t *testing.T) {
	for _, onFailure := range []string{"abort", "pause"} {
		t.Run(onFailure, func(t *testing.T) {
			w := replicated(t, 4, upgrade("max_unavailable: 4, health: {timeout: 1h}, on_failure: "+onFailure))
			w.admit()
			w.does("get restart undrain get restart")
			w.tellStatus("node-2", record.StatusUnavailable)
			w.tellStatus("node-1", record.StatusUnhealthy)
			w.end("node-2", record.ActionFailed, "exit")
			w.retry()
			w.admit()
			w.does("restart")
			w.says("node-2", func(n *record.Node) { n.Status, n.StartID = record.StatusHealthy, "second" })
			w.does("restart undrain -")
			w.tellStatus("node-1", record.StatusHealthy)
			w.does("get")
		})
	}
}

func TestAFailedNodeThatKeepsStartingIsNoHealthyCopy(t *testing.T) {
	w := replicated(t, 3, upgrade("on_failure: pause, min_healthy_copies: 2, health: {settle: 10s, timeout: 1m}"))
	w.checks = basicChecks // a new leader polls at once, and so sees a restart earlier
	loop := func(starts int) {
		for range starts {
			w.says("node-1", func(n *record.Node) { n.StartID = w.now.String() })
			w.watch(5 * time.Second)
		}
	}
	w.admit()
	w.does("get restart undrain")
	w.end("node-1", record.ActionDone, "")
	if loop(30); w.run.State != record.RunPaused {
		t.Fatalf("want the run PAUSED; got %s", w.run.State)
	}
	w.apply(command(record.VerbResume))
	if loop(10); len(acting(w)) > 0 {
		t.Fatalf("want no batch beside a crash loop; the run acts on %v", acting(w))
	}
	w.does("get restart")
}

func TestDisablingADeadPrimaryDoesNotReplaceIt(t *testing.T) {
	w := replicated(t, 3, upgrade(""))
	w.crashes("node-1")
	w.members(true)
	w.admit()
	w.says("node-1", func(n *record.Node) { n.Disabled, n.Present = true, false })
	w.apply(policy.Members{Gone: []string{"node-1"}, Disabled: map[string]bool{"node-1": true}})
	w.crash()
	if w.does("-"); w.run.Waiting == nil || w.run.Waiting.Data["code"] != record.CauseFailover {
		t.Fatalf("want a wait for the failover; got %+v", w.run.Waiting)
	}
	w.becomes("node-3", record.RolePrimary)
	w.members(true)
	w.does("get restart")
}

func TestNoNodeIsTakenOutOnAnswersFromBeforeAStall(t *testing.T) {
	w := replicated(t, 3, upgrade(""))
	w.admit()
	w.does("get")
	w.meanwhile = func(answered bool) []policy.Input {
		if !answered {
			return nil
		}
		w.meanwhile, w.now = nil, w.now.Add(30*time.Second)
		w.crashes("node-3")
		return []policy.Input{policy.Stalled{For: 30 * time.Second}}
	}
	w.does("get -")
	w.heldBy(record.CauseMaxUnavailable)
}

func TestOnlyTheShardsOfADeadPrimaryWaitForIt(t *testing.T) {
	w := newWorld(t, 4, upgrade("max_unavailable: 3"))
	for name, shard := range map[string]record.Shard{"node-1": {ID: "a", Role: "PRIMARY"}, "node-2": {ID: "a", Role: "SECONDARY"},
		"node-3": {ID: "b", Role: "SECONDARY"}, "node-4": {ID: "b", Role: "PRIMARY"}} {
		w.says(name, func(n *record.Node) { n.Role, n.Shards = shard.Role, []record.Shard{shard} })
	}
	w.says("node-1", func(n *record.Node) {
		n.Status, n.Role, n.Shards, n.LastShards = record.StatusUnavailable, "", nil, n.Shards
	})
	w.members(true)
	w.admit()
	w.does("get restart undrain get restart undrain -")
	if w.worked("node-1")+w.worked("node-2") != "" {
		t.Errorf("want shard a left alone; got\n%s", w.story())
	}
}

func TestAClusterThatIsAllDownIsRepairedFromItsPrimaryOnceAPersonAgrees(t *testing.T) {
	w := replicated(t, 2, upgrade(""))
	w.becomes("node-1", "SECONDARY")
	w.becomes("node-2", record.RolePrimary)
	w.crashes("node-1")
	w.crashes("node-2")
	w.members(true)
	w.admit()
	w.does("-")
	w.apply(policy.Command{Command: record.Command{Verb: record.VerbResume, Override: []record.Rule{record.RuleFailover}, Reason: "its disk has all"}})
	if node := w.does("get restart"); node != "node-2" {
		t.Errorf("want the last primary first; got %s", node)
	}
}

func TestAPrimaryThatTheRunHasStoppedHoldsNothing(t *testing.T) {
	w := replicated(t, 2, `  stages:
    - {name: down, health: none, steps: [{name: stop, action: x/stop}]}
    - {name: up, health: none, steps: [{name: restart, action: x/restart}]}
`)
	w.admit()
	w.does("stop")
	w.crashes("node-1")
	w.does("stop stop restart restart -")
	w.ended(record.RunDone)
}

func TestADeadPrimaryIsStartedOnlyIfNoOtherCopyCanLoseWrites(t *testing.T) {
	for name, c := range map[string]struct {
		nodes    int
		upkeep   record.Upkeep
		alsoDown []string
		starts   bool
	}{
		"a replica runs":             {nodes: 2},
		"its replica is down too":    {nodes: 2, alsoDown: []string{"node-2"}},
		"its replica has no agent":   {nodes: 1, upkeep: record.Upkeep{CrashSafe: new(false)}},
		"it is the only copy":        {nodes: 1, starts: true},
		"its disk has every write":   {nodes: 2, upkeep: record.Upkeep{CrashSafe: new(true)}, starts: true},
		"the newest copy is elected": {nodes: 2, upkeep: record.Upkeep{Elects: true}, starts: true},
		"elected, and all are down":  {nodes: 2, upkeep: record.Upkeep{Elects: true}, alsoDown: []string{"node-2"}, starts: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := replicated(t, c.nodes, upgrade(""))
			w.says("node-1", func(n *record.Node) { n.Upkeep = &c.upkeep })
			for _, node := range append(c.alsoDown, "node-1") {
				w.crashes(node)
			}
			w.members(true)
			w.admit()
			w.watch(30 * time.Minute)
			if started := w.worked("node-1") != ""; started != c.starts {
				t.Errorf("want the primary started: %t; got %q, and the wait %+v", c.starts, w.worked("node-1"), w.run.Waiting)
			}
		})
	}
}

func TestANodeThatStillServesIsNotTakenAsDown(t *testing.T) {
	w := replicated(t, 3, upgrade(""))
	w.status("node-3", record.StatusUnhealthy) // an unhealthy node does not go first
	w.members(true)
	w.admit()
	w.does("-")

	w = replicated(t, 2, upgrade("")) // the primary still counts as serving, although its dead replica makes it unhealthy
	w.status("node-1", record.StatusUnhealthy)
	w.tellStatus("node-2", record.StatusUnreachable)
	w.admit()
	w.does("-")
}

func TestAnUnhealthyReplicaOfALostPrimaryCanBePromoted(t *testing.T) {
	w := replicated(t, 2, `  stages:
    - {name: s, targets: 'has(node.role) && node.role == "SECONDARY"', steps: [{name: promote, action: x/promote}]}
`)
	w.crashes("node-1")
	w.status("node-2", record.StatusUnhealthy)
	w.members(true)
	w.admit()
	w.does("promote")
}

const byRole = `  stages:
    - {name: replicas, targets: 'node.role == "SECONDARY"', steps: [{name: a, action: x/ACTION}]}
    - {name: primary, targets: 'node.role == "PRIMARY"', steps: [{name: hand_over, action: x/switch}, {name: a, action: x/roll}]}
`

func TestANodeWhoseRoleHasChangedGetsOnlyStepsThatAreForIt(t *testing.T) {
	for action, oldPrimary := range map[string]string{"roll": "replicas/a", "wipe": ""} {
		w := replicated(t, 3, strings.Replace(byRole, "ACTION", action, 1))
		w.admit()
		w.does("a")
		w.becomes("node-1", "SECONDARY")
		w.becomes("node-3", record.RolePrimary)
		w.work()
		w.ended(record.RunDone)
		if got := w.worked("node-3"); got != "primary/hand_over primary/a" {
			t.Errorf("%s: want the new primary to get the stage for primaries; got %q", action, got)
		}
		if got := w.worked("node-1"); got != oldPrimary {
			t.Errorf("%s: want the old primary to get %q; got %q", action, oldPrimary, got)
		}
		if n := w.nodes["node-1"]; oldPrimary == "" && (n.State != record.NodeSkipped || n.History[len(n.History)-1].Cause.Code != record.CauseRoleChanged) {
			t.Errorf("want the old primary SKIPPED for its role; got %+v", n.History)
		}
	}
}

func TestANodeThatHasBegunKeepsItsStageInARetry(t *testing.T) {
	w := replicated(t, 3, strings.Replace(byRole, "ACTION", "wipe", 1))
	w.admit()
	w.fails("a")
	w.ended(record.RunFailed)
	w.becomes("node-2", record.RolePrimary)
	w.becomes("node-3", record.RolePrimary)
	w.retry()
	w.admit()
	if w.work(); !strings.HasPrefix(w.worked("node-2"), "replicas/a replicas/a") || strings.Contains(w.worked("node-3"), "replicas") {
		t.Errorf("want the stage for the node that had begun, and not for the other; got %q and %q", w.worked("node-2"), w.worked("node-3"))
	}
}

func TestARestoredRunPausesAndOwesItsMaintenance(t *testing.T) {
	for _, queued := range []bool{true, false} {
		w := newWorld(t, 1, inMaintenance+twoSteps(""))
		if w.setPaused(false); !queued {
			w.admit()
			w.does("enter a")
		}
		w.restored = true
		w.crash()
		w.restored = false
		w.setPaused(true)
		w.admit()
		if w.work(); w.run.State != record.RunPaused || w.run.Error.Code != record.CodeRestored || w.run.Maintenance.State != record.MaintenanceLeftOn {
			t.Fatalf("want the run PAUSED and LEFT_ON; got %s, %+v, %+v", w.run.State, w.run.Error, w.run.Maintenance)
		}
		w.apply(command(record.VerbResume))
		if w.work(); w.run.State != record.RunDone || w.paused {
			t.Errorf("want the run DONE, and maintenance off; got %s, on: %t", w.run.State, w.paused)
		}
	}
}

func TestAResultFromBeforeARestorePausesTheRunAndFailsNoNode(t *testing.T) {
	w := replicated(t, 2, "  stages: [{name: s, steps: [{name: a, action: x/a, wait_for: restart}]}]\n")
	w.admit()
	for range 2 {
		node := w.does("a")
		in := policy.Ended{Node: node, ActionID: w.orders[node].Action.ID, State: record.ActionDone, Replayed: true}
		delete(w.orders, node)
		if w.apply(in); node == "node-1" {
			w.ended(record.RunPaused)
			w.apply(command(record.VerbResume))
		}
	}
	w.work()
	w.ended(record.RunDone)
}
