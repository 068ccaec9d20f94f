package api_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/apitest"
)

// withParam is the playbook of apitest with a required param.
var withParam = strings.Replace(apitest.Playbook, "  params:\n", "  params:\n    - {name: bucket, type: string, required: true}\n", 1)

// warned uploads documents, and returns their warnings, each prefixed with the document's name.
func warned(t *testing.T, h http.Handler, path, text string) string {
	t.Helper()
	var all []string
	for _, item := range into[items[client.Applied]](t, ok(t, call(t, h, "POST", path, text), 200)).Items {
		for _, w := range item.Warnings {
			all = append(all, fmt.Sprintf("%s %s:%d %s: %s", item.Name, w.File, w.Line, w.Code, w.Message))
		}
	}
	return strings.Join(all, "\n")
}

func TestApplyWarnsAboutSchedulesThatAPlaybookBreaks(t *testing.T) {
	_, h := leading(t)
	named := func(name, more string) string {
		return strings.Replace(schedule, "name: nightly", "name: "+name, 1) + more
	}
	ok(t, call(t, h, "POST", "/api/v1/apply", apitest.Playbook+named("nightly", "")+named("weekly", "")+named("pinned", "  revision: 1\n")), 200)
	const want = "restart :0 broken_schedules: 2 schedules (nightly, weekly) start nothing with this revision of playbook restart: " +
		"param bucket: is required (type string); correct the schedules and apply them"
	for _, path := range []string{"/api/v1/validate", "/api/v1/apply"} {
		if got := warned(t, h, path, withParam); got != want+", or write revision: 1 into them to go on with the revision before" {
			t.Errorf("%s: %s", path, got)
		}
	}
	if got := warned(t, h, "/api/v1/apply", withParam); got != want { // the warning can no longer suggest the previous revision
		t.Errorf("applied again: %s", got)
	}
	cured := named("nightly", "  params: {bucket: a}\n") + named("weekly", "  params: {bucket: a}\n")
	if got := warned(t, h, "/api/v1/apply", withParam+cured); got != "" {
		t.Errorf("together with the cure: %s", got)
	}
	if got := warned(t, h, "/api/v1/apply", strings.Replace(withParam, "name: bucket, type: string", "name: bucket, type: int", 1)); !strings.Contains(got, "param bucket: ") {
		t.Errorf("with another type: %s", got)
	}
	ok(t, call(t, h, "POST", "/api/v1/apply", apitest.Playbook+named("one", "  where: 'params.count == 1'\n")), 200)
	if got := warned(t, h, "/api/v1/validate", strings.Replace(apitest.Playbook, "name: count", "name: number", 1)); !strings.Contains(got, "schedule one starts nothing") ||
		!strings.Contains(got, "where, character ") {
		t.Errorf("with a where that no longer fits: %s", got)
	}
}

func TestHundredsOfSchedulesAreReadOnceByAnApply(t *testing.T) {
	reads := map[string]int{}
	p := apitest.New(t)
	p.Elect("core-1", "http://core-1")
	h := p.Replica("core-1", func(c *api.Config) {
		c.Store = &store.Interceptor{Store: p.Memory, Call: func(_ context.Context, method string, do func() error) error {
			reads[method]++
			return do()
		}}
	})
	text := apitest.Playbook
	for i := range 300 {
		text += strings.Replace(schedule, "name: nightly", fmt.Sprintf("name: nightly-%d", i), 1)
	}
	ok(t, call(t, h, "POST", "/api/v1/apply", text), 200)
	clear(reads)
	if got := warned(t, h, "/api/v1/apply", withParam); !strings.Contains(got, "300 schedules (nightly-0, ") || !strings.Contains(got, "nightly-299") {
		t.Errorf("the warning is %.300s", got)
	}
	if reads["Schedules"] != 1 || reads["Schedule"] != 0 || reads["Playbook"] > 3 {
		t.Errorf("reads: %v", reads)
	}
}

func TestApplyWarnsAboutUnknownClustersAndExpiredFreezes(t *testing.T) {
	_, h := leading(t)
	const freeze = "---\napiVersion: replicante.io/v1\nkind: Freeze\nmetadata: {name: sales}\nspec: "
	for text, want := range map[string]string{
		schedule: "",
		strings.Replace(schedule, "cluster: demo", "cluster: dmeo", 1): `unknown_cluster: no node of cluster "dmeo" is known, so schedule nightly starts nothing; did you mean demo?`,
		freeze + "{clusters: [demo, 'prod-*', orders]}\n": `sales :0 unknown_cluster: no node of cluster "orders" is known, so freeze sales blocks nothing there; ` +
			"to see the known clusters: replictl cluster list",
		freeze + "{clusters: [demo], to: 2020-01-01T00:00:00Z}\n": "sales :0 freeze_over: freeze sales has been over since 2020-01-01T00:00:00Z and blocks nothing; " +
			"set a later to, or delete it: replictl freeze delete sales",
		freeze + "{clusters: [demo], to: 2999-01-01T00:00:00Z}\n": "",
	} {
		for _, path := range []string{"/api/v1/validate", "/api/v1/apply"} {
			if got := warned(t, h, path, apitest.Playbook+text); !strings.HasSuffix(got, want) || (got == "") != (want == "") {
				t.Errorf("%s of %s: %s", path, text, got)
			}
		}
	}
}

func TestAStartInAnUnknownClusterSuggestsASimilarName(t *testing.T) {
	p, h := leading(t)
	ok(t, call(t, h, "POST", "/api/v1/apply", apitest.Playbook), 200)
	p.Fail(&record.RejectedError{Code: record.CodeNoNodes, Data: record.Document{"cluster": "dmeo"}})
	for _, path := range []string{"/api/v1/runs", "/api/v1/plan"} {
		a := call(t, h, "POST", path, `{"playbook":"restart","cluster":"dmeo"}`)
		rejected(t, a, 422, record.CodeNoNodes, "cluster dmeo has no known nodes. Did you mean demo?")
	}
	rejected(t, call(t, h, "GET", "/api/v1/clusters/dmeo/nodes", ""), 404, "not_found", "did you mean demo?")
}

func TestInvisibleCharactersOfParamsAreRefusedUnlessTheyAreEscaped(t *testing.T) {
	_, h := leading(t)
	ok(t, call(t, h, "POST", "/api/v1/apply", apitest.Playbook), 200)
	const start = `{"playbook":"restart","cluster":"demo","params":{"grace":%s}}`
	for _, path := range []string{"/api/v1/runs", "/api/v1/plan"} {
		f := rejected(t, call(t, h, "POST", path, fmt.Sprintf(start, "\"10\u00a0s\"")), 422, record.CodeBadParams, "param grace: character 3: has a no-break space")
		if len(f.Problems) != 1 || f.Problems[0].Path != "params.grace" {
			t.Errorf("%s: %+v", path, f)
		}
		rejected(t, call(t, h, "POST", path, fmt.Sprintf(start, "{\"a\": [\"b\u200b\"]}")), 422, record.CodeBadParams, "zero-width space")
	}
	ok(t, call(t, h, "POST", "/api/v1/runs", fmt.Sprintf(start, `"10\u00a0s"`)), 201)
}

func TestTheErrorForAMissingLeaderGivesTheReason(t *testing.T) {
	p := apitest.New(t)
	h := p.Replica("core-1", func(c *api.Config) {
		c.NotReady = func(context.Context) []string { return []string{"etcd: connection refused", api.NoLeaderKnown} }
	})
	for _, a := range []answer{call(t, h, "GET", "/api/v1/leader", ""), call(t, h, "POST", "/api/v1/runs", startDemo)} {
		if f := rejected(t, a, 503, "no_leader"); f.Detail != "there is no leader at the moment, and replicore process core-1 is not ready: etcd: connection refused" {
			t.Error(f.Detail)
		}
	}
}

func TestAReplicaThatHasLostEtcdDoesNotSayThatItLeads(t *testing.T) {
	h := apitest.New(t).Replica("core-1", func(c *api.Config) {
		c.Leader = func() (election.Leader, bool) { return election.Leader{Name: c.Name, Instance: c.Instance}, true }
		c.NotReady = func(context.Context) []string { return []string{"etcd: connection refused"} }
	})
	if f := rejected(t, call(t, h, "GET", "/api/v1/leader", ""), 503, "no_leader"); !strings.Contains(f.Detail, "etcd: connection refused") {
		t.Error(f.Detail)
	}
}

func TestSlipsInSchedulesAndFreezesAreNamedWhenTheyAreApplied(t *testing.T) {
	_, h := leading(t)
	ok(t, call(t, h, "POST", "/api/v1/apply", withParam), 200)
	const nightly, freeze = "kind: Schedule\nspec: {cluster: demo, ", "kind: Freeze\nspec: {"
	for text, want := range map[string]string{
		nightly + "playbook: restart, cron: '@daily', params: {bucket: ''}":    "param bucket: is required, and its value is empty",
		nightly + "playbook: restrat, cron: '@daily'":                          "did you mean restart?",
		nightly + "playbook: restart, cron: “0 2 * * *”":                       "“ is not a quote in YAML",
		nightly + "playbook: restart, cron: '@daily', time_zone: Europe/Berln": "did you mean Europe/Berlin?",
		nightly + "playbook: restart, cron: '@daily', time_zone: new york":     "did you mean America/New_York?",
		nightly + "playbook: restart, cron: '@daily', time_zone: CEST":         "use a name such as",
		nightly + "playbook: restart, cron: '@daily', time_zone: GMT+2":        "use a name such as", // not Etc/GMT+2, which means UTC-2
		freeze + "clusters: ['Dem*']":                                          "did you mean dem*?",
		freeze + "clusters: ['dmeo*']":                                         "did you mean demo*?",
	} {
		answer := call(t, h, "POST", "/api/v1/apply", "apiVersion: replicante.io/v1\nmetadata: {name: x}\n"+text+"}\n")
		if got := answer.body; !strings.Contains(got, want) {
			t.Errorf("%s: %s", text, got)
		}
	}
}
