package main

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/record"
)

func TestThePlanOfARunSaysWhatHasChanged(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	d.ok("run", "start", "restart", "--cluster", "demo")
	d.Planned(record.Plan{Cluster: "demo", Playbook: record.PlanPlaybook{Name: "restart", Revision: 1},
		Stages:  []record.PlanStage{{Name: "others", Total: 1, Batches: []record.PlanBatch{{Batch: 1, Nodes: []record.PlanNode{{Node: "node-1", Role: "PRIMARY"}}}}}},
		Changes: &record.Changes{Total: 3, Items: []record.Change{{Kind: record.ChangeStatus, Node: "node-9", Now: "UNHEALTHY"}}}})
	s := d.run("run", "plan", "last", "--fresh")
	for _, want := range []string{"will still do", "changed since the request: node-9 is unhealthy now", "and 2 more", "stage others", "PRIMARY"} {
		if s.code != 0 || !strings.Contains(s.out, want) {
			t.Errorf("%q is missing: %+v", want, s)
		}
	}
}

func TestARetryCanTakeOnlyTheNodesThatFailed(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	id := d.ended()
	if s := d.run("run", "retry", id, "--failed", "--node", "node-3"); s.code != exit.Usage {
		t.Errorf("want a usage error; got %+v", s)
	}
	d.ok("run", "retry", id, "--failed")
	if _, _, commands := d.Received(); len(commands) != 1 || !commands[0].Failed {
		t.Errorf("the leader got %+v", commands)
	}
}
