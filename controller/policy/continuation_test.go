package policy_test

import (
	"encoding/json"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/replicante-io/playbooks/controller/preview"
	"github.com/replicante-io/playbooks/record"
)

// continued returns the plan for the rest of the run, and checks that planning does not change the records.
func (w *world) continued() record.Plan {
	w.t.Helper()
	p := preview.Progress{Run: w.run, Spec: w.spec, Now: w.now}
	for _, name := range sorted(w.nodes) {
		p.Nodes = append(p.Nodes, w.nodes[name])
	}
	records := func() string {
		text, _ := json.Marshal([]any{p.Run, p.Nodes})
		return string(text)
	}
	before := records()
	known := slices.SortedFunc(maps.Values(w.known), func(a, b record.Node) int { return record.CompareIDs(a.NodeID, b.NodeID) })
	s, err := preview.Continue(p, w.cluster, known, 30*time.Second)
	if err != nil {
		w.t.Fatalf("continue: %v", err)
	}
	for s.Step() {
	}
	plan := s.Plan(nil)
	if after := records(); after != before {
		w.t.Fatalf("the plan has changed the records:\n%s", cmp.Diff(before, after))
	}
	return plan
}

// checkContinued compares each plan with the batches that the run took afterwards. Each plan is keyed by the number of batches that
// had opened when it was made.
func (w *world) checkContinued(plans map[int]record.Plan) {
	w.t.Helper()
	taken := w.takenBatches()
	for before, plan := range plans {
		if diff := cmp.Diff(append([]string{}, taken[before:]...), append([]string{}, plannedBatches(plan)...)); diff != "" {
			w.t.Fatalf("after %d batches, the plan differs from the rest of the run (-run +plan):\n%s\n%s", before, diff, w.story())
		}
	}
}

func TestTheRestOfAnyRunCanBePlannedAtAnyMoment(t *testing.T) {
	judge(t, func(t *rapid.T) {
		wideHistoryWith(t, func(w *wideWorld) {
			if w.run.State.Final() || w.large || !w.chance(8) {
				return
			}
			for _, st := range w.continued().Stages {
				for _, rec := range w.run.Stages {
					if rec.Name == st.Name && rec.Pass == st.Pass && rec.PassNumber == st.PassNumber && rec.EndTS != nil {
						t.Fatalf("stage %s has ended, and is in the plan\n%s", st.Name, w.story())
					}
				}
			}
		})
	})
}

func TestThePlanOfNewcomersLeavesOutAStageThatPicksByResults(t *testing.T) {
	w := newWorld(t, 1, `  stages:
    - {name: a, health: none, steps: [{name: one, action: x}]}
    - {name: b, health: none, pick: 1, targets: 'node.id in results.a.one', steps: [{name: one, action: x}]}
`)
	w.admit()
	w.known["node-2"] = w.alive("node-2")
	w.members(true)
	for w.run.Pass != record.PassNewcomers && w.step() {
	}
	if stages := w.continued().Stages; len(stages) != 1 || stages[0].Name != "a" {
		t.Errorf("want only stage a; got %+v", stages)
	}
}
