package policy_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	offers "github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/record"
)

func oldAgent(n *record.Node) {
	n.Kinds = slices.DeleteFunc(slices.Clone(n.Kinds), func(kind string) bool { return kind == record.FeatureStartCheck || kind == record.ActionCheckStart })
}

// wantArg waits for a node's next action, and checks one of its arguments. A nil value means that the argument is not sent.
func (w *builtinWorld) wantArg(node, name string, want any) {
	w.t.Helper()
	w.moveUntil(func() bool { return w.orders[node].Action.ID != "" })
	if a := w.orders[node].Action; a.Args[name] != want {
		w.t.Fatalf("want %s=%v in step %s of %s; got %v", name, want, a.Step, node, a.Args)
	}
}

func TestOldAgentsGetNoArgumentsOfTheStartCheck(t *testing.T) {
	w := copyOf(t, "restart")
	w.set("node-3", oldAgent)
	w.wantArg("node-2", "start_check", "refuse")
	w.wantArg("node-2", "in_place", false)
	w.wantArg("node-3", "start_check", nil)
	w.wantArg("node-3", "in_place", nil)
}

func TestOnlyAPersonsOverrideOfAHoldAcceptsALossOfData(t *testing.T) {
	for byNode, want := range map[bool]string{true: "refuse_data_loss", false: "warn"} {
		for _, override := range [][]record.Rule{nil, {record.RuleBadStart}} {
			w := copyOf(t, "hold")
			w.run.Hold, w.run.Override = &record.Hold{RunID: w.run.ID, Node: "node-1", State: record.HoldWaiting, ByNode: byNode}, override
			w.load(false)
			w.wantArg("node-1", "start_check", map[bool]string{true: "refuse", false: want}[override == nil])
		}
	}
}

func TestOnlyAHandOverThatAStopFollowsIsCheckedLikeThatStop(t *testing.T) {
	for playbook, want := range map[string]bool{"restart": false, "switchover": true} {
		w := copyOf(t, playbook)
		w.wantArg("node-1", "start_check", "refuse")
		if a := w.orders["node-1"].Action; a.Kind != record.ActionHandOver || a.KeepsRunning != want {
			t.Errorf("%s: want a hand-over with KeepsRunning %t; got %+v", playbook, want, a)
		}
	}
}

func TestABadStartIsNotRetriedUntilAnOperatorOverridesIt(t *testing.T) {
	w := copyOf(t, "restart")
	w.wantArg("node-1", "start_check", "refuse") // the hand-over, which has ten attempts
	w.end("node-1", record.ActionFailed, record.CodeBadStart)
	w.ended(record.RunFailed)
	w.wantSent("hand_over")
	offered := offers.With(new(clone(t, w.run))).Offers()
	at := slices.IndexFunc(offered, func(c record.Command) bool { return slices.Contains(c.Override, record.RuleBadStart) })
	if at < 0 {
		t.Fatalf("want an offer to override bad_start; got %+v", offered)
	}
	w.apply(policy.Command{Command: offered[at]})
	w.wantArg("node-1", "start_check", "warn")
	w.endsAs(record.RunDone, "the primary is node-2")
}

func TestPrimaryFirstRestartsThePrimaryFirstAndInPlace(t *testing.T) {
	w := copyOf(t, "restart", "primary_first")
	w.set("node-1", func(n *record.Node) { n.Role = "SECONDARY" })
	w.set("node-3", func(n *record.Node) { n.Role = "PRIMARY" })
	w.wantArg("node-3", "in_place", true)
	w.endsAs(record.RunDone, "the primary is node-3")
	w.wantDone("node-3/restart node-1/restart node-2/restart")
}

func TestTheStartIsCheckedOnlyAfterARebootByANewAgent(t *testing.T) {
	w := copyOf(t, "patch")
	w.set("node-1", needsRestart)
	w.set("node-2", needsReboot)
	w.set("node-3", needsReboot, oldAgent)
	var planned []string
	for _, batch := range w.planned().Stages[1].Batches {
		if n := batch.Nodes[0]; len(n.Steps) != len(w.spec.Stages[1].Steps) {
			t.Errorf("want every step planned or skipped; got %+v", n)
		}
		for _, step := range batch.Nodes[0].Steps {
			if !step.Skipped && step.Step != "patch" { // only the download tells whether there is a patch
				planned = append(planned, batch.Nodes[0].Node+"/"+step.Step)
			}
		}
	}
	const want = "node-2/reboot node-2/check_start node-3/reboot node-1/hand_over node-1/restart"
	if got := strings.Join(planned, " "); got != want {
		t.Errorf("want the plan %q; got %q", want, got)
	}
	w.endsAs(record.RunDone, "the primary is node-2")
	w.wantDone("node-1/download node-2/download node-3/download " + want)
}

func TestARestartAfterASkippedFollowUpStillWaitsUntilItIsSafe(t *testing.T) {
	w := copyOf(t, "patch")
	w.set("node-2", needsRestart, func(n *record.Node) { n.UnsafeToStop = "a backup is running" })
	w.moveUntil(func() bool { rule, _ := w.run.HeldBy(); return rule == record.RuleUnsafeToStop })
	w.watchFor(20 * time.Second)
	if len(w.orders) > 0 || slices.Contains(w.done, "node-2/restart") {
		t.Fatalf("want no restart during the backup; got %v after %v", w.orders, w.done)
	}
	// The steps before the follow-up are decided again, so the node hands over the role that it got meanwhile.
	w.set("node-1", func(n *record.Node) { n.Role = "SECONDARY" })
	w.set("node-2", func(n *record.Node) { n.UnsafeToStop, n.Role = "", "PRIMARY" })
	w.after("node-2/restart")
	w.wantDone("node-1/download node-2/download node-3/download node-2/hand_over node-2/restart")
}
