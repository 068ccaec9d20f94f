package playbook_test

import (
	"errors"
	"testing"

	"github.com/replicante-io/playbooks/playbook"
)

func waitFor(t *testing.T, text string) *playbook.WaitFor {
	t.Helper()
	return parse(t, "STEP\n          wait_for: "+text+"\n")[0].Spec.Stages[0].Steps[0].WaitFor
}

func TestAStepWaitsForAnEffectByNameOrForAnExpression(t *testing.T) {
	if w := waitFor(t, "restart"); *w != (playbook.WaitFor{Kind: playbook.EffectRestart}) {
		t.Errorf("want a wait for a restart; got %+v", w)
	}
	if w := waitFor(t, "reboot"); *w != (playbook.WaitFor{Kind: playbook.EffectReboot}) {
		t.Errorf("want a wait for a reboot; got %+v", w)
	}
	w := waitFor(t, `'node.store_version != before.store_version'`)
	vars := func(now, then map[string]any) playbook.Vars { return playbook.Vars{"node": now, "before": then} }
	old, upgraded := map[string]any{"id": "a", "store_version": "7.0"}, map[string]any{"id": "a", "store_version": "7.2"}
	if w.Kind != playbook.EffectTrue || !w.Expr.NeedsFacts() || !w.Expr.MentionsBefore() || w.Expr.NeedsAllNodes() {
		t.Errorf("want an expression about the node's facts and before; got %+v", w)
	}
	if done, err := w.Expr.Bool(vars(old, old)); done || err != nil {
		t.Errorf("it is over before the version is another one: %v", err)
	}
	if done, err := w.Expr.Bool(vars(upgraded, old)); !done || err != nil {
		t.Errorf("it is not over: %v", err)
	}
	if _, err := w.Expr.Bool(vars(upgraded, map[string]any{"id": "a"})); !errors.Is(err, playbook.ErrAbsent) {
		t.Errorf("a fact of before that is not known: %v", err)
	}
	all := waitFor(t, `'nodes.exists(n, n.role == "PRIMARY" && n.id != node.id)'`).Expr
	if !all.NeedsAllNodes() || all.MentionsBefore() {
		t.Errorf("%s: needs all nodes: %t, mentions before: %t", all, all.NeedsAllNodes(), all.MentionsBefore())
	}
	undo := parse(t, "STAGE\n      rollback: [{name: undo, action: x, wait_for: restart}]\n")[0].Spec.Stages[0].Rollback[0]
	if undo.WaitFor == nil {
		t.Error("a step of a rollback waits for nothing")
	}
}
