package policy_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

// upgrade makes the run one that an earlier release has stored with the first defaults, and lets a new leader take it over.
func (w *world) upgrade() {
	w.run.Playbook.Spec = maps.Clone(w.run.Playbook.Spec)
	delete(w.run.Playbook.Spec, "defaults")
	w.crash()
}

// openBatch starts the run, and answers its requests for facts until it orders an action.
func (w *world) openBatch() {
	for w.admit(); len(w.orders) == 0; {
		w.observe()
	}
}

func (w *world) wantPausedFor(code string) {
	w.t.Helper()
	if w.ended(record.RunPaused); w.run.Error == nil || w.run.Error.Code != code {
		w.t.Fatalf("want a pause for %s; got %+v", code, w.run.Error)
	}
}

func (w *world) wantOneWarningOfRules() {
	w.t.Helper()
	if got := slices.DeleteFunc(slices.Clone(w.run.Warnings), func(e record.Error) bool { return e.Code != record.CodeRulesChanged }); len(got) != 1 {
		w.t.Fatalf("want one warning about the rules; got %+v", w.run.Warnings)
	}
}

const twoStepsEach = `  stages:
    - {name: s, steps: [{name: stop, action: x/stop}, {name: start, action: x/start}], rollback: [{name: undo, action: x/undo}], on_failure: rollback}
    - {name: tidy, always: true, health: none, steps: [{name: tidy, action: x/tidy}]}
`

func TestARunWithEarlierRulesFinishesItsBatchAndPausesOnce(t *testing.T) {
	w := newWorld(t, 3, twoStepsEach)
	w.openBatch()
	w.upgrade()
	w.wantOneWarningOfRules()
	w.ended(record.RunRunning)
	w.crash() // the next leader must still know of the pause
	w.work()
	w.wantPausedFor(record.CodeRulesChanged)
	if first, second := w.nodes["node-1"], w.nodes["node-2"]; len(first.Actions) != 2 || first.Stages[0].State != record.NodeStageDone || len(second.Actions) != 0 {
		t.Fatalf("want only the open batch finished\n%s", w.story())
	}
	w.crash()
	w.apply(command(record.VerbResume))
	w.crash()
	w.work()
	w.ended(record.RunDone)
	w.wantOneWarningOfRules()
}

func TestARunWithEarlierRulesDoesNotPauseIfNoNewWorkFollows(t *testing.T) {
	for name, c := range map[string]struct {
		nodes int
		spec  string
		fails bool
		want  record.RunState
	}{
		"the last batch and the cleanup": {1, twoStepsEach, false, record.RunDone},
		"a rollback":                     {3, twoStepsEach, true, record.RunFailed},
		"stages that run together": {3, `  together: [[a, b]]
  stages: [{name: a, health: none, steps: [{name: stop, action: x/stop}]}, {name: b, steps: [{name: start, action: x/start}]}]
`, false, record.RunDone},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, c.nodes, c.spec)
			w.openBatch()
			w.upgrade()
			if c.fails {
				w.end("node-1", record.ActionFailed, record.CodeExit)
			}
			w.work()
			w.ended(c.want)
			w.wantOneWarningOfRules()
			if actions := w.nodes["node-1"].Actions; c.fails && (len(actions) != 3 || actions[1].Step != "undo" || actions[2].Step != "tidy") {
				t.Errorf("want the rollback and the cleanup\n%s", w.story())
			}
		})
	}
}

func TestNoGroupOpensABatchWhileARunWithEarlierRulesWaitsForItsPause(t *testing.T) {
	w := newWorld(t, 6, "  stages: [{name: s, health: none, groups: {by: node.attributes.zone, at_once: 2}, steps: [{name: a, action: x/a}]}]\n")
	w.openBatch()
	open := sorted(w.orders)
	w.upgrade()
	w.end(open[0], record.ActionDone, "")
	if w.ended(record.RunRunning); !slices.Equal(sorted(w.orders), open[1:]) {
		t.Fatalf("want only %v at work; got %v", open[1:], sorted(w.orders))
	}
	w.work()
	w.wantPausedFor(record.CodeRulesChanged)
}

func TestAPausedRunWithEarlierRulesSaysSoAndNeedsOneResume(t *testing.T) {
	w := newWorld(t, 3, oneStep)
	w.openBatch()
	w.apply(command(record.VerbPause))
	w.work()
	w.upgrade()
	w.wantPausedFor(record.CodeRulesChanged)
	w.apply(command(record.VerbResume))
	w.work()
	w.ended(record.RunDone)
}

func TestThePlanOfARunWithEarlierRulesGoesPastItsPause(t *testing.T) {
	w := newWorld(t, 3, oneStep)
	w.openBatch()
	w.upgrade()
	if plan := w.continued(); plan.Error != nil || len(plan.Stages[0].Batches) < 2 {
		t.Errorf("want the remaining batches; got %+v", plan)
	}
}

// agentsTooOld says whether the agents of all nodes are too old.
func (w *world) agentsTooOld(old bool) {
	var present []record.Node
	for _, name := range sorted(w.known) {
		n := w.known[name]
		n.AgentTooOld = old
		w.known[name], present = n, append(present, n)
	}
	w.apply(policy.Members{Present: present})
}

func TestAnAgentThatIsTooOldFinishesItsStepsAndGetsNoNewWork(t *testing.T) {
	w := newWorld(t, 2, twoStepsEach)
	w.openBatch()
	w.agentsTooOld(true)
	for range 2 { // a resume is no override
		w.work()
		w.wantPausedFor(record.CodeAgentTooOld)
		if len(w.nodes["node-1"].Actions) != 2 || len(w.nodes["node-2"].Actions) != 0 || w.run.Error.Data["node"] != "node-2" {
			t.Fatalf("want the steps of node-1, and none of node-2\n%s", w.story())
		}
		w.apply(command(record.VerbResume))
	}
	w.work()
	w.agentsTooOld(false)
	w.apply(command(record.VerbResume))
	w.work()
	w.ended(record.RunDone)
}

func TestAnAgentThatIsTooOldRollsBackAndCleansUp(t *testing.T) {
	w := newWorld(t, 2, twoStepsEach)
	w.openBatch()
	w.agentsTooOld(true)
	w.end("node-1", record.ActionFailed, record.CodeExit)
	w.work()
	w.ended(record.RunFailed)
	if actions := w.nodes["node-1"].Actions; len(actions) != 3 || actions[1].Step != "undo" || actions[2].Step != "tidy" {
		t.Errorf("want the rollback and the cleanup\n%s", w.story())
	}
}
