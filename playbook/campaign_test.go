package playbook_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

func parseKind(kind, spec string) (playbook.Documents, error) {
	return playbook.ParseDocuments("", []byte("{apiVersion: replicante.io/v1, kind: "+kind+", metadata: {name: x}, spec: {"+spec+"}}"))
}

func TestAMissingLabelIsAnEmptyText(t *testing.T) {
	for text, want := range map[string]any{
		`cluster.id`: "orders", `cluster.labels.env`: "test", `cluster.labels.tier`: "", `cluster.labels["a/b"]`: "",
		`has(cluster.labels.env)`: true, `has(cluster.labels.tier)`: false, `"tier" in cluster.labels`: false, `cluster.labels.size()`: int64(1),
		`cluster.labels.exists(k, k == "env")`: true, `cluster.labels`: map[string]any{"env": "test"}, `cluster.labels == {"env": "test"}`: true,
	} {
		parsed, err := parseKind("Campaign", "stages: [{name: a, run: {playbook: p, params: {v: '${"+text+"}'}}}]")
		if err != nil {
			t.Fatal(err)
		}
		vars := playbook.Vars{"cluster": playbook.ClusterVar("orders", map[string]string{"env": "test"})}
		if got, _, err := parsed.Playbooks[0].Spec.Stages[0].Run.Params.Resolve(vars); err != nil || !reflect.DeepEqual(got["v"], want) {
			t.Errorf("%s is %#v, not %#v: %v", text, got["v"], want, err)
		}
	}
}

func TestWhatMakesNoSenseForClustersIsRefusedWithTheReason(t *testing.T) {
	stage := func(keys string) string { return "stages: [{name: a, run: {playbook: p}, " + keys + "}]" }
	for _, c := range []struct{ kind, spec, reason string }{
		{"Campaign", stage("pick: 1"), "choose fewer with targets"},
		{"Campaign", stage("rollback: []"), "put rollback into the playbook"},
		{"Campaign", stage("always: true"), "move the key \"always\" to the playbook"},
		{"Campaign", stage("") + ", together: [[a]]", "move the key \"together\" to the playbook"},
		{"Campaign", stage("batch: 2"), "write at_once"},
		{"Campaign", stage("on_failure: rollback"), "abort, continue"},
		{"Campaign", stage(`targets: 'node.role == "PRIMARY"'`), "cannot use node: a campaign works on clusters"},
		{"Campaign", `stages: [{name: a, run: {playbook: p, params: {a: "${secret('x')}"}}}]`, "cannot name a secret"},
		{"Cluster", "guard: params.ok", "cannot use params"},
		{"Freeze", "selector: {}", "has no labels"},
		{"Playbook", "kind: Campaign, " + stage(""), "kind"},
	} {
		if _, err := parseKind(c.kind, c.spec); err == nil || !strings.Contains(err.Error(), c.reason) {
			t.Errorf("%s: %v, without %q", c.spec, err, c.reason)
		}
	}
}

func TestAStoredCampaignIsLoadedAndShownAsOne(t *testing.T) {
	parsed, err := parseKind("Campaign", "stages: [{name: a, run: {playbook: p}}]")
	if err != nil {
		t.Fatal(err)
	}
	stored := record.Playbook{Name: "x", Spec: parsed.Playbooks[0].Document}
	if spec, err := playbook.Load(stored.Spec); err != nil || !spec.IsCampaign() {
		t.Errorf("it is loaded as %+v: %v", spec, err)
	}
	if manifest := stored.Manifest(); manifest.Kind != "Campaign" || record.IsCampaign(manifest.Spec.(record.Document)) {
		t.Errorf("it is shown as %+v", manifest)
	}
}

func TestAClusterWithRulesOfALaterVersionKeepsItsLabels(t *testing.T) {
	c, err := playbook.LoadCluster(record.Cluster{Name: "x", Labels: map[string]string{"env": "test"}, Spec: record.Document{"later": true}})
	if err == nil || !c.Unreadable || c.Labels["env"] != "test" {
		t.Errorf("%+v: %v", c, err)
	}
}
