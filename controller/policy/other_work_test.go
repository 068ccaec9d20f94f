package policy_test

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

func TestANodeThatABackupMakesUnhealthyIsAwaitedAsOtherWork(t *testing.T) {
	w := newWorld(t, 3, today+`  stages:
    - {name: s, targets: 'node.id == "node-1"', steps: [{name: restart, action: restart}], health: {}}
`)
	locked := healthy(w, "node-2")
	locked.Status, locked.Upkeep = record.StatusUnhealthy, new(record.Upkeep)
	backsUp(locked.Upkeep)
	w.known["node-2"] = locked
	w.members(true)
	w.admit()
	w.pass(2 * time.Hour)
	if !w.run.Waiting.OtherWorkOverdue() {
		t.Fatalf("want an overdue wait for other work; got %+v", w.run.Waiting)
	}
	w.apply(override(record.RuleOtherWork))
	w.pass(time.Minute)
	w.heldBy(record.CauseMaxUnavailable)
}
