package record

import "time"

// Enrolment says which machine has become a node last. It is never deleted, because an earlier machine's certificate may be valid for years.
type Enrolment struct {
	ClusterID string `json:"cluster_id"`
	NodeID    string `json:"node_id"`
	// TokenID is the invitation or token that the machine has used. It is empty if an operator has named the machine's certificate.
	TokenID string `json:"token_id,omitempty"`
	// EnrolledTS also stands in the machine's certificates.
	EnrolledTS time.Time `json:"enrolled_ts"`
	// Replaces is true if another machine may have been the node before. Certificates from before EnrolledTS are then refused.
	Replaces bool `json:"replaces,omitempty"`
	// DisabledTS is when the latest of the replaced machines was disabled, if any was.
	DisabledTS *time.Time `json:"disabled_ts,omitempty"`
	// Forgotten is true if the node was forgotten afterwards, so that its name is free.
	Forgotten bool `json:"forgotten,omitempty"`
}

// Key names the node.
func (e *Enrolment) Key() NodeKey { return NodeKey{Cluster: e.ClusterID, Node: e.NodeID} }
