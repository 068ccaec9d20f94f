package cluster

import (
	"encoding/json"
	"testing"

	"github.com/replicante-io/playbooks/membership"
)

// FuzzFactsOfNodes checks that any key of a node results in a record that can be stored.
func FuzzFactsOfNodes(f *testing.F) {
	f.Add([]byte(`{"agent_url": "http://db-1", "status": "HEALTHY", "attributes": {"a": {"b": [1, "\u0000"]}}, "shards": [{"id": "s"}]}`))
	f.Add([]byte(`{"agent_url": "http://db-1:99999", "status": "well", "role": "\u0000", "probe_timeout": "1h"}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		var n membership.Node
		if json.Unmarshal(value, &n) != nil {
			return
		}
		n.NodeID, n.ClusterID = "n", "c"
		node := nodeOf(&n)
		if checkAddress(&node) != nil {
			return // the node counts as absent
		}
		if err := node.CheckFacts(); err != nil {
			t.Fatalf("%+v: %v", node, err)
		}
	})
}
