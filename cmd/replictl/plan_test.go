package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/golden"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

// somePlan returns a plan that exercises every part of the text output.
func somePlan() record.Plan {
	node := func(name string, steps ...record.PlanNodeStep) record.PlanNode {
		return record.PlanNode{Node: name, Steps: steps}
	}
	step := func(args record.Document) record.PlanNodeStep {
		return record.PlanNodeStep{Step: "restart", Args: args}
	}
	many := record.PlanBatch{Group: "b", Batch: 1}
	for i := range 40 {
		many.Nodes = append(many.Nodes, node(fmt.Sprintf("node-%d", i+10), step(record.Document{"grace": "30s", "of": "x"}), record.PlanNodeStep{Step: "wait", Skipped: true}))
		many.Nodes[i].Role = []string{"SECONDARY", "PRIMARY"}[i%2]
	}
	until := time.Date(2026, 11, 30, 0, 0, 0, 0, time.UTC)
	return record.Plan{
		Freeze:  &record.PlanFreeze{Name: "black-friday", Reason: "peak sales", Until: &until},
		Cluster: "orders", Playbook: record.PlanPlaybook{Name: "restart", Version: "1.2.0", Revision: 3}, Params: record.Document{"grace": "30s"},
		Where: `node.role != "PRIMARY"`, ObservedTS: time.Date(2026, 11, 28, 6, 0, 0, 0, time.UTC), Behind: "0193-1",
		Approval: &record.PlanApproval{Message: "restart all of orders?", Timeout: "1h0m0s", OnTimeout: "reject"},
		Together: [][]string{{"stop_primary", "promote"}},
		Windows:  &record.PlanWindows{Windows: []record.Window{{Cron: "0 22 * * *", For: "6h0m0s", TimeZone: "Europe/Rome"}}, OpensTS: &until},
		Stages: []record.PlanStage{{
			Name: "restart", Pass: record.PassMain, Total: 43, Groups: []string{"a", "b", ""}, AtOnce: 1, MaxFailures: 1, OnFailure: "abort", BatchPause: "10s",
			Pick: &record.PlanPick{Count: 42, AtLeast: 40}, MaxUnavailable: 1, DefaultLimit: 2, KeepsCopies: true,
			Health: &record.PlanHealth{Checks: []record.PlanCheck{{Name: "up", Check: `node.status == "HEALTHY"`}}, Timeout: "2m0s", Settle: "5s", Holds: new(bool),
				Error: &record.Error{Code: "check_false", Message: "check up is false for node-7 (its status is UNHEALTHY)"}},
			Steps: []record.PlanStep{{Name: "restart", Action: "external.agent.replicante.io/restart", AtRunTime: []string{"args.of"}, WaitFor: "restart"},
				{Name: "wait", Action: "external.agent.replicante.io/wait", When: `node.status != "HEALTHY"`}},
			Rollback: []record.PlanStep{{Name: "undo", Action: "x/undo"}},
			Batches:  []record.PlanBatch{{Group: "a", Batch: 1, Nodes: []record.PlanNode{node("node-1", step(record.Document{"grace": "30s", "of": "y"}))}}, many},
		}, {
			Name: "promote", Pass: record.PassMain, AtRunTime: []string{"targets"}, OnFailure: "abort", Steps: []record.PlanStep{{Name: "p", Action: "x/p"}},
			Guard: &record.PlanGuard{Checks: []record.PlanCheck{{Check: "nodes.all(n, n.role != \"\")"}}, Timeout: "1h0m0s", OnTimeout: "pause", Holds: new(bool),
				Error: &record.Error{Code: "facts_absent", Message: "node node-8 reports no role"}},
			Approval: &record.PlanApproval{}, Batches: []record.PlanBatch{},
		}, {
			Name: "check", Pass: record.PassCleanup, Total: 2, OnFailure: "pause", Undecided: 2, Stops: true, Steps: []record.PlanStep{{Name: "p", Action: "x/p"}},
			Health: &record.PlanHealth{Timeout: "2m0s"}, Batches: []record.PlanBatch{},
			Error: &record.Error{Code: "no_targets", Message: "stage check has no target"},
		}},
		Undecided: []record.PlanUndecided{{Node: "node-8", Stage: "check", Error: &record.Error{Code: "unreachable", Message: "node node-8 is unreachable: connection refused"}},
			{Node: "node-9\x1b[2J", Stage: "check", Error: &record.Error{Code: "facts_absent"}}},
		Disabled: []record.DisabledNode{{NodeID: "node-5", Reason: "new disk", DisabledBy: "ann"}}, NoProbe: []string{"node-6", "node-7"},
		Warnings: []record.Error{{Code: "unseen_role", Message: "no node of orders has had the role LEADER"}},
		LeftOut:  []string{"node-2"}, Untouched: []string{"node-3", "node-4"},
		Error: &record.Error{Code: "no_targets", Message: "stage check has no target"},
	}
}

func TestAPlanIsATableThatFitsTheTerminal(t *testing.T) {
	d := newOperator(t)
	d.Planned(somePlan())
	s := d.runAt(t.Context(), console.Terminal{Draws: true, Size: func() (int, int) { return 100, 30 }},
		"plan", "restart", "--cluster", "orders", "-p", "grace=30s", "--where", `node.role != "PRIMARY"`, "--node", "node-1")
	if s.code != 0 {
		t.Fatalf("exit %d: %s", s.code, s.err)
	}
	golden.Compare(t, "plan-100.txt", s.out)
	golden.Compare(t, "plan-wide.txt", d.ok("plan", "restart", "--cluster", "orders", "-o", "wide"))
	_, starts, _ := d.Received()
	if start := starts[0]; start.Playbook != "restart" || start.Cluster != "orders" || start.Params["grace"] != "30s" || start.Where == "" || len(start.Nodes) != 1 {
		t.Errorf("asked for %+v", start)
	}
}

func TestAPlanOfManyBatchesIsCutInATableAndWholeAsJSON(t *testing.T) {
	d := newOperator(t)
	plan := somePlan()
	plan.Stages = plan.Stages[:1]
	for i := range 9998 {
		plan.Stages[0].Batches = append(plan.Stages[0].Batches, record.PlanBatch{Group: "b", Batch: i + 2,
			Nodes: []record.PlanNode{{Node: fmt.Sprintf("n-%d", i), Steps: []record.PlanNodeStep{{Step: "restart"}}}}})
	}
	d.Planned(plan)
	if out := d.ok("plan", "restart", "--cluster", "orders"); !strings.Contains(out, "… and 9950 more batches (use -o json to see all)") || strings.Count(out, "\n") > 100 {
		t.Errorf("%d lines: %.3000s", strings.Count(out, "\n"), out)
	}
	whole := read[record.Plan](t, d.ok("plan", "restart", "--cluster", "orders", "-o", "json"))
	if len(whole.Stages[0].Batches) != 10_000 {
		t.Errorf("%d batches", len(whole.Stages[0].Batches))
	}
}

func TestAPlanNeedsAPlaybook(t *testing.T) {
	d := newOperator(t)
	d.fails(exit.Usage, "PLAYBOOK is missing", "plan")
	d.Fail(&record.RejectedError{Code: record.CodePlaybookNotFound, Data: record.Document{"playbook": "restart"}})
	d.fails(exit.Error, "there is no playbook restart", "plan", "restart", "--cluster", "demo")
}

func TestARefusalComesWithTheProblemsOfItsCluster(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	d.Know(record.Node{ClusterID: "shop", NodeID: "db-1", Present: true, Status: record.StatusUnavailable, StatusReason: "its disk is full"})
	d.Fail(&record.RejectedError{Code: record.CodeDataLoss})
	d.fails(exit.Error, "the server of node db-1 is down", "plan", "restart", "-c", "shop")
	d.fails(exit.Error, "the server of node db-1 is down", "run", "start", "restart", "-c", "shop", "--yes")
}

func TestAStartDoesNotDependOnItsPlan(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	server, _ := url.Parse(d.url)
	routes := http.NewServeMux()
	routes.Handle("/", httputil.NewSingleHostReverseProxy(server))
	routes.Handle("/api/v1/plan", http.NotFoundHandler())
	proxy := httptest.NewServer(routes)
	defer proxy.Close()
	t.Setenv("RCTL_SERVER", proxy.URL)
	d.ok("run", "start", "restart", "-c", "shop", "--yes")
	if _, starts, _ := d.Received(); len(starts) != 1 {
		t.Errorf("want the start, and no plan; got %+v", starts)
	}
}

func TestARefusedPlanSuggestsThePlanWithTheOverride(t *testing.T) {
	d := newOperator(t)
	d.Fail(&record.RejectedError{Code: record.CodeSharedMachine})
	const line = "plan builtin.reboot --cluster demo --node node-1 --override-freeze --override shared_machine"
	d.fails(exit.Error, "replictl "+line+"\n", "plan", "builtin.reboot", "-c", "demo", "--node", "node-1", "--override-freeze")
	d.Fail(nil)
	d.Planned(record.Plan{Cluster: "demo", Stages: []record.PlanStage{}})
	d.ok(strings.Fields(line + " --override-limit")...)
	_, starts, _ := d.Received()
	if got := starts[len(starts)-1]; fmt.Sprint(got.Override) != "[shared_machine]" || !got.OverrideFreeze || !got.OverrideLimit {
		t.Errorf("want the overrides; got %+v", got)
	}
	d.fails(exit.Usage, "shared_machine", "plan", "builtin.reboot", "--override", "shared")
}

func TestARefusedPlanIsJSONToo(t *testing.T) {
	d := newOperator(t)
	for _, code := range []string{record.CodeDataLoss, record.CodeSharedMachine, record.CodeUnsupported, record.CodeNoSwitchover} {
		d.Fail(&record.RejectedError{Code: code, Data: record.Document{"node": "node-1"}})
		plan := read[record.Plan](t, d.fails(exit.Error, "replictl: ", "plan", "builtin.restart", "-c", "demo", "-o", "json").out)
		if plan.Summary.Verdict != record.VerdictRefused || len(plan.Summary.Reasons) != 1 || plan.Error.Code != code || plan.Cluster != "demo" {
			t.Errorf("%s: want a refused plan; got %+v", code, plan)
		}
		d.shows(d.run("plan", "builtin.restart", "-c", "demo", "-o", "yaml").out, "verdict: refused")
	}
}

func TestOnlyAnAuthorIsAdvisedToEditAStep(t *testing.T) {
	d := newOperator(t)
	d.Fail(&record.RejectedError{Code: record.CodeArgumentRefused})
	if own, builtin := d.run("plan", "restart", "-c", "demo").err, d.run("plan", "builtin.restart", "-c", "demo").err; !strings.Contains(own, "step's args") ||
		strings.Contains(builtin, "step's args") {
		t.Errorf("want the advice only for the first; got\n%s\n%s", own, builtin)
	}
	d.Fail(nil)
	run := d.start()
	d.Move(run.ID, apitest.Change{State: record.RunFailed, Event: record.EventRunFinished, Nodes: []record.RunNode{{Node: "node-1", State: record.NodeFailed,
		Membership: record.MemberKnown, Error: &record.Error{Code: record.CodeTimeout, Data: record.Document{"step": "s", "timeout": "1m"}}}}})
	d.shows(d.ok("run", "nodes", run.ID, "-o", "json"), "raise its timeout")
}
