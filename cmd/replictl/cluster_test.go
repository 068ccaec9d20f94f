package main

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestTheOnlyClusterNeedNotBeNamed(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	d.Planned(record.Plan{Cluster: "demo", Playbook: record.PlanPlaybook{Name: "restart"}, Stages: []record.PlanStage{}})
	for _, args := range [][]string{{"node", "list"}, {"node", "get", "node-1", "-o", "json"}, {"run", "start", "restart"}, {"plan", "restart"}} {
		if s := d.run(args...); s.code != 0 || !strings.Contains(s.err, "using cluster demo, the only one") || strings.Contains(s.out, "the only one") {
			t.Errorf("%v: %+v", args, s)
		}
	}
	if s := d.run("node", "list", "--cluster", "demo"); s.code != 0 || s.err != "" {
		t.Errorf("a cluster that is named is announced: %+v", s)
	}
}

func TestWithSeveralClustersTheRefusalHasTheCommandToType(t *testing.T) {
	d := newOperator(t)
	d.Nodes("orders", "db-1")
	s := d.fails(exit.Usage, "the cluster is missing\n  Choose one of demo, orders", "run", "start", "restart", "--where", `node.role == "PRIMARY"`)
	for _, want := range []string{"demo", "orders"} {
		if line := `replictl run start restart --where 'node.role == "PRIMARY"' --cluster ` + want + "\n"; !strings.Contains(s.err, line) {
			t.Errorf("it does not say %q:\n%s", line, s.err)
		}
	}
	for _, cluster := range []string{"a", "b", "c", "d"} {
		d.Nodes(cluster, "n")
	}
	if s := d.fails(exit.Usage, "Choose one of a, b, c, d, demo, orders", "node", "list"); !strings.Contains(s.err, "replictl node list --cluster CLUSTER\n") {
		t.Error(s.err)
	}
}

func TestWithoutAServerTheClusterIsMissing(t *testing.T) {
	d := newOperator(t)
	gone := d.Serve("core-2")
	gone.Close()
	s := d.fails(exit.Usage, "the cluster is missing\n  Give it with --cluster", "node", "list", "--server", gone.URL)
	if !strings.Contains(s.err, "the clusters could not be read from "+gone.URL) {
		t.Errorf("the cause is not named: %s", s.err)
	}
}

func TestParamsAndNodesAreCompleted(t *testing.T) {
	d := newOperator(t)
	d.write(d.file, `apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: restart}
spec:
  params:
    - {name: version, type: string, required: true}
    - {name: force, type: bool, default: false}
    - {name: count, type: int, default: 3}
    - {name: labels, type: map, default: {a: b}}
  stages: [{name: restart, health: none, steps: [{name: restart, action: agent.replicante.io/test.success}]}]
`)
	run := d.start()
	d.Move(run.ID, apitest.Change{State: record.RunFailed, Event: record.EventRunFinished})
	for words, want := range map[string]string{
		"run start restart -p ":                    "version=\tstring, required\nforce=\tbool, default false\ncount=\tint, default 3\nlabels=\tmap, default map[a:b]\n:6",
		"plan restart -p force=true -p ":           "version=\tstring, required\ncount=\tint, default 3\nlabels=\tmap, default map[a:b]\n:6",
		"run start restart -p force=":              "force=true\nforce=false\n:4",
		"run start restart --param=force=":         "force=true\nforce=false\n:4",
		"run start restart -p count=":              "count=3\tdefault\n:4",
		"run start restart -p labels=":             ":4",
		"run start restart -p version=":            ":4",
		"run start restart -p none=":               ":4",
		"run start -p ":                            ":4",
		"run start restart --cluster demo --node ": "node-1\tHEALTHY\nnode-2\tHEALTHY\nnode-3\tHEALTHY\n:4",
		"plan restart --node ":                     "node-1\tHEALTHY\nnode-2\tHEALTHY\nnode-3\tHEALTHY\n:4",
		"run retry last --node ":                   "node-1\tPENDING\nnode-2\tPENDING\nnode-3\tPENDING\n:4",
		"run retry --node ":                        ":4",
	} {
		if s := d.run(append([]string{"__complete"}, strings.Split(words, " ")...)...); s.out != want+"\n" {
			t.Errorf("%q is completed with %q, not %q", words, s.out, want)
		}
	}
	d.Nodes("orders", "db-1")
	if out := d.ok("__complete", "run", "start", "restart", "--node", ""); out != ":4\n" {
		t.Errorf("with two clusters: %q", out)
	}
}

// withOrders adds a cluster that has no document.
func withOrders(d *operator, reason string) {
	for _, n := range []record.Node{{NodeID: "db-1", Role: "SECONDARY"}, {NodeID: "db-2", Role: record.RolePrimary}, {NodeID: "db-3", StatusReason: reason}} {
		n.ClusterID, n.Present, n.Status, n.Upkeep = "orders", true, record.StatusHealthy, &record.Upkeep{Driver: "redis", Product: "Redis 7.0"}
		if n.StatusReason != "" {
			n.Status = record.StatusUnhealthy
		}
		d.Know(n)
	}
}

func TestAClusterShowsItsServersWithOrWithoutADocument(t *testing.T) {
	d := newOperator(t)
	withOrders(d, "")
	const servers = `^Cluster: +orders\nDatastore: +Redis 7.0\nPrimary: +db-2\nNodes: +db-1, db-2, db-3\nCondition: +no findings\n( .*\n)*`
	d.matches(servers+`$`, "cluster get orders")
	d.matches(`CONDITION +DATASTORE +PRIMARY\n.*\norders .* redis +db-2\n`, "cluster list")
	if got := read[map[string]any](t, d.ok("cluster", "get", "orders", "-o", "json")); got["name"] != "orders" || got["primaries"] == nil || got["revision"] != nil {
		t.Errorf("want the servers, and no document; got %v", got)
	}
	d.fails(exit.Error, "no Cluster document", "cluster", "get", "orders", "-o", "yaml")
	for _, format := range []string{"table", "json", "yaml"} {
		if s := d.fails(exit.Error, "did you mean orders?", "cluster", "get", "ordres", "-o", format); s.out != "" {
			t.Errorf("%s: want no output for an unknown cluster; got %s", format, s.out)
		}
	}

	d.applyText("kind: Cluster\nmetadata: {name: orders}\nspec: {max_unavailable: 1}", "kind: Cluster\nmetadata: {name: planned}")
	d.matches(servers+`Document: +revision 1\nMax unavailable: +1\n$`, "cluster get orders")
	d.matches(`^Cluster: +planned\nNodes: +none\nDocument: +revision 1\n$`, "cluster get planned")
	if got := read[record.Cluster](t, d.ok("cluster", "get", "orders", "-o", "json")); got.Name != "orders" || got.Revision != 1 || len(got.Spec) != 1 {
		t.Errorf("want the document; got %+v", got)
	}
}

func TestALongReasonDoesNotWidenTheListOfNodes(t *testing.T) {
	d := newOperator(t)
	reason := strings.Repeat("it is far behind; ", 25) + "the end"
	withOrders(d, reason)
	for line := range strings.Lines(d.ok("node", "list", "-c", "orders")) {
		if len(line) > 200 {
			t.Errorf("want a shorter line; got %s", line)
		}
	}
	d.shows(d.ok("node", "list", "-c", "orders", "-o", "wide"), reason)
	d.shows(d.runAt(t.Context(), at(100), "node", "list", "-c", "orders").out, reason)
}
