package cluster

import (
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

func TestASplitOutlastsTheAgentThatHasReportedIt(t *testing.T) {
	key := func(id string, status record.Status) membership.Change {
		return membership.Change{Node: membership.Node{NodeID: id, ClusterID: "c", AgentURL: "http://" + id, Status: string(status)}}
	}
	primary := func(id string, settled bool) membership.Change {
		c := key(id, record.StatusHealthy)
		c.Node.Upkeep = &record.Upkeep{Side: &record.Side{Shard: "data", ID: id, Origins: []string{"o"}, Settled: settled}}
		return c
	}
	gone := func(id string) membership.Change { return membership.Change{Node: key(id, "").Node, Gone: true} }
	disabled := membership.Change{Node: key("b", "").Node, Gone: true, Disabled: "it is off"}
	type changes = []membership.Change
	for name, c := range map[string]struct {
		then  changes // follows the reports of the primaries a and b
		split bool
	}{
		"the agent dies":                     {changes{gone("b")}, true},
		"the agent dies twice":               {changes{gone("b"), primary("b", false), gone("b")}, true},
		"the agent cannot log in":            {changes{key("b", record.StatusUnknown)}, true},
		"the other side restarts":            {changes{gone("b"), key("a", record.StatusUnavailable), primary("a", true)}, true},
		"the server is stopped":              {changes{key("b", record.StatusUnavailable), gone("b")}, false},
		"the node returns as a replica":      {changes{gone("b"), key("b", record.StatusHealthy), gone("b")}, false},
		"the node was disabled":              {changes{gone("b"), disabled, gone("b")}, false},
		"the first report was out of date":   {changes{gone("a")}, false},
		"the survivor fails over much later": {changes{gone("a"), gone("b"), primary("d", true)}, false},
	} {
		v := NewInventory(InventoryConfig{Clock: record.StartClock(), Concurrency: 1, Log: hclog.NewNullLogger(),
			Changed: func(string, bool, []record.Node, []string) {}})
		for _, change := range append(changes{primary("a", true), primary("b", true)}, c.then...) {
			if err := v.Deliver(membership.Update{Changes: changes{change}}); err != nil {
				t.Fatal(err)
			}
		}
		if got := record.SplitsAmong(v.Known("c")); len(got) > 0 != c.split || c.split && got[0].Silent != "b" {
			t.Errorf("%s: want a split with the silent node b: %t; got %+v", name, c.split, got)
		}
	}
}
