package policy_test

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

func TestAnOldPrimaryThatResyncsIsNotStoppedWhileAnotherReplicaDoes(t *testing.T) {
	w := newWorld(t, 3, `  stages:
    - name: s
      targets: node.id == "node-1"
      steps:
        - {name: hand_over, action: `+record.ActionHandOver+`}
        - {name: restart, action: `+record.ActionRestart+`}
      health: {settle: 0s}
`)
	for name := range w.known {
		n := healthy(w, name)
		n.Kinds = []string{record.ActionHandOver, record.ActionRestart}
		n.Effects = map[string]record.Effect{record.ActionHandOver: record.EffectNone, record.ActionRestart: record.EffectRestart}
		w.known[name] = n
	}
	w.members(true)
	w.admit()
	w.does("hand_over")
	for _, name := range []string{"node-1", "node-3"} {
		w.says(name, func(n *record.Node) { n.Status = record.StatusJoining })
	}
	w.members(true)
	w.end("node-1", record.ActionDone, "")
	w.watch(time.Minute)
	if w.run.Waiting == nil || w.run.Waiting.Data["next"] != "node-1" {
		t.Fatalf("want the stop of node-1 to wait for node-3; got %+v\n%s", w.run.Waiting, w.story())
	}
	w.says("node-3", func(n *record.Node) { n.Status = record.StatusHealthy })
	w.members(true)
	w.watch(5 * time.Second)
	w.wantSent("hand_over", "restart")
}
