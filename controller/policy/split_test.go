package policy_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// takesWrites makes a node the primary of a side with the given number of servers.
func takesWrites(size int) func(*record.Node) {
	return func(n *record.Node) {
		n.Role, n.Upkeep.Side = record.RolePrimary, &record.Side{Shard: "data", ID: n.NodeID, Size: size, Origins: []string{"o"}, Settled: true}
	}
}

func rejoins(n *record.Node) { n.Role, n.Upkeep.Side = "SECONDARY", nil }

// split makes node-3 a stray primary.
func (w *builtinWorld) split() *builtinWorld {
	w.set("node-1", takesWrites(2))
	w.set("node-3", takesWrites(1))
	return w
}

func (w *builtinWorld) waitsForSplit() {
	w.t.Helper()
	w.moveUntil(func() bool { return w.run.Waiting.IsSplit() })
	if rule, _ := w.run.HeldBy(); rule != "" || w.run.Waiting.Node != "node-3" || !w.run.AwaitsPerson() || w.run.Counts[record.NodeRunning] > 0 {
		w.t.Fatalf("want a wait for the stray node-3, with no open batch and no override; got %q, %+v\n%s", rule, w.run.Waiting, w.story())
	}
}

func TestARunWaitsUntilASplitIsRepaired(t *testing.T) {
	for name, change := range map[string]func(*record.Node){"healthy": recovers, "unhealthy": breaks} {
		t.Run(name, func(t *testing.T) {
			w := copyOf(t, "restart").split()
			w.set("node-3", change)
			w.waitsForSplit()
			w.crash()
			w.watch(time.Minute)
			w.waitsForSplit()
			w.wantDone("")
			w.set("node-3", rejoins, recovers)
			w.endsAs(record.RunDone, "the primary is node-2")
		})
	}
}

func TestARunShowsASplitWhateverElseItWaitsFor(t *testing.T) {
	w := copyOf(t, "restart")
	w.moveUntil(func() bool { return w.orders["node-2"].Action.Step == "restart" })
	w.move()
	w.set("node-2", breaks)
	w.split().members(true)
	shown := func() bool { return w.run.Waiting != nil && record.KeySplit.In(w.run.Waiting.Data) }
	w.moveUntil(shown)
	if got := text.ForWait(w.run.Waiting).Message; !strings.Contains(got, "node-2") || !strings.Contains(got, "is split") {
		t.Errorf("want the awaited node and the split; got %s", got)
	}
	w.set("node-3", rejoins)
	w.members(true)
	w.moveUntil(func() bool { return !shown() })
}

func TestASplitFreesTheBatchForTheRepair(t *testing.T) {
	w := copyOf(t, "restart")
	w.moveUntil(func() bool { return w.orders["node-1"].Action.Step == "hand_over" })
	w.split().waitsForSplit()
	w.wantDone("node-2/restart node-3/restart node-1/hand_over")
	w.set("node-3", rejoins)
	w.endsAs(record.RunDone, "the primary is node-2")
	w.wantDone("node-2/restart node-3/restart node-1/hand_over node-1/restart")
}

func TestAYoungSideBlocksButAlarmsNobody(t *testing.T) {
	w := copyOf(t, "restart").split()
	w.known["node-3"].Upkeep.Side.Settled = false
	w.moveUntil(func() bool { return w.run.Waiting != nil && w.run.Waiting.Data["code"] == record.CauseSplit })
	events := len(w.events)
	if w.wantDone(""); w.run.AwaitsPerson() {
		t.Error("want no person called for what may be a hand-over")
	}
	w.split().waitsForSplit()
	if !slices.ContainsFunc(w.events[events:], func(e record.Event) bool { return e.Type == record.EventRunWaiting }) {
		t.Errorf("want an event once the split is certain\n%s", w.story())
	}
}

func TestWhatLetsARunPassTwoPrimaries(t *testing.T) {
	for name, change := range map[string]func(*builtinWorld){
		"unrelated": func(w *builtinWorld) { w.known["node-3"].Upkeep.Side.Origins = []string{"other"} },
		"disabled":  func(w *builtinWorld) { w.set("node-3", func(n *record.Node) { n.Disabled = true }) },
		"override":  func(w *builtinWorld) { w.run.Override = []record.Rule{record.RuleSplit} },
	} {
		t.Run(name, func(t *testing.T) {
			w := copyOf(t, "restart").split()
			change(w)
			w.load(false)
			w.after("node-2/restart")
		})
	}
}

func TestOnlyAPersonMayHoldANodeOfASplitAndOnlyTheStray(t *testing.T) {
	for _, c := range []struct {
		node           string
		byNode, begins bool
	}{{"node-3", false, true}, {"node-3", true, false}, {"node-1", false, false}, {"node-2", false, false}} {
		w := copyOf(t, "hold").split()
		w.run.Hold = &record.Hold{RunID: w.run.ID, Node: c.node, State: record.HoldWaiting, ByNode: c.byNode}
		for name, n := range w.nodes {
			if name != c.node {
				n.State = record.NodeSkipped
				w.nodes[name] = n
			}
		}
		w.run.Counts = map[record.NodeState]int{record.NodePending: 1, record.NodeSkipped: 2}
		w.load(false)
		w.moveUntil(func() bool { return len(w.orders) > 0 || w.run.Waiting.IsSplit() })
		if begins := len(w.orders) > 0; begins != c.begins {
			t.Errorf("%+v: got %t\n%s", c, begins, w.story())
		}
	}
}

func needsCure(n *record.Node) { n.Status, n.Upkeep.RestartCures = record.StatusUnhealthy, true }

func TestANodeWhoseRestartIsItsCureGoesFirst(t *testing.T) {
	for node, first := range map[string]string{"node-3": "node-3/restart", "node-1": "node-1/hand_over node-1/restart"} {
		w := copyOf(t, "restart")
		w.set(node, needsCure)
		w.after(node + "/restart")
		w.watch(time.Minute)
		if w.wantDone(first); len(w.orders) > 0 {
			t.Fatalf("want no other node stopped before %s has recovered\n%s", node, w.story())
		}
	}
}

func TestACureThatIsNotSafeIsNamed(t *testing.T) {
	for name, change := range map[string]func(*builtinWorld){
		"the node objects": func(w *builtinWorld) { w.set("node-3", func(n *record.Node) { n.UnsafeToStop = "it leads alone" }) },
		"a copy lags":      func(w *builtinWorld) { w.set("node-1", breaks, func(n *record.Node) { n.MinHealthyCopies = 2 }) },
	} {
		w := copyOf(t, "restart")
		w.set("node-3", needsCure)
		change(w)
		w.moveUntil(func() bool { return w.run.Waiting != nil && w.run.Waiting.For == record.WaitNode })
		if w.wantDone(""); !strings.Contains(fmt.Sprint(w.run.Waiting.Data), "node:node-3 restart_cures:true") {
			t.Errorf("%s: want the wait to name the cure; got %+v", name, w.run.Waiting)
		}
	}
}

func TestANodeThatIsDownGoesBeforeACure(t *testing.T) {
	w := copyOf(t, "restart")
	w.set("node-2", needsCure)
	w.status("node-3", record.StatusUnavailable)
	w.after("node-3/restart")
	w.wantDone("node-3/restart")
}

func (w *builtinWorld) caveats() []policy.Met {
	return policy.Caveats(&record.Commit{Run: w.run, Nodes: slices.Collect(maps.Values(w.nodes))}, w.spec, slices.Collect(maps.Values(w.known)))
}

func TestTheDataLossOfAStrayBlocksItsStopButNotTheStart(t *testing.T) {
	w := copyOf(t, "restart").split()
	w.known["node-3"].Upkeep.Caveats = []record.Caveat{{Code: record.CodeDataLoss, Message: "it would start as a replica"}}
	if met := w.caveats(); len(met) > 0 {
		t.Fatalf("want no refusal; got %+v", met)
	}
	w.waitsForSplit()
	w.set("node-3", rejoins)
	w.moveUntil(func() bool { return w.run.Waiting != nil && w.run.Waiting.Data["code"] == record.CodeDataLoss })
	w.wantDone("node-2/restart")
}

func TestOnlyEqualCaveatsAreMergedAndTheWorstIsFirst(t *testing.T) {
	w := copyOf(t, "restart")
	downtime := func(why string) record.Caveat {
		return record.Caveat{Code: record.CodeDowntime, Message: why, Actions: record.StopActions, Offline: why == "one copy"}
	}
	w.known["node-1"].Upkeep.Caveats = []record.Caveat{downtime("primary")}
	w.known["node-2"].Upkeep.Caveats = []record.Caveat{downtime("two copies")}
	w.known["node-3"].Upkeep.Caveats = []record.Caveat{downtime("two copies"), downtime("one copy")}
	got := ""
	for _, met := range w.caveats() {
		got += fmt.Sprint(met.Message, met.Nodes)
	}
	if want := "one copy[node-3]primary[node-1]two copies[node-2 node-3]"; got != want {
		t.Errorf("want %s; got %s", want, got)
	}
}

func TestARunThatLeavesASplitIsNotDone(t *testing.T) {
	for _, holds := range []policy.Holds{nil, {{RunID: "hold", Node: "node-3"}}} {
		w := copyOf(t, "restart")
		w.after("node-1/restart")
		w.apply(holds)
		w.split().endsAs(record.RunFailed, "shard data is split")
	}
}

func TestARunRemembersASplitWhoseStrayHasLostItsAgent(t *testing.T) {
	w := copyOf(t, "restart").split()
	w.waitsForSplit()
	w.run.Override = []record.Rule{record.RuleLimit}
	w.set("node-3", func(n *record.Node) { n.Status, n.SplitSide = record.StatusUnreachable, n.Upkeep.Side })
	w.load(false)
	w.watch(time.Minute)
	w.waitsForSplit()
	w.wantDone("")
}
