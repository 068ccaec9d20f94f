package policy_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/preview"
	"github.com/replicante-io/playbooks/record"
)

// planned returns the plan of the run for the current state of the nodes. The run must not have begun.
func (w *world) planned() record.Plan {
	w.t.Helper()
	create := record.Commit{Run: clone(w.t, w.run)}
	for _, name := range slices.SortedFunc(maps.Keys(w.nodes), record.CompareIDs) {
		create.Nodes = append(create.Nodes, clone(w.t, w.nodes[name]))
	}
	known := slices.SortedFunc(maps.Values(w.known), func(a, b record.Node) int { return record.CompareIDs(a.NodeID, b.NodeID) })
	s, err := preview.New(&create, w.spec, w.cluster, known, 30*time.Second)
	if err != nil {
		w.t.Fatalf("simulate: %v", err)
	}
	for s.Step() {
	}
	plan := s.Plan(nil)
	tracing.add("preview", plan)
	return plan
}

// plannedBatches returns a plan's batches in order, each formatted as "stage/group: nodes".
func plannedBatches(plan record.Plan) []string {
	var batches []string
	for _, st := range plan.Stages {
		for _, b := range st.Batches {
			names := make([]string, len(b.Nodes))
			for i := range b.Nodes {
				names[i] = b.Nodes[i].Node
			}
			batches = append(batches, fmt.Sprintf("%s/%s: %s", st.Name, b.Group, strings.Join(names, " ")))
		}
	}
	return batches
}

// takenBatches returns the batches that the run has taken, in the format of plannedBatches.
func (w *world) takenBatches() []string {
	var batches []string
	for _, e := range w.events {
		if e.Type != record.EventBatchStarted {
			continue
		}
		group, _ := e.Data["group"].(string)
		var names []string
		for _, name := range e.Data["nodes"].([]any) {
			names = append(names, name.(string))
		}
		slices.SortFunc(names, record.CompareIDs)
		batches = append(batches, fmt.Sprintf("%s/%s: %s", e.Stage, group, strings.Join(names, " ")))
	}
	return batches
}

var limitLine = regexp.MustCompile(` *max_unavailable: .*\n`)

func TestAPlanIsTheBatchesThatARunTakesWhereNothingFails(t *testing.T) {
	judge(t, previewedHistory)
}

func previewedHistory(t *rapid.T) {
	spec := limitLine.ReplaceAllString(drawSpec(t, anySpec), "") // a plan cannot predict which nodes will be out
	w := newWorld(t, rapid.IntRange(1, 9).Draw(t, "nodes"), spec)
	for name := range w.known {
		w.known[name] = healthy(w, name)
	}
	w.members(true)
	plan := w.planned()
	answered, rests := map[int64]bool{}, map[int]record.Plan{}
	inTurn := !slices.ContainsFunc(plan.Stages, func(st record.PlanStage) bool { return st.AtOnce > 1 })
	for i := 0; i < 5000 && !w.run.State.Final(); i++ {
		if inTurn && i%11 == len(w.known) {
			rests[len(w.takenBatches())] = w.continued()
		}
		var facts []policy.Input
		for _, request := range w.requests() {
			if !answered[request.ID] {
				facts = append(facts, w.answer(request))
			}
		}
		switch {
		case w.run.State == record.RunPending:
			w.admit()
		case w.run.State == record.RunPaused:
			w.apply(command(record.VerbResume))
		case w.run.Waiting != nil && w.run.Waiting.For == record.WaitApproval:
			w.apply(command(w.yes()))
		case len(facts) > 0:
			for _, in := range facts {
				answered[in.(policy.Facts).ID] = true
			}
			w.apply(facts...)
		case len(w.orders) > 0: // all actions take the same time
			states := map[string]record.ActionState{}
			for node := range w.orders {
				states[node] = record.ActionDone
			}
			w.endAll(states)
		default:
			w.step()
		}
	}
	w.checkContinued(rests)
	short := w.cannotPick()
	if !short {
		w.ended(record.RunDone)
	}
	if short != (plan.Error != nil) || short && plan.Error.Code != record.CodePickTooFew || len(plan.Undecided) > 0 {
		t.Fatalf("the plan has an error: %+v, %+v", plan.Error, plan.Undecided)
	}
	want, got := w.takenBatches(), plannedBatches(plan)
	// If health checks take time or nodes skip steps, parallel groups may open their batches in a different order than planned.
	// The last nodes picked may then differ too.
	for _, st := range plan.Stages {
		skips := slices.ContainsFunc(w.events, func(e record.Event) bool { return e.Type == record.EventStepSkipped && e.Stage == st.Name })
		if st.AtOnce <= 1 || st.Health == nil && !skips {
			continue
		}
		if w.stageSpec(st.Name).Pick != nil {
			unsure := func(batch string) bool {
				name, _, _ := strings.Cut(batch, "/")
				return name == st.Name || w.stageSpec(name).Always
			}
			want, got = slices.DeleteFunc(want, unsure), slices.DeleteFunc(got, unsure)
		}
		slices.Sort(want)
		slices.Sort(got)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("the plan differs from the run (-run +plan):\n%s\n%s", diff, w.story())
	}
	for _, st := range plan.Stages {
		for _, b := range st.Batches {
			for _, n := range b.Nodes {
				if len(n.Steps) != len(st.Steps) {
					t.Fatalf("node %s goes through %v of the steps %v", n.Node, n.Steps, st.Steps)
				}
			}
		}
	}
}

func TestAPlanOfACanaryNamesItsBatches(t *testing.T) {
	w := newWorld(t, 10, "  stages:\n    - name: s\n      batch: [1, \"20%\", \"50%\"]\n      health: none\n      steps:\n        - {name: t, action: x/t, args: {of: '${node.id}'}}\n")
	plan := w.planned()
	want := []string{"s/: node-1", "s/: node-2 node-3", "s/: node-4 node-5 node-6 node-7 node-8", "s/: node-9 node-10"}
	if diff := cmp.Diff(want, plannedBatches(plan)); diff != "" {
		t.Error(diff)
	}
	if args := plan.Stages[0].Batches[3].Nodes[1].Steps[0].Args; args["of"] != "node-10" {
		t.Errorf("node-10 would get %v", args)
	}
}

func TestAPlanOrdersEachStageByItsOwnOrder(t *testing.T) {
	w := newWorld(t, 3, `  stages:
    - {name: a, order_by: 'node.status != "HEALTHY" || node.id == "node-1"', steps: [{name: t, action: x/t}]}
    - {name: b, order_by: 'node.status != "HEALTHY" || node.id == "node-2"', steps: [{name: t, action: x/t}]}
`)
	want := []string{"a/: node-2", "a/: node-3", "a/: node-1", "b/: node-1", "b/: node-3", "b/: node-2"}
	if diff := cmp.Diff(want, plannedBatches(w.planned())); diff != "" {
		t.Error(diff)
	}
}

func TestAPlanSaysWhatIsKnownAtRunTime(t *testing.T) {
	w := newWorld(t, 2, `  stages:
    - name: a
      steps:
        - {name: read, action: x/t, args: {run: '${run.id}', cluster: '${run.cluster}'}}
        - {name: use, action: x/t, when: 'results.a.read[node.id].state == "DONE"', args: {list: ['${results.a.read[node.id].payload.at}', 1]}}
        - {name: never, action: x/t, when: 'node.status == "UNHEALTHY"'}
    - name: b
      targets: 'results.a.read[node.id].payload.primary'
      steps:
        - {name: t, action: x/t}
    - name: c
      order_by: 'results.a.read[node.id].payload.lag'
      batch: 2
      steps:
        - {name: t, action: x/t}
`)
	plan := w.planned()
	want := []record.PlanNodeStep{
		{Step: "read", Args: record.Document{"run": "${run.id}", "cluster": "c"}},
		{Step: "use", Args: record.Document{"list": []any{"${results.a.read[node.id].payload.at}", int64(1)}}},
		{Step: "never", Skipped: true},
	}
	if diff := cmp.Diff(want, plan.Stages[0].Batches[0].Nodes[0].Steps); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]string{"when", "args.list[0]"}, plan.Stages[0].Steps[1].AtRunTime); diff != "" {
		t.Error(diff)
	}
	if b := plan.Stages[1]; !slices.Equal(b.AtRunTime, []string{"targets"}) || len(b.Batches) > 0 {
		t.Errorf("the nodes of b are known at run time: %+v", b)
	}
	if c := plan.Stages[2]; !slices.Equal(c.AtRunTime, []string{"order_by"}) || len(c.Batches) != 1 {
		t.Errorf("the order of c is known at run time: %+v", c)
	}
	if plan.Error != nil {
		t.Errorf("want no error; got %+v", plan.Error)
	}
}

func TestAPlanNamesTheNodesThatCannotBeDecidedAboutNow(t *testing.T) {
	w := newWorld(t, 4, `  stages:
    - name: s
      batch: 2
      order_by: 'node.attributes.rank'
      max_failures: 1
      steps:
        - {name: t, action: x/t}
`)
	for name := range w.known {
		n := w.known[name]
		n.Attributes = record.Document{"rank": int64(9 - name[len(name)-1])}
		switch name {
		case "node-2":
			n.Status, n.StatusReason = record.StatusUnreachable, "connection refused"
		case "node-3":
			n.Attributes = nil
		}
		w.known[name] = n
	}
	plan := w.planned()
	if diff := cmp.Diff([]string{"s/: node-1 node-4"}, plannedBatches(plan)); diff != "" {
		t.Error(diff)
	}
	codes := map[string]string{}
	for _, u := range plan.Undecided {
		codes[u.Node] = u.Stage + " " + u.Error.Code
	}
	if diff := cmp.Diff(map[string]string{"node-2": "s unreachable", "node-3": "s facts_absent"}, codes); diff != "" {
		t.Error(diff)
	}
	if st := plan.Stages[0]; st.Undecided != 2 || st.MaxFailures != 1 || !st.Stops || plan.Error != nil {
		t.Errorf("the run would stop at the stage: %+v, %+v", st, plan.Error)
	}
}

func TestAPlanEndsWhereAStageIsForNoNode(t *testing.T) {
	w := newWorld(t, 2, "  stages:\n    - name: s\n      targets: 'node.status == \"UNHEALTHY\"'\n      steps: [{name: t, action: x/t}]\n")
	plan := w.planned()
	if plan.Error == nil || plan.Error.Code != record.CodeNoTargets || plan.Stages[0].Error == nil {
		t.Errorf("the plan ends without a reason: %+v", plan)
	}
}

func TestAPlanDoesNotTakeNodesThatDoNotAnswerForFailedOnes(t *testing.T) {
	const step = "steps: [{name: t, action: x/t}]"
	for name, test := range map[string]struct {
		stages string
		want   *record.Error // the expected error if node-2 and node-3 of three nodes are unreachable
	}{
		"enough may answer": {"{name: s, max_failures: 2, pick: 2, " + step + "}", &record.Error{Code: record.CodePlanUndecided,
			Data: record.Document{"stage": "s", "at_least": int64(2), "picked": int64(1), "undecided": int64(2)}}},
		"there are too few": {"{name: a, max_failures: 2, " + step + "}, {name: s, max_failures: 2, pick: 4, " + step + "}", &record.Error{Code: record.CodePickTooFew,
			Data: record.Document{"stage": "s", "at_least": int64(4), "picked": int64(3), "nodes": int64(3)}}},
		"one is enough": {"{name: s, max_failures: 2, pick: {count: 3, at_least: 1}, " + step + "}", nil},
		"none of the others is a target": {"{name: a, max_failures: 2, " + step + "}, {name: s, targets: 'node.role == \"PRIMARY\"', " + step + "}", &record.Error{Code: record.CodePlanUndecided,
			Data: record.Document{"stage": "s", "undecided": int64(2)}}},
		"a later stage does not matter": {"{name: s, targets: 'node.id == \"x\"', " + step + "}, {name: l, always: true, " + step + "}", &record.Error{Code: record.CodeNoTargets,
			Data: record.Document{"stage": "s", "targets": `node.id == "x"`}}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 3, "  stages: ["+test.stages+"]\n")
			for name := range w.known {
				n := w.known[name]
				if n.Role = "SECONDARY"; name != "node-1" {
					n.Status, n.Role, n.StatusReason = record.StatusUnreachable, "", "connection refused"
				}
				w.known[name] = n
			}
			plan := w.planned()
			if diff := cmp.Diff(test.want, plan.Error); diff != "" {
				t.Error(diff)
			}
			if st := plan.Stages[len(plan.Stages)-1]; st.Name == "s" && !cmp.Equal(test.want, st.Error) {
				t.Errorf("the stage has the error %+v", st.Error)
			}
		})
	}
}

func TestAPlanIsForTheSubsetOfItsRun(t *testing.T) {
	w := newWorld(t, 3, "  stages:\n    - name: s\n      targets: 'node.id != \"node-1\"'\n      steps: [{name: t, action: x/t}]\n")
	left := w.nodes["node-3"]
	left.State, left.History = record.NodeSkipped, []record.NodeChange{{State: record.NodeSkipped, Cause: &record.Error{Code: record.CauseSubset}}}
	w.nodes["node-3"] = left
	plan := w.planned()
	if !slices.Equal(plan.LeftOut, []string{"node-3"}) || !slices.Equal(plan.Untouched, []string{"node-1"}) {
		t.Errorf("left out: %v, untouched: %v", plan.LeftOut, plan.Untouched)
	}
}

func TestAPlanShowsAGuardThatDoesNotHoldNowAndGoesOn(t *testing.T) {
	for check, want := range map[string]string{
		`nodes.all(n, n.status == "HEALTHY")`:   "true",
		`nodes.all(n, n.status == "UNHEALTHY")`: record.CauseCheckFalse,
		`nodes.all(n, n.role == "PRIMARY")`:     record.CodeFactsAbsent,
		`size(results.s.t) < 2`:                 "known at run time",
	} {
		w := newWorld(t, 2, "  stages:\n    - name: s\n      guard: {check: '"+check+"', timeout: 1h, on_timeout: pause}\n      steps: [{name: t, action: x/t}]\n")
		plan := w.planned()
		guard, got := plan.Stages[0].Guard, "known at run time"
		if guard.Holds != nil {
			if got = fmt.Sprint(*guard.Holds); guard.Error != nil {
				got = guard.Error.Code
			}
		}
		if got != want || plan.Error != nil || len(plan.Stages[0].Batches) != 2 {
			t.Errorf("%s: %s, not %s; %+v, %d batches", check, got, want, plan.Error, len(plan.Stages[0].Batches))
		}
	}
}

func TestAPlanStopsNowhereBehindAGuardThatKeepsTheRun(t *testing.T) {
	for _, c := range []struct {
		stage  string
		status record.Status // of node-2, which reports no role
		stops  bool
	}{
		{"", record.StatusUnreachable, true},
		{`guard: 'nodes.exists(n, n.status == "UNREACHABLE")'`, record.StatusUnreachable, true},
		{`guard: 'nodes.all(n, n.status != "UNREACHABLE")'`, record.StatusUnreachable, false},
		// `targets` is evaluated before the guard, but it defers a node whose agent does not answer.
		{`guard: 'nodes.all(n, n.status != "UNHEALTHY")', targets: 'node.role == "PRIMARY"'`, record.StatusUnhealthy, true},
		{`guard: 'nodes.all(n, n.status != "UNREACHABLE")', targets: 'node.role == "PRIMARY"'`, record.StatusUnreachable, false},
	} {
		w := newWorld(t, 2, "  stages: [{name: s, steps: [{name: t, action: x/t}], "+c.stage+"}]\n")
		for name := range w.known {
			n := healthy(w, name)
			if name == "node-2" {
				n.Status, n.Role = c.status, ""
			}
			w.known[name] = n
		}
		w.members(true)
		if st := w.planned().Stages[0]; st.Stops != c.stops || st.Undecided != 1 {
			t.Errorf("%s: %+v", c.stage, st)
		}
	}
}

func TestAPlanOrdersEachStageByItsOwnExpression(t *testing.T) {
	w := newWorld(t, 3, `  stages:
    - {name: a, order_by: 'node.role == "PRIMARY"', steps: [{name: t, action: x/t}]}
    - {name: b, order_by: 'node.attributes.zone', steps: [{name: t, action: x/t}]}
`)
	for name := range w.known {
		w.known[name] = healthy(w, name)
	}
	w.members(true)
	want := []string{"a/: node-2", "a/: node-3", "a/: node-1", "b/: node-3", "b/: node-1", "b/: node-2"}
	if diff := cmp.Diff(want, plannedBatches(w.planned())); diff != "" {
		t.Error(diff)
	}
}

func TestAPlanSaysWhichRolesItsNodesHaveNow(t *testing.T) {
	w := newWorld(t, 3, `  stages: [{name: a, order_by: 'node.role == "PRIMARY"', max_failures: 1, steps: [{name: one, action: x}]}]
`)
	for name, role := range map[string]string{"node-1": "PRIMARY", "node-2": "SECONDARY", "node-3": ""} {
		n := healthy(w, name)
		n.Role = role
		w.known[name] = n
	}
	w.members(true)
	plan := w.planned()
	var roles []string
	for _, b := range plan.Stages[0].Batches {
		roles = append(roles, b.Nodes[0].Node+" "+b.Nodes[0].Role)
	}
	if !slices.Equal(roles, []string{"node-2 SECONDARY", "node-1 PRIMARY"}) {
		t.Errorf("want node-2 as SECONDARY, then node-1 as PRIMARY; got %q", roles)
	}
	if len(plan.Undecided) != 1 || plan.Undecided[0].Error.Code != record.CodeFactsAbsent || plan.Undecided[0].Error.Data["waited"] != nil {
		t.Errorf("want one node undecided for absent facts, without a wait; got %+v", plan.Undecided) // a plan must not report simulated waiting time
	}
}
