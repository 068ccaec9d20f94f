package policy_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestADecisionOverAllNodesTakesNoTimeWithoutBound(t *testing.T) {
	const costly = `lists.range(75).all(i, !node.attributes.text.contains("b"))`
	text := strings.Repeat("a", 1_000_000)
	for _, key := range []string{"targets", "order_by", "groups"} {
		for nodes, state := range map[int]record.RunState{3: record.RunDone, 13: record.RunFailed} {
			value := "'" + costly + "'"
			if key == "groups" {
				value = "{by: " + value + "}"
			}
			w := newWorld(t, nodes, "  stages: [{name: a, batch: 13, health: none, "+key+": "+value+", steps: [{name: one, action: x}]}]\n")
			for name, n := range w.known {
				n.Attributes = record.Document{"text": text}
				w.known[name] = n
			}
			w.members(true)
			w.admit()
			w.work()
			w.ended(state)
			if err := w.run.Error; state == record.RunFailed && (err.Code != record.CodeExpression || err.Data["what"] != key) {
				t.Errorf("%s: %+v", key, err)
			}
		}
	}
}
