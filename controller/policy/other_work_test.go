package policy_test

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

func TestANodeThatABackupMakesUnhealthyIsAwaitedAsOtherWork(t *testing.T) {
	w := newWorld(t, 3, `  stages:
    - {name: s, targets: 'node.id == "node-1"', steps: [{name: restart, action: restart}], health: {}}
`)
	locked := healthy(w, "node-2")
	locked.Status, locked.Upkeep = record.StatusUnhealthy, new(record.Upkeep)
	backsUp(locked.Upkeep)
	w.known["node-2"] = locked
	w.members(true)
	w.admit()
	w.does("-")
	w.pass(2 * time.Hour)
	w.does("-")
	if !w.run.Waiting.OtherWorkOverdue() {
		t.Fatalf("want an overdue wait for other work; got %+v\n%s", w.run.Waiting, w.story())
	}
	w.apply(override(record.RuleOtherWork))
	w.does("-")
	if rule, _ := w.run.HeldBy(); rule != record.RuleLimit {
		t.Errorf("want the limit to hold the run after the override; got %+v", w.run.Waiting)
	}
}
