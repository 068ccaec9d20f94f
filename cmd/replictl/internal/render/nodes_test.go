package render

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

func TestANodeShowsWhatHoldsRunsBack(t *testing.T) {
	for want, n := range map[string]record.Node{
		"Unsafe to stop: a backup runs":         {UnsafeToStop: "a backup runs"},
		"Hangs: its last two probes":            {Hangs: true},
		"UNAVAILABLE, was PRIMARY":              {Status: record.StatusUnavailable, LastRole: "PRIMARY"},
		"Last role: PRIMARY":                    {LastRole: "PRIMARY"},
		"Copies: the cluster needs 2":           {MinHealthyCopies: 2},
		"Effect: stop by x/halt":                {Effects: map[string]record.Effect{"x/halt": record.EffectStop}},
		"replictl node forget n --cluster demo": {NodeID: "n", ClusterID: "demo", LastShards: []record.Shard{{ID: "a"}}},
	} {
		if got := strings.Join(strings.Fields(Node(n, true)), " "); !strings.Contains(got, want) {
			t.Errorf("want %q; got %s", want, got)
		}
	}
}

func TestNobodyReadsTheURLOfAnAgentWithoutAPort(t *testing.T) {
	shown := Node(record.Node{AgentURL: wire.NoPort, AgentVersion: "2.1.0", Refused: []record.RefusedAgent{{AgentURL: wire.NoPort, Machine: "clone"}}}, true)
	for _, want := range []string{"dials out, version 2.1.0", "wants to be this node: it runs on machine clone;"} {
		if !strings.Contains(shown, want) {
			t.Errorf("%q is not in:\n%s", want, shown)
		}
	}
	for _, code := range []string{record.CodeRejected, record.CodeUnreachable, record.CodeUnknown, record.CodeNodeLost, record.CodeAgentLost} {
		for _, further := range []string{"step", "error", "other_node", "cannot_stop"} {
			shown += text.Error(&record.Error{Code: code, Data: record.Document{"agent_url": wire.NoPort, further: true}}) + "\n"
		}
	}
	if strings.Contains(shown, ".invalid") || strings.Contains(shown, "agent at") {
		t.Errorf("an address is shown:\n%s", shown)
	}
}

func TestANodeBeginsWithItsStateTheCauseAndTheAdvice(t *testing.T) {
	why := record.Reason{Cause: "its disk is full", Advice: "free some space"}
	n := record.Node{NodeID: "db-1", ClusterID: "orders", Status: record.StatusUnhealthy, StatusReason: why.String(),
		Upkeep: &record.Upkeep{Reasons: []record.Reason{why}}}
	const want = "db-1 of orders: UNHEALTHY\n  its disk is full\n  Free some space.\n"
	if got := Node(n, false); !strings.HasPrefix(got, want) {
		t.Errorf("want the beginning %q; got %q", want, got)
	}
}
