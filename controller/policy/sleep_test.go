package policy_test

import (
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// sleeping returns a world whose only node has just begun to sleep for an hour, between two actions.
func sleeping(t *testing.T, spec string) *world {
	w := newWorld(t, 1, spec+`  stages:
    - {name: a, health: none, steps: [{name: drain, action: x/drain}, {name: rest, sleep: 1h}, {name: undrain, action: x/undrain, always: true}]}
`)
	w.admit()
	w.observe()
	w.end("node-1", record.ActionDone, "")
	if wait := w.run.Waiting; wait == nil || wait.For != record.WaitSleep || !wait.Until.Equal(w.now.Add(time.Hour)) || len(w.asked) > 0 {
		t.Fatalf("want a sleep of an hour that asks no agent; got %+v, asked %v", wait, w.asked)
	}
	return w
}

func TestASleepEndsOnTimeWhoeverLeadsAndThroughAPause(t *testing.T) {
	w := sleeping(t, "")
	w.pass(10 * time.Minute)
	w.apply(command(record.VerbPause))
	w.ended(record.RunPaused)
	w.pass(10 * time.Minute)
	w.apply(command(record.VerbResume))
	w.now = w.now.Add(40*time.Minute - time.Second) // there is no leader during this time
	w.crash()
	w.wantSent("drain")
	w.pass(time.Second)
	w.wantSent("drain", "undrain")
}

func TestACancelEndsASleepAtOnce(t *testing.T) {
	w := sleeping(t, "")
	w.apply(command(record.VerbCancel))
	w.wantSent("drain", "undrain")
	w.end("node-1", record.ActionDone, "")
	w.ended(record.RunCancelled)
}

func TestASleepCountsAgainstTheTimeoutOfItsRun(t *testing.T) {
	w := sleeping(t, "  timeout: 30m\n")
	w.pass(2 * time.Hour)
	w.ended(record.RunPaused)
	w.wantSent("drain")
	w.apply(command(record.VerbResume))
	w.wantSent("drain", "undrain")
}

func TestAStageThatOnlySleepsTakesNoNodeOut(t *testing.T) {
	w := newWorld(t, 3, "  stages: [{name: soak, batch: '100%', steps: [{name: rest, sleep: 24h}]}]\n")
	w.shards(2, "a", "a", "a")
	w.cluster = clusterDocument(t, "max_unavailable: 1")
	w.load(false)
	if plan := w.planned(); len(plan.Stages[0].Batches) != 1 || plan.Stages[0].Steps[0].Sleep != "24h0m0s" || plan.Error != nil {
		t.Errorf("want a plan with one batch that sleeps; got %+v", plan)
	}
	w.checks = basicChecks // the limit checks count every batch with a health check as out of service
	w.admit()
	w.watchFor(24*time.Hour - time.Minute)
	if counts := w.run.Counts; counts[record.NodeRunning] != 3 {
		t.Fatalf("want all nodes to sleep together; got %v, waiting %+v", counts, w.run.Waiting)
	}
	w.work()
	w.ended(record.RunDone)
}

func TestANodeThatBecomesThePrimaryWhileItSleepsHandsOverFirst(t *testing.T) {
	w := newWorld(t, 1, `  stages:
    - {name: a, steps: [{name: hand_over, action: x/h, when: 'node.role == "PRIMARY"'}, {name: rest, sleep: 1m}, {name: restart, action: x/restart}]}
`)
	for _, role := range []string{"SECONDARY", "PRIMARY"} {
		n := w.known["node-1"]
		n.Role = role
		w.known["node-1"] = n
		w.members(true)
		w.admit()
		w.watchFor(50 * time.Second)
	}
	if !slices.Equal(acting(w), []string{"node-1"}) {
		t.Fatalf("want an action; waiting %+v", w.run.Waiting)
	}
	w.wantSent("hand_over")
}
