package text

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestAPlanSaysWhatClientsWillNotice(t *testing.T) {
	steps := []record.PlanStep{{Name: "hand_over", Action: record.ActionHandOver}, {Name: "restart", Action: record.ActionRestart, Effect: record.EffectRestart}}
	node := func(name, role string, handsOver, restarts bool) record.PlanNode {
		return record.PlanNode{Node: name, Role: role, Steps: []record.PlanNodeStep{{Step: "hand_over", Skipped: !handsOver}, {Step: "restart", Skipped: !restarts}}}
	}
	plan := func(steps []record.PlanStep, nodes ...record.PlanNode) *record.Plan {
		return &record.Plan{Stages: []record.PlanStage{{Steps: steps, Batches: []record.PlanBatch{{Nodes: nodes}}}}}
	}
	alone := plan(steps, node("a", "PRIMARY", true, true))
	alone.Warnings = []record.Error{{Code: record.CodeDowntime}}
	staying := node("a", "PRIMARY", true, true)
	staying.InPlace = true
	for name, c := range map[string]struct {
		plan         *record.Plan
		want, absent string
	}{
		"a hand-over":          {plan(steps, node("a", "PRIMARY", true, true)), "the primary changes", "fail"},
		"a switchover":         {plan(steps[:1], node("a", "PRIMARY", true, false)), "Writes pause", "Connections"},
		"in place":             {plan(steps, node("a", "PRIMARY", false, true)), "Writes to a fail", "pause"},
		"nothing to hand over": {plan(steps, staying), "Writes to a fail", "primary changes"},
		"downtime":             {alone, "Some requests will fail", "briefly"},
		"one node":             {plan(steps, node("a", "", false, true)), "Connections to a are closed.", "at a time"},
		"a batch":              {plan(steps, node("a", "", false, true), node("b", "", false, true)), "2 nodes are closed, up to 2 at a time", "Writes"},
		"a possible stop":      {plan(steps, node("a", "", false, false)), "only if that turns out to be needed", "No planned step"},
		"a user's command":     {plan([]record.PlanStep{{Name: "x", Action: "example.com/x"}}), "does not know", "No planned step"},
		"nothing to do":        {plan(steps), "No planned step", "Connections"},
	} {
		if got := strings.Join(forClients(c.plan), " "); !strings.Contains(got, c.want) || strings.Contains(got, c.absent) {
			t.Errorf("%s: want %q without %q; got %q", name, c.want, c.absent, got)
		}
	}
}
