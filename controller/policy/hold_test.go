package policy_test

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

func TestAHoldEndsIfItsAgentReturnsWithoutJournalAndWithoutRejoin(t *testing.T) {
	w := newWorld(t, 1, `  stages:
    - name: hold
      steps: [{name: hold, wait_for: release}, {name: rejoin, action: `+record.ActionRejoin+`}]
      health: {timeout: 1h, interval: 1s, settle: 1m}
`)
	node := w.known["node-1"]
	node.Kinds, node.JournalID = []string{record.ActionRejoin}, "first"
	w.known["node-1"], w.facts["node-1"] = node, node
	w.run.Hold = &record.Hold{RunID: w.run.ID, Node: "node-1", State: record.HoldReleased, Replaces: "earlier", ExpiresTS: new(w.now.Add(time.Hour))}
	w.load(false)
	w.apply(policy.Admit{})
	w.watch(3 * time.Second)
	w.end("node-1", record.ActionDone, "")
	w.ended(record.RunRunning)

	node.Kinds, node.JournalID = []string{"other"}, "second"
	w.known["node-1"], w.facts["node-1"] = node, node
	w.apply(policy.Members{Present: []record.Node{node}})
	w.watch(2 * time.Minute)
	w.ended(record.RunDone)
}
