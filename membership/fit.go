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
	// maxValue bounds the value of a key: by default etcd takes requests of 1.5 MiB.
	maxValue = 1280 << 10
	// maxRelayedValue leaves room for the rest of a line.
	maxRelayedValue = maxLine - 100
	// shortReason is how much of its reason a node keeps that is too large.
	shortReason = 1 << 10
)

// encodeWithin returns the value of a node's key in at most limit bytes. A node with too many facts must not lose its key, so this leaves out
// as much as it has to. Runs do not miss it: they ask the agent.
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

func cutReason(n *Node, _ int) {
	if len(n.StatusReason) > shortReason {
		n.StatusReason = strings.ToValidUTF8(n.StatusReason[:shortReason], "") + "…"
	}
}

// dropLongNames makes a node UNKNOWN whose names the control plane would refuse.
func dropLongNames(n *Node, _ int) {
	const maxName = 1 << 10
	if max(len(n.Role), len(n.StoreID), len(n.StoreVersion)) > maxName {
		n.Role, n.StoreID, n.StoreVersion = "", "", ""
		n.Status, n.StatusReason = "UNKNOWN", fmt.Sprintf("its role, store_id or store_version has more than %d bytes", maxName)
	}
}

func dropShards(n *Node, _ int) { n.Shards = nil }

// dropAttributes leaves out the largest attributes, and says so in the reason.
func dropAttributes(n *Node, excess int) {
	sizes := map[string]int{}
	for name, value := range n.Attributes {
		encoded, _ := json.Marshal(value) // the whole node has been encoded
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
	excess += shortReason // room for that sentence
	n.Attributes = maps.Clone(n.Attributes)
	for _, name := range names {
		delete(n.Attributes, name)
		excess -= sizes[name]
		if excess <= 0 {
			return
		}
	}
}
