package record

import (
	"encoding/json"
	"slices"
	"time"
)

// UnpredictedChange is a setting that a server has come back with, although its agent had predicted another value. For example, the
// restart command passes an option that no file has. The other servers of the cluster probably start in the same way.
//
// The agent reports the change until its server starts without it.
type UnpredictedChange struct {
	Name      string `json:"name"`
	Predicted string `json:"predicted,omitempty"`
	Seen      string `json:"seen,omitempty"`
	// Hidden is true if the values stay on the node, because they might be secret. Predicted and Seen are then empty.
	Hidden bool `json:"hidden,omitempty"`
	// Kept is true if the server has kept its old value, so that a predicted change has not happened.
	Kept bool `json:"kept,omitempty"`
	// SeenTS is when the agent first saw the value, by the node's clock.
	SeenTS time.Time `json:"seen_ts"`
	// Node is the node that has shown the change. An agent leaves it empty.
	Node string `json:"node,omitempty"`
}

// MaxUnpredicted limits every list of unpredicted changes.
const MaxUnpredicted = 64

// In reports whether a list has the same change, on whichever node. Hidden values cannot be compared, so only their names count.
func (c UnpredictedChange) In(list []UnpredictedChange) bool {
	return slices.ContainsFunc(list, func(o UnpredictedChange) bool { return o.Name == c.Name && o.Seen == c.Seen && o.Hidden == c.Hidden })
}

// unpredictedData returns the changes in the form that a Document holds.
func unpredictedData(changes []UnpredictedChange) (list []any) {
	for _, c := range changes {
		list = append(list, map[string]any{"node": c.Node, "name": c.Name, "predicted": c.Predicted, "seen": c.Seen, "hidden": c.Hidden, "kept": c.Kept,
			"seen_ts": c.SeenTS.Format(time.RFC3339Nano)})
	}
	return list
}

// UnpredictedError returns the error or the warning that names the changes.
func UnpredictedError(changes []UnpredictedChange) *Error {
	return &Error{Code: CodeUnpredicted, Data: Document{"node": changes[0].Node, "changes": unpredictedData(changes)}}
}

// UnpredictedOf returns the changes that an error with CodeUnpredicted names. It returns nil for any other error, and for nil.
func UnpredictedOf(err *Error) (changes []UnpredictedChange) {
	if err != nil && err.Code == CodeUnpredicted {
		encoded, _ := json.Marshal(err.Data["changes"]) // the data of an error always encodes
		_ = json.Unmarshal(encoded, &changes)           // after an error, there is no change
	}
	return changes
}

// Unpredicted returns the changes that the node's agent reports.
func (n *Node) Unpredicted() []UnpredictedChange {
	if n.Upkeep == nil {
		return nil
	}
	return ShownBy(n.NodeID, n.Upkeep.Unpredicted)
}

// ShownBy returns a copy of the changes that names their node.
func ShownBy(node string, changes []UnpredictedChange) []UnpredictedChange {
	changes = slices.Clone(changes)
	for i := range changes {
		changes[i].Node = node
	}
	return changes
}

// MayRepeat reports whether the node's next start may show another node's change for the first time. It cannot if the node shows the
// change already, or if its server has started without it since.
func (n *Node) MayRepeat(c UnpredictedChange) bool {
	return n.Upkeep != nil && !c.In(n.Upkeep.Unpredicted) && !n.StartedSince(c.SeenTS)
}

// StartedSince reports whether the node's server is known to have started after the given time.
func (n *Node) StartedSince(at time.Time) bool {
	return n.Upkeep != nil && n.Upkeep.StoreStartTS != nil && n.Upkeep.StoreStartTS.After(at)
}

// Repeatable returns those of the changes that the node may repeat.
func (n *Node) Repeatable(changes []UnpredictedChange) []UnpredictedChange {
	return FewUnpredicted(slices.DeleteFunc(slices.Clone(changes), func(c UnpredictedChange) bool { return !n.MayRepeat(c) }))
}

// UnpredictedIn returns the changes that the agents of the nodes report.
func UnpredictedIn(nodes []Node) (changes []UnpredictedChange) {
	for i := range nodes {
		changes = append(changes, nodes[i].Unpredicted()...)
	}
	return changes
}

// FewUnpredicted returns at most MaxUnpredicted changes. If many nodes show the same change, it drops repeats of that change
// before it drops another change.
func FewUnpredicted(changes []UnpredictedChange) []UnpredictedChange {
	var first, repeats []UnpredictedChange
	for _, c := range changes {
		switch {
		case len(first) == MaxUnpredicted:
		case c.In(first):
			repeats = append(repeats, c)
		default:
			first = append(first, c)
		}
	}
	return append(first, repeats[:min(len(repeats), MaxUnpredicted-len(first))]...)
}

// StorableUnpredicted returns a copy of the changes that is truncated to the store's limits.
func StorableUnpredicted(changes []UnpredictedChange) (stored []UnpredictedChange) {
	for _, c := range changes[:min(len(changes), MaxUnpredicted)] {
		c.Name, c.Predicted, c.Seen = CleanText(c.Name, maxSettingText), CleanText(c.Predicted, maxSettingText), CleanText(c.Seen, maxSettingText)
		c.Node, c.SeenTS = CleanText(c.Node, MaxName), Time(c.SeenTS)
		stored = append(stored, c)
	}
	return stored
}
