package api_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
)

func TestTheHistoryMergesRunsGapsAndEntriesAcrossPages(t *testing.T) {
	p, h := leading(t)
	p.Nodes("demo", "n")
	run, now := started(t, h), record.Now()
	entry := func(id, cluster string, from, to time.Duration) record.HistoryEntry {
		return record.HistoryEntry{ID: id, Cluster: cluster, Kind: record.HistoryGap, TS: now.Add(from * time.Hour), LastTS: now.Add(to * time.Hour)}
	}
	term, _ := p.Term(t.Context())
	if err := p.SaveHistory(t.Context(), term.Term, []record.HistoryEntry{entry("later", "demo", 1, 1), entry("b", "demo", -5, -5),
		entry("a", record.AllClusters, -5, -1), entry("foreign", "other", 0, 0), entry("mark", "", 0, 0)}); err != nil {
		t.Fatal(err)
	}
	for query, want := range map[string][]string{"limit=1": {"later", run, "b", "a"}, "limit=3": {"later", run, "b", "a"},
		"limit=1&since=2h": {"later", run, "a"}, "limit=1&until=2h": {"b", "a"}} {
		var got []string
		for page, first := (api.List[record.HistoryEntry]{}), true; first || page.NextCursor != ""; first = false {
			page = into[api.List[record.HistoryEntry]](t, ok(t, call(t, h, "GET", "/api/v1/clusters/demo/history?"+query+"&cursor="+page.NextCursor, ""), 200))
			for _, e := range page.Items {
				got = append(got, e.ID)
			}
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: want %v; got %v", query, want, got)
		}
	}
	rejected(t, call(t, h, "GET", "/api/v1/clusters/dmeo/history", ""), 404, "not_found")
	rejected(t, call(t, h, "GET", "/api/v1/clusters/demo/history?cursor=x", ""), 400, "bad_cursor")
	rejected(t, call(t, h, "GET", "/api/v1/clusters/demo/history?since=lately", ""), 400, "bad_request")
}
