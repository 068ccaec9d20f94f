package policy_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// writing returns a queued run of builtin.restart, whose primary reports on its writes.
func writing(t *testing.T, report *record.WritesReport, params ...string) *builtinWorld {
	w := copyOf(t, "restart", params...)
	for name := range w.known {
		w.set(name, func(n *record.Node) { n.Kinds = append(slices.Clone(n.Kinds), record.FeaturePostpone) })
	}
	w.reportsWrites("node-1", report)
	return w
}

func (w *builtinWorld) waitsForWrites() {
	w.t.Helper()
	w.moveUntil(func() bool { return w.run.Waiting != nil && w.run.Waiting.Data["code"] == record.CauseWritesDown })
}

func TestARunThatLeavesWritesDownIsNotDone(t *testing.T) {
	w := writing(t, writesUp)
	w.after("node-1/restart")
	w.reportsWrites("node-1", writesDown)
	w.moveUntil(func() bool { return w.run.State.Final() })
	w.ended(record.RunFailed)
	if got := text.ForRun(w.run).Error; got.Code != record.CodeFinalCheck || !strings.Contains(got.Message, writesDown.Cause) {
		t.Fatalf("want the final check to name the cause; got %+v", got)
	}
	w.reportsWrites("node-1", writesUp)
	w.retry()
	w.endsAs(record.RunDone, "the primary is node-2")
}

func TestWritesThatAreUnknownOrWereNeverUpFailNothing(t *testing.T) {
	for name, c := range map[string]struct{ before, after *record.WritesReport }{
		"down from the start": {writesDown, writesDown}, "unknown at the start": {nil, writesDown}, "unknown at the end": {writesUp, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := writing(t, c.before)
			w.after("node-2/restart")
			w.reportsWrites("node-1", c.after)
			w.endsAs(record.RunDone, "the primary is node-2")
		})
	}
}

func TestNoFurtherNodeStopsDuringAnAlarm(t *testing.T) {
	w := writing(t, writesUp)
	w.after("node-2/restart")
	w.reportsWrites("node-1", writesDown)
	w.waitsForWrites()
	w.crash()
	w.apply(override(record.RuleLimit, record.RuleUnsafeToStop))
	w.watch(10 * time.Minute)
	w.wantDone("node-2/restart")
	if got := text.ForRun(w.run).Waiting.Message; len(w.orders) > 0 || !strings.Contains(got, "cancel this run and start a new one") {
		t.Fatalf("want no action, and the way on; got %v and %q", w.orders, got)
	}
	w.reportsWrites("node-1", writesUp)
	w.endsAs(record.RunDone, "the primary is node-2")
}

func TestAnAlarmBlocksTheStopInAnOpenBatch(t *testing.T) {
	w := writing(t, writesUp)
	w.moveUntil(func() bool { return w.orders["node-1"].Action.Kind == record.ActionHandOver })
	w.reportsWrites("node-1", writesDown)
	w.watch(20 * time.Second)
	w.waitsForWrites()
	w.wantDone("node-2/restart node-3/restart node-1/hand_over")
	w.reportsWrites("node-2", writesUp)
	w.endsAs(record.RunDone, "the primary is node-2")
}

func TestANodeThatIsDownIsStartedDuringAnAlarm(t *testing.T) {
	w := writing(t, writesUp)
	w.after("node-2/restart")
	w.reportsWrites("node-1", writesDown)
	w.waitsForWrites()
	w.set("node-3", func(n *record.Node) { n.Status = record.StatusUnavailable })
	w.members(true)
	w.after("node-3/restart")
}

func TestAnnouncedDowntimeCountsOnceItsNodeIsBack(t *testing.T) {
	w := writing(t, writesUp, "primary_first")
	w.set("node-1", func(n *record.Node) { n.Upkeep.Caveats = []record.Caveat{{Code: record.CodeDowntime}} })
	w.moveUntil(func() bool { return len(w.orders) > 0 })
	w.reportsWrites("node-1", writesDown)
	w.watch(time.Minute)
	w.wantWrites(record.WritesDown, 0)
	w.after("node-1/restart")
	w.watch(10 * time.Second)
	w.wantWrites(record.WritesDown, 0)
	w.waitsForWrites()
	w.wantDone("node-1/restart")
}

func TestTheDowntimeOfAHoldDoesNotFailTheFinalCheck(t *testing.T) {
	w := writing(t, writesUp, "only_needed")
	w.set("node-2", needsRestart)
	w.set("node-1", func(n *record.Node) { n.Upkeep.Caveats = []record.Caveat{{Code: record.CodeDowntime}} })
	w.after("node-2/restart")
	w.apply(policy.Holds{{RunID: "hold", Node: "node-1"}})
	w.reportsWrites("node-1", writesDown)
	w.endsAs(record.RunDone, onlySecond)
}
