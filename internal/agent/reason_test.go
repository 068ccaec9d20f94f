package agent

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestTheAdviceOfADriverSurvivesEveryLimit(t *testing.T) {
	const forget = "run CLUSTER FORGET bd0a on all members within a minute"
	for _, size := range []int{10, 90, 500, 5000} {
		info := Info{Status: "UNHEALTHY", Upkeep: &record.Upkeep{Driver: "redis"}}
		var all []record.NodeReason
		for _, r := range []record.NodeReason{{Kind: record.ReasonUnhealthy}, {Kind: record.ReasonMustNotStop, Obstacle: record.ObstacleUnsafe},
			{Kind: record.ReasonMustNotStop, Obstacle: record.ObstacleUnsafe, Actions: []string{record.ActionHandOver}}, {Kind: record.ReasonMustNotStop, Obstacle: record.ObstacleRisk}} {
			slow := r
			r.Key, r.Cause, r.Advice, slow.Key, slow.Cause = record.ReasonStaleMember, strings.Repeat("é", size), forget, record.ReasonLag, "it is slow"
			all = append(all, r)
			if r.Obstacle != record.ObstacleRisk {
				all = append(all, slow)
			}
		}
		info.SetReasons(all)
		n := record.Node{StatusReason: record.CleanText(info.StatusReason(), record.MaxReason),
			UnsafeToStop: record.CleanText(info.UnsafeToStop, record.MaxName), Upkeep: info.Upkeep.Storable()}
		for _, whole := range []string{n.StatusReason, n.UnsafeToStop, n.Upkeep.HandOverBlocked, n.Upkeep.Caveats[0].Message} {
			if !strings.HasSuffix(whole, "; "+forget) {
				t.Errorf("want the advice at the end, for programs that read the sentence; got %q", whole)
			}
		}
		for _, o := range n.StopReasons() {
			if o.Parts().AdviceSentence() != "R"+forget[1:]+"." || strings.Contains(o.Cause, "FORGET") {
				t.Errorf("want the advice apart from the cause; got %+v", o)
			}
		}
	}
}

func TestTheReasonOfAProbeIsAllCause(t *testing.T) {
	const printed = "run 3 has failed; run 4 follows"
	n := Info{Status: "UNHEALTHY", Reason: printed, Upkeep: &record.Upkeep{}}.Report()
	if got := n.Upkeep.Parts(n.StatusReason); got == nil || *got != (record.Reason{Cause: printed}) {
		t.Errorf("want the cause %q for programs that read the sentence; got %#v", printed, got)
	}
	if got := n.Reasons; len(got) != 1 || got[0].Key != record.ReasonProbe || got[0].Cause != printed || got[0].Advice != "" {
		t.Errorf("want a probe's reason with the cause %q; got %#v", printed, got)
	}
}
