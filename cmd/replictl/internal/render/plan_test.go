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
