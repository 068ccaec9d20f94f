package render

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestAPickPromisesNoReplacementIfAFailureEndsTheRun(t *testing.T) {
	if line := pickLine(&record.PlanStage{Pick: &record.PlanPick{Count: 1}, OnFailure: "abort"}); strings.Contains(line, "takes its place") {
		t.Error(line)
	}
}

func TestOnlyAWidePlanShowsWhatIsFolded(t *testing.T) {
	plan := &record.Plan{Summary: &record.PlanSummary{Folded: []record.Explanation{{Headline: "writes are down"}}}}
	for _, wide := range []bool{false, true} {
		if got := strings.Join(Plan(plan, 80, wide), "\n"); strings.Contains(got, "writes are down") != wide {
			t.Errorf("wide is %v; got %s", wide, got)
		}
	}
}

func TestAPlanSaysWhatHappensToAPrimary(t *testing.T) {
	failover := &record.Wait{Data: record.Document{"code": string(record.CauseFailover)}}
	for want, c := range map[string]struct {
		node record.PlanNode
		wait *record.Wait
	}{
		"db (hands over first)":           {node: record.PlanNode{Role: record.RolePrimary}},
		"db (stops without a hand-over)":  {node: record.PlanNode{Role: record.RolePrimary, InPlace: true}},
		"db (is down; the run starts it)": {node: record.PlanNode{Down: true}},
		"db (is down)":                    {node: record.PlanNode{Down: true}, wait: failover},
	} {
		c.node.Node, c.node.Steps = "db", []record.PlanNodeStep{{Step: "restart"}}
		stage := &record.PlanStage{Steps: []record.PlanStep{{Name: "restart", Action: record.ActionRestart, Effect: record.EffectRestart}}}
		if got := batchNames(&record.Plan{WouldWait: c.wait}, stage, &record.PlanBatch{Nodes: []record.PlanNode{c.node}}); got[0] != want {
			t.Errorf("want %q; got %q", want, got)
		}
	}
}
