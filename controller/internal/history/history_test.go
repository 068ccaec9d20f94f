package history_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/controller/cluster"
	"github.com/replicante-io/playbooks/controller/internal/history"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/storetest"
)

// world has a store, the keys of a cluster's nodes, and at most one leader.
type world struct {
	*testing.T
	store     *storetest.Memory
	storeDown atomic.Bool
	keys      map[string]membership.Node
	locked    map[string]bool
	inventory *cluster.Inventory // nil without a leader
	recorder  *history.Recorder
	kill      func()
	read      time.Time // want() has seen the entries up to this time

	noShardRoles bool // only the nodes have roles
}

// inWorld starts with the primary a, and the replicas b and c.
func inWorld(t *testing.T, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, store: storetest.NewMemory(), keys: map[string]membership.Node{}, locked: map[string]bool{}}
		w.lead()
		defer func() { w.kill() }()
		w.report("a PRIMARY 7.0 s1", "b SECONDARY 7.0 s1", "c SECONDARY 7.0 s1")
		w.want("the history of nodes begins here", "nodes a, b, c joined")
		test(w)
	})
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) lead() {
	term, err := w.store.BeginTerm(w.Context(), 0)
	w.must(err)
	clock, log := record.StartClock(), hclog.NewNullLogger()
	seen := &store.Interceptor{Store: w.store, Call: func(_ context.Context, _ string, do func() error) error {
		if w.storeDown.Load() {
			return store.ErrUnavailable
		}
		return do()
	}}
	recorder := history.New(history.Config{Store: seen, Term: term.Term, Clock: clock, Log: log, WorkOn: func(n record.NodeKey) (string, bool) {
		return map[bool]string{true: "run"}[w.locked[n.Node]], w.locked[n.Node]
	}})
	inventory := cluster.NewInventory(cluster.InventoryConfig{Store: seen, Term: term.Term, Clock: clock, Log: log, History: recorder,
		Changed: func(string, bool, []record.Node, []string) {}})
	w.must(inventory.Load(w.Context()))
	w.inventory, w.recorder = inventory, recorder
	w.snapshot(0)
	ctx, cancel := context.WithCancel(w.Context())
	var work errgroup.Group
	work.Go(func() error { return recorder.Run(ctx) })
	synctest.Wait()
	work.Go(func() error { return inventory.Save(ctx) })
	w.kill = func() {
		cancel()
		w.must(work.Wait())
		w.inventory = nil
	}
}

func (w *world) snapshot(missed time.Duration) {
	update := membership.Update{Complete: true, Missed: missed}
	for _, id := range slices.Sorted(maps.Keys(w.keys)) {
		update.Changes = append(update.Changes, membership.Change{Node: w.keys[id]})
	}
	w.must(w.inventory.Deliver(update))
}

// report changes keys. Each line is "NODE ROLE VERSION START_ID", "NODE down REASON", "NODE gone" or "NODE disabled".
func (w *world) report(lines ...string) {
	var update membership.Update
	for _, line := range lines {
		f := strings.Fields(line)
		n := membership.Node{ClusterID: "shop", NodeID: f[0], AgentURL: "http://" + f[0], Status: "UNAVAILABLE", StatusReason: f[len(f)-1]}
		if len(f) == 4 {
			n.Status, n.StatusReason, n.Role, n.StoreVersion, n.StartID = "HEALTHY", "", f[1], f[2], f[3]
			n.Shards = []membership.Shard{{ID: "data", Role: map[bool]string{false: n.Role}[w.noShardRoles]}}
		}
		if f[1] == "down" && w.keys[n.NodeID].Role == record.RolePrimary {
			n.Upkeep = &record.Upkeep{Writes: &record.WritesReport{State: record.WritesDown, Cause: "The primary is down."}}
		}
		w.keys[n.NodeID] = n
		if f[1] == "gone" {
			delete(w.keys, n.NodeID)
		}
		update.Changes = append(update.Changes, membership.Change{Node: n, Gone: f[1] == "gone", Disabled: map[string]string{"disabled": "it is disabled"}[f[1]]})
	}
	if w.inventory != nil {
		w.must(w.inventory.Deliver(update))
	}
}

// news waits for a minute, and returns the stored entries since the last call, oldest first.
func (w *world) news() (all []record.HistoryEntry) {
	time.Sleep(time.Minute)
	synctest.Wait()
	for _, cluster := range []string{"shop", record.AllClusters} {
		found, err := w.store.History(w.Context(), store.HistoryQuery{Cluster: cluster, Since: w.read, Before: store.HistoryEnd, Limit: 1 << 20})
		w.must(err)
		all = append(all, found...)
	}
	w.read = time.Now()
	slices.SortFunc(all, func(a, b record.HistoryEntry) int {
		return store.HistoryPosition(&a).Compare(store.HistoryPosition(&b))
	})
	return all
}

func (w *world) want(headlines ...string) {
	w.Helper()
	var got []string
	for _, e := range w.news() {
		got = append(got, text.ForHistory(e).Explanation.Headline+map[bool]string{true: " (late)"}[e.Late])
	}
	if diff := cmp.Diff(headlines, got); diff != "" {
		w.Errorf("the history differs (-want +got):\n%s", diff)
	}
}

func TestAFailoverNamesTheFormerPrimaryWhoeverReportsFirst(t *testing.T) {
	inWorld(t, func(w *world) {
		w.report("a down refused", "b PRIMARY 7.0 s1")
		w.want("node a became UNAVAILABLE", "failover: node b took over from a as primary")
		w.report("a PRIMARY 7.2 s2", "a SECONDARY 7.2 s2")
		w.want("node a restarted", "node a changed from version 7.0 to 7.2", "node a was healthy again", "node a changed from PRIMARY to SECONDARY")
		w.report("c PRIMARY 7.0 s1", "b gone")
		w.want("failover: node c took over from b as primary", "node b stopped reporting")
	})
}

func TestAnElectionIsSeenIfOnlyTheNodesHaveRoles(t *testing.T) {
	inWorld(t, func(w *world) {
		w.noShardRoles = true
		w.report("a PRIMARY 7.0 s1", "b SECONDARY 7.0 s1", "a down refused", "b PRIMARY 7.0 s1")
		w.want("node a became UNAVAILABLE", "failover: node b took over from a as primary")
	})
}

func TestUnrelatedPrimariesDoNotFailOver(t *testing.T) {
	inWorld(t, func(w *world) {
		w.report("d PRIMARY 7.0 s1", "a down refused", "d down refused", "a PRIMARY 7.0 s1", "d PRIMARY 7.0 s1")
		w.want("node d joined", "nodes a, d became UNAVAILABLE", "nodes a, d were healthy again")
	})
}

func TestTheRestartsOfARunAreOneEntryButACrashBesideItIsNot(t *testing.T) {
	inWorld(t, func(w *world) {
		w.locked = map[string]bool{"b": true}
		w.report("b down refused", "b SECONDARY 7.2 s2", "c SECONDARY 7.0 s2")
		time.Sleep(10 * time.Minute)
		w.locked = map[string]bool{"a": true}
		w.report("a SECONDARY 7.0 s1", "b PRIMARY 7.2 s2", "a gone", "a SECONDARY 7.2 s2")
		w.want("nodes a, b were each out of service during a run or a hold", "nodes a, b changed from version 7.0 to 7.2", "node c restarted",
			"node b took over from a as primary")
	})
}

func TestAnOutageThatARunRepairsHasAnEnd(t *testing.T) {
	inWorld(t, func(w *world) {
		w.report("b down refused")
		w.locked["b"] = true
		w.report("b SECONDARY 7.0 s2")
		w.want("node b became UNAVAILABLE", "node b was out of service during a run or a hold", "node b was healthy again")
	})
}

func TestAnOutageThatARunRepairsUnderTheNextLeaderHasAnEnd(t *testing.T) {
	inWorld(t, func(w *world) {
		w.report("b down refused")
		w.want("node b became UNAVAILABLE")
		w.kill()
		time.Sleep(time.Hour)
		w.lead()
		w.want("gap: the control plane was not watching for up to 1h0m0s")
		w.locked["b"] = true
		w.report("b SECONDARY 7.0 s1")
		w.want("node b was healthy again")
	})
}

func TestANewLeaderRecordsTheGapAndWhatChangedInIt(t *testing.T) {
	inWorld(t, func(w *world) {
		w.report("a down refused")
		w.want("node a became UNAVAILABLE")
		w.kill()
		w.report("a SECONDARY 7.2 s2", "b PRIMARY 7.0 s1", "c gone")
		time.Sleep(time.Hour)
		w.lead()
		w.want("gap: the control plane was not watching for up to 1h0m0s", "node a restarted (late)", "node a changed from version 7.0 to 7.2 (late)",
			"node a changed from PRIMARY to SECONDARY (late)", "node a was healthy again (late)", "failover: node b took over from a as primary (late)",
			"node c stopped reporting (late)")
		w.snapshot(0)
		w.want()
		w.snapshot(20 * time.Second)
		w.want("gap: the control plane was not watching for up to 20s")
	})
}

func TestAgentsThatReconnectAfterAGapHaveHadNoOutage(t *testing.T) {
	inWorld(t, func(w *world) {
		w.report("a down refused")
		w.want("node a became UNAVAILABLE")
		w.kill()
		w.report("a gone", "b gone")
		time.Sleep(time.Minute)
		w.lead()
		w.report("c gone")
		time.Sleep(10 * time.Second)
		w.report("a down refused", "b SECONDARY 7.0 s1", "c SECONDARY 7.0 s2")
		w.want("gap: the control plane was not watching for up to 1m0s", "node c restarted (late)")
	})
}

func TestAnOutageOfTheStoreLosesNothingUnlessTheLeaderDies(t *testing.T) {
	inWorld(t, func(w *world) {
		blink := func() {
			w.storeDown.Store(true)
			w.report("b down refused", "b SECONDARY 7.0 s1")
			time.Sleep(10 * time.Minute)
		}
		blink()
		w.storeDown.Store(false)
		w.want("node b became UNAVAILABLE", "node b was healthy again")
		blink()
		w.kill()
		w.storeDown.Store(false)
		w.lead()
		w.want("gap: the control plane was not watching for up to 10m0s")
	})
}

func TestAFlappingNodeAndALostNetworkStayBoundedAndHideNoFailover(t *testing.T) {
	inWorld(t, func(w *world) {
		const flaps, fleet = 500, 10_000
		for i := range flaps {
			w.report(fmt.Sprint("c down reason-", i), "c SECONDARY 7.0 s1")
			time.Sleep(time.Minute)
		}
		wantSummary := func(most, changes int) {
			w.Helper()
			entries := w.news()
			for _, e := range entries {
				changes -= e.Times
			}
			if len(entries) > most || changes != 0 {
				w.Errorf("want all changes in at most %d entries; got %d entries, and %d changes are missing", most, len(entries), changes)
			}
		}
		wantSummary(20, 2*flaps)
		w.report("a down refused", "b PRIMARY 7.0 s1")
		w.want("node a became UNAVAILABLE", "failover: node b took over from a as primary")
		for _, format := range []string{"n%d SECONDARY 7.0 s1", "n%d gone", "n%d down reason-%[1]d"} {
			var lines []string
			for i := range fleet {
				lines = append(lines, fmt.Sprintf(format, i))
			}
			w.report(lines...)
		}
		wantSummary(22, 3*fleet)
	})
}

func TestNobodyTakesOverFromAPrimaryThatKeepsItsRole(t *testing.T) {
	inWorld(t, func(w *world) {
		w.report("c PRIMARY 7.0 s1")
		w.want("node c became primary")
		w.report("c SECONDARY 7.0 s1")
		w.want("node c changed from PRIMARY to SECONDARY")
		w.report("a down refused", "b PRIMARY 7.0 s1")
		w.want("node a became UNAVAILABLE", "failover: node b took over from a as primary")
	})
}

func TestAHundredOutagesAndFailoversStayApartAndFurtherOnesAreCounted(t *testing.T) {
	inWorld(t, func(w *world) {
		former, next := "a", "b"
		for i := range 150 {
			o := record.ShardWrites{Node: former, Since: new(record.Now()), Cause: fmt.Sprint("cause ", i)}
			w.recorder.OutageBegan("shop", &o)
			w.recorder.OutageEnded("shop", &outage.Ended{ShardWrites: o, At: o.Since.Add(3 * time.Second), Writes: record.WritesUp}, false)
			w.report(former+" SECONDARY 7.0 s1", next+" PRIMARY 7.0 s1")
			former, next = next, former
			time.Sleep(20 * time.Second)
		}
		times := map[record.HistoryKind][]int{}
		for _, e := range w.news() {
			times[e.Kind] = append(times[e.Kind], e.Times)
		}
		for _, kind := range []record.HistoryKind{record.HistoryWritesDown, record.HistoryWritesUp, record.HistoryPrimary} {
			if !slices.Equal(times[kind], append(slices.Repeat([]int{1}, 100), 50)) {
				w.Errorf("want 100 entries of the kind %s, and one for the rest; got %v", kind, times[kind])
			}
		}
	})
}

func TestAFailoverIsRecentForADayButAHandOverIsNone(t *testing.T) {
	inWorld(t, func(w *world) {
		w.report("a down refused", "b PRIMARY 7.0 s1")
		w.locked["b"] = true
		w.report("b SECONDARY 7.0 s1", "c PRIMARY 7.0 s1")
		w.news()
		known := w.recorder.RecentFailover("shop", nil)
		if known == nil || known.From != "a" || known.To != "b" {
			w.Fatalf("want the failover from a to b; got %+v", known)
		}
		for _, want := range []*record.Failover{known, nil} {
			w.kill()
			time.Sleep(13 * time.Hour)
			w.lead()
			if got := w.recorder.RecentFailover("shop", known); got != want {
				w.Errorf("want %+v under the next leader; got %+v", want, got)
			}
		}
	})
}

func TestAnEnabledNodeHasAnEntryWithWhoDidIt(t *testing.T) {
	inWorld(t, func(w *world) {
		w.report("b disabled", "c disabled")
		w.want("nodes b, c were disabled")
		w.recorder.ExpectAccessChange(record.NodeKey{Cluster: "shop", Node: "b"}, "alice")
		w.recorder.ExpectAccessChange(record.NodeKey{Cluster: "shop", Node: "c"}, "bob")
		w.report("b SECONDARY 7.0 s1")
		w.want("node b was enabled by alice", "node b was healthy again")
		time.Sleep(time.Hour)
		w.report("c gone")
		w.want("node c was enabled")
	})
}

func TestErrorsThatNoOtherEntryCoversAreRecorded(t *testing.T) {
	inWorld(t, func(w *world) {
		well, ill := &record.Condition{Cluster: "shop"}, &record.Condition{Cluster: "shop", Findings: []record.ClusterFinding{
			{Code: record.FindingServerDown, Severity: record.SeverityError, Nodes: []string{"a"}},
			{Code: record.FindingAgentTooOld, Severity: record.SeverityError, Nodes: []string{"b"}}}}
		w.recorder.ObserveCondition(well, ill)
		w.want("found: the server of node a is down", "found: node b has an agent that is too old for new work")
		w.recorder.ObserveCondition(ill, well)
		w.want("no longer found: the server of node a is down", "no longer found: node b has an agent that is too old for new work")
	})
}
