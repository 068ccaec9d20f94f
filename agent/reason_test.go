package agent

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestTheAdviceOfADriverSurvivesEveryLimit(t *testing.T) {
	const forget = "run CLUSTER FORGET bd0a on all members within a minute"
	for _, size := range []int{10, 90, 500, 5000} {
		message := strings.Repeat("é", size) + "; " + forget + "; it is slow"
		info := Info{Status: "UNHEALTHY", Reason: message, UnsafeToStop: message, Advice: []string{forget},
			Upkeep: &record.Upkeep{Driver: "redis", HandOverBlocked: message, Caveats: []record.Caveat{{Message: message}}}}.normalized(nil).withReasons()
		n := record.Node{StatusReason: record.CleanText(info.StatusReason(), record.MaxReason),
			UnsafeToStop: record.CleanText(info.UnsafeToStop, record.MaxName), Upkeep: info.Upkeep.Storable()}
		for _, whole := range []string{n.StatusReason, n.UnsafeToStop, n.Upkeep.HandOverBlocked, n.Upkeep.Caveats[0].Message} {
			if !strings.HasSuffix(whole, "; "+forget) {
				t.Errorf("want the advice at the end, for older control planes; got %q", whole)
			}
		}
		for _, o := range n.Obstacles() {
			if o.Advice != "R"+forget[1:]+"." || strings.Contains(o.Cause, "FORGET") {
				t.Errorf("want the advice apart from the cause; got %+v", o)
			}
		}
	}
}

func TestTheReasonOfAProbeIsAllCause(t *testing.T) {
	const printed = "run 3 has failed; run 4 follows"
	info := Info{Status: "UNHEALTHY", Reason: printed, Upkeep: &record.Upkeep{}}.withReasons()
	if got := info.Upkeep.Parts(info.StatusReason()); got == nil || *got != (record.Reason{Cause: printed}) {
		t.Errorf("want the cause %q; got %#v", printed, got)
	}
}
