package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// follows puts a node into a shard, as a replica of an address, or as the primary if the address is empty.
func follows(shard, source string) func(*record.Node) {
	return func(n *record.Node) {
		n.Shards, n.Attributes, n.Upkeep.Aliases = []record.Shard{{ID: shard, Role: n.Role}}, record.Document{}, []string{n.NodeID + ":1"}
		if source != "" {
			n.Attributes["primary"] = source
		}
	}
}

func TestARunReportsEachMoveThatNoHandOverExplains(t *testing.T) {
	for name, c := range map[string]struct {
		after  string
		change func(*record.Node)
		want   string
	}{
		"to another shard":           {"node-2/restart", follows("b", "elsewhere:1"), "node node-3 has moved to shard b"},
		"to another source":          {"node-2/restart", follows("a", "node-2:1"), "It now replicates from node-2, and did from node-1 before."},
		"to another shard, later":    {"node-1/hand_over", follows("b", "elsewhere:1"), "It was in shard a."},
		"to the primary's successor": {"node-1/hand_over", follows("a", "node-2:1"), ""},
		"nowhere":                    {"node-2/restart", follows("a", "node-1:1"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := copyOf(t, "restart")
			w.set("node-1", follows("a", ""))
			w.set("node-2", follows("a", "node-1:1"))
			w.set("node-3", follows("a", "node-1:1"))
			w.after(c.after)
			w.crash()
			w.set("node-3", c.change)
			w.moveUntil(func() bool { return w.run.State == record.RunDone })
			var got []string
			for _, warning := range w.run.Warnings {
				if warning.Code == record.CodeNodeMoved {
					got = append(got, text.Error(&warning))
				}
			}
			if len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
				t.Errorf("want the warning %q; got %q", c.want, got)
			}
		})
	}
}

func TestANodeThatFoundsASideOfItsOwnIsNotBack(t *testing.T) {
	w := copyOf(t, "restart")
	w.set("node-1", takesWrites(2))
	w.after("node-2/restart")
	w.set("node-2", takesWrites(1))
	w.watch(time.Minute)
	if state := w.nodes["node-2"].State; state != record.NodeRunning {
		t.Errorf("want node-2 still in its health check; got %s", state)
	}
	w.set("node-2", rejoins)
	w.moveUntil(func() bool { return w.run.State == record.RunDone })
}
