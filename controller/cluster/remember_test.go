package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/storetest"
)

// answersOf maps URLs to fake agents.
type answersOf map[string]wire.NodeInfo

func (a answersOf) NodeInfo(_ context.Context, agent wire.Agent) (wire.NodeInfo, error) {
	return a[agent.URL], nil
}

func (answersOf) StoreInfo(context.Context, wire.Agent) (wire.StoreInfo, error) { panic("not asked") }

func (answersOf) ShardsInfo(context.Context, wire.Agent) (wire.ShardsInfo, error) { panic("not asked") }

func (answersOf) SeriesInfo(context.Context, wire.Agent, string, string) (record.SeriesCheck, error) {
	return record.SeriesCheck{}, nil
}

func (answersOf) AcceptMissedWrites(context.Context, wire.Agent) (bool, error) { return false, nil }

func (answersOf) SettingsInfo(context.Context, wire.Agent) (record.Settings, error) {
	return record.Settings{}, wire.ErrNotFound
}

func (answersOf) RestartInfoAfter(context.Context, wire.Agent, []record.UnpredictedChange) (record.StartReport, error) {
	return record.StartReport{}, nil
}

func (answersOf) RestartInfoInPlace(context.Context, wire.Agent, []record.UnpredictedChange) (record.StartReport, error) {
	return record.StartReport{}, nil
}

func (answersOf) DigestsInfo(context.Context, wire.Agent, []string) (wire.DigestsInfo, error) {
	return wire.DigestsInfo{}, nil
}

func (answersOf) ActionsInfo(context.Context, wire.Agent) (wire.ActionsInfo, error) {
	panic("not asked")
}

// keyOf returns an etcd key for node "n" with the given status and shards.
func keyOf(status string, shards ...membership.Shard) membership.Change {
	return membership.Change{Node: membership.Node{NodeID: "n", ClusterID: "c", AgentURL: "http://n", Status: status, Shards: shards}}
}

var goneKey = membership.Change{Node: membership.Node{NodeID: "n", ClusterID: "c"}, Gone: true}

// deliver applies a change to an inventory, and returns the node's updated record.
func deliver(t *testing.T, v *Inventory, change membership.Change) record.Node {
	t.Helper()
	if err := v.Deliver(membership.Update{Changes: []membership.Change{change}}); err != nil {
		t.Fatal(err)
	}
	return v.Known("c")[0]
}

// answer runs a status check to which node n responds with a status. If the status is empty, the query fails.
func answer(t *testing.T, v *Inventory, status string, shards ...wire.Shard) record.Node {
	t.Helper()
	info := wire.NodeInfo{NodeID: "n", NodeStatus: wire.FormatStatus(status, ""), OneProbe: true, Shards: shards}
	if status == "" {
		info.NodeID = "another"
	}
	v.Agents = &answers{node: info}
	return v.NewStatusCheck("c").Round(t.Context(), []string{"n"})[0]
}

func TestWhatANodeHeldIsKnownUntilItSaysWhatItHolds(t *testing.T) {
	memory := storetest.NewMemory()
	term, err := memory.BeginTerm(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	lead := func() *Inventory {
		v := NewInventory(InventoryConfig{Term: term.Term, Clock: record.StartClock(), Concurrency: 1, Store: memory, Changed: func(string, bool, []record.Node, []string) {}})
		if err := v.Load(t.Context()); err != nil {
			t.Fatal(err)
		}
		return v
	}
	v := lead()
	lag := &membership.Lag{Value: 3, Unit: "seconds"}
	held := []record.Shard{{ID: "a", Role: "SECONDARY", MinHealthyCopies: 2}, {ID: "b"}}
	was := func(what string, n record.Node, shards, last []record.Shard) {
		t.Helper()
		if diff := cmp.Diff([2][]record.Shard{shards, last}, [2][]record.Shard{n.Shards, n.LastShards}); diff != "" {
			t.Errorf("%s: %s", what, diff)
		}
	}
	now := deliver(t, v, keyOf("HEALTHY", membership.Shard{ID: "a", Role: "SECONDARY", Lag: lag, MinHealthyCopies: 2}, membership.Shard{ID: "b"}))
	if now.Shards[0].Lag == nil || now.LastShards != nil {
		t.Errorf("want the shards that it reports now, and none remembered; got %+v", now)
	}
	was("an agent that does not answer", answer(t, v, ""), nil, held)
	was("the inventory after it", v.Known("c")[0], nil, held)
	was("a datastore that is down", deliver(t, v, keyOf("UNAVAILABLE")), nil, held)
	was("the answer then", answer(t, v, "UNAVAILABLE"), nil, held)
	was("a node without a key", deliver(t, v, goneKey), nil, held)
	if err := v.saveDirty(t.Context()); err != nil {
		t.Fatal(err)
	}
	v = lead()
	disabled := keyOf("HEALTHY")
	disabled.Disabled = "in repair"
	was("a disabled node, by the next leader", deliver(t, v, disabled), nil, held)
	disabled.Node.Shards = []membership.Shard{{ID: "b", Lag: lag}}
	was("a disabled node that holds less now", deliver(t, v, disabled), nil, []record.Shard{{ID: "b"}})
	disabled.Node.Shards = []membership.Shard{{ID: "a", Role: "SECONDARY", MinHealthyCopies: 2}, {ID: "b"}}
	deliver(t, v, disabled)
	was("a node whose probe has not run yet", deliver(t, v, keyOf("UNKNOWN")), nil, held)
	was("an answer", answer(t, v, "HEALTHY", wire.Shard{ID: "c", MinHealthyCopies: 1}), []record.Shard{{ID: "c", MinHealthyCopies: 1}}, nil)
	was("a late answer", v.unanswered(v.Known("c")[0], "is silent"), nil, []record.Shard{{ID: "c", MinHealthyCopies: 1}})
	was("a node that left", answer(t, v, "NOT_IN_CLUSTER"), nil, nil)
}

func TestANodeWasNeverHealthyUntilItsKeyOrItsAgentSaysSo(t *testing.T) {
	same := func(s store.Store) store.Store { return s }
	for name, c := range map[string]struct {
		do    func(v *Inventory) record.Node
		never bool
	}{
		"a new node": {func(v *Inventory) record.Node { return deliver(t, v, keyOf("JOINING")) }, true},
		"a new node that is gone": {func(v *Inventory) record.Node {
			deliver(t, v, keyOf("JOINING"))
			return deliver(t, v, goneKey)
		}, true},
		"by its key": {func(v *Inventory) record.Node {
			deliver(t, v, keyOf("JOINING"))
			deliver(t, v, keyOf("HEALTHY"))
			return deliver(t, v, keyOf("UNHEALTHY"))
		}, false},
		"by its agent's memory, in a new store": {func(v *Inventory) record.Node {
			down := keyOf("UNAVAILABLE")
			down.Node.WasHealthy = true
			deliver(t, v, down)
			return deliver(t, v, keyOf("UNAVAILABLE")) // the agent has lost its data in the meantime
		}, false},
		"by its agent's memory, disabled": {func(v *Inventory) record.Node {
			down := keyOf("UNAVAILABLE")
			down.Node.WasHealthy, down.Disabled = true, "in repair"
			return deliver(t, v, down)
		}, false},
		"by its key, disabled": {func(v *Inventory) record.Node {
			disabled := keyOf("HEALTHY")
			disabled.Disabled = "in repair"
			return deliver(t, v, disabled)
		}, false},
		"by its agent": {func(v *Inventory) record.Node {
			deliver(t, v, keyOf("JOINING"))
			if n := answer(t, v, "HEALTHY"); n.NeverHealthy {
				t.Errorf("the answer: %+v", n)
			}
			return deliver(t, v, keyOf("UNHEALTHY"))
		}, false},
		"by its agent, with a key that cannot be read": {func(v *Inventory) record.Node {
			deliver(t, v, membership.Change{Node: goneKey.Node, Unreadable: fmt.Errorf("no JSON")})
			answer(t, v, "HEALTHY")
			return v.Known("c")[0]
		}, false},
		"stored by an earlier version": {func(v *Inventory) record.Node {
			if err := v.Store.SaveNodes(t.Context(), v.Term, []record.Node{{NodeID: "n", ClusterID: "c", Status: "UNHEALTHY"}}); err != nil {
				t.Fatal(err)
			}
			if err := v.Load(t.Context()); err != nil {
				t.Fatal(err)
			}
			return deliver(t, v, keyOf("UNAVAILABLE"))
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			v, _ := inventoryOn(t, same)
			if n := c.do(v); n.NeverHealthy != c.never {
				t.Errorf("want never_healthy as in the case; got %+v", n)
			}
		})
	}
}

func TestTheShardOfVotesHoldsNoDataWhileANodeIsDown(t *testing.T) {
	before := record.Node{Shards: []record.Shard{{ID: "slot-0"}, {ID: "votes"}}, Upkeep: &record.Upkeep{Driver: "redis", VotingShard: "votes"}}
	for range 2 {
		now := record.Node{Status: record.StatusUnavailable, Upkeep: &record.Upkeep{Driver: "redis"}}
		remember(&now, &before)
		if got := now.DataShards(); len(got) != 1 || got[0].ID != "slot-0" {
			t.Fatalf("want only slot-0; got %+v", got)
		}
		before = now
	}
}

func TestTheLastStartOfADatastoreIsKnownWhileItIsDown(t *testing.T) {
	v, _ := inventoryOn(t, func(s store.Store) store.Store { return s })
	key := keyOf("HEALTHY")
	key.Node.StartID, key.Node.BootID, key.Node.NoProbe = "1", "boot", true
	for _, n := range []record.Node{deliver(t, v, key), deliver(t, v, goneKey), answer(t, v, "UNAVAILABLE")} {
		if n.StartID != "1" {
			t.Errorf("want start id 1; got %+v", n)
		}
	}
	if n := deliver(t, v, key); n.BootID != "boot" || !n.NoProbe {
		t.Errorf("want its boot id, and that it has no probe; got %+v", n)
	}
	if n := deliver(t, v, keyOf("HEALTHY")); n.StartID != "" || n.NoProbe {
		t.Errorf("a probe that no longer reports it: %+v", n)
	}
}

// Runs learn of a change once, before the node's key shows it. Unchanged nodes are not reported.
func TestRunsLearnWhatAnAnswerChanges(t *testing.T) {
	v, _ := inventoryOn(t, func(s store.Store) store.Store { return s })
	v.Clock = record.StartClock()
	var told []record.Node
	v.Changed = func(cluster string, complete bool, present []record.Node, gone []string) {
		if cluster != "c" || complete {
			t.Errorf("told of %s, %v, %v", cluster, complete, gone)
		}
		told = append(told, present...)
	}
	other := keyOf("HEALTHY")
	other.Node.NodeID, other.Node.AgentURL = "other", "http://other"
	deliver(t, v, other)
	deliver(t, v, keyOf("HEALTHY"))
	info := wire.NodeInfo{NodeStatus: json.RawMessage(`"HEALTHY"`), OneProbe: true}
	check := func() []record.Node {
		t.Helper()
		told = nil
		v.Agents = answersOf{"http://n": info, "http://other": {NodeStatus: json.RawMessage(`"HEALTHY"`), OneProbe: true}}
		v.NewStatusCheck("c").Round(t.Context(), []string{"n", "other"})
		return told
	}
	if told := check(); len(told) > 0 {
		t.Errorf("nothing has changed: %+v", told)
	}
	for name, change := range map[string]func(){
		"status":         func() { info.NodeStatus = json.RawMessage(`"UNKNOWN"`) },
		"unsafe_to_stop": func() { info.UnsafeToStop = "a backup runs" },
		"role":           func() { info.Role = "PRIMARY" },
		"start_id":       func() { info.StartID = "2" },
		"boot_id":        func() { info.BootID = "2" },
	} {
		change()
		if told := check(); len(told) != 1 || told[0].NodeID != "n" || !told[0].Present {
			t.Errorf("another %s: %+v", name, told)
		}
		if told := check(); len(told) > 0 {
			t.Errorf("the same %s: %+v", name, told)
		}
	}
	info.Hangs = true
	if told := check(); len(told) != 1 || !told[0].Hangs {
		t.Errorf("a node that hangs now: %+v", told)
	}
	info.Attributes = map[string]any{"n": 1}
	if told := check(); len(told) > 0 {
		t.Errorf("another attribute: %+v", told)
	}
	deliver(t, v, goneKey)
	info.Role = "SECONDARY"
	if told := check(); len(told) > 0 {
		t.Errorf("a node without a key: %+v", told)
	}
}

// The etcd key is updated while the query to the agent is in flight, so the key is newer than the response.
func TestAnAnswerFromBeforeTheKeyIsNotKept(t *testing.T) {
	v, _ := inventoryOn(t, func(s store.Store) store.Store { return s })
	v.Clock = record.StartClock()
	known := deliver(t, v, keyOf("UNHEALTHY"))
	before := known.ObservedTS.Add(-time.Second)
	known.Status, known.ObservedTS = record.StatusHealthy, &before
	v.applyResponses("c", []*record.Node{&known})
	if now := v.Known("c")[0]; now.Status != record.StatusUnhealthy {
		t.Errorf("want the status of the key, UNHEALTHY; got %+v", now)
	}
}

func TestTheLastRoleAndTheNeedOfTheClusterAreKnownWhileANodeIsDown(t *testing.T) {
	v, _ := inventoryOn(t, func(s store.Store) store.Store { return s })
	v.Clock = record.StartClock()
	key := func(status, role string, need int, shards ...membership.Shard) record.Node {
		change := keyOf(status, shards...)
		change.Node.Role, change.Node.MinHealthyCopies = role, need
		return deliver(t, v, change)
	}
	was := func(what string, n record.Node, role string, need int) {
		t.Helper()
		if n.LastRole != role || n.MinHealthyCopies != need {
			t.Errorf("%s: want the last role %q and a need of %d; got %q and %d", what, role, need, n.LastRole, n.MinHealthyCopies)
		}
	}
	was("a healthy node", key("HEALTHY", "PRIMARY", 2), "", 2)
	was("a key without a status", key("", "", 0), "PRIMARY", 2)
	was("an answer while the datastore is down", answer(t, v, "UNAVAILABLE"), "PRIMARY", 2)
	was("a node without a key", deliver(t, v, goneKey), "PRIMARY", 2)
	if err := v.saveDirty(t.Context()); err != nil {
		t.Fatal(err)
	}
	v = NewInventory(v.InventoryConfig)
	if err := v.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
	was("an agent that has restarted, by the next leader", key("UNKNOWN", "", 0), "PRIMARY", 2)
	was("a probe that says little", key("UNHEALTHY", "", 0), "PRIMARY", 2)
	was("a probe that no longer says either", key("HEALTHY", "", 0), "", 0)
	key("HEALTHY", "PRIMARY", 2)
	was("a node that has left", key("NOT_IN_CLUSTER", "", 2), "", 0)
	key("HEALTHY", "PRIMARY", 2)
	was("shards with different roles", key("UNHEALTHY", "", 2, membership.Shard{ID: "a", Role: "PRIMARY"}, membership.Shard{ID: "b"}), "", 0)
	was("a probe that cannot list its shards", key("UNHEALTHY", "", 2), "", 0)
}

func TestAnObjectionAndAHangLastOnlyWhileTheAgentReportsThem(t *testing.T) {
	v, _ := inventoryOn(t, func(s store.Store) store.Store { return s })
	v.Clock = record.StartClock()
	key := keyOf("UNKNOWN")
	key.Node.Hangs, key.Node.UnsafeToStop = true, "a\x00"+strings.Repeat("b", 1<<20)
	for name, end := range map[string]func() record.Node{
		"an answer": func() record.Node { return answer(t, v, "UNKNOWN") },
		"no answer": func() record.Node { return answer(t, v, "") },
		"a key":     func() record.Node { return deliver(t, v, keyOf("UNKNOWN")) },
		"no key":    func() record.Node { return deliver(t, v, goneKey) },
	} {
		if n := deliver(t, v, key); !n.Hangs || !strings.HasPrefix(n.UnsafeToStop, "a\uFFFDb") || len(n.UnsafeToStop) > 2*record.MaxName {
			t.Errorf("want a node that hangs, with a clean and short objection; got %v, %.20q", n.Hangs, n.UnsafeToStop)
		}
		for _, n := range []record.Node{end(), v.Known("c")[0]} {
			if n.Hangs || n.UnsafeToStop != "" {
				t.Errorf("%s: want neither; got %v, %.20q", name, n.Hangs, n.UnsafeToStop)
			}
		}
	}
	key.Node.Status = "HEALTHY"
	if deliver(t, v, key).Hangs {
		t.Error("a HEALTHY node hangs")
	}
}

func TestEffectsAreKnownByTheFullKindAndSharedAmongNodes(t *testing.T) {
	v, _ := inventoryOn(t, func(s store.Store) store.Store { return s })
	key := keyOf("HEALTHY")
	key.Node.Kinds, key.Node.Effects = []string{wire.KindLoop}, map[string]string{"bounce": "restart", "x/halt": "stop", "later": "melt"}
	deliver(t, v, key)
	key.Node.NodeID = "other"
	deliver(t, v, key)
	deliver(t, v, goneKey)
	known := v.Known("c")
	want := map[string]record.Effect{wire.KindLoop: "none", wire.KindExternalPrefix + "bounce": "restart", "x/halt": "stop"}
	if diff := cmp.Diff(want, known[0].Effects); diff != "" {
		t.Error(diff)
	}
	if fmt.Sprintf("%p", known[0].Effects) != fmt.Sprintf("%p", known[1].Effects) {
		t.Error("each node has a map of its own")
	}
}

func TestOnlyAPersonForgetsANodeThatHoldsACopy(t *testing.T) {
	whole := keyOf("HEALTHY")
	whole.Node.MinHealthyCopies = 2
	for name, c := range map[string]struct {
		key     membership.Change
		expires int
	}{
		"no shards":         {keyOf("HEALTHY"), 1},
		"an arbiter":        {keyOf("HEALTHY", membership.Shard{ID: "a", Role: "ARBITER"}), 1},
		"a shard":           {keyOf("HEALTHY", membership.Shard{ID: "a"}), 0},
		"the whole cluster": {whole, 0},
	} {
		v, _ := inventoryOn(t, func(s store.Store) store.Store { return s })
		v.Clock, v.ForgetAfter = record.StartClock(), time.Hour
		deliver(t, v, c.key)
		if got := v.expired(deliver(t, v, goneKey).GoneTS.Add(2 * v.ForgetAfter)); len(got) != c.expires {
			t.Errorf("%s: want %d nodes to expire; got %v", name, c.expires, got)
		}
	}
}
