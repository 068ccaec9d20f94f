package api_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// pastFleet fills a store with the history of clusters.
type pastFleet struct {
	tb         testing.TB
	store      store.Store
	term       int64
	entries    []record.HistoryEntry
	runs       int
	conditions map[string]*record.ConditionRecord
}

func newPastFleet(tb testing.TB, s store.Store, clusters ...string) *pastFleet {
	f := &pastFleet{tb: tb, store: s, term: must(s.Term(tb.Context())).Term, conditions: map[string]*record.ConditionRecord{}}
	f.conditions[record.AllClusters] = &record.ConditionRecord{Condition: record.Condition{Cluster: record.AllClusters}, Term: f.term}
	var nodes []record.Node
	for _, cluster := range clusters {
		f.finds(cluster)
		for _, node := range []string{"db-1", "db-2", "db-3"} {
			nodes = append(nodes, record.Node{ClusterID: cluster, NodeID: node, Present: true, Status: record.StatusHealthy})
		}
	}
	f.stored(s.SaveNodes(tb.Context(), f.term, nodes))
	return f
}

func (f *pastFleet) stored(err error) {
	if err != nil {
		f.tb.Fatal(err)
	}
}

func (f *pastFleet) finds(cluster string, findings ...record.ClusterFinding) {
	f.conditions[cluster] = &record.ConditionRecord{Condition: record.Condition{Cluster: cluster, Findings: findings}}
}

func (f *pastFleet) add(cluster string, at time.Time, kind record.HistoryKind, node string, d record.HistoryDetails) {
	d.Unplanned = d.RunID == ""
	f.entries = append(f.entries, record.HistoryEntry{ID: fmt.Sprintf("1-%07d", len(f.entries)), Cluster: cluster, Kind: kind, TS: at, LastTS: at,
		Times: 1, Nodes: []string{node}, NodeCount: 1, HistoryDetails: d})
}

// outage adds two entries, which make one line.
func (f *pastFleet) outage(cluster string, at time.Time, length time.Duration) {
	f.add(cluster, at, record.HistoryWritesDown, "db-1", record.HistoryDetails{To: "down", Reason: "The disk is full."})
	f.add(cluster, at.Add(length), record.HistoryWritesUp, "db-1", record.HistoryDetails{To: "up", PauseMS: length.Milliseconds()})
}

// failover adds seven entries, which make one line. The former primary returns after ten minutes.
func (f *pastFleet) failover(cluster string, at time.Time) {
	back := at.Add(10 * time.Minute)
	f.outage(cluster, at, 6*time.Second)
	f.add(cluster, at.Add(time.Second), record.HistoryDown, "db-1", record.HistoryDetails{From: "PRIMARY", To: "UNAVAILABLE", Reason: "connection refused"})
	f.add(cluster, at.Add(6*time.Second), record.HistoryPrimary, "db-2", record.HistoryDetails{From: "db-1"})
	f.add(cluster, back, record.HistoryRestart, "db-1", record.HistoryDetails{})
	f.add(cluster, back.Add(time.Second), record.HistoryUp, "db-1", record.HistoryDetails{From: "UNAVAILABLE"})
	f.add(cluster, back.Add(9*time.Second), record.HistoryRole, "db-1", record.HistoryDetails{From: "PRIMARY", To: "SECONDARY"})
}

// run adds a run and two entries, which make one line.
func (f *pastFleet) run(cluster, playbook string, at time.Time, state record.RunState) {
	f.runs++
	id := fmt.Sprintf("01a298c5-56ab-7000-8000-%012d", f.runs)
	run := record.Run{ID: id, Cluster: cluster, Playbook: record.PlaybookCopy{Name: playbook}, State: state, CreatedTS: at, Term: f.term, Rev: 1, CommitID: id,
		Stages: []record.RunStage{{Name: "replicas", State: record.StageDone}, {Name: "primary", State: record.StageDone}}}
	if state.Final() {
		run.EndTS = new(at.Add(5 * time.Minute))
	}
	f.stored(f.store.Create(f.tb.Context(), f.term, record.Commit{ID: id, Fence: true, Run: run}))
	f.add(cluster, at.Add(time.Second), record.HistoryInterrupted, "db-1", record.HistoryDetails{RunID: id})
	if state.Final() {
		f.add(cluster, at.Add(4*time.Minute), record.HistoryPrimary, "db-2", record.HistoryDetails{From: "db-1", RunID: id})
	}
}

func (f *pastFleet) save() {
	for some := range slices.Chunk(f.entries, 1000) {
		f.stored(f.store.SaveHistory(f.tb.Context(), f.term, some))
	}
	f.stored(store.SaveConditions(f.tb.Context(), f.store, f.term, f.conditions))
}

func clusterNames(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("shop-%04d", i))
	}
	return names
}

// allLines reads all pages of lines, and returns each line as a text. The lines belong to the given cluster if they name none.
func allLines(t *testing.T, h http.Handler, cluster, path string) (lines []string) {
	t.Helper()
	for cursor := ""; ; {
		page := into[api.List[record.HistoryLine]](t, ok(t, call(t, h, "GET", "/api/v1"+path+"&cursor="+cursor, ""), 200))
		for _, l := range page.Items {
			lines = append(lines, fmt.Sprint(l.Cluster+cluster, " ", l.TS.UnixMilli(), " ", l.Lasts, " ", l.Text))
		}
		if cursor = page.NextCursor; cursor == "" {
			return lines
		}
	}
}

func TestTheHistoryOfTheFleetHasTheLinesOfEachClusterOnceWhateverThePages(t *testing.T) {
	p, h := leading(t)
	clusters, now := clusterNames(40), record.Now()
	f := newPastFleet(t, p.Memory, clusters...)
	for i, cluster := range clusters {
		ago := func(hours time.Duration) time.Time { return now.Add(-hours*time.Hour - time.Duration(i)*time.Second) }
		f.failover(cluster, ago(3)) // a zone fails
		f.run(cluster, "restart", ago(5), record.RunDone)
		f.outage(cluster, ago(25), time.Duration(i%3)*5*time.Hour+time.Minute) // some last into the period
		f.failover(cluster, ago(40))
	}
	f.run(clusters[0], "restart", now.Add(-50*time.Hour), record.RunPaused)
	f.add(clusters[1], now.Add(-150*time.Minute), record.HistoryWritesDown, "db-2", record.HistoryDetails{To: "down"})
	f.finds(clusters[1], record.ClusterFinding{Code: record.FindingWritesDown, Severity: record.SeverityError, Since: now.Add(-150 * time.Minute)})
	f.save()
	for _, period := range []string{"since=24h", "since=7d", "since=24h&until=4h"} {
		var want []string
		for _, cluster := range clusters {
			want = append(want, allLines(t, h, cluster, "/clusters/"+cluster+"/history/lines?"+period)...)
		}
		slices.Sort(want)
		for _, limit := range []int{9, 1000} {
			got := allLines(t, h, "", fmt.Sprint("/history/lines?", period, "&limit=", limit))
			if slices.Sort(got); len(want) < len(clusters) || !slices.Equal(got, want) {
				t.Fatalf("%s, limit %d: want\n%s\ngot\n%s", period, limit, strings.Join(want, "\n"), strings.Join(got, "\n"))
			}
		}
	}
	if past := strings.Join(allLines(t, h, "", "/history/lines?past=true"), "\n"); strings.Contains(past, " true ") || strings.Contains(past, "went down") {
		t.Errorf("want nothing that lasts; got\n%s", past)
	}
	rejected(t, call(t, h, "GET", "/api/v1/history/lines?cursor=x", ""), 400, "bad_cursor")
}

func TestTheFindingsAndTheHistoryOfTheFleetShowOnlyWhatTheReaderMaySee(t *testing.T) {
	s, now := secure(t), record.Now()
	f := newPastFleet(t, s.Memory, "demo", "secret", "x")
	for _, cluster := range []string{"demo", "secret", "x"} {
		f.outage(cluster, now.Add(-time.Hour), time.Minute)
		f.run(cluster, "restart", now.Add(-2*time.Hour), record.RunDone)
		f.run(cluster, "secret-work", now.Add(-3*time.Hour), record.RunDone)
		f.run(cluster, "secret-work", now.Add(-4*time.Hour), record.RunPaused)
		f.finds(cluster, record.ClusterFinding{Code: record.FindingBadStart, Severity: record.SeverityError, Nodes: []string{"db-3"}, Since: now})
	}
	f.add(record.AllClusters, now.Add(-5*time.Hour), record.HistoryGap, "", record.HistoryDetails{})
	f.save()
	for path, wanted := range map[string][]string{
		"/findings":      {`"cluster":"demo"`, `"errors":1,`},
		"/history":       {`"cluster":"demo"`, "run of restart", "was not watching"},
		"/history/lines": {"were down for", "run of restart", "was not watching", "db-3 would not"},
	} {
		narrow, wide := ok(t, s.as(t, "viewer", "GET", "/api/v1"+path, ""), 200).body, ok(t, s.as(t, "wide-viewer", "GET", "/api/v1"+path, ""), 200).body
		for _, hidden := range []string{"secret", `"x"`} {
			if strings.Contains(narrow, hidden) || !strings.Contains(wide, hidden) {
				t.Errorf("%s: want %s only for a viewer of everything; got\n%s\n%s", path, hidden, narrow, wide)
			}
		}
		for _, text := range wanted {
			if !strings.Contains(narrow, text) {
				t.Errorf("%s lacks %s: %s", path, text, narrow)
			}
		}
	}
}

func TestTheFindingsOfTheFleetAreDoctorsWorstFirstAndAllAreCounted(t *testing.T) {
	p, h := leading(t)
	f := newPastFleet(t, p.Memory, "a", "b")
	f.finds("a", record.ClusterFinding{Code: record.FindingBadStart, Severity: record.SeverityError, Rank: record.RankRestart, Nodes: []string{"db-3"}},
		record.ClusterFinding{Code: record.FindingNodeUnreachable, Severity: record.SeverityWarning, Rank: record.RankVisibility, Nodes: []string{"db-2"}},
		record.ClusterFinding{Code: record.FindingNodeDisabled, Severity: record.SeverityNote, Nodes: []string{"db-1"}})
	f.finds("b", record.ClusterFinding{ID: "1", Code: record.FindingServerDown, Severity: record.SeverityError, Rank: record.RankWrites, Nodes: []string{"db-1"},
		Explains: []record.FindingCode{record.FindingWritesDown}},
		record.ClusterFinding{ID: "2", ExplainedBy: "1", Code: record.FindingWritesDown, Severity: record.SeverityError, Rank: record.RankWrites})
	f.save()
	found := into[struct {
		Errors, Warnings int
		Items            []record.ClusterFinding
	}](t, ok(t, call(t, h, "GET", "/api/v1/findings?limit=2", ""), 200))
	if found.Errors != 2 || found.Warnings != 1 || len(found.Items) != 2 {
		t.Fatalf("want 2 of 2 errors and 1 warning; got %+v", found)
	}
	for i, c := range into[record.Checkup](t, ok(t, call(t, h, "GET", "/api/v1/checkup", ""), 200)).Conditions {
		if got, want := fmt.Sprint(*found.Items[i].Explanation), fmt.Sprint(*c.Findings[0].Explanation); got != want {
			t.Errorf("want %s; got %s", want, got)
		}
	}
}
