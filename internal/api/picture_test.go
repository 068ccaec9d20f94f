package api_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestAPictureHasItsFreezesAndOnlyRunsThatTheCallerMaySee(t *testing.T) {
	s := secure(t)
	ok(t, s.as(t, "wide-admin", "POST", "/api/v1/apply", strings.Replace(apitest.Playbook, "name: restart,", "name: other,", 1)+
		frozen("sale", "clusters: [demo], from: 2020-01-01T00:00:00Z, reason: peak")), 200)
	run := into[record.Run](t, ok(t, s.as(t, "wide-operator", "POST", "/api/v1/runs", `{"playbook":"other","cluster":"demo"}`), 201))
	s.Move(run.ID, apitest.Change{State: record.RunPaused, Event: record.EventRunPaused})
	for caller, want := range map[string]string{"wide-viewer": run.ID, "viewer": ""} {
		for _, body := range []string{"", `{"run_id":"` + run.ID + `"}`} {
			p := into[view.Picture](t, ok(t, s.as(t, caller, "POST", "/api/v1/clusters/demo/picture", body), 200))
			if p.RunID != want || (p.Nodes[0].InRun != nil) != (want != "") || p.Total != 3 || len(p.Freezes) != 1 {
				t.Errorf("%s with %q: want 3 nodes, a freeze, and the run %q; got %+v", caller, body, want, p)
			}
		}
	}
	ok(t, s.as(t, "wide-viewer", "POST", "/api/v1/clusters/unknown/picture", ""), 404)
}
