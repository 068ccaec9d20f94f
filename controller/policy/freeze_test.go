package policy_test

import (
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/record"
)

// freeze creates or replaces a freeze of the cluster. Both times are relative to now.
func (w *world) freeze(name string, from, until time.Duration) {
	w.t.Helper()
	begins, ends := w.now.Add(from), w.now.Add(until)
	w.frozen = append(w.without(name), record.Freeze{Name: name, CreatedTS: w.now,
		Spec: record.FreezeSpec{Clusters: []string{"c"}, From: &begins, To: &ends, Reason: "peak sales"}})
	w.apply(policy.Freezes(w.freezes()))
}

// thaw deletes a freeze.
func (w *world) thaw(name string) {
	w.t.Helper()
	w.frozen = w.without(name)
	w.apply(policy.Freezes(w.freezes()))
}

func (w *world) without(name string) []record.Freeze {
	return slices.DeleteFunc(slices.Clone(w.frozen), func(f record.Freeze) bool { return f.Name == name })
}

func (w *world) freezes() choose.Freezes {
	all := choose.Freezes{}
	for _, f := range w.frozen {
		all = append(all, choose.NewFreeze(f))
	}
	return all
}

// checkFreeze checks that no run begins and no batch opens in a frozen cluster.
func (w *world) checkFreeze(e record.Event) {
	w.t.Helper()
	opens := e.Type == record.EventBatchStarted && !w.afterOutcome(e) && !w.goesOnTogether(e)
	if !opens && e.Type != record.EventRunStarted || w.run.OverrideFreeze {
		return
	}
	for _, f := range w.frozen {
		if !w.now.Before(*f.Spec.From) && w.now.Before(*f.Spec.To) {
			w.t.Fatalf("%s at %s, during a freeze from %s until %s\n%s", e.Type, w.now, f.Spec.From, f.Spec.To, w.story())
		}
	}
}

func (w *world) waitsFor(reason record.WaitReason, until time.Duration) {
	w.t.Helper()
	wait := w.run.Waiting
	if wait == nil || wait.For != reason || wait.Until == nil || !wait.Until.Equal(w.now.Add(until)) {
		w.t.Fatalf("it is %s and waits for %+v, not for %s until in %s\n%s", w.run.State, wait, reason, until, w.story())
	}
}

const longSteps = "  stages: [{name: s, health: none, steps: [{name: t, action: x/t, timeout: 30h}]}]\n"

func TestAFreezeStopsTheNextBatchAndWhatIsInFlightEnds(t *testing.T) {
	w := newWorld(t, 4, longSteps)
	w.admit()
	w.freeze("sales", 0, 3*time.Hour)
	if len(w.orders) != 1 || w.run.Waiting != nil {
		t.Fatalf("orders %v, waits for %+v", w.orders, w.run.Waiting)
	}
	w.end("node-1", record.ActionDone, "")
	w.want("node-1", record.NodeDone)
	w.waitsFor(record.WaitFreeze, 3*time.Hour)
	if data := w.run.Waiting.Data; len(w.orders) > 0 || data["freeze"] != "sales" || data["why"] != "peak sales" {
		t.Fatalf("orders %v, %v", w.orders, data)
	}
	w.crash()
	w.freeze("sales", 0, time.Hour) // replaces the freeze
	w.waitsFor(record.WaitFreeze, time.Hour)
	w.pass(time.Hour)
	if len(w.orders) != 1 || w.run.Waiting != nil {
		t.Fatalf("orders %v, waits for %+v", w.orders, w.run.Waiting)
	}
	w.freeze("later", time.Hour, 2*time.Hour)
	w.pass(90 * time.Minute) // the freeze begins without an input
	w.end("node-2", record.ActionDone, "")
	w.waitsFor(record.WaitFreeze, 30*time.Minute)
	w.thaw("later")
	if len(w.orders) != 1 || w.run.Waiting != nil {
		t.Fatalf("orders %v, waits for %+v", w.orders, w.run.Waiting)
	}
	w.work()
	w.ended(record.RunDone)
}

func TestAQueuedRunGivesItsPlaceUpWhileTheClusterIsFrozen(t *testing.T) {
	w := newWorld(t, 2, longSteps)
	w.freeze("sales", time.Hour, 3*time.Hour)
	w.apply(policy.Queue{Behind: "run-0"})
	if w.run.Waiting.For != record.WaitQueue || !w.queued {
		t.Fatalf("waits for %+v, queued %t", w.run.Waiting, w.queued)
	}
	w.pass(time.Hour)
	w.waitsFor(record.WaitFreeze, 2*time.Hour)
	w.apply(policy.Admit{}) // the Admit was already in flight
	w.crash()
	w.waitsFor(record.WaitFreeze, 2*time.Hour)
	if w.queued || w.run.State != record.RunPending {
		t.Fatalf("it is %s, queued %t", w.run.State, w.queued)
	}
	w.pass(2 * time.Hour)
	if !w.queued || w.run.Waiting != nil {
		t.Fatalf("waits for %+v, queued %t", w.run.Waiting, w.queued)
	}
	w.admit()
	w.work()
	w.ended(record.RunDone)
}

func TestARunThatOverridesFreezesIsNotHeld(t *testing.T) {
	w := newWorld(t, 2, longSteps)
	w.run.OverrideFreeze = true
	w.load(false)
	w.freeze("sales", 0, time.Hour)
	w.admit()
	if len(w.orders) != 1 {
		t.Fatalf("orders %v, waits for %+v", w.orders, w.run.Waiting)
	}
	w.work()
	w.ended(record.RunDone)
}

func TestARollbackIsNotStoppedByAFreeze(t *testing.T) {
	w := newWorld(t, 2, `  stages:
    - name: s
      health: none
      on_failure: rollback
      steps: [{name: t, action: x/t, timeout: 30h}]
      rollback: [{name: u, action: x/u, timeout: 30h}]
    - {name: z, always: true, health: none, steps: [{name: c, action: x/c, timeout: 30h}]}
`)
	w.admit()
	w.end("node-1", record.ActionDone, "")
	w.freeze("sales", 0, 100*time.Hour)
	w.end("node-2", record.ActionFailed, record.CodeExit)
	w.work()
	w.ended(record.RunFailed)
	w.want("node-1", record.NodeRolledBack)
}

func TestTheTimeOfARunDoesNotPassInAFreeze(t *testing.T) {
	w := newWorld(t, 2, "  timeout: 2h\n"+longSteps)
	w.admit()
	w.pass(time.Hour)
	w.freeze("sales", 0, 10*time.Hour)
	w.end("node-1", record.ActionDone, "")
	w.pass(10 * time.Hour)
	w.pass(50 * time.Minute)
	if w.run.State != record.RunRunning || len(w.orders) != 1 {
		t.Fatalf("it is %s: %+v", w.run.State, w.run.Error)
	}
	w.pass(time.Hour)
	if w.run.Error == nil || w.run.Error.Code != record.CodeRunTimeout {
		t.Fatalf("it is %s: %+v", w.run.State, w.run.Error)
	}
}

func TestTheWindowsOfAPlaybookHoldAfterAFreeze(t *testing.T) {
	w := newWorld(t, 1, "  windows: [{cron: '0 3 * * *', for: 1h}]\n"+longSteps)
	w.admit()
	w.waitsFor(record.WaitWindow, 3*time.Hour)
	w.freeze("sales", time.Hour, 2*time.Hour)
	w.waitsFor(record.WaitWindow, 3*time.Hour)
	w.pass(time.Hour)
	w.waitsFor(record.WaitFreeze, time.Hour)
	w.pass(time.Hour)
	w.waitsFor(record.WaitWindow, time.Hour)
	w.pass(time.Hour)
	if len(w.orders) != 1 {
		t.Fatalf("waits for %+v", w.run.Waiting)
	}
}
