package record

// NodeBaseline is a snapshot of a node, taken when its run was requested. Unknown values are empty.
type NodeBaseline struct {
	Status       Status `json:"status,omitempty"`
	Role         string `json:"role,omitempty"`
	StoreVersion string `json:"store_version,omitempty"`
}

// Baseline returns a snapshot of the node for a run. A node without a live key in etcd is UNREACHABLE.
func (n *Node) Baseline() NodeBaseline {
	if !n.Present {
		return NodeBaseline{Status: StatusUnreachable}
	}
	return NodeBaseline{Status: n.Status, Role: n.Role, StoreVersion: n.StoreVersion}
}

// ChangeKind says what has changed since a run was requested.
type ChangeKind string

// The kinds of change.
const (
	ChangeStatus   ChangeKind = "status"
	ChangeRole     ChangeKind = "role"
	ChangeDisabled ChangeKind = "disabled"
	ChangeGone     ChangeKind = "gone" // the node is no longer known
	ChangeJoined   ChangeKind = "joined"
	ChangeRevision ChangeKind = "revision" // the playbook has a new revision, which the run does not use
	ChangeVersion  ChangeKind = "store_version"
)

// Change is one change since a run was requested. The API builds Message from the other fields.
type Change struct {
	Kind    ChangeKind `json:"kind"`
	Node    string     `json:"node,omitempty"`
	Before  string     `json:"before,omitempty"`
	Now     string     `json:"now,omitempty"`
	Reason  string     `json:"reason,omitempty"` // the agent's explanation of a changed status
	Message string     `json:"message,omitempty"`
}

// MaxChanges bounds how many changes a plan names.
const MaxChanges = 100

// Changes lists what has changed since a run was requested, the most serious change first.
type Changes struct {
	Items []Change `json:"items"`
	Total int      `json:"total"`
	// NodesCompared is false if the run has no node baselines. Runs that need no approval have none, nor do runs from earlier versions.
	NodesCompared bool `json:"nodes_compared"`
}
