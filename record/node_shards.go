package record

import (
	"slices"
)

// KnownShards returns the current shards of a node, or else the shards that it last reported. It includes a shard that only counts votes.
func (n *Node) KnownShards() []Shard {
	if n.Shards == nil {
		return n.LastShards
	}
	return n.Shards
}

// DataShards returns the known shards that hold the data of clients. The caller must not change them.
func (n *Node) DataShards() []Shard {
	shards := n.KnownShards()
	if n.Upkeep == nil {
		return shards
	}
	for i, s := range shards {
		ownVotes := i > 0 && s.ID == shards[0].ID+"-votes" // unlike VotingShard, it belongs to one data shard
		if ownVotes || s.ID != "" && s.ID == n.Upkeep.VotingShard {
			return slices.Concat(shards[:i], shards[i+1:])
		}
	}
	return shards
}

// WriteShard returns the shard on whose writes a node reports. That is its only shard, or else its first data shard if it has a role
// there. Any other node reports on the cluster as a whole, and the result is "".
func (n *Node) WriteShard() string {
	if known := n.KnownShards(); len(known) == 1 {
		return known[0].ID
	}
	if data := n.DataShards(); len(data) > 0 && data[0].Role != "" {
		return data[0].ID
	}
	return ""
}

// InWriteShard reports whether the node counts as a member of its WriteShard. A disabled node does not. Neither does a node without a
// shard, if it has never served, or has left its cluster.
func (n *Node) InWriteShard() bool {
	return !n.Disabled && (len(n.KnownShards()) > 0 || !n.NeverHealthy && n.Status != StatusNotInCluster)
}
