package api_test

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestTheAuditIsFilteredByWhatItShows(t *testing.T) {
	p, h := leading(t)
	entries := []record.AuditEntry{
		{ID: "a", Operation: "pause-run", Caller: record.Caller{Name: "ci", Kind: record.CallerToken}},
		{ID: "b", Operation: "bind", Caller: record.Caller{Name: "ci", Kind: record.CallerUser}},
		{ID: "c", Operation: "unbind", Caller: record.Caller{Name: "ci", Kind: record.CallerToken, OnBehalfOf: "alice"}},
		{ID: "d", Operation: "start-run", Caller: record.Caller{Name: "patch/0197", Kind: record.CallerCampaign}},
	}
	for i := range entries {
		entries[i].TS = record.Now()
	}
	if err := p.SaveAudit(t.Context(), entries); err != nil {
		t.Fatal(err)
	}
	for filter, want := range map[string]string{
		"operation=pause": "a", "operation=Run": "ad", "operation=bind": "b", "operation=start-run": "d",
		"caller=ci": "abc", "caller=ci (token)": "a", "caller=alice": "c", "caller=alice (by ci)": "c", "caller=patch (campaign)": "d", "caller=ci (node)": "",
	} {
		name, value, _ := strings.Cut(filter, "=")
		var got []string
		for _, e := range into[items[record.AuditEntry]](t, ok(t, call(t, h, "GET", "/api/v1/audit?"+name+"="+url.QueryEscape(value), ""), 200)).Items {
			got = append(got, e.ID)
		}
		if slices.Sort(got); strings.Join(got, "") != want {
			t.Errorf("%s: want the entries %q; got %q", filter, want, got)
		}
	}
}
