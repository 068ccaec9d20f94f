package api_test

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/controller/agenda"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestAStartInAFreezeIsMarkedInTheAgendaTheScheduleAndItsDraft(t *testing.T) {
	_, h := leading(t)
	ok(t, call(t, h, "POST", "/api/v1/apply", "---\n"+apitest.Playbook+schedule+frozen("sale", "clusters: ['*'], to: 2100-01-01T00:00:00Z")), 200)
	const want = "no run starts: freeze sale is in effect until 2100-01-01T00:00:00Z"
	a := into[agenda.Agenda](t, ok(t, call(t, h, "GET", "/api/v1/agenda?time_zone=Asia/Tokyo", ""), 200))
	if len(a.Days) != 14 || a.Starts < 13 || a.Colliding != a.Starts || a.Days[1].Lines[0].Collisions[0].Message != want {
		t.Errorf("want each start of 14 days skipped; got %+v", a)
	}
	if a := into[agenda.Agenda](t, ok(t, call(t, h, "GET", "/api/v1/agenda?hours=24", ""), 200)); a.Starts != 1 {
		t.Errorf("want one start in 24 hours; got %+v", a)
	}
	listed := into[items[client.WarnedSchedule]](t, ok(t, call(t, h, "GET", "/api/v1/schedules", ""), 200)).Items[0]
	if len(listed.Warnings) != 1 || !strings.HasSuffix(listed.Warnings[0].Message, want) {
		t.Errorf("want the warning %q; got %+v", want, listed.Warnings)
	}
	draft, _ := json.Marshal(api.Draft{Text: strings.Replace(schedule, "nightly", "new", 1) + frozen("sale", "clusters: [other]")})
	checked := into[api.CheckedDraft](t, ok(t, call(t, h, "POST", "/api/v1/drafts/check", string(draft), "Content-Type", "application/json"), 200))
	if got := checked.Documents[0].Collisions; len(got) != 1 || got[0].With != "nightly" {
		t.Errorf("want a collision with the stored schedule, and none with the freeze that the draft replaces; got %+v", got)
	}
	rejected(t, call(t, h, "GET", "/api/v1/agenda?time_zone=Mars", ""), 400, "bad_request", "query.time_zone")
}

func TestTheAgendaHasOnlyWhatTheCallerMaySee(t *testing.T) {
	s := secure(t)
	documents := "---\n" + apitest.Playbook + schedule + strings.NewReplacer("nightly", "secret", "demo", "secret").Replace(schedule) + frozen("secret", "clusters: [secret]") +
		strings.Replace(described("secret", ""), "max_unavailable: 1", "windows: [{cron: '0 22 * * *', for: 1h}]", 1)
	ok(t, s.as(t, "wide-admin", "POST", "/api/v1/apply", documents), 200)
	for caller, sees := range map[string]bool{"wide-admin": true, "viewer": false} {
		got, _ := json.Marshal(into[agenda.Agenda](t, ok(t, s.as(t, caller, "GET", "/api/v1/agenda", ""), 200)))
		if strings.Contains(string(got), "secret") != sees || !strings.Contains(string(got), "nightly") {
			t.Errorf("%s sees %s", caller, got)
		}
	}
}

func TestAWindowIsExplained(t *testing.T) {
	_, h := leading(t)
	path := "/api/v1/cron?time_zone=Europe/Rome&cron=" + url.QueryEscape("0 22 * * 1-5")
	got := into[api.ExplainedCron](t, ok(t, call(t, h, "GET", path+"&for=6h0m0s", ""), 200))
	if got.Words != "Monday to Friday at 22:00 Europe/Rome" || got.For != "6 h" || got.NextTS == nil {
		t.Errorf("want words and the next opening; got %+v", got)
	}
	rejected(t, call(t, h, "GET", path+"&for=-1h", ""), 400, "bad_request", "query.for")
	rejected(t, call(t, h, "GET", "/api/v1/cron?cron=never", ""), 400, "bad_request", "five fields")
}
