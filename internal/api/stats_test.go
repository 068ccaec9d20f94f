package api_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestHistoryShowsOnlyWhatTheCallerMayRead(t *testing.T) {
	s := secure(t) // the token "viewer" may read the playbook "restart" in the cluster "demo"
	s.Nodes("vault", "node-1")
	ok(t, s.as(t, "wide-author", "POST", "/api/v1/apply", apitest.Playbook+"---\n"+strings.Replace(apitest.Playbook, "{name: restart, version", "{name: wipe, version", 1)), 200)
	for _, of := range [][3]string{{"restart", "demo", "open"}, {"restart", "vault", "hidden"}, {"wipe", "demo", "hidden"}} {
		run := into[record.Run](t, ok(t, s.as(t, "wide-operator", "POST", "/api/v1/runs", fmt.Sprintf(`{"playbook":%q,"cluster":%q,"reason":"%s work"}`, of[0], of[1], of[2])), 201))
		s.FailAt(run.ID, "node-1", of[2])
	}
	for _, path := range []string{"/playbooks/restart/stats", "/clusters/demo/nodes/node-1/runs", "/run-suggestions", "/runs?search=WORK&since=1h&requested_by=operator"} {
		if body := ok(t, s.as(t, "wide-viewer", "GET", "/api/v1"+path, ""), 200).body; !strings.Contains(body, "hidden work") {
			t.Errorf("%s lacks a run: %s", path, body)
		}
		if body := ok(t, s.as(t, "viewer", "GET", "/api/v1"+path, ""), 200).body; strings.Contains(body, "hidden") || !strings.Contains(body, "open work") {
			t.Errorf("%s shows too much or too little: %s", path, body)
		}
	}
	stats := into[record.PlaybookStats](t, ok(t, s.as(t, "viewer", "GET", "/api/v1/playbooks/restart/stats", ""), 200))
	if stats.Failed != 1 || len(stats.Nodes) != 1 || !strings.HasPrefix(stats.Steps[0].Last.Error.Message, "step open failed") {
		t.Errorf("the statistics are %+v", stats)
	}
	if body := ok(t, s.as(t, "viewer", "GET", "/api/v1/playbooks/restart/stats?cluster=vault", ""), 200).body; !strings.Contains(body, `"runs":[]`) {
		t.Errorf("the statistics of another cluster are %s", body)
	}
	rejected(t, s.as(t, "viewer", "GET", "/api/v1/playbooks/wipe/stats", ""), 403, "forbidden")
	rejected(t, s.as(t, "viewer", "GET", "/api/v1/clusters/vault/nodes/node-1/runs", ""), 403, "forbidden")
}

func TestBadQueriesOfHistoryAreRefused(t *testing.T) {
	_, h := leading(t)
	started(t, h)
	for query, words := range map[string]string{
		"/runs?since=lately": "query.since", "/runs?until=7": "query.until", "/runs?since=1h&until=2h": "must be before",
		"/runs?search=a+b+c+d+e+f+g+h+i": "at most 8 words", "/runs?reason=%00": "contains a NUL", "/runs?search=%ff": "is not UTF-8",
		"/runs?requested_by=" + strings.Repeat("x", 201): "requested_by", "/playbooks/restart/stats?limit=201": "limit", "/run-suggestions?cluster=%00": "contains a NUL",
	} {
		rejected(t, call(t, h, "GET", "/api/v1"+query, ""), 400, "bad_request", words)
	}
	rejected(t, call(t, h, "GET", "/api/v1/clusters/demo/nodes/node-1/runs?cursor=x", ""), 400, "bad_cursor")
	rejected(t, call(t, h, "GET", "/api/v1/clusters/demo/nodes/NODE-1/runs", ""), 404, "not_found", "did you mean node-1")
	rejected(t, call(t, h, "GET", "/api/v1/playbooks/none/stats", ""), 404, "not_found", "there is no playbook")
}

func TestASearchOfManyRunsIsAnsweredInParts(t *testing.T) {
	p, h := leading(t)
	term := must(p.Term(t.Context())).Term
	for i := range 5002 {
		run := record.Run{ID: fmt.Sprint("run-", i), Cluster: "demo", Reason: fmt.Sprintf("<%d>", i), State: record.RunDone, CreatedTS: time.UnixMilli(int64(i) + 1).UTC()}
		if err := p.Create(t.Context(), term, record.Commit{ID: run.ID, Run: run}); err != nil {
			t.Fatal(err)
		}
	}
	first := into[api.List[record.Run]](t, ok(t, call(t, h, "GET", "/api/v1/runs?reason=<0>", ""), 200))
	if len(first.Items) > 0 || first.NextCursor == "" {
		t.Fatalf("the first page is %+v", first)
	}
	second := into[api.List[record.Run]](t, ok(t, call(t, h, "GET", "/api/v1/runs?reason=<0>&cursor="+first.NextCursor, ""), 200))
	if len(second.Items) != 1 || second.NextCursor != "" {
		t.Fatalf("the second page is %+v", second)
	}
}
