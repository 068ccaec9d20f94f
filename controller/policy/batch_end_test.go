package policy_test

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/replicante-io/playbooks/record"
)

// Each batch has exactly one end event. The event has a state, and comes before the end event of the stage.
func TestEveryBatchThatIsOpenedIsFinished(t *testing.T) {
	judge(t, batchHistory)
}

func batchHistory(t *rapid.T) {
	w := newWorld(t, someNodes(t), drawSpec(t, anySpec))
	for name := range w.known {
		w.known[name] = healthy(w, name)
	}
	w.members(true)
	w.admit()
	for range rapid.IntRange(0, 20).Draw(t, "happenings") {
		happen(t, w)
	}
	open := map[string]bool{}
	for _, e := range w.events {
		key := fmt.Sprint(e.Stage, e.Data["pass"], e.Data["pass_number"], e.Data["group"], e.Data["batch"])
		switch e.Type {
		case record.EventBatchStarted:
			open[key] = true
		case record.EventBatchFinished:
			state := record.StageState(fmt.Sprint(e.Data["state"]))
			if !open[key] || state != record.StageDone && state != record.StageFailed && state != record.StageCancelled {
				t.Fatalf("event %d ends a batch %s, open: %t\n%s", e.Seq, state, open[key], w.story())
			}
			delete(open, key)
		case record.EventStageFinished, record.EventRunFinished:
			if len(open) > 0 {
				t.Fatalf("event %d, %s, comes while batches are open: %v\n%s", e.Seq, e.Type, open, w.story())
			}
		}
	}
}

// The batch also fails if the node failed under a previous leader.
func TestABatchHasFailedWhereANodeOfItHas(t *testing.T) {
	w := newWorld(t, 4, `  stages: [{name: s, batch: 2, max_failures: 2, health: none, steps: [{name: act, action: x/act}]}]
`)
	for name := range w.known {
		w.known[name] = healthy(w, name)
	}
	w.members(true)
	w.admit()
	w.end("node-1", record.ActionFailed, "exit")
	w.crash()
	for _, name := range []string{"node-2", "node-3", "node-4"} {
		w.end(name, record.ActionDone, "")
	}
	var states []any
	for _, e := range w.events {
		if e.Type == record.EventBatchFinished {
			states = append(states, e.Data["state"])
		}
	}
	if got := fmt.Sprint(states); got != "[FAILED DONE]" {
		t.Errorf("the batches ended %s\n%s", got, w.story())
	}
}
