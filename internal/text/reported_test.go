package text

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestOnlyTheMessagesOfOlderAgentsAreSearchedForAdvice(t *testing.T) {
	for name, c := range map[string]struct {
		message string
		sent    []record.Reason
		want    string
	}{
		"older agent":  {"it is full; make room", nil, "it is full\n  Make room."},
		"user's probe": {"run 3 failed; run 4 follows", []record.Reason{{Cause: "run 3 failed; run 4 follows"}}, "run 3 failed; run 4 follows"},
		"driver":       {"it is down; if it is gone, forget it", []record.Reason{{Cause: "it is down", Advice: "if it is gone, forget it"}}, "it is down\n  If it is gone, forget it."},
		"stale parts":  {"no answer", []record.Reason{{Cause: "it is full", Advice: "make room"}}, "no answer"},
	} {
		if got := NodeStatus(&record.Node{StatusReason: c.message, Upkeep: &record.Upkeep{Reasons: c.sent}}).String(); got != c.want {
			t.Errorf("%s: want %q; got %q", name, c.want, got)
		}
	}
}

func TestALongCauseDoesNotCutTheAdviceOff(t *testing.T) {
	sent := record.Reason{Cause: strings.Repeat("é", 2000), Advice: "run CLUSTER FORGET bd0a on all members"}
	n := record.Node{StatusReason: sent.String(), Upkeep: (&record.Upkeep{Reasons: []record.Reason{sent}}).Storable()}
	got := statusLines(values(record.Document{"status": "UNHEALTHY"}.WithNodeReason("status_reason", n.StatusReasons()[0])))[0]
	if !strings.Contains(got, "é…; "+sent.Advice) {
		t.Errorf("want a shortened cause, and the whole advice; got %q", got)
	}
}
