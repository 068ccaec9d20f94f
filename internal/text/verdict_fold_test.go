package text

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// lostQuorum returns the plan of a restart of db-1, whose two peers are down.
func lostQuorum() record.Plan {
	plan, down := restartOfOneNode(), []string{"db-2", "db-3"}
	plan.Condition = ForCondition(record.Condition{Findings: []record.ClusterFinding{
		{Code: record.FindingServerDown, Severity: record.SeverityError, ID: "down", Nodes: down, Data: record.Document{"cause": "nothing listens"},
			Explains: []record.FindingCode{record.FindingWritesDown, record.FindingNodeUnhealthy}},
		{Code: record.FindingWritesDown, Severity: record.SeverityError, ID: "writes", ExplainedBy: "down", Nodes: []string{"db-1", "db-2", "db-3"}},
		{Code: record.FindingNodeUnhealthy, Severity: record.SeverityWarning, ID: "leaderless", ExplainedBy: "writes", Nodes: []string{"db-1"},
			Data: record.Document{"status": "UNHEALTHY"}},
	}}, record.Now())
	plan.Objections = []record.Error{objectionBecauseOf("db-1", down...)}
	plan.Forecast = &record.Forecast{Nodes: 3, NotChecked: []record.ForecastGap{
		{Why: "the server does not answer", Key: record.ReasonServerDown, SomeNodes: record.SomeNodes{Nodes: down, Count: 2}}}}
	return plan
}

func objectionBecauseOf(node string, down ...string) record.Error {
	e := record.Error{Code: record.CauseUnsafeToStop, Data: record.Document{"next": node, "why": "the quorum needs it"}}
	var causes []any
	for _, other := range down {
		causes = append(causes, map[string]any{"finding": string(record.FindingServerDown), "node": other})
	}
	record.KeyExplainedBy.Set(e.Data, causes)
	return e
}

func waitForLimit(out int64, nodes ...string) *record.Wait {
	var named []any
	for _, node := range nodes {
		named = append(named, map[string]any{"node": node, "status": "UNAVAILABLE", "status_reason": "nothing listens"})
	}
	return &record.Wait{For: record.WaitNode, Data: record.Document{"code": record.CauseMaxUnavailable, "out": out, "named": named}}
}

func TestAPlanFoldsWhatTheRepairOfAFindingWouldEnd(t *testing.T) {
	const down, unsafe, limit, frozen = "the servers of nodes db-2, db-3 are down, so writes are down", "node db-1 is not safe to stop now",
		"too many nodes are out of service", "freeze f blocks new runs"
	revive := func(p *record.Plan) { p.Stages[0].Batches[0].Nodes[0].Down = true }
	for name, c := range map[string]struct {
		change            func(p *record.Plan)
		reasons, warnings []string
		gaps, folded      int
	}{
		"the run starts a server first":   {change: revive, warnings: []string{down}, folded: 4},
		"the run waits for the objection": {change: func(*record.Plan) {}, reasons: []string{down, unsafe}, folded: 3},
		"the run waits for a limit":       {change: func(p *record.Plan) { p.WouldWait = waitForLimit(2, "db-2", "db-3") }, reasons: []string{down, limit}, folded: 4},
		"the run is refused for other cause": {change: func(p *record.Plan) {
			p.WouldWait, p.Freeze = waitForLimit(2, "db-2", "db-3"), &record.PlanFreeze{Name: "f"}
		}, reasons: []string{frozen}, warnings: []string{down}, folded: 5},
		"the limit counts a further node": {change: func(p *record.Plan) {
			p.WouldWait, p.Freeze = waitForLimit(3, "db-2", "db-3"), &record.PlanFreeze{Name: "f"}
		}, reasons: []string{frozen}, warnings: []string{down, limit}, folded: 4},
		"the objection has a cause of its own": {change: func(p *record.Plan) {
			revive(p)
			p.Objections[0] = objectionBecauseOf("db-1")
		}, warnings: []string{down, unsafe}, folded: 3},
		"the objection lacks a member without a finding": {change: func(p *record.Plan) {
			revive(p)
			p.Objections[0] = objectionBecauseOf("db-1", "db-2", "db-4")
		}, warnings: []string{down, unsafe}, folded: 3},
		"the gap has a cause of its own": {change: func(p *record.Plan) {
			revive(p)
			p.Forecast.NotChecked[0].Key = record.ReasonSettingsUnread
		}, warnings: []string{down}, gaps: 1, folded: 3},
		"the gap has further nodes": {change: func(p *record.Plan) {
			revive(p)
			p.Forecast.NotChecked[0].Count++
		}, warnings: []string{down}, gaps: 1, folded: 3},
	} {
		plan := lostQuorum()
		c.change(&plan)
		got := SummarizePlan(new(ForPlan(plan)))
		if !slices.Equal(headlinesOf(got.Reasons), c.reasons) || !slices.Equal(headlinesOf(got.Warnings), c.warnings) || len(got.NotChecked) != c.gaps || len(got.Folded) != c.folded {
			t.Errorf("%s: want the reasons %q, the warnings %q, %d gaps and %d folded; got %+v", name, c.reasons, c.warnings, c.gaps, c.folded, got)
		}
		if shown := fmt.Sprint(got.Reasons, got.Warnings); strings.Count(shown, "nothing listens") != 1 {
			t.Errorf("%s: want the cause once; got %s", name, shown)
		}
		plan.Condition = nil
		if bare := SummarizePlan(new(ForPlan(plan))); bare.Verdict != got.Verdict || len(bare.Folded) > 0 {
			t.Errorf("%s: without findings, want the verdict %s and nothing folded; got %+v", name, got.Verdict, bare)
		}
	}
}

func TestAGapRefersToTheWaitThatHasItsCause(t *testing.T) {
	plan := lostQuorum()
	plan.Condition, plan.WouldWait = nil, waitForLimit(2, "db-2", "db-3")
	if got := SummarizePlan(new(ForPlan(plan))).NotChecked; len(got) != 1 || !strings.HasSuffix(got[0], sameCause) {
		t.Errorf("want the gap without its cause; got %q", got)
	}
}

func TestThePlannersVerdictCounts(t *testing.T) {
	plan := restartOfOneNode()
	plan.Verdict = "later"
	if got := SummarizePlan(&plan); got.Verdict != "later" || !strings.HasSuffix(got.Headline, ": later") {
		t.Errorf("want the verdict of the later leader; got %+v", got)
	}
}

func headlinesOf(all []record.Explanation) (headlines []string) {
	for _, e := range all {
		headlines = append(headlines, e.Headline)
	}
	return headlines
}

func TestAFindingCountsTheShardsThatItsConsequenceHits(t *testing.T) {
	findings := []record.ClusterFinding{{ID: "cause", Code: record.FindingServerDown, Nodes: []string{"db-2"}, Explains: []record.FindingCode{record.FindingWritesDown}}}
	for _, c := range []struct{ shard, explainedBy, want string }{
		{"a", "cause", "so writes in shard a are down"},
		{"b", "cause", "so writes in 2 shards are down"},
		{"c", "", "so writes in 2 shards are down"},
	} {
		findings = append(findings, record.ClusterFinding{ID: c.shard, Code: record.FindingWritesDown, Shard: c.shard, ExplainedBy: c.explainedBy})
		if got := ForCondition(record.Condition{Findings: findings}, time.Now()).Findings[0].Explanation.Headline; !strings.HasSuffix(got, c.want) {
			t.Errorf("with shard %s: want a headline that ends with %q; got %q", c.shard, c.want, got)
		}
	}
}
