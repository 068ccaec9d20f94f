package record

import "time"

// Need is a way in which a node is behind.
type Need string

// The needs.
const (
	NeedVersion Need = "version" // another node runs a newer version of its datastore
	NeedRestart Need = "restart"
	NeedReboot  Need = "reboot"
	NeedLag     Need = "lag" // it copies a shard, and is far behind the primary
)

// Behind is what is behind in some clusters. Disabled nodes do not count.
type Behind struct {
	// ReadTS is when the nodes were read from the store.
	ReadTS time.Time `json:"read_ts"`
	// Needs counts the nodes that have each need.
	Needs map[Need]int `json:"needs"`
	// Versions are sorted by datastore, with the newest of each first.
	Versions []VersionUse    `json:"versions"`
	Clusters []BehindCluster `json:"clusters"`
	// Nodes are the first of those that were asked for, by cluster and name. Total counts them all.
	Nodes []BehindNode `json:"nodes"`
	Total int          `json:"total"`
	// Remedies are for all nodes that were asked for.
	Remedies []Remedy `json:"remedies"`
}

// VersionUse is how many nodes run a version of a datastore.
type VersionUse struct {
	Datastore string `json:"datastore,omitempty"` // "" if their agents have no driver
	Version   string `json:"version"`
	Clusters  int    `json:"clusters,omitempty"` // not within one cluster
	Nodes     int    `json:"nodes"`
	Older     int    `json:"older,omitempty"` // how many of them have NeedVersion
}

// BehindCluster is a cluster in short.
type BehindCluster struct {
	ClusterID string       `json:"cluster_id"`
	Versions  []VersionUse `json:"versions,omitempty"`
	Needs     map[Need]int `json:"needs,omitempty"`
	// Primaries counts the nodes that are the primary of anything. Primary is the first of them.
	Primaries int    `json:"primaries,omitempty"`
	Primary   string `json:"primary,omitempty"`
}

// BehindNode is a node with its needs.
type BehindNode struct {
	ClusterID string `json:"cluster_id"`
	NodeID    string `json:"node_id"`
	Primary   bool   `json:"primary,omitempty"`
	Datastore string `json:"datastore,omitempty"`
	Version   string `json:"version,omitempty"`
	// Newest is the newest version that any node runs, if Version is older. Without a driver, only the nodes of its cluster count.
	Newest       string `json:"newest,omitempty"`
	NeedsRestart string `json:"needs_restart,omitempty"`
	NeedsReboot  string `json:"needs_reboot,omitempty"`
	// Lag is the greatest of its shards, if that is far behind.
	Lag *Lag `json:"lag,omitempty"`
	// NotAllowed has those of upgrade, restart and reboot that would help, and that its agent does not allow.
	NotAllowed []string   `json:"not_allowed,omitempty"`
	ObservedTS *time.Time `json:"observed_ts,omitempty"`
}

// Remedy is a run of a built-in playbook for the nodes that have one need.
type Remedy struct {
	Need Need `json:"need"`
	// Action is upgrade, restart or reboot. An upgrade takes one release series of Datastore to Version.
	Action    string `json:"action"`
	Datastore string `json:"datastore,omitempty"`
	Version   string `json:"version,omitempty"`
	// Start is the request for Nodes nodes in Clusters clusters. It is nil if no cluster is left.
	Start    *RunRequest `json:"start,omitempty"`
	Nodes    int         `json:"nodes"`
	Clusters int         `json:"clusters"`
	// NotAllowed counts the clusters that are left out because an agent does not allow the action.
	NotAllowed int `json:"not_allowed,omitempty"`
	// Later counts the clusters that are left out because a request can name no more.
	Later int `json:"later,omitempty"`
}
