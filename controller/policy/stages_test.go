package policy_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/replicante-io/playbooks/record"
)

// checkStageCounts checks a stage's counts against the node records. If the stage targets all nodes, a node has no entry until
// something happens to it.
func (w *world) checkStageCounts(st record.RunStage, entries map[record.NodeState]int) {
	w.t.Helper()
	if st.StartTS == nil {
		return
	}
	want, left := map[record.NodeState]int{}, st.Total
	for state, n := range entries {
		want[state] = n
		left -= n
	}
	if left > 0 {
		untouched := record.NodePending
		if st.EndTS != nil {
			untouched = record.NodeNotReached
		}
		want[untouched] += left
	}
	if !maps.Equal(want, st.Counts) || left < 0 {
		w.t.Fatalf("stage %s (%s %d, %s) is for %d nodes and does not count what their records say (-records +stage):\n%s\n%s",
			st.Name, st.Pass, st.PassNumber, st.State, st.Total, cmp.Diff(want, st.Counts), w.story())
	}
}

// checkThrough checks that no node misses a stage that targets all nodes, and that a DONE node went through all such stages.
func (w *world) checkThrough(n record.RunNode) {
	w.t.Helper()
	last := n.History[len(n.History)-1].Cause
	leftOut := n.State == record.NodeSkipped && last != nil && (last.Code == record.CauseNoStage || last.Code == record.CauseNotPicked)
	if n.State != record.NodeDone && !leftOut || w.resolved {
		return
	}
	for _, spec := range w.spec.Stages {
		if spec.Always || spec.Targets != nil || spec.Pick != nil {
			continue
		}
		if !slices.ContainsFunc(n.Stages, func(e record.NodeStage) bool {
			return e.Name == spec.Name && e.State == record.NodeStageDone && e.Pass != record.PassRollback
		}) {
			w.t.Fatalf("%s is %s without stage %s: %+v\n%s", n.Node, n.State, spec.Name, n.Stages, w.story())
		}
	}
}

func TestANodeThatAppearsDuringTheCleanupIsSaidToHaveComeTooLate(t *testing.T) {
	w := newWorld(t, 1, `  stages:
    - {name: a, health: none, steps: [{name: one, action: x}]}
    - {name: z, always: true, health: none, steps: [{name: one, action: x}]}
`)
	w.admit()
	w.end("node-1", record.ActionDone, "")
	w.known["node-2"] = w.alive("node-2")
	w.members(true)
	w.work()
	w.ended(record.RunDone)
	w.want("node-2", record.NodeSkipped)
	history := w.nodes["node-2"].History
	if cause := history[len(history)-1].Cause; cause.Code != record.CauseJoined || cause.Data["policy"] != "cleanup" {
		t.Errorf("want a node that joined during the cleanup; got %+v", cause)
	}
}
