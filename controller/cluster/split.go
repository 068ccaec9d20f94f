package cluster

import "github.com/replicante-io/playbooks/record"

// noteSplits updates SplitSide after some nodes of a cluster have reported. The arguments are copies of those nodes, and get the new
// value too. The caller holds mu.
//
// Only a node's own report sets its SplitSide. The last report of a dead primary looks like a second side too, until its key expires.
func (v *Inventory) noteSplits(cluster string, reported []*record.Node) {
	writers := map[string]bool{}
	for _, n := range reported {
		if n.Side() != nil || n.SplitSide != nil {
			writers[n.NodeID] = true
		}
	}
	if len(writers) == 0 && !v.split[cluster] {
		return
	}
	nodes := v.nodes[cluster]
	rivals := rivalsAmong(nodes)
	if len(rivals) > 0 {
		v.split[cluster] = true
	} else {
		delete(v.split, cluster)
	}
	for id, known := range nodes {
		side := known.SplitSide
		switch settled, isRival := rivals[id]; {
		case known.HidesSide():
		case !isRival:
			side = nil
		case settled && writers[id]:
			side = new(*known.Side())
			side.Remembered = true
		}
		if !side.Equal(known.SplitSide) {
			known.SplitSide, v.dirty[known.Key()] = side, struct{}{}
			v.wakeSaver()
		}
	}
	for _, n := range reported {
		if known := nodes[n.NodeID]; known != nil {
			n.SplitSide = known.SplitSide
		}
	}
}

// rivalsAmong returns an entry for each node that takes writes in a split. The value says whether that split is settled.
func rivalsAmong(nodes map[string]*record.Node) map[string]bool {
	sides, rivals := map[string]*record.Side{}, map[string]bool{}
	for id, n := range nodes {
		if side := n.Side(); side != nil {
			sides[id] = side
		}
	}
	for _, split := range record.FindSplits(sides) {
		for _, side := range split.Sides {
			for _, id := range side {
				rivals[id] = split.Settled
			}
		}
	}
	return rivals
}
