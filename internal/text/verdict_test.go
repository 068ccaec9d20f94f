package text

import (
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

// restartOfOneNode returns the plan of a restart of db-1, in a cluster of three nodes.
func restartOfOneNode() record.Plan {
	return record.Plan{Cluster: "orders", Playbook: record.PlanPlaybook{Name: "builtin.restart"}, NodeCount: 3, Products: []string{"Redis 7.0"},
		Forecast: &record.Forecast{Nodes: 1},
		Stages: []record.PlanStage{{Name: "restart", Steps: []record.PlanStep{{Name: "restart", Action: record.ActionRestart, Effect: record.EffectRestart}},
			Batches: []record.PlanBatch{{Nodes: []record.PlanNode{{Node: "db-1", Steps: []record.PlanNodeStep{{Step: "restart"}}}}}}}}}
}

func conditionWith(code record.FindingCode, cause string, nodes ...string) *record.Condition {
	finding := record.ClusterFinding{Code: code, Severity: record.SeverityError, Nodes: nodes, Data: record.Document{"cause": cause}}
	return ForCondition(record.Condition{Findings: []record.ClusterFinding{finding}}, record.Now())
}

func TestTheWorstReasonDecidesTheVerdictAndTheOthersBecomeWarnings(t *testing.T) {
	badStart := &record.Error{Code: record.CodeBadStart, Data: record.Document{"node": "db-1"}}
	objections := []record.Error{{Code: record.CauseUnsafeToStop, Data: record.Document{"next": "db-2"}}}
	work := []record.Error{{Code: string(record.RuleOtherWork), Data: record.Document{"next": "db-1"}}}
	for name, c := range map[string]struct {
		change   func(p *record.Plan)
		want     string
		warnings int
	}{
		"nothing":                       {func(*record.Plan) {}, "ready", 0},
		"another run":                   {func(p *record.Plan) { p.Behind = "r" }, "would wait now", 0},
		"an approval":                   {func(p *record.Plan) { p.Approval = &record.PlanApproval{} }, "would wait now", 0},
		"a backup":                      {func(p *record.Plan) { p.OtherWork = work }, "would wait now", 0},
		"an overridden backup":          {func(p *record.Plan) { p.OtherWork, p.Overridden = work, []record.Rule{record.RuleOtherWork} }, "ready, with 1 warning", 1},
		"a freeze":                      {func(p *record.Plan) { p.Freeze = &record.PlanFreeze{Name: "f"} }, "refused", 0},
		"an overridden freeze":          {func(p *record.Plan) { p.Freeze = &record.PlanFreeze{Name: "f", Overridden: true} }, "ready, with 1 warning", 1},
		"a harm and another run":        {func(p *record.Plan) { p.Error, p.Behind = badStart, "r" }, "refused", 1},
		"a slow plan":                   {func(p *record.Plan) { p.Error = &record.Error{Code: record.CodePlanTime} }, "the plan is not complete", 0},
		"downtime":                      {func(p *record.Plan) { p.Warnings = []record.Error{{Code: record.CodeDowntime}} }, "ready, with 1 warning", 1},
		"a harm that was just repaired": {func(p *record.Plan) { p.Condition = conditionWith(record.FindingBadStart, "a typo", "db-1") }, "ready", 0},
		"an objection":                  {func(p *record.Plan) { p.Objections = objections }, "would wait now", 0},
		"an objection that the start of a dead node may end": {func(p *record.Plan) {
			p.Objections, p.Stages[0].Batches[0].Nodes[0].Down = objections, true
		}, "ready, with 1 warning; the run first starts what is down: db-1", 1},
		"a harm on another node": {func(p *record.Plan) { p.Condition = conditionWith(record.FindingBadStart, "a typo", "db-2") }, "ready, with 1 warning", 1},
		"a harm on a node that a user's command restarts": {func(p *record.Plan) {
			p.Condition = conditionWith(record.FindingBadStart, "a typo", "db-1")
			p.Stages[0].Steps[0].Action = "external.agent.replicante.io/restart"
		}, "ready, with 1 warning", 1},
		"a harm that the plan could not check": {func(p *record.Plan) {
			p.Condition = conditionWith(record.FindingBadStart, "a typo", "db-1")
			p.Forecast.NotChecked = []record.ForecastGap{{Why: "slow", SomeNodes: record.SomeNodes{Nodes: []string{"db-1"}, Count: 1}}}
		}, "ready, with 1 warning", 1},
	} {
		plan := restartOfOneNode()
		c.change(&plan)
		got := SummarizePlan(new(ForPlan(plan)))
		if got.Headline != "Restart of orders (Redis 7.0, 3 nodes): "+c.want || len(got.Warnings) != c.warnings || (len(got.Reasons) == 0) != (got.Verdict == record.VerdictReady) {
			t.Errorf("%s: want %q with its reasons and %d warnings; got %+v", name, c.want, c.warnings, got)
		}
	}
}

func TestAPlanGivesOneCauseOnce(t *testing.T) {
	const cause = "the server rejects the password"
	plan := restartOfOneNode()
	unknown := map[string]any{"false_for": []any{map[string]any{"node": "db-1", "status": "UNKNOWN", "status_reason": cause}}}
	plan.WouldWait = &record.Wait{For: record.WaitGuard, Stage: "restart", Data: record.Document{"error": map[string]any{"code": record.CauseCheckFalse, "data": unknown}}}
	plan.Stages[0].Guard = &record.PlanGuard{Error: &record.Error{Code: record.CauseCheckFalse, Data: unknown}}
	plan.Forecast.NotChecked = []record.ForecastGap{{Why: cause, SomeNodes: record.SomeNodes{Nodes: []string{"db-1"}, Count: 1}}}
	plan.Condition = conditionWith(record.FindingNodeUnhealthy, cause, "db-1", "db-2")
	if got := fmt.Sprint(SummarizePlan(new(ForPlan(plan)))); strings.Count(got, "rejects the password") != 1 || !strings.Contains(got, "db-2") {
		t.Errorf("want the cause once, and both nodes; got %s", got)
	}
}

func TestTheSameErrorOfSeveralServersIsGivenOnce(t *testing.T) {
	node := func(name, why string) any {
		return map[string]any{"node": name, "status": "UNKNOWN", "status_reason": name + ":6379 cannot be queried: " + why}
	}
	plan := restartOfOneNode()
	plan.Warnings = []record.Error{
		{Code: record.CodePrimaryDown, Data: record.Document{"uncertain": []any{node("db-1", "WRONGPASS"), node("db-2", "NOPERM"), node("db-3", "WRONGPASS")}}},
		{Code: record.CodePrimaryDown, Data: record.Document{"uncertain": []any{node("db-3", "WRONGPASS")}}}}
	got := fmt.Sprint(SummarizePlan(new(ForPlan(plan))))
	if strings.Count(got, "WRONGPASS") != 1 || !strings.Contains(got, "the same on db-3") || !strings.Contains(got, "NOPERM") {
		t.Errorf("want each error once, with its nodes; got %s", got)
	}
}
