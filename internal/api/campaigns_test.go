package api_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/apitest"
	"github.com/replicante-io/playbooks/tests/wait"
)

const (
	campaignAndPlaybook = apitest.Campaign + "---\n" + apitest.Playbook
	startEverywhere     = `{"playbook":"everywhere"}`
)

func startedCampaign(t *testing.T, h http.Handler) string {
	t.Helper()
	ok(t, call(t, h, "POST", "/api/v1/apply", campaignAndPlaybook), 200)
	run := into[record.Run](t, ok(t, call(t, h, "POST", "/api/v1/runs", startEverywhere), 201))
	if run.Cluster != record.AllClusters {
		t.Fatalf("the campaign is for %q", run.Cluster)
	}
	return run.ID
}

func TestACampaignStartsOnlyPlaybooksAndKeepsItsKind(t *testing.T) {
	_, h := leading(t)
	problem := func(documents string, line int, want string) {
		t.Helper()
		got := rejected(t, call(t, h, "POST", "/api/v1/apply", documents), 422, "invalid_playbook").Problems
		if len(got) != 1 || got[0].Line != line || !strings.Contains(got[0].Message, want) {
			t.Errorf("%+v, wanted %q", got, want)
		}
	}
	problem(apitest.Campaign, 7, "apply it first, or together with the campaign")
	if got := foreseen(t, call(t, h, "POST", "/api/v1/apply/consequence", campaignAndPlaybook)); got != "new: campaign everywhere, playbook restart" {
		t.Error(got)
	}
	for _, path := range []string{"/api/v1/validate", "/api/v1/apply"} {
		got := into[items[api.Applied]](t, ok(t, call(t, h, "POST", path, campaignAndPlaybook), 200)).Items
		if got[0].Kind != "Campaign" || got[1].Kind != "Playbook" || len(got[0].Warnings) > 0 {
			t.Errorf("%s: %+v", path, got)
		}
	}
	ok(t, call(t, h, "POST", "/api/v1/apply", apitest.Campaign), 200)
	problem(strings.Replace(apitest.Campaign, "playbook: restart", "playbook: restrat", 1), 7, "did you mean")
	problem(strings.Replace(apitest.Campaign, "playbook: restart", "playbook: everywhere", 1), 7, "is a campaign")
	problem(strings.Replace(apitest.Playbook, "{name: restart,", "{name: everywhere,", 1), 1, "everywhere is the name of a campaign")
	if got := into[items[api.Playbook]](t, ok(t, call(t, h, "GET", "/api/v1/playbooks", ""), 200)).Items; got[0].Kind != "Campaign" || got[1].Kind != "Playbook" {
		t.Errorf("want a campaign and a playbook; got %+v", got)
	}
	if got := ok(t, call(t, h, "GET", "/api/v1/playbooks/everywhere", ""), 200).body; strings.Contains(got, "warnings") {
		t.Error(got)
	}
}

func TestACampaignWithoutAClusterIsForAll(t *testing.T) {
	s := secure(t)
	ok(t, s.as(t, "wide-author", "POST", "/api/v1/apply", campaignAndPlaybook), 200)
	ok(t, s.as(t, "wide-operator", "POST", "/api/v1/plan", startEverywhere), 200)
	ok(t, s.as(t, "wide-operator", "POST", "/api/v1/runs", startEverywhere), 201)
	at := `{"playbook":"everywhere","at":"` + time.Now().Add(time.Hour).Format(time.RFC3339) + `"`
	ok(t, s.as(t, "wide-operator", "POST", "/api/v1/schedules", at+"}"), 201)
	_, starts, _ := s.Received()
	if len(starts) != 3 || slices.ContainsFunc(starts, func(r record.RunRequest) bool { return r.Cluster != "*" }) {
		t.Errorf("want three starts for the cluster *; got %+v", starts)
	}
	rejected(t, s.as(t, "wide-operator", "POST", "/api/v1/schedules", at+`,"nodes":["demo"]}`), 400, "bad_request", "Give a pattern")
	rejected(t, s.as(t, "operator", "POST", "/api/v1/runs", `{"playbook":"restart"}`), 400, "bad_request", "body.cluster is required")
	rejected(t, s.as(t, "operator", "POST", "/api/v1/runs", `{"playbook":"restart","cluster":"*"}`), 403, "forbidden")
}

func TestChildrenAreListedOnRequest(t *testing.T) {
	p, h := leading(t)
	p.Nodes("other", "node-1")
	campaign, plain := startedCampaign(t, h), started(t, h)
	paused, running := p.StartChild(campaign, "demo", record.RunPaused), p.StartChild(campaign, "other", record.RunRunning)
	degraded := p.Replica("core-1", func(c *api.Config) { c.StoreUnavailable = unavailable })
	for query, want := range map[string][]string{
		"": {campaign, plain}, "children=true": {campaign, plain, paused, running}, "campaign=" + campaign: {paused, running},
		"cluster=demo": {plain, paused}, "children=true&state=PAUSED": {paused},
	} {
		for _, h := range []http.Handler{h, degraded} {
			var got []string
			for _, run := range into[items[record.Run]](t, ok(t, call(t, h, "GET", "/api/v1/runs?"+query, ""), 200)).Items {
				if got = append(got, run.ID); run.Campaign != nil && run.Campaign.Attention[0].RunID != paused {
					t.Errorf("the campaign names %+v", run.Campaign.Attention)
				}
			}
			if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
				t.Errorf("%q lists %v, wanted %v", query, got, want)
			}
		}
	}
}

func TestTheLoginsOfACampaignStayInside(t *testing.T) {
	p, h := leading(t)
	id := startedCampaign(t, h)
	child := p.StartChild(id, "demo", record.RunPaused)
	run := "/api/v1/runs/" + id
	for _, a := range []answer{
		call(t, h, "POST", "/api/v1/runs", startEverywhere), call(t, h, "GET", "/api/v1/runs", ""), call(t, h, "GET", run, ""),
		call(t, p.Replica("core-1", func(c *api.Config) { c.StoreUnavailable = unavailable }), "GET", "/api/v1/runs", ""),
		call(t, h, "POST", run+"/cancel", ""), call(t, h, "GET", run+"/live", ""),
	} {
		if !strings.Contains(a.body, `"campaign"`) || strings.Contains(a.body, "started_by") || strings.Contains(a.body, "approvals") {
			t.Error(a.body)
		}
	}
	if live := call(t, h, "GET", run+"/live", "").body; !strings.Contains(live, child) {
		t.Errorf("the live stream does not name the child that waits: %s", live)
	}
}

func TestACampaignOffersWhatItTakes(t *testing.T) {
	p, h := leading(t)
	p.Nodes("other", "node-1")
	id := startedCampaign(t, h)
	run := "/api/v1/runs/" + id
	expect := func(query, want string) {
		t.Helper()
		var got []string
		for _, o := range into[items[map[string]any]](t, ok(t, call(t, h, "GET", run+"/commands"+query, ""), 200)).Items {
			name := fmt.Sprint(o["verb"])
			for _, flag := range []string{"all", "latest", "kill", "override_limit"} {
				if o[flag] == true {
					name += "+" + flag
				}
			}
			got = append(got, name)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("offers %v, wanted %s", got, want)
		}
	}
	expect("", "pause cancel")
	p.StartChild(id, "demo", record.RunRunning)
	expect("", "pause pause+all cancel cancel+kill")
	p.StartChild(id, "other", record.RunPaused)
	expect("", "retry retry+latest pause pause+all cancel cancel+kill")
	expect("?node=demo", "")
	expect("?node=other", "retry retry+latest")
	p.Move(id, apitest.Change{State: record.RunPaused, Event: record.EventRunPaused, Nodes: []record.RunNode{{Node: "other", State: record.NodeFailed},
		{Node: "demo", State: record.NodeRunning, Children: []record.Child{{State: record.RunPaused, PausedWith: true}},
			Stages: []record.NodeStage{{State: record.NodeStageActing}}}}})
	expect("", "retry retry+latest resume resume+all cancel cancel+kill")
	expect("?node=other", "retry retry+latest resolve")
	ok(t, call(t, h, "POST", run+"/resume", `{"all":true}`), 200)
	ok(t, call(t, h, "POST", run+"/pause", `{"all":true}`), 200)
	ok(t, call(t, h, "POST", run+"/retry", `{"latest":true}`), 200)
	if _, _, got := p.Received(); !got[0].All || !got[1].All || !got[2].Latest {
		t.Errorf("want two commands with all, and one with latest; got %+v", got)
	}
}

func TestACampaignQuotesAChildOnlyToThoseWhoMayReadIt(t *testing.T) {
	s := secure(t)
	ok(t, s.as(t, "wide-author", "POST", "/api/v1/apply", campaignAndPlaybook), 200)
	id := into[record.Run](t, ok(t, s.as(t, "wide-operator", "POST", "/api/v1/runs", startEverywhere), 201)).ID
	binding := record.Binding{ID: "bare", Token: "bare", Role: record.RoleViewer, Clusters: everything, Playbooks: []string{"everywhere"}}
	if err := store.SaveBinding(t.Context(), s.Memory, s.term, binding, nil); err != nil {
		t.Fatal(err)
	}
	run := "/api/v1/runs/" + id
	wait.Until(t, "the replica knows the binding", func() bool { return s.as(t, "bare", "GET", run, "").status == http.StatusOK })
	const printed = "PRINTED"
	failure := &record.Error{Code: record.CodeChildFailed, Data: record.Document{"run": "child", "state": "FAILED",
		"error": map[string]any{"code": record.CodeExit, "data": map[string]any{"exit_code": int64(1), "last_stderr_line": printed}}}}
	failed := &record.Error{Code: record.CodeClustersFailed, Data: record.Document{"failed": int64(1),
		"named": []any{map[string]any{"node": "demo", "error": map[string]any{"code": failure.Code, "data": map[string]any(failure.Data)}}}}}
	stored := must(s.Memory.Run(t.Context(), id))
	commit := record.Commit{ID: "failed", After: stored.CommitID, Run: stored, Nodes: []record.RunNode{{RunID: id, Cluster: "*", Node: "demo", State: record.NodeFailed,
		Error: failure, Stages: []record.NodeStage{{Name: "restart", State: record.NodeStageFailed, Cause: failure}},
		History: []record.NodeChange{{State: record.NodeFailed, Cause: failure}}, Children: []record.Child{{RunID: "child", Playbook: "restart"}}}}}
	commit.Run.CommitID, commit.Run.Rev = commit.ID, stored.Rev+1
	for _, why := range []*record.Error{failure, failed} {
		commit.Add(record.Event{Type: record.EventNodeState, Data: record.Document{"code": why.Code, "about": map[string]any(why.Data)}}, "")
	}
	if err := s.Memory.Commit(t.Context(), s.term, commit); err != nil {
		t.Fatal(err)
	}
	s.Move(id, apitest.Change{State: record.RunFailed, Event: record.EventRunFinished, Error: failed})
	for path, quotes := range map[string]bool{
		run: false, "/api/v1/runs": false, run + "/live": false, run + "/nodes": true, run + "/nodes/demo": true, run + "/events": true,
		run + "/events?stream": true, "/api/v1/playbooks/everywhere/stats": true, run + "/clusters": true, run + "/timeline": true, run + "/report": true,
	} {
		var accept []string
		if strings.HasSuffix(path, "?stream") {
			path, accept = run+"/events", []string{"Accept", "text/event-stream"}
		}
		if got := ok(t, s.as(t, "bare", "GET", path, "", accept...), 200).body; strings.Contains(got, printed) || !strings.Contains(got, record.CodeChildFailed) && !strings.Contains(got, "run child ended FAILED") {
			t.Errorf("%s: want the failure without what the child has printed; got %s", path, got)
		}
		if got := s.as(t, "wide-viewer", "GET", path, "", accept...).body; quotes && !strings.Contains(got, printed) {
			t.Errorf("%s: want what the child has printed for one who may read it; got %s", path, got)
		}
	}
}
