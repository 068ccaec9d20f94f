package storetest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// createAt stores a run with n nodes, created the given number of minutes after the suite's start time. The optional callback
// change() edits the commit first.
func createAt(tb testing.TB, s store.Store, term int64, minute, n int, change func(*record.Commit)) record.Run {
	tb.Helper()
	commit := newRun(term, n)
	commit.Run.CreatedTS = *startPlus(time.Duration(minute) * time.Minute)
	if change != nil {
		change(&commit)
	}
	must(tb, s.Create(tb.Context(), term, commit))
	return commit.Run
}

// end marks a run as ended in the given state. The run starts at its creation time, and lasts for the given duration.
func end(run *record.Run, state record.RunState, took time.Duration) {
	run.State, run.StartTS, run.EndTS = state, new(run.CreatedTS), new(run.CreatedTS.Add(took))
}

// act adds an action to a node.
func act(node *record.RunNode, step string, state record.ActionState) {
	node.Actions = append(node.Actions, record.Action{Stage: "one", Pass: record.PassMain, Step: step, Kind: "restart", State: state,
		StartTS: start, FinishTS: startPlus(time.Second)})
}

// move gives a node its next state.
func move(node *record.RunNode, state record.NodeState, cause *record.Error) {
	node.State, node.Error = state, cause
	node.History = append(node.History, record.NodeChange{State: state, TS: *startPlus(time.Second), Cause: cause})
}

// failAt fails a node at a step.
func failAt(node *record.RunNode, step string) {
	act(node, step, record.ActionFailed)
	move(node, record.NodeFailed, &record.Error{Code: record.CodeExit, Data: record.Document{"step": step}})
}

func runsAreFoundByTimeAndText(t *testing.T, backend Backend) {
	s := open(t, backend)
	term := beginTerm(t, s)
	var ids []string
	for minute, texts := range [][]string{ // playbook, cluster, reason, requester
		{"rolling-restart", "orders-eu", "Kernel für CVE-7 [urgent]", "Alice@example.org"},
		{"backup", "orders-us", "", "schedule/nightly", "bob", "a<b"},
		{"upgrade", "carts", `100% "new" a*b c\d`, "bob"},
		{"backup", "carts", "after the restart", ""},
	} {
		ids = append(ids, createAt(t, s, term, minute, 0, func(c *record.Commit) {
			c.Run.Playbook.Name, c.Run.Cluster, c.Run.Reason, c.Run.RequestedBy, c.Run.AlsoRequestedBy = texts[0], texts[1], texts[2], texts[3], texts[4:]
		}).ID)
	}
	minute := func(n time.Duration) time.Time { return start.Add(n * time.Minute) }
	words := func(words ...string) store.RunFilter { return store.RunFilter{Words: words} }
	for _, test := range []struct {
		filter store.RunFilter
		want   []int
	}{
		{store.RunFilter{Since: minute(2)}, []int{3, 2}},
		{store.RunFilter{Until: minute(2)}, []int{1, 0}},
		{store.RunFilter{Since: minute(1), Until: minute(3)}, []int{2, 1}},
		{store.RunFilter{Since: minute(1), Playbook: "backup", Cluster: "carts"}, []int{3}},
		{store.RunFilter{RequestedBy: "aLICE"}, []int{0}},
		{store.RunFilter{RequestedBy: "bob"}, []int{2, 1}},
		{store.RunFilter{RequestedBy: "<"}, []int{1}},
		{store.RunFilter{RequestedBy: `","`}, nil},
		{store.RunFilter{Reason: "FÜR cve"}, []int{0}},
		{store.RunFilter{Reason: "[urgent]"}, []int{0}},
		{store.RunFilter{Reason: `% "new" a*b c\d`}, []int{2}},
		{store.RunFilter{Reason: "*"}, []int{2}},
		{store.RunFilter{Reason: "?"}, nil},
		{store.RunFilter{Reason: "."}, nil},
		{store.RunFilter{Reason: "_"}, nil},
		{words("RESTART"), []int{3, 0}},
		{words("ders", "back"), []int{1}},
		{words("nightly"), []int{1}},
		{words(ids[2][:13]), []int{2}},
		{words(ids[2][:5]), nil},
		{words("orders", "carts"), nil},
	} {
		var want []string
		for _, i := range test.want {
			want = append(want, ids[i])
		}
		runs := allPages(t, 1, func(page store.Page) ([]record.Run, string, error) { return s.Runs(t.Context(), test.filter, page) })
		same(t, fmt.Sprintf("runs of %+v", test.filter), namesOf(runs, func(r record.Run) string { return r.ID }), want)
	}
}

func runsWithUnknownEndsAreFound(t *testing.T, backend Backend) {
	s := open(t, backend)
	term := beginTerm(t, s)
	unknown := createAt(t, s, term, 0, 0, func(c *record.Commit) { c.Run.Counts = map[record.NodeState]int{record.NodeUnknown: 1} })
	unsettled := createAt(t, s, term, 1, 0, func(c *record.Commit) { c.Run.Unsettled = 1 })
	createAt(t, s, term, 2, 0, func(c *record.Commit) {
		c.Run.Counts = map[record.NodeState]int{record.NodeUnknown: 0, record.NodeFailed: 1}
	})
	runs := allPages(t, 1, func(page store.Page) ([]record.Run, string, error) {
		return s.Runs(t.Context(), store.RunFilter{Unknown: true}, page)
	})
	same(t, "runs", namesOf(runs, func(r record.Run) string { return r.ID }), []string{unsettled.ID, unknown.ID})
}

func searchIsBoundedAndContinued(t *testing.T, backend Backend) {
	s := open(t, backend)
	term := beginTerm(t, s)
	for i, minute := range []int{0, 1, 2, 3, 3, 3, 4, 5, 6, 7} {
		createAt(t, s, term, minute, 0, func(c *record.Commit) {
			if i == 0 || minute == 3 {
				c.Run.Reason = "wanted"
			}
		})
	}
	var sizes []int
	for page := (store.Page{Limit: 10}); ; {
		runs, next, err := s.Runs(t.Context(), store.RunFilter{Reason: "wanted", Scan: 3}, page)
		must(t, err)
		sizes = append(sizes, len(runs))
		if page.Cursor = next; next == "" || len(sizes) > 10 {
			break
		}
	}
	same(t, "sizes of the pages", sizes, []int{0, 3, 1})
}

func summariesAreThoseOfTheRuns(t *testing.T, backend Backend) {
	s := open(t, backend)
	term := beginTerm(t, s)
	var want []record.RunSummary
	for minute, change := range []func(*record.Run){
		func(*record.Run) {},
		func(r *record.Run) { r.Where, r.Reason, r.RequestedBy = "true", `{"a": 1}`, "17" },
		func(r *record.Run) { r.Nodes, r.Counts, r.Stages = []string{"a", "b"}, nil, nil },
		func(r *record.Run) {
			r.Stages = append(r.Stages, record.RunStage{Name: "one", Pass: record.PassRetry})
			end(r, record.RunDone, time.Hour)
		},
	} {
		run := createAt(t, s, term, minute, 1, func(c *record.Commit) { change(&c.Run) })
		want = slices.Insert(want, 0, run.Summary())
	}
	list := func(page store.Page) ([]record.RunSummary, string, error) {
		return s.RunSummaries(t.Context(), store.RunFilter{}, page)
	}
	same(t, "summaries", allPages(t, 3, list), want)
	_, _, err := list(store.Page{Limit: 1, Cursor: "nonsense"})
	wantError(t, "a bad cursor", err, store.ErrConflict)
}

func failuresOutliveRetries(t *testing.T, backend Backend) {
	s := open(t, backend)
	term := beginTerm(t, s)
	lost := &record.Error{Code: record.CodeLost, Data: record.Document{"step": "drain"}}
	rollback := &record.Error{Code: record.CodeRollbackFailed, Data: record.Document{"stage": "two", "error": map[string]any{"data": map[string]any{"step": "undo"}}}}
	unhealthy := &record.Error{Code: record.CodeHealthTimeout}
	run := create(t, s, term, 7)
	_, nodes, _ := readAll(t, s, run.ID)
	failAt(&nodes[1], "restart")
	exit := nodes[1].Error
	act(&nodes[2], "drain", record.ActionUnknown)
	move(&nodes[2], record.NodeUnknown, lost)
	move(&nodes[3], record.NodeRollbackFailed, rollback)
	nodes[4].Stages[0].State = record.NodeStageFailed
	move(&nodes[4], record.NodeFailed, unhealthy)
	act(&nodes[5], "restart", record.ActionDone)
	nodes[5].Actions[0].Payload = record.Document{"state": "FAILED", "ts": "a payload is not a history"}
	failing := nextCommit(run)
	failing.Nodes = nodes
	must(t, s.Commit(t.Context(), term, failing))
	retry := nextCommit(failing.Run)
	move(&nodes[1], record.NodeDone, nil)
	retry.Nodes = nodes[1:2]
	must(t, s.Commit(t.Context(), term, retry))
	finish(t, s, term, retry.Run, start)
	must(t, s.StampFinished(t.Context(), term, run.ID))

	want := []record.NodeFailure{
		{Node: nodeName(1), Stage: "one", Step: "restart", Error: exit}, {Node: nodeName(2), Stage: "one", Step: "drain", Error: lost},
		{Node: nodeName(3), Stage: "two", Step: "undo", Error: rollback}, {Node: nodeName(4), Stage: "one", Error: unhealthy},
	}
	for _, limit := range []int{2, 10} {
		got, err := s.NodeFailures(t.Context(), run.ID, limit)
		must(t, err)
		same(t, "failures", got, want[:min(limit, len(want))])
	}
	got, err := s.NodeFailures(t.Context(), "none", 10)
	must(t, err)
	same(t, "failures of a run that does not exist", len(got), 0)
}

func statsCoverTheLastRuns(t *testing.T, backend Backend) {
	s := open(t, backend)
	term := beginTerm(t, s)
	var ids []string
	for minute, change := range []func(*record.Commit){
		func(c *record.Commit) { end(&c.Run, record.RunDone, time.Second) }, // the limit excludes this run
		func(c *record.Commit) { end(&c.Run, record.RunDone, 10*time.Minute) },
		func(c *record.Commit) { end(&c.Run, record.RunDone, 14*time.Minute) },
		func(c *record.Commit) { end(&c.Run, record.RunDone, time.Minute); c.Run.Nodes = []string{nodeName(0)} },
		func(c *record.Commit) {
			end(&c.Run, record.RunFailed, time.Minute)
			failAt(&c.Nodes[1], "restart")
			failAt(&c.Nodes[2], "restart")
		},
		func(c *record.Commit) {
			end(&c.Run, record.RunFailed, time.Minute)
			failAt(&c.Nodes[0], "drain")
			failAt(&c.Nodes[2], "restart")
		},
		func(c *record.Commit) { c.Run.State = record.RunCancelled },
		func(c *record.Commit) {
			end(&c.Run, record.RunDone, time.Hour)
			c.Run.Cluster, c.Run.Stages[0].Pass = "secret", record.PassRetry
			failAt(&c.Nodes[2], "restart")
		},
		func(c *record.Commit) { failAt(&c.Nodes[0], "drain") }, // this run has not ended
		func(c *record.Commit) { end(&c.Run, record.RunFailed, time.Minute); c.Run.Playbook.Name = "other" },
	} {
		ids = append(ids, createAt(t, s, term, minute, 3, change).ID)
	}
	read := func(query store.StatsQuery) (stats record.PlaybookStats, failing []string) {
		query.Playbook = "restart"
		stats, err := store.PlaybookStats(t.Context(), s, query)
		must(t, err)
		for _, step := range stats.Steps {
			failing = append(failing, fmt.Sprint(step.Step, " ", step.Runs, step.Nodes, slices.Index(ids, step.Last.RunID)))
		}
		for _, node := range stats.Nodes {
			failing = append(failing, fmt.Sprint(node.Cluster, "/", node.Node, " ", node.Runs))
		}
		return stats, failing
	}
	stats, failing := read(store.StatsQuery{Limit: 7})
	same(t, "ends", []int{len(stats.Runs), stats.Done, stats.Failed, stats.Cancelled}, []int{7, 4, 2, 1})
	same(t, "share", stats.FailedShare, 2.0/7)
	same(t, "usual", stats.Usual, &record.UsualDuration{MedianMS: 12 * 60_000, ShortestMS: 10 * 60_000, LongestMS: 14 * 60_000, Runs: 2})
	same(t, "failing", failing, []string{"restart 3 4 7", "drain 1 1 5", "orders/node-00002 2", "secret/node-00002 1", "orders/node-00000 1", "orders/node-00001 1"})

	for name, query := range map[string]store.StatsQuery{
		"a cluster": {Limit: 6, Cluster: "orders"},
		"bindings":  {Limit: 6, Reader: store.Reader{For: []record.Binding{{Clusters: []string{"ord*"}, Playbooks: []string{"*"}}}}},
		"a check":   {Limit: 6, Reader: store.Reader{Sees: func(cluster, _ string) bool { return cluster != "secret" }}},
	} {
		stats, failing = read(query)
		same(t, "runs by "+name, len(stats.Runs), 6)
		same(t, "failing by "+name, failing, []string{"restart 2 3 5", "drain 1 1 5", "orders/node-00002 2", "orders/node-00000 1", "orders/node-00001 1"})
	}
	stats, failing = read(store.StatsQuery{Limit: 5, Cluster: "secret", Brief: true})
	same(t, "usual of a retried run alone", stats.Usual.MedianMS, time.Hour.Milliseconds())
	same(t, "failing in brief", len(failing), 0)

	createAt(t, s, term, 20, store.FailuresPerRun+1, func(c *record.Commit) {
		end(&c.Run, record.RunFailed, time.Minute)
		for i := range c.Nodes {
			failAt(&c.Nodes[i], "restart")
		}
	})
	if stats, _ = read(store.StatsQuery{Limit: 1}); !stats.Truncated || stats.Usual != nil || stats.Steps[0].Nodes != store.FailuresPerRun || len(stats.Nodes) != 10 {
		t.Errorf("a run of many failures has the statistics %+v", stats)
	}
}

func nodeRunsArePaged(t *testing.T, backend Backend) {
	s := open(t, backend)
	term := beginTerm(t, s)
	var want []string
	for minute := range 56 { // more runs than one read of the store returns
		run := createAt(t, s, term, minute, 1+minute%2, func(c *record.Commit) {
			switch node := &c.Nodes[len(c.Nodes)-1]; minute {
			case 1, 3, 53:
				act(node, "drain", record.ActionDone)
				act(node, "restart", record.ActionFailed)
				act(node, "restart", record.ActionDone)
				move(node, record.NodeDone, nil)
			case 7:
				move(node, record.NodeFailed, &record.Error{Code: record.CodeUnreachable})
			case 9:
				c.Run.Cluster = "other"
				failAt(node, "drain")
			case 11:
				c.Run.Playbook.Name = "secret"
				failAt(node, "drain")
			case 12: // another node
				failAt(node, "drain")
			}
		})
		if slices.Contains([]int{1, 3, 7, 53}, minute) {
			want = slices.Insert(want, 0, run.ID)
		}
	}
	reader := store.Reader{Sees: func(_, playbook string) bool { return playbook != "secret" }}
	for _, limit := range []int{1, 3, 0} {
		got := allPages(t, limit, func(page store.Page) ([]record.NodeRun, string, error) {
			return store.NodeRuns(t.Context(), s, reader, record.NodeKey{Cluster: "orders", Node: nodeName(1)}, page)
		})
		same(t, "runs", namesOf(got, func(r record.NodeRun) string { return r.RunID }), want)
		same(t, "steps", got[0].Steps, []record.NodeStep{
			{Stage: "one", Step: "drain", Kind: "restart", State: record.ActionDone, Attempts: 1},
			{Stage: "one", Step: "restart", Kind: "restart", State: record.ActionDone, Attempts: 2},
		})
	}
	none, err := s.NodeInRuns(t.Context(), nodeName(1), nil)
	must(t, err)
	same(t, "records in no runs", len(none), 0)
}

func clusterHistoryIsPaged(t *testing.T, backend Backend) {
	s, ctx, now := open(t, backend), t.Context(), record.Now()
	stale, term := beginTerm(t, s), beginTerm(t, s)
	entry := func(id, cluster string, ago time.Duration) record.HistoryEntry {
		return record.HistoryEntry{ID: id, Cluster: cluster, Kind: record.HistoryDown, TS: now.Add(-ago), LastTS: now.Add(-ago), Times: 1,
			Nodes: []string{"n"}, NodeCount: 1, HistoryDetails: record.HistoryDetails{From: "f", To: "t", Reason: "r", Late: true}}
	}
	all := []record.HistoryEntry{entry("b", "c", 0), entry("a", "c", 0), entry("y", "c", time.Second), entry("z", "c", time.Minute), entry("o", "d", 0),
		entry("mark", "", time.Hour)}
	must(t, s.SaveHistory(ctx, term, all))
	all[3].LastTS, all[3].Times = now, 2
	must(t, s.SaveHistory(ctx, term, all[3:]))
	wantError(t, "stale term", s.SaveHistory(ctx, stale, []record.HistoryEntry{entry("s", "c", 0)}), store.ErrStaleTerm)

	read := func(before store.Position, since time.Time, limit int) []record.HistoryEntry {
		found, err := s.History(ctx, store.HistoryQuery{Cluster: "c", Before: before, Since: since, Limit: limit})
		must(t, err)
		return found
	}
	same(t, "all entries", read(store.Position{Time: now.UnixMilli() + 1}, time.Time{}, 9), all[:4])
	same(t, "the next page", read(store.HistoryPosition(&all[0]), time.Time{}, 2), all[1:3])
	same(t, "entries that reach into a period", read(store.HistoryPosition(&all[1]), now, 9), all[3:4])

	marks, err := s.History(ctx, store.HistoryQuery{Before: store.HistoryEnd, Limit: 9})
	must(t, err)
	same(t, "entries without a cluster", marks, all[5:])
	for want, query := range map[string]store.HistoryQuery{
		"[o b a y z]": {},
		"[o b a y]":   {From: now.Add(-time.Second)},
		"[b a y z]":   {Names: []string{"c", "?"}},
		"[o]":         {Patterns: []string{"x?", "d*"}},
		"[]":          {Names: []string{"c"}, Patterns: []string{"d"}},
	} {
		query.All, query.Before, query.Limit = true, store.HistoryEnd, 9
		found, err := s.History(ctx, query)
		must(t, err)
		same(t, fmt.Sprintf("entries of %+v", query), fmt.Sprint(namesOf(found, func(e record.HistoryEntry) string { return e.ID })), want)
	}
}
