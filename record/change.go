package record

// NodeBaseline is what a node was like when its run was requested. An empty field was not known.
type NodeBaseline struct {
	Status       Status `json:"status,omitempty"`
	Role         string `json:"role,omitempty"`
	StoreVersion string `json:"store_version,omitempty"`
}

// Baseline returns what a run remembers of the node. A node without a live key is UNREACHABLE.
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
	ChangeRevision ChangeKind = "revision" // of the playbook; the run keeps its own
	ChangeVersion  ChangeKind = "store_version"
)

// Change is one difference between now and the request of a run. The API makes Message from the other fields.
type Change struct {
	Kind    ChangeKind `json:"kind"`
	Node    string     `json:"node,omitempty"`
	Before  string     `json:"before,omitempty"`
	Now     string     `json:"now,omitempty"`
	Reason  string     `json:"reason,omitempty"` // the agent's, for a status
	Message string     `json:"message,omitempty"`
}

// MaxChanges bounds how many changes a plan names.
const MaxChanges = 100

// Changes are the differences between now and the request of a run, the most serious first.
type Changes struct {
	Items []Change `json:"items"`
	Total int      `json:"total"`
	// NodesCompared is false if the run has no baseline of its nodes: it needs no approval, or an earlier version has created it.
	NodesCompared bool `json:"nodes_compared"`
}
