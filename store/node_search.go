package store

import "github.com/replicante-io/playbooks/record"

// NodeSearch selects nodes across clusters.
type NodeSearch struct {
	// Words must each be part of the node's name or of its cluster's, and at least one of them part of the node's. The case of ASCII letters
	// is ignored. There must be at least one word.
	Words []string
	// Clusters are patterns, one of which the cluster must match; none selects all.
	Clusters []string
}

// NodeHead is what a search returns of a node.
type NodeHead struct {
	ClusterID string        `json:"cluster_id"`
	NodeID    string        `json:"node_id"`
	Status    record.Status `json:"status"`
	Role      string        `json:"role,omitempty"`
	Disabled  bool          `json:"disabled,omitempty"`
}
