package api_test

import (
	"cmp"
	"net/url"
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func TestUndeliveredNotificationsAreListedAndRetriedOnce(t *testing.T) {
	p, h := leading(t)
	id := started(t, h)
	listed := func(query string) []record.Delivery {
		t.Helper()
		return into[api.List[record.Delivery]](t, ok(t, call(t, h, "GET", "/api/v1/notifications"+query, ""), 200)).Items
	}
	if items := listed(""); len(items) != 0 {
		t.Errorf("want an empty list; got %+v", items)
	}
	p.GiveUp(id, "chat", "it answers 404 Not Found")
	if items := listed("?hook=chat"); len(items) != 1 || items[0].Undelivered == nil || items[0].Undelivered.Reason != "it answers 404 Not Found" || items[0].RunID != id {
		t.Errorf("want one undelivered notification of the run, with the hook's answer; got %+v", items)
	}
	if items := listed("?hook=other"); len(items) != 0 {
		t.Errorf("want an empty list; got %+v", items)
	}
	retry := "/api/v1/runs/" + id + "/notifications/chat/retry"
	for range 2 {
		ok(t, call(t, h, "POST", retry, "", "Idempotency-Key", "once"), 204)
	}
	if items := listed(""); len(items) != 1 || items[0].Undelivered != nil || !items[0].Pending() || items[0].Rev != 3 {
		t.Errorf("want one notification that is pending again; got %+v", items)
	}
	rejected(t, call(t, h, "POST", "/api/v1/runs/"+id+"/notifications/other/retry", ""), 404, "not_found", `hook "other" has no pending events`)
	rejected(t, call(t, h, "POST", "/api/v1/runs/none/notifications/chat/retry", ""), 404, "not_found", "none")
	entries, _, err := p.AuditEntries(t.Context(), store.AuditFilter{Operation: "retry-notification", Result: record.AuditDone}, store.Page{})
	if err != nil || len(entries) != 1 {
		t.Errorf("%v: the audit has %+v", err, entries)
	}
}

func TestUnheardFindingsAreListedAfterTheRunsAndOnePageAtATime(t *testing.T) {
	p, h := leading(t)
	p.GiveUp(started(t, h), "chat", "it answers 404 Not Found")
	c := &record.ConditionRecord{Condition: record.Condition{Cluster: "orders"}, Announcements: []record.Announcement{{Revision: 2,
		Finding:   record.ClusterFinding{Code: record.FindingBadStart},
		Listeners: []record.Listener{{Hook: "heard", Revision: 2}, {Hook: "chat", Revision: 1}, {Hook: "pager", Reason: "it answers 400"}}}}}
	term, err := p.Term(t.Context())
	if err := cmp.Or(err, store.SaveConditions(t.Context(), p.Memory, term.Term, map[string]*record.ConditionRecord{"orders": c})); err != nil {
		t.Fatal(err)
	}
	var got []string
	for cursor := ""; len(got) == 0 || cursor != ""; {
		page := into[api.List[record.Delivery]](t, ok(t, call(t, h, "GET", "/api/v1/notifications?limit=1&cursor="+url.QueryEscape(cursor), ""), 200))
		for _, d := range page.Items {
			got = append(got, d.Hook+":"+d.About+":"+d.Reason)
		}
		cursor = page.NextCursor
	}
	if want := []string{"chat::", "chat:cluster.finding bad_start:", "pager:cluster.finding bad_start:it answers 400"}; !slices.Equal(got, want) {
		t.Errorf("want %q; got %q", want, got)
	}
	rejected(t, call(t, h, "POST", "/api/v1/hooks/chta/test", ""), 404, "not_found", `has no hook "chta"`)
}
