package api_test

import (
	"fmt"
	"net/url"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/sqlite"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func described(name, labels string) string {
	return "---\napiVersion: replicante.io/v1\nkind: Cluster\nmetadata: {name: " + name + ", labels: {" + labels + "}}\nspec: {description: about " + name + ", max_unavailable: 1}\n"
}

func TestAClusterIsDescribedSelectedAndDeleted(t *testing.T) {
	p, h := leading(t)
	p.Nodes("plain", "node-1")
	documents := described("demo", "engine: redis, env: production") + described("coming", "engine: redis")
	if got := foreseen(t, call(t, h, "POST", "/api/v1/apply/consequence", documents)); got != "new: cluster demo, cluster coming" {
		t.Error(got)
	}
	for _, created := range []bool{true, false} {
		got := into[items[api.Applied]](t, ok(t, call(t, h, "POST", "/api/v1/apply", documents), 200)).Items[0]
		if got.Kind != "Cluster" || got.Revision != 1 || got.Created != created || len(got.Warnings) > 0 {
			t.Errorf("want revision 1 of a Cluster, without warnings; got %+v", got)
		}
	}
	const coming, demo, plain = "{{coming 0 0 0  0} map[engine:redis] about coming 1 [] <nil> <nil> <nil>}", "{{demo 3 3 0  0} map[engine:redis env:production] about demo 1 [] <nil> <nil> <nil>}", "{{plain 1 1 0  0} map[]  0 [] <nil> <nil> <nil>}"
	for selector, want := range map[string][]string{
		"": {coming, demo, plain}, "engine=redis": {coming, demo}, "engine==redis, env = production": {demo},
		"env!=production": {coming, plain}, "engine=": {plain}, "env=a,env=production": nil,
	} {
		got := into[items[api.Cluster]](t, ok(t, call(t, h, "GET", "/api/v1/clusters?selector="+url.QueryEscape(selector), ""), 200)).Items
		for i := range got {
			got[i].Condition = nil
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%q selects %v", selector, got)
		}
	}
	for _, selector := range []string{"redis", "=redis", "a=b,"} {
		rejected(t, call(t, h, "GET", "/api/v1/clusters?selector="+selector, ""), 400, "bad_request", "must be name=value")
	}
	if got := into[record.Cluster](t, ok(t, call(t, h, "GET", "/api/v1/clusters/demo", ""), 200)); got.Spec["max_unavailable"] != int64(1) {
		t.Errorf("want max_unavailable 1; got %+v", got)
	}
	rejected(t, call(t, h, "GET", "/api/v1/clusters/dmeo", ""), 404, "not_found", "did you mean demo?")
	if got := foreseen(t, call(t, h, "POST", "/api/v1/clusters/demo/consequence", "")); !strings.Contains(got, "no longer subject to its max_unavailable;") {
		t.Error(got)
	}
	ok(t, call(t, h, "DELETE", "/api/v1/clusters/demo", ""), 204)
	if got := rejected(t, call(t, h, "DELETE", "/api/v1/clusters/demo", ""), 404, "not_found"); got.Detail != `there is no Cluster document for "demo"` {
		t.Error(got.Detail)
	}
}

func frozen(name, spec string) string {
	return "---\napiVersion: replicante.io/v1\nkind: Freeze\nmetadata: {name: " + name + "}\nspec: {" + spec + "}\n"
}

func TestAClusterListsTheFreezesInEffectForIt(t *testing.T) {
	_, h := leading(t)
	ok(t, call(t, h, "POST", "/api/v1/apply", described("demo", "env: live")+described("shop-1", "env: live")+described("shop-2", "")+
		frozen("a-sale", "clusters: ['shop-?'], selector: {env: live}, from: 2020-01-01T00:00:00Z, to: 2100-01-01T00:00:00Z, reason: peak")+
		frozen("incident", "clusters: [shop-1, shop-2], from: 2020-01-01T00:00:00Z")+
		frozen("later", "clusters: ['*'], from: 2100-01-01T00:00:00Z")), 200)
	var got []string
	for _, cluster := range into[items[api.Cluster]](t, ok(t, call(t, h, "GET", "/api/v1/clusters", ""), 200)).Items {
		got = append(got, fmt.Sprint(cluster.ClusterID, cluster.Freezes))
	}
	want := []string{"demo[]", "shop-1[{incident  <nil>} {a-sale peak 2100-01-01 00:00:00 +0000 UTC}]", "shop-2[{incident  <nil>}]"}
	if !slices.Equal(got, want) {
		t.Errorf("want %q; got %q", want, got)
	}
}

func TestOnlyAdminsDescribeClusters(t *testing.T) {
	s := secure(t)
	documents := described("demo", "") + described("other", "")
	rejected(t, s.as(t, "wide-author", "POST", "/api/v1/apply", documents), 403, "forbidden", "the role admin for cluster demo")
	ok(t, s.as(t, "wide-admin", "POST", "/api/v1/apply", documents), 200)
	if got := into[items[api.Cluster]](t, ok(t, s.as(t, "viewer", "GET", "/api/v1/clusters", ""), 200)).Items; len(got) != 1 {
		t.Errorf("a viewer of demo sees %v", got)
	}
	rejected(t, s.as(t, "viewer", "GET", "/api/v1/clusters/other", ""), 403, "forbidden")
}

func TestWarningsAndFreezesKnowDocumentsAndSelectors(t *testing.T) {
	_, h := leading(t)
	freeze := func(spec string) string {
		return "---\napiVersion: replicante.io/v1\nkind: Freeze\nmetadata: {name: sales}\nspec: " + spec + "\n"
	}
	for documents, want := range map[string]string{
		described("dmeo", ""): "did you mean demo?",
		described("coming", "") + freeze("{clusters: [coming]}"):           "",
		described("demo", "env: live") + freeze("{selector: {env: live}}"): "",
		described("demo", "env: live") + freeze("{selector: {env: prod}}"): "selector env=prod selects no known cluster, so freeze sales blocks nothing",
	} {
		if got := warned(t, h, "/api/v1/validate", documents); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %s", documents, got)
		}
	}
	ok(t, call(t, h, "POST", "/api/v1/apply", apitest.Playbook+freeze("{selector: {env: live}}")), 200)
	start := later(time.Now().Add(time.Hour), "")
	ok(t, call(t, h, "POST", "/api/v1/schedules", start), 201)
	ok(t, call(t, h, "POST", "/api/v1/apply", described("demo", "env: live")+described("coming", "")), 200)
	rejected(t, call(t, h, "POST", "/api/v1/schedules", start), 400, "bad_request", "frozen at that time")
	if got := foreseen(t, call(t, h, "POST", "/api/v1/freezes/sales/consequence", "")); got != "runs may start again in 1 cluster" {
		t.Error(got)
	}
}

// With -v, this test prints how long each answer takes.
func TestFiveThousandClustersAreListedAndSelected(t *testing.T) {
	clusters := 5000
	if build, _ := debug.ReadBuildInfo(); slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		clusters = 100 // the race detector makes SQLite many times slower
	}
	db := must(sqlite.Open(t.Context(), sqlite.Config{Config: store.Config{URL: "sqlite://" + filepath.Join(t.TempDir(), "core.db")}}))
	t.Cleanup(func() { _ = db.Close() })
	if err := db.Init(t.Context()); err != nil {
		t.Fatal(err)
	}
	term := must(db.BeginTerm(t.Context(), 0)).Term
	var documents record.Documents
	var nodes []record.Node
	for i := range clusters {
		name := fmt.Sprint("cluster-", i)
		nodes = append(nodes, record.Node{ClusterID: name, NodeID: "node-1", Present: true})
		documents.Clusters = append(documents.Clusters, record.Cluster{Name: name, CreatedTS: record.Now(),
			Labels: map[string]string{"engine": "redis", "env": "production", "tier": fmt.Sprint(i % 5)},
			Spec: record.Document{"description": "orders of the web shop", "max_unavailable": int64(1),
				"windows": []any{map[string]any{"cron": "0 22 * * 1-5", "for": "6h", "time_zone": "Europe/Rome"}}}})
	}
	must(store.Apply(t.Context(), db, term, documents, nil, nil))
	if err := db.SaveNodes(t.Context(), term, nodes); err != nil {
		t.Fatal(err)
	}
	_, h := leading(t, func(c *api.Config) { c.Store = db })
	for selector, want := range map[string]int{"": clusters, "engine=redis,tier=1": clusters / 5} {
		begin := time.Now()
		a := call(t, h, "GET", "/api/v1/clusters?selector="+selector, "")
		t.Logf("%q takes %s", selector, time.Since(begin))
		if got := len(into[items[api.Cluster]](t, ok(t, a, 200)).Items); got != want {
			t.Errorf("%q selects %d clusters", selector, got)
		}
	}
}
