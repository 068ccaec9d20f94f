package api_test

import (
	"fmt"
	"testing"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestReadersSeeThePlanOfARunAndApproversHaveAgentsAsked(t *testing.T) {
	s := secure(t)
	ok(t, s.as(t, "wide-author", "POST", "/api/v1/apply", apitest.Playbook), 200)
	path := "/api/v1/runs/" + into[record.Run](t, ok(t, s.as(t, "wide-operator", "POST", "/api/v1/runs", startDemo), 201)).ID + "/plan"
	nodes := make([]record.PlanNode, 1001)
	for i := range nodes {
		nodes[i].Steps = []record.PlanNodeStep{{Step: "restart"}}
	}
	s.Planned(record.Plan{Stages: []record.PlanStage{{Batches: []record.PlanBatch{{Nodes: nodes}}}},
		Changes: &record.Changes{Items: []record.Change{{Kind: record.ChangeStatus, Node: "node-9", Now: "UNHEALTHY"}}}})
	plan := into[record.Plan](t, ok(t, s.as(t, "approver", "POST", path, `{"fresh":true,"brief":true}`), 200))
	if brief := plan.Stages[0].Batches[0].Nodes; plan.Changes.Items[0].Message != "node-9 is unhealthy now" || len(brief[999].Steps) != 1 || len(brief[1000].Steps) != 0 {
		t.Errorf("want the change of node-9, and steps for the first 1,000 nodes only; got %+v, %+v", plan.Changes, brief[999:])
	}
	if plan = into[record.Plan](t, ok(t, s.as(t, "viewer", "POST", path, ""), 200)); len(plan.Stages[0].Batches[0].Nodes[1000].Steps) != 1 {
		t.Error("a whole plan lacks steps")
	}
	ok(t, s.as(t, "operator", "POST", path, `{"fresh":true}`), 200)
	rejected(t, s.as(t, "viewer", "POST", path, `{"fresh":true}`), 403, "forbidden", "approver")
	rejected(t, s.as(t, "wide-viewer", "POST", "/api/v1/runs/none/plan", ""), 404, "not_found")
}

func TestTheGridOfAStageHasEachNodesPartInIt(t *testing.T) {
	p, h := leading(t)
	id := started(t, h)
	entry := func(stage string, batch int, state record.NodeStageState) record.NodeStage {
		return record.NodeStage{Name: stage, Pass: record.PassMain, PassNumber: 1, Batch: batch, State: state}
	}
	stage := func(name string, state record.StageState, total int) record.RunStage {
		return record.RunStage{Name: name, Pass: record.PassMain, PassNumber: 1, State: state, Total: total}
	}
	p.Move(id, apitest.Change{State: record.RunRunning, Event: record.EventStageStarted,
		Stages: []record.RunStage{stage("first", record.StageDone, 2), stage("second", record.StageRunning, 3), stage("third", record.StagePending, 0)},
		Nodes: []record.RunNode{
			{Node: "node-1", State: record.NodeFailed, Stages: []record.NodeStage{entry("first", 1, record.NodeStageFailed)}},
			{Node: "node-2", State: record.NodeRunning, Stages: []record.NodeStage{entry("first", 2, record.NodeStageDone), entry("second", 1, record.NodeStageChecking)}},
			{Node: "node-10", State: record.NodeWaiting, Stages: []record.NodeStage{entry("second", 1, record.NodeStageDone)}},
		}})
	path := "/api/v1/runs/" + id + "/grid"
	revision := into[api.Grid](t, ok(t, call(t, h, "GET", path, ""), 200)).Revision
	for name, want := range map[string]string{
		"first": "[FAILED DONE] [0 1 -1 -1] [0 1 -1 -1]", "second": "[RUNNING PENDING DONE] [-1 0 1 2] [-1 0 -1 0]", "third": "[] [-1 -1 -1 -1] [-1 -1 -1 -1]",
	} {
		grid := into[api.StageGrid](t, ok(t, call(t, h, "GET", path+"/"+name, ""), 200))
		if got := fmt.Sprint(grid.States.Values, grid.States.Of, grid.Batches.Of); got != want || grid.Revision != revision {
			t.Errorf("stage %s has %s in revision %s, want %s in %s", name, got, grid.Revision, want, revision)
		}
	}
	rejected(t, call(t, h, "GET", path+"/first?pass=retry", ""), 404, "not_found", "no stage")
}

func TestARetryTakesFailedOrNamedNodesButNotBoth(t *testing.T) {
	p, h := leading(t)
	id := started(t, h)
	p.Move(id, apitest.Change{State: record.RunFailed, Event: record.EventRunFinished, Nodes: []record.RunNode{
		{Node: "node-1", State: record.NodeFailed}, {Node: "node-2", State: record.NodeNotReached}, {Node: "node-3", State: record.NodeNotReached}}})
	path := "/api/v1/runs/" + id
	type offer struct {
		Failed bool
		Nodes  int
	}
	if offers := into[api.List[offer]](t, ok(t, call(t, h, "GET", path+"/commands", ""), 200)).Items; fmt.Sprint(offers) != "[{false 3} {true 1}]" {
		t.Errorf("the run offers %v", offers)
	}
	rejected(t, call(t, h, "POST", path+"/retry", `{"failed":true,"nodes":["node-1"]}`), 400, "bad_request", "exclude")
	ok(t, call(t, h, "POST", path+"/retry", `{"failed":true}`), 200)
	if _, _, commands := p.Received(); len(commands) != 1 || !commands[0].Failed {
		t.Errorf("the leader got %+v", commands)
	}
}
