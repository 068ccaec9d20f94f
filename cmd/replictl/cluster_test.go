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
