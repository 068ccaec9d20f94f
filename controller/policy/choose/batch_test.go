package choose_test

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

const (
	allHealthy  = `guard: 'nodes.all(n, n.status == "HEALTHY")'`
	primaryLast = `order_by: 'node.role == "PRIMARY"'`
	byZone      = `groups: {by: node.attributes.zone}`
)

func (f *fixture) batch() choose.BatchVerdict { return choose.Batch(f.view, f.Groups[0], f.try) }

func TestABatchStopsAtTheFirstConditionThatIsNotMet(t *testing.T) {
	locking := func(f *fixture) { f.try.Locking = true }
	held := func(f *fixture) { f.view.Holders["a"] = reservation.Holder{RunID: "other"} }
	waited := func(f *fixture) {
		w := f.batch().TurnWaits[0]
		f.EnsureEntry(w.Node)
		f.SetNodeWait(w.Node, w.Wait)
	}
	// If possible, a row also breaks a later condition, to test the order of the conditions.
	table(t, []row{
		{"pause", "batch_pause: 1m", given(done("a"), frozen), words(choose.PauseOver, "wait")},
		{"no node left", "", given(done("abcd"), frozen), words(choose.NodesLeft, "wait")},
		{"freeze", "", given(done("a"), frozen), words(choose.CalendarOpen, "wait")},
		{"lock request under way", "", given(done("a"), locking), words(choose.WorthTrying, "wait")},
		{"nobody asked since the run began", "", nil, words(choose.StatusChecked, "ask")},
		{"nobody asked since a node failed", "max_failures: 1", given(asked, failed("a")), words(choose.StatusChecked, "ask")},
		{"nobody asked since the last batch", "", given(done("a"), status("a", record.StatusUnhealthy)), words(choose.StatusChecked, "ask")},
		{"a node that passed is sick", allHealthy, given(done("a"), status("a", record.StatusUnhealthy), asked), words(choose.StillHealthy, "wait")},
		{"another group fills the limit", byZone + ", max_unavailable: 1, " + allHealthy, given(inBatch("c")), words(choose.RoomInLimit, "wait")},
		{"false guard", allHealthy, given(status("a", record.StatusUnreachable), asked), words(choose.GuardHolds, "wait")},
		{"no facts", "", given(func(f *fixture) { f.view.LookedAfter = 0 }), words(choose.FactsKnown, "ask")},
		{"silent agent", "", given(status("a", record.StatusUnreachable), asked), words(choose.NodesReady, "wait")},
		{"silent for too long", "", given(status("a", record.StatusUnreachable), asked, waited, after(time.Minute)),
			words(choose.NodesReady, "fail", "a:"+record.CodeUnreachable)},
		{"another node is down", `targets: 'node.id != "d"'`, given(status("d", record.StatusUnavailable), held, asked), words(choose.Spared, "wait")},
		{"another run has the node", "", given(held, asked), words(choose.NotHeld, "wait")},
		{"all is well", "batch_pause: 1m, " + allHealthy, given(done("a"), after(time.Minute), asked), words(choose.AllMet, "open")},
		{"no check needs no facts", "health: none", nil, words(choose.AllMet, "open")},
	}, func(f *fixture) string {
		b := f.batch()
		return words(b.Stop, b.Outcome, b.Failed)
	}, opened)
}

func holds(ids, shard string, needs int) change {
	return reports(ids, func(n *record.Node) { n.Shards = append(n.Shards, record.Shard{ID: shard, MinHealthyCopies: needs}) })
}

func TestABatchTakesItsNodesInOrder(t *testing.T) {
	table(t, []row{
		{"by id", "batch: 2", nil, "ab"},
		{"the next size of the ladder", "batch: [1, 3]", given(done("a")), "bcd"},
		{"the primary shares no batch", "batch: 4, " + primaryLast, nil, "bcd"},
		{"a node that is down first", primaryLast, given(status("c", record.StatusUnavailable)), "c"},
		{"no more than pick wants", "batch: 4", given(func(f *fixture) { f.try.Wanted = 2 }), "ab"},
		{"one copy of each shard", "batch: 4", given(holds("ab", "s", 0), holds("cd", "t", 0)), "ac"},
	}, func(f *fixture) string {
		asked(f)
		return words(f.batch().Nodes)
	}, opened)
}

func TestLimitsSayWhichNodesTheClusterCanSpare(t *testing.T) {
	down := status("d", record.StatusUnavailable)
	table(t, []row{
		{"the size of the batch", "batch: 2", nil, "ab"},
		{"plus max_failures", "batch: 2, max_failures: 1", nil, "abc"},
		{"a node that is down uses it up", "", given(down), words(record.CauseMaxUnavailable, "d")},
		{"a disabled node does not", "", given(down, reports("d", func(n *record.Node) { n.Disabled = true })), "a"},
		{"nor one that was never healthy", "", given(down, reports("d", func(n *record.Node) { n.NeverHealthy = true })), "a"},
		{"no limit without a check", "health: none", given(down), "abc"},
		{"an operator overrides it", "", given(down, (*fixture).OverrideLimit), "abc"},
		{"a majority stays", "batch: 4", given(holds("abc", "s", 2)), "a"},
		{"a missing copy counts", "batch: 4", given(holds("abd", "s", 2), down), words(record.CauseCopies, "d")},
		{"the stage wants more copies", "batch: 4, min_healthy_copies: 2", given(holds("abcd", "s", 0)), "ab"},
	}, func(f *fixture) string { return words(choose.Spare(f.view, f.Groups[0], f.nodes("abc"), nil)) }, opened)
}

func TestAGuardWaitsForAnHour(t *testing.T) {
	sick := status("d", record.StatusUnhealthy)
	waits := func(f *fixture) { f.SetStageWait(choose.Guard(f.view, f.facts()).Wait) }
	table(t, []row{
		{"none", "", nil, "open"},
		{"no facts", allHealthy, nil, "ask"},
		{"true", allHealthy, given(asked), "open"},
		{"false", allHealthy, given(sick, waits, after(59*time.Minute), asked), "wait"},
		{"an absent fact is not true", `guard: 'nodes.all(n, n.role != "X")'`, given(sick, asked), "wait"},
		{"false for too long", allHealthy, given(sick, waits, after(time.Hour), asked), words("fail", record.CodeGuardTimeout)},
	}, func(f *fixture) string {
		guard := choose.Guard(f.view, f.try.Seen)
		return words(guard.Outcome, guard.Err)
	}, opened)
}

func TestGroupsTakeTurns(t *testing.T) {
	table(t, []row{
		{"by key", byZone, nil, "open x y"},
		{"one that has begun first", byZone, given(done("c")), "open y x"},
		{"order_by needs facts", byZone + ", " + primaryLast, nil, "ask"},
		{"the primary's group waits", byZone + ", " + primaryLast, given(done("b"), asked), "open y x"},
	}, func(f *fixture) string {
		turn := choose.Turn(f.view, f.Groups, f.try.Seen)
		said := []any{turn.Outcome}
		for _, g := range turn.Groups {
			said = append(said, g.Key)
		}
		return words(said...)
	}, opened)
}
