//go:build integration

package page_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// large is a fake control plane with one run of many nodes, whose states change constantly.
type large struct {
	nodes    int
	clusters int
	done     atomic.Int64
	streams  atomic.Int64
}

const largeRun = "01a298b2-0000-7000-8000-000000000000"

func (l *large) head() map[string]any {
	done := int(l.done.Load())
	return map[string]any{
		"id": largeRun, "cluster": "large", "state": "RUNNING", "term": 1, "seq": done, "created_ts": time.Now(), "start_ts": time.Now(),
		"playbook": map[string]any{"name": "upgrade", "revision": 1}, "counts": map[string]int{"DONE": done, "PENDING": l.nodes - done},
		"stages": []any{map[string]any{"name": "upgrade", "pass": "main", "pass_number": 1, "state": "RUNNING", "batch": 1, "batches": 50, "total": l.nodes,
			"counts": map[string]int{"DONE": done, "PENDING": l.nodes - done}}},
	}
}

func (l *large) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	answer := func(value any) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(value)
	}
	switch r.URL.Path {
	case "/login/state":
		answer(map[string]bool{"logged_in": true})
	case "/api/v1/whoami":
		answer(map[string]string{"name": "alice", "kind": "user"})
	case "/api/v1/can-i":
		answer(map[string]any{"allowed": true, "roles": []string{"admin"}})
	case "/api/v1/status":
		answer(map[string]any{"replica": "core-1", "version": "test", "ts": time.Now(), "leader": map[string]any{"name": "core-1", "term": 1}})
	case "/api/v1/clusters":
		clusters := make([]any, max(1, l.clusters)) // without a cluster, the page would ask for the first node
		for i := range clusters {
			condition := record.Condition{Unchecked: 5, WritesUnknown: true}
			if i%250 == 249 {
				condition.Findings = []record.ClusterFinding{{Code: record.FindingNodeUnhealthy, Severity: record.SeverityWarning, Summary: "not healthy", Nodes: []string{"db-2"}}}
			}
			clusters[i] = map[string]any{"cluster_id": fmt.Sprintf("shop-%04d", i), "nodes": 5, "present": 5, "condition": condition, "description": "orders of a web shop",
				"labels": map[string]string{"engine": []string{"redis", "postgres"}[i%2], "env": "production", "tier": fmt.Sprint(i % 5)}}
		}
		answer(map[string]any{"items": clusters, "next_cursor": ""})
	case "/api/v1/findings":
		answer(map[string]any{"items": []any{}, "errors": 0, "warnings": 0})
	case "/api/v1/agenda":
		answer(map[string]any{"days": []any{}, "until_ts": time.Now()})
	case "/api/v1/behind":
		old := record.VersionUse{Datastore: "redis", Version: "7.2.4", Nodes: 5, Older: 5}
		behind := record.Behind{ReadTS: time.Now(), Needs: map[record.Need]int{record.NeedVersion: 5 * l.clusters}, Versions: []record.VersionUse{old}}
		for i := range max(1, l.clusters) {
			behind.Clusters = append(behind.Clusters, record.BehindCluster{ClusterID: fmt.Sprintf("shop-%04d", i), Versions: behind.Versions,
				Needs: map[record.Need]int{record.NeedVersion: 5}, Primaries: 1, Primary: "db-1"})
		}
		answer(behind)
	case "/api/v1/runs/" + largeRun:
		answer(l.head())
	case "/api/v1/runs/" + largeRun + "/grid":
		names := make([]string, l.nodes)
		for i := range names {
			names[i] = fmt.Sprintf("cassandra-%05d.dc1.example.org", i)
		}
		answer(map[string]any{"revision": "r", "nodes": names})
	case "/api/v1/runs/" + largeRun + "/live":
		l.stream(w, r)
	default:
		if strings.HasPrefix(r.URL.Path, "/api/") {
			answer(map[string]any{"items": []any{}, "next_cursor": ""})
			return
		}
		name, isAsset := strings.CutPrefix(r.URL.Path, "/assets/")
		if !isAsset {
			name = "." // index.html
		}
		http.ServeFile(w, r, filepath.Join("../../internal/web/dist", name))
	}
}

// stream sends 5,000 node changes per second.
func (l *large) stream(w http.ResponseWriter, r *http.Request) {
	l.streams.Add(1)
	defer l.streams.Add(-1)
	w.Header().Set("Content-Type", "text/event-stream")
	send := func(event string, data any) {
		text, _ := json.Marshal(data) // marshalling the test's data cannot fail
		_, _ = fmt.Fprintf(w, "event: %s\ndata: %s\n\n", event, text)
		_ = http.NewResponseController(w).Flush()
	}
	states := make([]byte, l.nodes)
	for i := range int(l.done.Load()) {
		states[i] = 1
	}
	send("snapshot", map[string]any{"run": l.head(), "grid": "r", "states": base64.StdEncoding.EncodeToString(states),
		"legend": []any{map[string]any{"state": "PENDING"}, map[string]any{"state": "DONE", "final": true}}})
	every := time.NewTicker(250 * time.Millisecond)
	defer every.Stop()
	for {
		select {
		case <-r.Context().Done():
			return
		case <-every.C:
			changes := [][2]int{}
			from := int(l.done.Load())
			for i := from; i < min(from+1250, l.nodes); i++ {
				changes = append(changes, [2]int{i, 1})
			}
			l.done.Store(int64(from + len(changes)))
			send("delta", map[string]any{"run": l.head(), "changes": changes})
		}
	}
}

// The test only logs its timings, because the machine may be busy.
func TestThePageShows50000NodesAsTheyChange(t *testing.T) {
	plane := &large{nodes: 50_000}
	server := httptest.NewServer(plane)
	t.Cleanup(server.Close)
	tab := openTab(t, openBrowser(t), server.URL)
	tab.awaitText("Nothing waits")
	t.Logf("the first grid came after %.0f ms", tab.visitRun(server.URL+"/runs/"+largeRun))
	eval[bool](tab, `window.__long = []; new PerformanceObserver((list) => __long.push(...list.getEntries().map((e) => e.duration))).observe({type: 'longtask'}); true`)
	tab.await("all nodes are done", "document.querySelector('.numbers').innerText.includes('50,000\\n done') || document.querySelector('.numbers').innerText.replace(/\\s+/g, ' ').includes('50,000 done')")
	t.Logf("tasks of more than 50 ms at 5,000 changes a second: %v", eval[[]float64](tab, "window.__long"))
	if elements := eval[int](tab, "document.querySelectorAll('*').length"); elements > 2000 {
		t.Errorf("the page has %d elements", elements)
	}
	tab.visit(server.URL + "/runs/" + largeRun + "?as=table&find=dc1")
	tab.awaitText("cassandra-00003.dc1.example.org")
	if elements := eval[int](tab, "document.querySelectorAll('*').length"); elements > 2000 {
		t.Errorf("with the table, the page has %d elements", elements)
	}
}

// The test only logs its timings, because the machine may be busy.
func TestThePageFilters5000Clusters(t *testing.T) {
	server := httptest.NewServer(&large{clusters: 5000})
	t.Cleanup(server.Close)
	tab := openTab(t, openBrowser(t), server.URL+"/clusters")
	tab.awaitText("Clusters 5,000")
	tab.awaitText("25,000 nodes")
	tab.checkWidths("5,000 clusters")
	if elements := eval[int](tab, "document.querySelectorAll('*').length"); elements > 2000 {
		t.Errorf("the page has %d elements", elements)
	}
	t.Logf("a click on a label filters in %.0f ms", eval[float64](tab, `new Promise((resolve) => {
		const began = performance.now(); document.querySelector('a.label').click(); requestAnimationFrame(() => setTimeout(() => resolve(performance.now() - began))) })`))
	tab.awaitText("2,500 of 5,000")
}

// A browser opens at most six connections to a server, and each stream occupies one connection.
func TestManyTabsLeaveConnectionsForEachOther(t *testing.T) {
	plane := &large{nodes: 1000}
	server := httptest.NewServer(plane)
	t.Cleanup(server.Close)
	browser := openBrowser(t)
	var tabs []*tab
	for range 7 {
		tabs = append(tabs, openTab(t, browser, server.URL+"/runs/"+largeRun))
	}
	for _, tab := range tabs {
		tab.await("the nodes are drawn", "document.querySelector('canvas')?.width > 300")
	}
	// A tab without a slot polls, and opens a stream for a moment each time.
	wait.Within(*pageTimeout).Until(t, "at most three streams stay open", func() bool { return plane.streams.Load() <= 3 })
}
