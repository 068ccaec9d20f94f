package membership

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Sizes in bytes.
const (
	// maxValue limits the value of a node's key. etcd's default request limit is 1.5 MiB.
	maxValue = 1280 << 10
	// maxRelayedValue limits a value that is sent through a relay. It leaves room for the other fields of the line.
	maxRelayedValue = maxLine - 100
	// shortReason is the length to which the status reason of an oversized node is truncated.
	shortReason = 1 << 10
)

// encodeWithin encodes a node in at most limit bytes. It drops facts as necessary, so that a node with too many facts can still
// register. Runs are not affected, because they get their facts directly from the agent.
func encodeWithin(n Node, limit int) ([]byte, error) {
	value, err := json.Marshal(n)
	for _, shrink := range []func(n *Node, excess int){cutReason, dropLongNames, dropShards, dropAttributes} {
		if err != nil || len(value) <= limit {
			break
		}
		shrink(&n, len(value)-limit)
		value, err = json.Marshal(n)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("encode node key: %w", err)
	case len(value) > limit:
		return nil, fmt.Errorf("the node's key has more than %d bytes", limit)
	}
	return value, nil
}

// cutReason leaves only the messages of the reasons, which the later steps may change.
func cutReason(n *Node, _ int) {
	n.Reasons = nil
	if len(n.StatusReason) > shortReason {
		n.StatusReason = strings.ToValidUTF8(n.StatusReason[:shortReason], "") + "…"
	}
}

// dropLongNames clears the role, store ID and store version if any is too long for the control plane, and marks the node UNKNOWN.
func dropLongNames(n *Node, _ int) {
	const maxName = 1 << 10
	if max(len(n.Role), len(n.StoreID), len(n.StoreVersion)) > maxName {
		n.Role, n.StoreID, n.StoreVersion = "", "", ""
		n.Status, n.StatusReason = "UNKNOWN", fmt.Sprintf("its role, store_id or store_version has more than %d bytes", maxName)
	}
}

func dropShards(n *Node, _ int) { n.Shards = nil }

// dropAttributes leaves out the largest attributes, and notes this in the node's status reason.
func dropAttributes(n *Node, excess int) {
	sizes := map[string]int{}
	for name, value := range n.Attributes {
		encoded, _ := json.Marshal(value) // cannot fail, because the whole node was encoded before
		sizes[name] = len(name) + len(encoded)
	}
	names := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int { return cmp.Or(sizes[b]-sizes[a], strings.Compare(a, b)) })
	if len(names) == 0 {
		return
	}
	if n.StatusReason != "" {
		n.StatusReason += "; "
	}
	n.StatusReason += fmt.Sprintf("its largest attributes do not fit into its key in etcd: %.50q has %d bytes", names[0], sizes[names[0]])
	excess += shortReason // leave room for the sentence added above
	n.Attributes = maps.Clone(n.Attributes)
	for _, name := range names {
		delete(n.Attributes, name)
		excess -= sizes[name]
		if excess <= 0 {
			return
		}
	}
}
