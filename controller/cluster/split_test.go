package cluster

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

func keyWithStatus(id string, status record.Status) membership.Change {
	return membership.Change{Node: membership.Node{NodeID: id, ClusterID: "c", AgentURL: "http://" + id, Status: string(status)}}
}

func keyOfPrimary(id string, settled bool) membership.Change {
	c := keyWithStatus(id, record.StatusHealthy)
	c.Node.Upkeep = &record.Upkeep{Side: &record.Side{Shard: "data", ID: id, Origins: []string{"o"}, Settled: settled}}
	return c
}

func expiredKey(id string) membership.Change {
	return membership.Change{Node: keyWithStatus(id, "").Node, Gone: true}
}

// primariesAgents answer that their servers take writes. The agent of node a is silent for the first queries.
type primariesAgents struct {
	slowAgents
	silentFor int64
	askedA    atomic.Int64
}

func (p *primariesAgents) NodeInfo(ctx context.Context, agent wire.Agent) (wire.NodeInfo, error) {
	if agent.Node == "a" && p.askedA.Add(1) <= p.silentFor {
		<-ctx.Done()
		return wire.NodeInfo{}, ctx.Err()
	}
	upkeep, err := json.Marshal(keyOfPrimary(agent.Node, true).Node.Upkeep)
	return wire.NodeInfo{NodeStatus: json.RawMessage(`"HEALTHY"`), OneProbe: true, Upkeep: upkeep}, err
}

// The former primary a has nothing new to report when b becomes a primary too. Then a's key expires.
func TestTheOlderSideOfASplitIsRememberedIfItsAgentConfirmsIt(t *testing.T) {
	a, b := keyOfPrimary("a", true), keyOfPrimary("b", true)
	inTurn := []membership.Update{{Changes: []membership.Change{a}}, {Changes: []membership.Change{b}}}
	snapshot := []membership.Update{{Changes: []membership.Change{a, b}, Complete: true}}
	for name, c := range map[string]struct {
		updates            []membership.Update
		silentFor, queries int64
		expiresAfter       time.Duration
		split              bool
	}{
		"the agent answers at once":         {inTurn, 0, 1, time.Millisecond, true},
		"the first query is lost":           {inTurn, 1, 2, time.Hour, true},
		"the machine is dead":               {inTurn, 100, 2, askTimeout * 3 / 2, false},
		"a new leader finds a split":        {snapshot, 0, 1, time.Hour, true},
		"a new leader finds a dead machine": {snapshot, 100, 1, askTimeout / 2, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			agents := &primariesAgents{silentFor: c.silentFor}
			v := NewInventory(InventoryConfig{Agents: agents, Clock: record.StartClock(), Concurrency: 4, Log: hclog.NewNullLogger(),
				Changed: func(string, bool, []record.Node, []string) {}})
			go func() { _ = v.Refresh(t.Context()) }()
			isSplitAfter := func(updates ...membership.Update) bool {
				for _, update := range updates {
					synctest.Wait()
					if err := v.Deliver(update); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(c.expiresAfter)
				return len(record.SplitsAmong(v.Known("c"))) > 0
			}
			if !isSplitAfter(c.updates...) {
				t.Errorf("%s: want a split while both keys live; got %+v", name, v.Known("c"))
			}
			split := isSplitAfter(membership.Update{Changes: []membership.Change{expiredKey("a")}})
			if queries := agents.askedA.Load(); split != c.split || queries != c.queries {
				t.Errorf("%s: want split=%t after %d queries; got %t after %d", name, c.split, c.queries, split, queries)
			}
		})
	}
}

func TestASplitOutlastsTheAgentThatHasReportedIt(t *testing.T) {
	key, primary, gone := keyWithStatus, keyOfPrimary, expiredKey
	disabled := membership.Change{Node: key("b", "").Node, Gone: true, Disabled: "it is off"}
	var confirms membership.Change // stands for the answer of node a to the leader's query
	type changes = []membership.Change
	for name, c := range map[string]struct {
		then  changes // the changes after a and b have both reported the primary role
		split bool
	}{
		"the agent dies":                     {changes{confirms, gone("b")}, true},
		"the agent dies at once":             {changes{gone("b"), confirms}, true},
		"the agent dies twice":               {changes{confirms, gone("b"), primary("b", false), gone("b")}, true},
		"the agent restarts":                 {changes{confirms, key("b", record.StatusUnknown), primary("b", false)}, true},
		"the agent cannot log in":            {changes{confirms, key("b", record.StatusUnknown)}, true},
		"the other side restarts":            {changes{confirms, gone("b"), key("a", record.StatusUnavailable), primary("a", true)}, true},
		"the server is stopped":              {changes{confirms, key("b", record.StatusUnavailable), gone("b")}, false},
		"the node returns as a replica":      {changes{confirms, gone("b"), key("b", record.StatusHealthy), gone("b")}, false},
		"the node was disabled":              {changes{confirms, gone("b"), disabled, gone("b")}, false},
		"the first report was out of date":   {changes{gone("a")}, false},
		"a hung primary's key arrives late":  {changes{primary("a", true), key("a", record.StatusUnknown)}, false},
		"the survivor fails over much later": {changes{gone("a"), gone("b"), primary("d", true)}, false},
		"two failovers follow each other":    {changes{gone("b"), gone("a"), primary("d", true)}, false},
	} {
		for _, settled := range []bool{false, true} {
			v := NewInventory(InventoryConfig{Agents: &primariesAgents{}, Clock: record.StartClock(), Concurrency: 1, Log: hclog.NewNullLogger(),
				Changed: func(string, bool, []record.Node, []string) {}})
			for _, change := range append(changes{primary("a", true), primary("b", settled)}, c.then...) {
				if change.Node.NodeID == "" {
					v.confirmSide(t.Context(), &v.Known("c")[0])
				} else if err := v.Deliver(membership.Update{Changes: changes{change}}); err != nil {
					t.Fatal(err)
				}
			}
			got, silent := record.SplitsAmong(v.Known("c")), v.Known("c")[1].Status != record.StatusHealthy
			if len(got) > 0 != c.split || c.split && (!got[0].Settled || silent != (got[0].Silent == "b" && got[0].SilentTS != nil)) {
				t.Errorf("%s, b settled: %t: want a settled split that names a silent b: %t; got %+v", name, settled, c.split, got)
			}
		}
	}
}
