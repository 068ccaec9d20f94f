package record

import "time"

// Cluster is a document of kind Cluster. It holds a cluster's labels, and the rules that apply to all its runs.
type Cluster struct {
	Name     string            `json:"name"`     // the id of the cluster
	Revision int64             `json:"revision"` // starts at 1, and increases whenever a changed document is applied
	Labels   map[string]string `json:"labels,omitempty"`
	// Spec is the spec as it was written.
	Spec      Document  `json:"spec"`
	CreatedTS time.Time `json:"created_ts"`
	UpdateTS  time.Time `json:"update_ts"` // when the latest revision was applied
}

// Servers summarizes the servers of a cluster's enabled nodes.
type Servers struct {
	// Datastores has at most 3 names, such as "redis". It is empty if no agent has a driver.
	Datastores []string `json:"datastores,omitempty"`
	// Primaries names at most 3 nodes that are the primary of the cluster or of a shard. MorePrimaries counts the others.
	Primaries     []string `json:"primaries,omitempty"`
	MorePrimaries int      `json:"more_primaries,omitempty"`
}

// Selector selects the clusters that have all these labels. A missing label counts as an empty text. An empty selector selects all.
type Selector map[string]string

// Selects reports whether a cluster with these labels is selected.
func (s Selector) Selects(labels map[string]string) bool {
	for name, value := range s {
		if labels[name] != value {
			return false
		}
	}
	return true
}
