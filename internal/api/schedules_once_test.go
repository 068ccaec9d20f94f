package api_test

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

// later returns the JSON body of a request to start a run at a given time. The second argument holds additional JSON fields.
func later(at time.Time, more string) string {
	return `{"playbook": "restart", "cluster": "demo", "at": "` + at.Format(time.RFC3339) + `"` + more + `}`
}

func TestARunIsRequestedForATimeAndCheckedAtOnce(t *testing.T) {
	p, h := leading(t)
	ok(t, call(t, h, "POST", "/api/v1/apply", "---\n"+apitest.Playbook+"---\napiVersion: replicante.io/v1\nkind: Freeze\nmetadata: {name: sales}\n"+
		"spec: {clusters: [demo], from: 2099-01-01T00:00:00Z, to: 2099-02-01T00:00:00Z}\n"), 200)
	post := func(body string, header ...string) record.Schedule {
		t.Helper()
		return into[record.Schedule](t, ok(t, call(t, h, "POST", "/api/v1/schedules", body, append([]string{"Content-Type", "application/json"}, header...)...), 201))
	}
	at := time.Date(2098, 12, 29, 3, 0, 0, 0, time.FixedZone("", 3600))
	first := post(later(at, `, "revision": 1, "params": {"count": "3"}, "nodes": ["node-2", "node-1"], "where": "true", "reason": "disks"`), "Idempotency-Key", "k")
	spec := first.Spec
	if first.Name != "restart-20981229-0300" || !spec.At.Equal(at) || !first.NextTS.Equal(at) || spec.Revision != 1 || spec.Params["count"] != "3" ||
		spec.Where != `node.id in ["node-1","node-2"] && (true)` || spec.Reason != "disks" || spec.Cron != "" || first.AppliedBy == "" {
		t.Errorf("want a schedule for that time, with the request's revision, params, nodes and reason; got %+v", first)
	}
	if again := post(later(at, `, "revision": 1, "params": {"count": "3"}, "nodes": ["node-2", "node-1"], "where": "true", "reason": "disks"`), "Idempotency-Key", "k"); again.Name != first.Name {
		t.Errorf("a repeated request has made %s", again.Name)
	}
	if second := post(later(at, "")); second.Name != "restart-20981229-0300-2" {
		t.Errorf("the second one is %s", second.Name)
	}
	for body, want := range map[string]string{
		later(time.Now().Add(-time.Minute), ""):                          "has passed: it is ",
		later(at, `, "override_freeze": true, "reason": "x"`):            "cannot be given together with override_freeze",
		later(at, `, "if_busy": "fail"`):                                 "if_busy",
		later(time.Date(2099, 1, 5, 0, 0, 0, 0, time.UTC), ""):           "frozen at that time by freeze sales, until 2099-02-01T00:00:00Z",
		strings.Replace(later(at, ""), `"playbook": "restart", `, "", 1): "required property playbook",
	} {
		rejected(t, call(t, h, "POST", "/api/v1/schedules", body, "Content-Type", "application/json"), 400, "bad_request", want)
	}
	p.Fail(&record.RejectedError{Code: record.CodeNoNodes, Data: record.Document{"cluster": "demo"}})
	rejected(t, call(t, h, "POST", "/api/v1/schedules", later(at, ""), "Content-Type", "application/json"), 422, "no_nodes")
}

func TestPermissionToStartCoversOneTimeSchedules(t *testing.T) {
	s := secure(t)
	ok(t, s.as(t, "wide-admin", "POST", "/api/v1/apply", "---\n"+apitest.Playbook+schedule), 200)
	at := time.Now().Add(time.Hour)
	post := func(caller string, code int) string {
		t.Helper()
		answer := ok(t, s.as(t, caller, "POST", "/api/v1/schedules", later(at, ""), "Content-Type", "application/json"), code)
		return into[record.Schedule](t, answer).Name
	}
	for _, caller := range []string{"viewer", "author", "approver"} {
		rejected(t, s.as(t, caller, "POST", "/api/v1/schedules", later(at, ""), "Content-Type", "application/json"), 403, "forbidden")
	}
	name := post("wide-operator", 201)
	for _, caller := range []string{"viewer", "approver"} {
		rejected(t, s.as(t, caller, "DELETE", "/api/v1/schedules/"+name, ""), 403, "forbidden")
	}
	ok(t, s.as(t, "wide-operator", "DELETE", "/api/v1/schedules/"+name, ""), 204)
	rejected(t, s.as(t, "wide-operator", "DELETE", "/api/v1/schedules/nightly", ""), 403, "forbidden", "author")
	rejected(t, s.as(t, "wide-operator", "POST", "/api/v1/schedules/"+post("wide-operator", 201)+"/suspend", ""), 403, "forbidden")
}
