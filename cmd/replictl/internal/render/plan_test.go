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
