package record

import "slices"

// Successor is a run of another revision to which a retry has passed some nodes of an ended run. The ended run no longer retries them.
type Successor struct {
	RunID    string `json:"run_id"`
	Revision int64  `json:"revision"`
	// Nodes is sorted by CompareIDs. Counts has the states in which the ended run had left them.
	Nodes  []string          `json:"nodes"`
	Counts map[NodeState]int `json:"counts"`
}

// SuccessorOf returns the successor that has taken a node, or nil.
func (r *Run) SuccessorOf(node string) *Successor {
	for i := range r.Successors {
		if _, taken := slices.BinarySearchFunc(r.Successors[i].Nodes, node, CompareIDs); taken {
			return &r.Successors[i]
		}
	}
	return nil
}
