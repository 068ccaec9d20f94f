package cluster

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// Unwell returns the enabled nodes of a cluster that have been HEALTHY and are not now, by id. It asks no agent.
func (v *Inventory) Unwell(cluster string) (nodes []record.Node) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, n := range v.nodes[cluster] {
		if n.Status != record.StatusHealthy && !n.Disabled && !n.NeverHealthy {
			nodes = append(nodes, *n)
		}
	}
	slices.SortFunc(nodes, func(a, b record.Node) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return nodes
}

// InBatch reports whether a run has locked a node for an open batch.
func (c *Capacity) InBatch(node record.NodeKey) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	one := c.clusters[node.Cluster]
	return one != nil && one.locks[node.Node] != nil && !one.locks[node.Node].unsettled
}
