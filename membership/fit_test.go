package membership_test

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/tests/wait"
)

// largeFacts registers nodes whose facts are valid probe output, but too large for a relay or for etcd.
func largeFacts(t *testing.T, k *nodeKeys) {
	large := strings.Repeat("<", 300_000) // six bytes each in JSON
	for id, c := range map[string]struct {
		enlarge        func(n *membership.Node)
		status, reason string
	}{
		"attribute": {func(n *membership.Node) { n.Attributes["topics"] = large }, "HEALTHY", `"topics"`},
		"reason":    {func(n *membership.Node) { n.StatusReason = large }, "HEALTHY", "<…"},
		"shards":    {func(n *membership.Node) { n.Shards = []membership.Shard{{ID: large}} }, "HEALTHY", ""},
		"role":      {func(n *membership.Node) { n.Role = large }, "UNKNOWN", "role"},
	} {
		for way, register := range map[string]func(membership.Node){
			"itself":  func(n membership.Node) { k.register(n, longLease) },
			"relayed": func(n membership.Node) { k.registerFor(time.Minute, n) },
		} {
			n := node(id + "-" + way)
			n.Status, n.Attributes = "HEALTHY", map[string]any{"zone": "a"}
			c.enlarge(&n)
			register(n)
			var got membership.Node
			wait.Until(t, "the key of "+n.NodeID, func() (found bool) {
				got, _, found = k.value(n.NodeID)
				return found
			})
			if got.Status != c.status || !strings.Contains(got.StatusReason, c.reason) || got.Attributes["zone"] != "a" {
				t.Errorf("%s is %s (%.200s), in zone %v", n.NodeID, got.Status, got.StatusReason, got.Attributes["zone"])
			}
		}
	}
}
