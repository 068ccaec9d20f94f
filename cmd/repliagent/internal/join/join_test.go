package join

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/repliagent/internal/prompt"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/record"
)

func TestTheWarningHasTheTrialsReasonUnlessTheAgentHasReportedItsOwn(t *testing.T) {
	trial := datastore.Trial{Status: record.StatusUnhealthy, Reason: record.Reason{Cause: "10.0.0.1:6379 is down", Advice: "start it"}}
	for name, row := range map[string]struct {
		joined record.JoinAnswer
		want   bool
	}{
		"the agent has not started":      {record.JoinAnswer{}, true},
		"it has not reported yet":        {record.JoinAnswer{Status: record.StatusUnknown, StatusReason: "no report"}, true},
		"its reason has the node's name": {record.JoinAnswer{Status: record.StatusUnhealthy, StatusReason: "db-1 is down; start it"}, false},
	} {
		var out strings.Builder
		(&joiner{Terminal: &prompt.Terminal{Out: &out}, trial: trial}).warnUnlessHealthy(row.joined)
		if got := out.String(); strings.Contains(got, trial.Reason.Cause) != row.want || strings.Contains(got, trial.Reason.Advice) != row.want {
			t.Errorf("%s: want the trial's reason %t; got %q", name, row.want, got)
		}
	}
}
