package store

import "github.com/replicante-io/playbooks/record"

// NodeSearch selects nodes across clusters.
type NodeSearch struct {
	// Words must not be empty. Every word must occur in the node's name or the cluster's name, and at least one word in the node's
	// name. The case of ASCII letters is ignored.
	Words []string
	// Clusters limits the search to clusters that match one of these patterns. If it is empty, all clusters are searched.
	Clusters []string
}

// NodeHead holds the fields of a node that a search returns.
type NodeHead struct {
	ClusterID string        `json:"cluster_id"`
	NodeID    string        `json:"node_id"`
	Status    record.Status `json:"status"`
	Role      string        `json:"role,omitempty"`
	Disabled  bool          `json:"disabled,omitempty"`
}
