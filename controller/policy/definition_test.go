package policy_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

func TestACommandKeepsTheEffectThatItWasSentWith(t *testing.T) {
	const halt = record.CommandPrefix + "get"
	w := maintained(t, 1, strings.Replace(upgrade(""), "x/get", halt, 1))
	w.says("node-1", func(n *record.Node) { n.Effects = map[string]record.Effect{halt: record.EffectStop} })
	w.does("get")
	w.says("node-1", func(n *record.Node) {
		n.UnsafeToStop, n.Effects = "no", map[string]record.Effect{halt: record.EffectNone}
	})
	w.members(true)
	w.crash()
	w.does("get restart undrain") // the node is already out of service, so nothing blocks its restart
}

func TestARunWarnsOnceOfAStepWhoseDigestsDiffer(t *testing.T) {
	w := newWorld(t, 6, "  stages: [{name: s, health: none, steps: [{name: one, action: x}]}]\n")
	w.apply(policy.Admit{})
	for i, c := range []struct {
		digest record.Digest
		want   string
	}{
		{record.Digest{}, ""},
		{record.Digest{Action: "a", Program: "1"}, ""},
		{record.Digest{Action: "a"}, ""},
		{record.Digest{Action: "b", Program: "1"}, "action node-2 node-4"},
		{record.Digest{Action: "b", Program: "2"}, "program node-2 node-5"},
		{record.Digest{Action: "c", Program: "1"}, "program node-2 node-5"},
	} {
		node := fmt.Sprint("node-", i+1)
		w.crash()
		end := policy.Ended{Node: node, ActionID: w.orders[node].Action.ID, State: record.ActionDone, Digest: c.digest}
		w.carryOut(node)
		delete(w.orders, node)
		w.apply(end)
		got := ""
		for _, warning := range w.run.Warnings {
			got += fmt.Sprintf("%s %s %s", warning.Data["part"], warning.Data["node"], warning.Data["other_node"])
		}
		if got != c.want {
			t.Errorf("after %s: want the warning %q; got %q", node, c.want, got)
		}
	}
}
