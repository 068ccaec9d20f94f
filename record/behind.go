package record

import "time"

// Need is a reason why a node is out of date.
type Need string

// The needs.
const (
	NeedVersion Need = "version" // another node runs a newer version of its datastore
	NeedRestart Need = "restart"
	NeedReboot  Need = "reboot"
	NeedLag     Need = "lag"     // the node replicates a shard, and lags far behind the primary
	NeedUpdates Need = "updates" // builtin.patch would install packages
)

// NeedUnknownUpdates selects the nodes whose pending updates are unknown. It is only for queries.
const NeedUnknownUpdates Need = "unknown_updates"

// Needs are all needs.
var Needs = []Need{NeedVersion, NeedRestart, NeedReboot, NeedLag, NeedUpdates}

// Behind reports the nodes that lag or need an upgrade, a restart, a reboot or system updates. It leaves out disabled nodes.
type Behind struct {
	// ReadTS is when the nodes were read from the store.
	ReadTS time.Time `json:"read_ts"`
	// Needs counts the nodes that have each need.
	Needs map[Need]int `json:"needs"`
	// OldestTS has the time of the oldest fact behind each count. It lacks a need about which no node has a fact.
	OldestTS map[Need]time.Time `json:"oldest_ts,omitempty"`
	// UpdatesUnknown counts the nodes whose pending updates are unknown.
	UpdatesUnknown int `json:"updates_unknown,omitempty"`
	// Versions is sorted by datastore, then by version with the newest first.
	Versions []VersionUse    `json:"versions"`
	Clusters []BehindCluster `json:"clusters"`
	// Nodes lists the first nodes that match the query, sorted by cluster and name. Total counts all matches.
	Nodes []BehindNode `json:"nodes"`
	Total int          `json:"total"`
	// Remedies cover all nodes that match the query, not only the listed ones.
	Remedies []Remedy `json:"remedies"`
}

// VersionUse is how many nodes run a version of a datastore.
type VersionUse struct {
	Datastore string `json:"datastore,omitempty"` // empty if the nodes' agents have no driver
	Version   string `json:"version"`
	Clusters  int    `json:"clusters,omitempty"` // the number of clusters; not set in the summary of a single cluster
	Nodes     int    `json:"nodes"`
	Older     int    `json:"older,omitempty"` // number of nodes that have NeedVersion
}

// BehindCluster summarizes the versions and needs of one cluster.
type BehindCluster struct {
	ClusterID string       `json:"cluster_id"`
	Versions  []VersionUse `json:"versions,omitempty"`
	Needs     map[Need]int `json:"needs,omitempty"`
	// Primaries counts the nodes that are the primary of the cluster or of a shard. Primary names the first such node.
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
	// Newest is the newest version that any node runs. It is set only if Version is older. A node without a driver is compared only
	// with the nodes of its own cluster.
	Newest       string `json:"newest,omitempty"`
	NeedsRestart string `json:"needs_restart,omitempty"`
	NeedsReboot  string `json:"needs_reboot,omitempty"`
	// Lag is the largest lag among the node's shards. It is set only if that shard is far behind.
	Lag *Lag `json:"lag,omitempty"`
	// Updates has either the number of pending updates, or the reason why that is unknown.
	Updates *Updates `json:"updates,omitempty"`
	// NotAllowed lists the actions (upgrade, restart, reboot, patch) that the node needs but its agent does not allow.
	NotAllowed []string   `json:"not_allowed,omitempty"`
	ObservedTS *time.Time `json:"observed_ts,omitempty"`
}

// Remedy proposes a run of a built-in playbook for all nodes that have the same need.
type Remedy struct {
	Need Need `json:"need"`
	// Action is upgrade, restart, reboot or patch. For an upgrade, Datastore and Version give the target. It covers only nodes in the same
	// release series.
	Action    string `json:"action"`
	Datastore string `json:"datastore,omitempty"`
	Version   string `json:"version,omitempty"`
	// Start is the request that starts the run, or nil if every cluster was left out. Nodes and Clusters count the nodes and
	// clusters that the request covers.
	Start    *RunRequest `json:"start,omitempty"`
	Nodes    int         `json:"nodes"`
	Clusters int         `json:"clusters"`
	// NotAllowed counts the clusters that are left out because an agent does not allow the action.
	NotAllowed int `json:"not_allowed,omitempty"`
	// Later counts the clusters that are left out because they do not fit into one request.
	Later int `json:"later,omitempty"`
}
