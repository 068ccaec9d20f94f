package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// noteSplits updates SplitSide after some nodes of a cluster have reported. The arguments are copies of those nodes, and get the new
// value too. The caller holds mu.
//
// The last report of a dead primary looks like a second side too, until its key expires. So only a report that the node makes during
// the split sets its SplitSide, and Refresh asks for one. The argument current is false if the age of the reports is unknown.
func (v *Inventory) noteSplits(cluster string, reported []*record.Node, current bool) {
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
		case settled && current && writers[id]:
			side = new(*known.Side())
			side.Remembered = true
		case settled && side == nil:
			wake(v.refresh)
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

// takeUnconfirmed returns the nodes that take writes in a split, according to reports from before that split. A node is not returned
// again until confirmSide() has asked it.
func (v *Inventory) takeUnconfirmed() (nodes []record.Node) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for cluster := range v.split {
		for id, settled := range rivalsAmong(v.nodes[cluster]) {
			if n := v.nodes[cluster][id]; settled && n.SplitSide == nil && !v.confirming[n.Key()] {
				v.confirming[n.Key()] = true
				nodes = append(nodes, *n)
			}
		}
	}
	return nodes
}

// confirmSide asks a node whether it still takes writes. Without an answer, its key keeps counting: the agent may be alive, and only
// out of the leader's reach.
func (v *Inventory) confirmSide(ctx context.Context, n *record.Node) {
	v.askNode(ctx, n, new(atomic.Pointer[time.Time]))
	if ctx.Err() == nil && !n.HidesSide() {
		v.keep(n.ClusterID, []*record.Node{n})
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.confirming, n.Key())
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
