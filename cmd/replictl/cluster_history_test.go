package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/golden"
)

// pastHours stores a history of the cluster demo that began three hours ago. Its methods take seconds since then.
type pastHours struct {
	*operator
	start   time.Time
	entries int
}

type details = record.HistoryDetails

const pastRun = "01a298c5-56ab-7000-8000-000000000001"

func newPastHours(t *testing.T) *pastHours {
	h := &pastHours{operator: newOperator(t), start: record.Now().Add(-3*time.Hour - 30*time.Minute).Truncate(time.Second)}
	h.finds()
	return h
}

func (h *pastHours) at(second int) time.Time { return h.start.Add(time.Duration(second) * time.Second) }

func (h *pastHours) stored(err error) {
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *pastHours) add(second int, kind record.HistoryKind, nodes string, d details) {
	names := strings.Fields(nodes)
	h.entries, d.Unplanned = h.entries+1, d.RunID == ""
	h.stored(h.SaveHistory(h.t.Context(), 1, []record.HistoryEntry{{ID: fmt.Sprintf("1-%04d", h.entries), Cluster: "demo", Kind: kind, TS: h.at(second),
		LastTS: h.at(second), Times: len(names), Nodes: names, NodeCount: len(names), HistoryDetails: d}}))
}

func (h *pastHours) outage(from, to int, node, cause string) {
	h.add(from, record.HistoryWritesDown, node, details{To: "down", Reason: cause})
	h.add(to, record.HistoryWritesUp, node, details{To: "up", PauseMS: int64(to-from) * 1000})
}

func (h *pastHours) restart(run record.Run) {
	run.ID, run.Cluster, run.Playbook.Name, run.RequestedBy, run.CreatedTS = pastRun, "demo", "builtin.restart", "ann", h.start
	run.Term, run.Rev, run.CommitID = 1, 1, "first"
	h.stored(h.Create(h.t.Context(), 1, record.Commit{ID: run.CommitID, Fence: true, Run: run}))
}

func (h *pastHours) finds(findings ...record.ClusterFinding) {
	h.stored(store.SaveConditions(h.t.Context(), h.Memory, 1, map[string]*record.ConditionRecord{
		"demo":             {Condition: record.Condition{Cluster: "demo", Findings: findings}},
		record.AllClusters: {Condition: record.Condition{Cluster: record.AllClusters}, Term: 1}}))
}

// printed returns the history as if it had begun at a fixed time.
func (h *pastHours) printed(flags ...string) string {
	return regexp.MustCompile(`\d{4}-\S+Z`).ReplaceAllStringFunc(h.ok(append([]string{"cluster", "history", "demo"}, flags...)...), func(stamp string) string {
		ts, _ := time.Parse(time.RFC3339, stamp)
		return time.Date(2026, 12, 24, 3, 0, 0, 0, time.UTC).Add(ts.Sub(h.start)).Format(time.RFC3339)
	})
}

func (h *pastHours) failover() {
	h.add(1, record.HistoryDown, "db-1", details{From: "PRIMARY", To: "UNAVAILABLE", Reason: "connection refused"})
	h.add(2, record.HistoryDown, "db-2 db-3", details{From: "SECONDARY", To: "UNHEALTHY", Reason: "its link to the primary is down"})
	h.outage(0, 6, "db-1", "The primary does not answer.")
	h.add(6, record.HistoryPrimary, "db-2", details{From: "db-1", Shard: "data"})
	h.add(6, record.HistoryUp, "db-2", details{From: "UNHEALTHY"})
	h.add(25, record.HistoryUp, "db-3", details{From: "UNHEALTHY"})
	h.add(120, record.HistoryRestart, "db-1", details{})
	h.add(121, record.HistoryUp, "db-1", details{From: "UNAVAILABLE"})
	h.add(130, record.HistoryRole, "db-1", details{From: "PRIMARY", To: "SECONDARY"})
	h.outage(10, 14, "db-2", "Too few replicas are connected.")
	h.outage(600, 840, "db-2", "The disk is full.")
}

func TestARunAFailoverAndAnOutageAreOneLineEachInTheHistory(t *testing.T) {
	for name, happen := range map[string]func(h *pastHours){
		"failover": (*pastHours).failover,
		"healthy": func(h *pastHours) {
			h.restart(record.Run{State: record.RunDone, EndTS: new(h.at(16)), Reason: "new certificate", Writes: &record.RunWrites{LongestPause: &record.WritePause{MS: 900}}})
			h.add(1, record.HistoryInterrupted, "db-2 db-3 db-1", details{RunID: pastRun})
			h.add(10, record.HistoryPrimary, "db-2", details{From: "db-1", RunID: pastRun})
		},
		"refused": func(h *pastHours) { // a refused start leaves no run
			const cause = "It holds 96mb, and would start with maxmemory 4mb."
			h.add(0, record.HistoryFinding, "db-1", details{To: "bad_start", Reason: cause})
			h.finds(record.ClusterFinding{Code: record.FindingBadStart, Severity: record.SeverityError, Nodes: []string{"db-1"}, Since: h.at(0),
				Data: record.Document{"harm": string(record.HarmLosesData), "cause": cause}})
		},
		"waiting": func(h *pastHours) {
			h.restart(record.Run{State: record.RunRunning, Waiting: &record.Wait{For: record.WaitNode, Node: "db-3", Since: h.at(8),
				Data: record.Document{"code": "other_work", "next": "db-3", "kind": "backup", "why": "a dump is being saved"}}})
			h.add(1, record.HistoryInterrupted, "db-2", details{RunID: pastRun})
			h.add(300, record.HistorySilent, "db-1", details{})
			h.add(340, record.HistoryUp, "db-1", details{From: "UNREACHABLE"})
		},
		"failed": func(h *pastHours) {
			h.restart(record.Run{State: record.RunFailed, EndTS: new(h.at(9)), Error: &record.Error{Code: record.CodeMaxFailures,
				Data: record.Document{"stage": "restart", "failed": int64(1), "nodes": int64(3), "named": []any{map[string]any{"node": "db-2",
					"error": map[string]any{"code": record.CodeExit, "data": map[string]any{"step": "restart", "exit_code": int64(1)}}}}}}})
			h.add(1, record.HistoryInterrupted, "db-2", details{RunID: pastRun})
			h.finds(record.ClusterFinding{Code: record.FindingNodeUnhealthy, Severity: record.SeverityWarning, Nodes: []string{"db-2"}, Since: h.at(9),
				Data: record.Document{"status": "UNAVAILABLE", "cause": "connection refused"}})
		},
		"overdue-hold": func(h *pastHours) {
			h.restart(record.Run{State: record.RunRunning, Hold: &record.Hold{Node: "db-2", Holder: "ann", State: record.HoldGranted, GrantedTS: new(h.at(1)), Overdue: record.OverdueSilent}})
			h.add(60, record.HistoryFinding, "db-2", details{To: string(record.FindingHoldOverdue)})
			h.finds(record.ClusterFinding{Code: record.FindingHoldOverdue, Severity: record.SeverityError, Nodes: []string{"db-2"}, Since: h.at(60)})
		},
		"writes-left-down": func(h *pastHours) {
			h.restart(record.Run{State: record.RunDone, EndTS: new(h.at(16)), Writes: &record.RunWrites{Shards: []record.ShardWrites{{State: record.WritesDown}}}})
			h.add(12, record.HistoryWritesDown, "db-1", details{To: "down", Reason: "The disk is full."})
			h.add(60, record.HistoryFinding, "db-3", details{To: "bad_start", Reason: "Line 8 has an unknown directive."})
			h.add(360, record.HistoryFindingEnded, "db-3", details{To: "bad_start"})
			h.finds(record.ClusterFinding{Code: record.FindingWritesDown, Severity: record.SeverityError, Since: h.at(12),
				Data: record.Document{"node": "db-1", "cause": "The disk is full."}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newPastHours(t)
			happen(h)
			golden.Compare(t, "outputs/history-"+name+".txt", h.printed())
			if lasting, _, found := strings.Cut(h.printed(), "\nHistory:"); found && h.printed("--since", "1m") != lasting {
				t.Errorf("want what still lasts in any period; got\n%s", h.printed("--since", "1m"))
			}
		})
	}
}

func TestTheOtherFormatsOfTheHistoryListEachChange(t *testing.T) {
	h := newPastHours(t)
	h.failover()
	golden.Compare(t, "outputs/history-failover-wide.txt", h.printed("-o", "wide"))
	if entries, names := read[[]record.HistoryEntry](t, h.printed("-o", "json")), strings.Fields(h.printed("-o", "name")); len(entries) != h.entries || len(names) != h.entries {
		t.Errorf("want %d entries; got %d, and %d names", h.entries, len(entries), len(names))
	}
}

func TestNeitherAPeriodNorAPageCutsAnOutageInTwo(t *testing.T) {
	h := newPastHours(t)
	const outages = 1100
	for i := range outages {
		h.outage(10*i, 10*i+4, "db-1", fmt.Sprint("cause ", i))
	}
	if all := h.printed("--limit", "0"); strings.Count(all, "\n") != outages || strings.Count(all, "were down for about 4s (cause ") != outages {
		t.Errorf("want %d whole outages; got\n%s", outages, all)
	}
	got := h.printed("--since", h.at(21).Format(time.RFC3339), "--until", h.at(23).Format(time.RFC3339))
	if want := "2026-12-24T03:00:20Z  writes were down for about 4s (cause 2)\n"; got != want {
		t.Errorf("want %q; got %q", want, got)
	}
}

func TestTheHistoryOfAllClustersNamesEachAndCoversTheLastDay(t *testing.T) {
	h := newPastHours(t)
	h.outage(0, 4, "db-1", "The disk is full.")
	h.finds(record.ClusterFinding{Code: record.FindingBadStart, Severity: record.SeverityError, Nodes: []string{"db-2"}, Since: h.at(60)})
	for id, at := range map[string]time.Time{"recent": h.at(30), "old": h.start.Add(-30 * time.Hour)} {
		h.stored(h.SaveHistory(t.Context(), 1, []record.HistoryEntry{{ID: id, Cluster: id, Kind: record.HistoryJoined, TS: at, LastTS: at, Times: 1, Nodes: []string{"n"}}}))
	}
	want := regexp.MustCompile(`^Still going on:\n\S+  demo: node db-2 would not .*\n\nHistory:\n\S+  recent: node n joined\n\S+  demo: writes were down for about 4s \(The disk is full\)\n$`)
	if got := h.ok("cluster", "history", "-A"); !want.MatchString(got) {
		t.Errorf("got\n%s", got)
	}
	if got := h.ok("cluster", "history", "-A", "--limit", "1"); !strings.Contains(got, "would not") || !strings.Contains(got, "joined") || strings.Contains(got, "writes") {
		t.Errorf("want one line that lasts, and one that does not; got\n%s", got)
	}
	if got := h.ok("cluster", "history", "-A", "--since", "7d", "-o", "wide"); !strings.Contains(got, "old: node n joined") {
		t.Errorf("want the whole week; got\n%s", got)
	}
	if entries := read[[]record.HistoryEntry](t, h.ok("cluster", "history", "-A", "-o", "json")); len(entries) != 3 {
		t.Errorf("want 3 entries; got %+v", entries)
	}
	h.fails(exit.Usage, "but not both", "cluster", "history", "-A", "demo")
}
