package cluster

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// Disabled returns the nodes of a cluster that an operator has disabled. Runs skip these nodes, and never wait for them. The result
// also includes any forgotten nodes that the argument others lists.
func (v *Inventory) Disabled(cluster string, others ...string) map[string]bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	disabled := map[string]bool{}
	for _, id := range others {
		if v.nodes[cluster][id] == nil {
			disabled[id] = true
		}
	}
	for id, known := range v.nodes[cluster] {
		if known.Disabled {
			disabled[id] = true
		}
	}
	return disabled
}

// Enabled returns the sorted IDs of the known nodes that are not disabled.
func (v *Inventory) Enabled(cluster string) []string {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.nodes[cluster])), func(id string) bool { return v.nodes[cluster][id].Disabled })
}

// EnabledNodes returns the known nodes of a cluster that are not disabled, sorted by ID.
func (v *Inventory) EnabledNodes(cluster string) []record.Node {
	return slices.DeleteFunc(v.Known(cluster), func(n record.Node) bool { return n.Disabled })
}
