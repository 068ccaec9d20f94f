package record

import "time"

// Enrolment records which machine most recently enrolled as a node. It is never deleted, because an earlier machine's certificate
// may stay valid for years.
type Enrolment struct {
	ClusterID string `json:"cluster_id"`
	NodeID    string `json:"node_id"`
	// TokenID is the invitation or token that the machine has used. It is empty if an operator registered the machine's certificate
	// directly.
	TokenID string `json:"token_id,omitempty"`
	// EnrolledTS is the time of enrolment. The machine's certificates contain it too.
	EnrolledTS time.Time `json:"enrolled_ts"`
	// Replaces is true if another machine may have enrolled as this node before. Certificates from before EnrolledTS are then refused.
	Replaces bool `json:"replaces,omitempty"`
	// DisabledTS is the last time that a replaced machine was disabled, or nil if none was.
	DisabledTS *time.Time `json:"disabled_ts,omitempty"`
	// Forgotten is true if the node was forgotten afterwards, so that its name can be reused.
	Forgotten bool `json:"forgotten,omitempty"`
}

// Key names the node.
func (e *Enrolment) Key() NodeKey { return NodeKey{Cluster: e.ClusterID, Node: e.NodeID} }
