package policy_test

import (
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

const (
	allUp       = `guard: {check: 'nodes.all(n, n.status == "HEALTHY")', timeout: 10m}`
	atTenPM     = `windows: [{cron: "0 22 * * *", for: 1h}]`
	checkedStep = "health: {settle: 0s}, steps: [{name: t, action: x/t}]"
)

func clusterDocument(t tb, keys string) *playbook.Cluster {
	t.Helper()
	documents, err := playbook.ParseDocuments("c.yaml", []byte("apiVersion: replicante.io/v1\nkind: Cluster\nmetadata: {name: c}\nspec: {"+keys+"}\n"))
	if err != nil {
		t.Fatalf("parse: %v", err)
	}
	return documents.Clusters[0]
}

// describe gives the cluster a document with these keys.
func (w *world) describe(keys string) {
	w.t.Helper()
	w.cluster = clusterDocument(w.t, keys)
	w.apply(policy.Cluster{Cluster: w.cluster})
}

// checkClusterWindows checks that no batch with a health check opens outside the windows of the cluster, unless it only sleeps.
func (w *world) checkClusterWindows(commit record.Commit) {
	if w.cluster == nil || len(w.cluster.Windows) == 0 || commit.Run.OverrideLimit || w.cluster.Windows.Open(w.now) {
		return
	}
	for _, e := range commit.Events {
		if e.Type != record.EventBatchStarted || e.Data["pass"] == string(record.PassRollback) {
			continue
		}
		if stage := w.stageSpec(e.Stage); stage.Health != nil && !stage.Always && !stage.OnlySleeps() && len(w.spec.TogetherWith(e.Stage)) == 0 {
			w.t.Fatalf("a batch opens at %s, outside the windows of the cluster\n%s", w.now, w.story())
		}
	}
}

func (w *world) heldByCluster(reason record.WaitReason) {
	w.t.Helper()
	if wait := w.run.Waiting; len(w.orders) > 0 || wait == nil || wait.For != reason || wait.Data["cluster_rule"] != true || w.run.HeldByLimit() == nil {
		w.t.Fatalf("orders %v, waits for %+v\n%s", w.orders, wait, w.story())
	}
}

// heldWorlds calls test() once for each cluster rule. In each call, the rule blocks the run's first batch. With `max_failures`,
// the default limit leaves room for a batch beside node-3, which is down.
func heldWorlds(t *testing.T, test func(w *world, keys string)) {
	for keys, reason := range map[string]record.WaitReason{atTenPM: record.WaitWindow, allUp: record.WaitGuard, "max_unavailable: 1": record.WaitNode} {
		t.Run(string(reason), func(t *testing.T) {
			w := newWorld(t, 3, `  stages: [{name: s, max_failures: 1, targets: 'node.id != "node-3"', `+checkedStep+"}]\n")
			w.status("node-3", record.StatusUnavailable)
			w.describe(keys)
			w.admit()
			w.observe()
			w.heldByCluster(reason)
			test(w, keys)
		})
	}
}

func overriding(verb record.Verb) policy.Command {
	c := command(verb)
	c.OverrideLimit, c.Reason = true, "urgent"
	return c
}

func TestARunGoesOnOnceTheRuleOfItsClusterIsGone(t *testing.T) {
	for name, lift := range map[string]func(*world){
		"changed":    func(w *world) { w.describe("max_unavailable: 2") },
		"deleted":    func(w *world) { w.cluster = nil; w.apply(policy.Cluster{}) },
		"takeover":   func(w *world) { w.cluster = nil; w.crash() },
		"overridden": func(w *world) { w.apply(overriding(record.VerbResume)) },
	} {
		t.Run(name, func(t *testing.T) {
			heldWorlds(t, func(w *world, _ string) {
				lift(w)
				if w.observe(); len(w.orders) != 1 || w.run.Waiting != nil {
					w.t.Fatalf("orders %v, waits for %+v", w.orders, w.run.Waiting)
				}
				w.work()
				w.ended(record.RunDone)
			})
		})
	}
}

func TestTheSameDocumentAgainChangesNothing(t *testing.T) {
	heldWorlds(t, func(w *world, keys string) {
		rev, asked := w.run.Rev, w.requests()
		if w.describe(keys); w.run.Rev != rev || !slices.EqualFunc(asked, w.requests(), func(a, b policy.FactRequest) bool { return a.ID == b.ID }) {
			w.t.Fatalf("revision %d after %d, asks %v after %v", w.run.Rev, rev, w.requests(), asked)
		}
	})
}

func TestARetryOverridesTheRuleOfTheClusterThatHasEndedTheRun(t *testing.T) {
	heldWorlds(t, func(w *world, keys string) {
		if keys == atTenPM { // a window has no timeout
			w.apply(command(record.VerbCancel))
		} else if w.pass(2 * time.Hour); w.run.State != record.RunFailed || w.run.Error.Data["cluster_rule"] != true || w.run.HeldByLimit() == nil {
			w.t.Fatalf("%s: %+v", w.run.State, w.run.Error)
		}
		w.retried = true
		w.apply(overriding(record.VerbRetry))
		w.members(true)
		w.admit()
		w.work()
		w.ended(record.RunDone)
	})
}

func TestTheGuardOfAClusterDecidesWhatFollowsItsTimeout(t *testing.T) {
	w := newWorld(t, 2, "  stages: [{name: s, "+checkedStep+"}]\n")
	w.status("node-2", record.StatusUnhealthy)
	w.describe(allUp)
	w.admit()
	w.observe()
	w.describe(`guard: {check: 'nodes.all(n, n.status == "HEALTHY")', timeout: 20m, on_timeout: pause}`)
	w.observe()
	w.waitsFor(record.WaitGuard, 20*time.Minute)
	w.pass(21 * time.Minute)
	w.ended(record.RunPaused)
}

func TestTheWindowOfAClusterHoldsOnlyCheckedStagesAndTakesNoTime(t *testing.T) {
	w := newWorld(t, 1, `  timeout: 1h
  stages:
    - {name: backup, health: none, steps: [{name: t, action: x/t}]}
    - {name: restart, `+checkedStep+`}
    - {name: tidy, always: true, `+checkedStep+`}
`)
	w.describe(atTenPM)
	w.admit()
	w.end("node-1", record.ActionDone, "")
	w.heldByCluster(record.WaitWindow)
	w.waitsFor(record.WaitWindow, 22*time.Hour)
	w.pass(22 * time.Hour)
	w.observe()
	w.describe(`windows: [{cron: "0 3 * * *", for: 1h}]`) // the open batch ends, and the cleanup follows
	w.work()
	if w.ended(record.RunDone); w.now.Hour() != 22 {
		t.Fatalf("it has ended at %s", w.now)
	}
}

func TestMaintenanceExitsWhileARuleOfTheClusterHoldsTheRun(t *testing.T) {
	for _, keys := range []string{atTenPM, "guard: 'nodes.size() > 2'"} {
		w := maintained(t, 2, inMaintenance+"  stages: [{name: s, "+checkedStep+"}]\n")
		for w.nodes["node-1"].State != record.NodeRunning || !w.paused {
			w.step()
		}
		w.describe(keys)
		for range 20 {
			if len(w.orders)+len(w.asked) > 0 {
				w.step()
			}
		}
		if w.want("node-1", record.NodeDone); w.paused || w.run.HeldByLimit() == nil {
			t.Fatalf("%s: in maintenance: %t, waits for %+v\n%s", keys, w.paused, w.run.Waiting, w.story())
		}
		w.describe("")
		w.work()
		w.ended(record.RunDone)
	}
}

func TestTheLimitOfAClusterShapesTheBatchesOfThePlanAndOfTheRun(t *testing.T) {
	for keys, want := range map[string][]string{
		`batch: "100%", max_unavailable: "100%"`: {"s/: node-1 node-2", "s/: node-3 node-4"},
		`batch: "100%", max_unavailable: 1`:      {"s/: node-1", "s/: node-2", "s/: node-3", "s/: node-4"},
		`groups: {by: node.id, at_once: "100%"}`: {"s/node-1: node-1", "s/node-2: node-2", "s/node-3: node-3", "s/node-4: node-4"},
	} {
		w := newWorld(t, 4, "  stages: [{name: s, "+keys+", "+checkedStep+"}]\n")
		w.describe("max_unavailable: 2")
		plan := w.planned()
		for w.admit(); !w.run.State.Final() && w.step(); {
			if len(w.locked) > 2 {
				t.Fatalf("%s: %v are out", keys, w.locked)
			}
		}
		if w.ended(record.RunDone); plan.Error != nil || !slices.Equal(plannedBatches(plan), want) || !slices.Equal(w.takenBatches(), want) {
			t.Errorf("%s: planned %v (%v), taken %v", keys, plannedBatches(plan), plan.Error, w.takenBatches())
		}
	}
}
