package api_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func draft(text, playbook, cluster string) string {
	body := map[string]string{"text": text}
	if playbook != "" {
		body["playbook"], body["cluster"] = playbook, cluster
	}
	return string(must(json.Marshal(body)))
}

func TestARevisionHasTheTextThatWasLastApplied(t *testing.T) {
	_, h := leading(t)
	commented := "# why\n" + apitest.Playbook
	ok(t, call(t, h, "POST", "/api/v1/apply", apitest.Playbook), 200)
	if said := ok(t, call(t, h, "POST", "/api/v1/apply/consequence", commented), 200).body; !strings.Contains(said, "only comments or layout change: playbook restart (it stays revision 1)") {
		t.Error(said)
	}
	for _, changes := range []bool{true, false} {
		if again := applied(t, call(t, h, "POST", "/api/v1/apply", commented)); again.Revision != 1 || again.Created || again.TextChanged != changes {
			t.Errorf("want revision 1 again, which says whether its text changed; got %+v", again)
		}
	}
	if next := applied(t, call(t, h, "POST", "/api/v1/apply", strings.Replace(apitest.Playbook, "default: 1", "default: 2", 1))); !next.Created || next.TextChanged {
		t.Errorf("want a new revision; got %+v", next)
	}
	if first := into[record.Playbook](t, ok(t, call(t, h, "GET", "/api/v1/playbooks/restart?revision=1", ""), 200)); first.Text != commented {
		t.Errorf("want the text with its comments; got %q", first.Text)
	}
	for _, path := range []string{"/api/v1/playbooks", "/api/v1/playbooks/restart/revisions"} {
		if listed := ok(t, call(t, h, "GET", path, ""), 200).body; strings.Contains(listed, `"text"`) {
			t.Errorf("%s has texts: %s", path, listed)
		}
	}
}

func TestACheckTellsTheProblemsOrTheDocumentsOfADraft(t *testing.T) {
	_, h := leading(t)
	check := func(text string) api.CheckedDraft {
		return into[api.CheckedDraft](t, ok(t, call(t, h, "POST", "/api/v1/drafts/check", draft(text, "", "")), 200))
	}
	ruled := strings.Replace(apitest.Playbook, "default: 1", "default: 1, max: 5", 1)
	schedule := "---\napiVersion: replicante.io/v1\nkind: Schedule\nmetadata: {name: nightly}\nspec: {playbook: restart, cluster: demo, cron: '0 2 * * *',\n  params: {count: 5}}\n"
	good := check(ruled + schedule)
	if len(good.Problems) > 0 || len(good.Documents) != 2 || good.Documents[0].Text != ruled || good.Documents[0].Spec["params"] == nil || len(good.Documents[1].NextTS) != 3 {
		t.Errorf("want two documents with their text, params and next times; got %+v", good)
	}
	bad := check(ruled + strings.Replace(schedule, "count: 5", "count: 6", 1))
	if want := []record.Problem{{Line: 17, Column: 19, Path: "spec.params.count", Code: "bad_value", Message: "param count: must be at most 5, not 6"}}; !reflect.DeepEqual(bad.Problems, want) {
		t.Errorf("want one problem, about the param count; got %+v", bad)
	}
	for _, text := range []string{"", strings.Repeat("#", record.MaxPlaybookText+1)} {
		if checked := check(text); len(checked.Problems) != 1 {
			t.Errorf("a text of %d bytes: %+v", len(text), checked)
		}
	}
	rejected(t, call(t, h, "GET", "/api/v1/playbooks/restart", ""), 404, "not_found")
}

func TestADraftThatCannotBePlannedIsRefused(t *testing.T) {
	_, h := leading(t)
	plan := func(text, playbook, cluster string) answer {
		return call(t, h, "POST", "/api/v1/drafts/plan", draft(text, playbook, cluster))
	}
	both := apitest.Playbook + "---\n" + apitest.Campaign
	rejected(t, plan("kind: [", "restart", "demo"), 422, "invalid_playbook")
	rejected(t, plan(apitest.Playbook, "other", "demo"), 422, "no_playbook", `"other"`)
	rejected(t, plan(apitest.Playbook, "restart", ""), 400, "bad_request", "body.cluster")
	rejected(t, plan(both, "everywhere", ""), 400, "bad_request", "Apply that playbook first")
	ok(t, call(t, h, "POST", "/api/v1/apply", apitest.Playbook), 200)
	ok(t, plan(both, "everywhere", ""), 200)
}

func TestActionsAreCountedInTheClustersThatTheCallerSees(t *testing.T) {
	s := secure(t)
	if err := s.Memory.SaveNodes(t.Context(), s.term, []record.Node{
		{ClusterID: "demo", NodeID: "a", Kinds: []string{"x/restart", record.FeatureSecrets}}, {ClusterID: "demo", NodeID: "b", Kinds: []string{"x/restart"}},
		{ClusterID: "other", NodeID: "a", Kinds: []string{"x/restart", "x/backup"}},
	}); err != nil {
		t.Fatal(err)
	}
	for caller, want := range map[string][]api.KnownAction{
		"viewer":      {{Action: "x/restart", Nodes: 2, Clusters: 1}},
		"wide-viewer": {{Action: "x/backup", Nodes: 1, Clusters: 1}, {Action: "x/restart", Nodes: 3, Clusters: 2}},
	} {
		if got := into[items[api.KnownAction]](t, ok(t, s.as(t, caller, "GET", "/api/v1/actions", ""), 200)).Items; !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v", caller, got)
		}
	}
}
