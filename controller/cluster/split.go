package cluster

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// A split brain must stay recorded even if the agents that have reported it go silent. But the last report of a dead primary looks like a
// second side too, until its key expires. So a split stays only if each side has reported after the other side appeared. Two kinds of
// report prove that: the first report of a new side, and the answer to confirmSide. Any other report may be older than it seems.

// hasNewSide reports whether a node takes writes on a side that its previous report did not have.
func hasNewSide(now, before *record.Node) bool {
	return !now.HidesSide() && now.Side() != nil && (before.Upkeep == nil || !now.Side().Continues(before.Upkeep.Side))
}

// noteSplits updates SplitSide on the nodes of a cluster. The argument proven has the nodes that have just proved that they take
// writes. The argument news has the copies of nodes that the cluster's runs are about to get. noteSplits returns those copies with
// their new SplitSide, followed by the other present nodes that it has changed. The caller holds mu.
func (v *Inventory) noteSplits(cluster string, news []record.Node, proven map[string]bool) []record.Node {
	if !v.split[cluster] && len(proven) == 0 && !slices.ContainsFunc(news, func(n record.Node) bool { return n.Side() != nil || n.SplitSide != nil }) {
		return news
	}
	nodes := v.nodes[cluster]
	rivals := rivalsAmong(nodes, proven)
	if len(rivals) > 0 {
		v.split[cluster] = true
	} else {
		delete(v.split, cluster)
	}
	for id, known := range nodes {
		certain, isRival := rivals[id]
		side := known.SplitSide
		switch {
		case isRival && (proven[id] || hasProvedSide(known)):
			side = v.rememberedSide(known, certain)
		case isRival:
			side = nil
			wake(v.refresh)
		case side != nil && !(known.HidesSide() && side.Settled):
			side = nil
		}
		if side.Equal(known.SplitSide) {
			continue
		}
		known.SplitSide, v.dirty[known.Key()] = side, struct{}{}
		v.wakeSaver()
		if known.Present && !slices.ContainsFunc(news, func(n record.Node) bool { return n.NodeID == id }) {
			news = append(news, *known)
		}
	}
	for i := range news {
		news[i].SplitSide = nodes[news[i].NodeID].SplitSide
	}
	return news
}

func hasProvedSide(n *record.Node) bool { return n.Side().Continues(n.SplitSide) }

// rememberedSide returns the SplitSide of a node that has reported during a split. The side of a silent node settles as soon as the
// split is certain, because no further report will come.
func (v *Inventory) rememberedSide(n *record.Node, certain bool) *record.Side {
	side := *n.Side()
	side.Remembered = true
	side.Settled = hasProvedSide(n) && n.SplitSide.Settled || certain && (side.Settled || n.HidesSide())
	if n.HidesSide() && side.SilentTS == nil {
		side.SilentTS = new(v.Clock.Now())
	}
	return &side
}

// takeUnconfirmed returns the nodes that take writes in a split, according to reports from before that split. A node is not returned
// again until confirmSide() has asked it.
func (v *Inventory) takeUnconfirmed() (nodes []record.Node) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for cluster := range v.split {
		for id := range rivalsAmong(v.nodes[cluster], nil) {
			if n := v.nodes[cluster][id]; n.SplitSide == nil && !v.confirming[n.Key()] {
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
	v.askNode(wire.WithMaxAge(ctx, 0), n, new(atomic.Pointer[time.Time]))
	answered := ctx.Err() == nil && !n.HidesSide()
	if answered {
		v.applyResponses(n.ClusterID, []*record.Node{n})
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.confirming, n.Key())
	if known := v.nodes[n.ClusterID][n.NodeID]; answered && known != nil && n.Side().Continues(known.Side()) {
		v.notifyRuns(n.ClusterID, v.noteSplits(n.ClusterID, nil, map[string]bool{n.NodeID: true}))
	}
}

// rivalsAmong returns an entry for each node that takes writes in a split. The value says whether that split is certain, because two
// of its sides have reported during it.
func rivalsAmong(nodes map[string]*record.Node, proven map[string]bool) map[string]bool {
	sides, rivals := map[string]*record.Side{}, map[string]bool{}
	for id, n := range nodes {
		if side := n.Side(); side != nil {
			sides[id] = side
		}
	}
	for _, split := range record.FindSplits(sides) {
		reported := 0
		for _, side := range split.Sides {
			if slices.ContainsFunc(side, func(id string) bool { return proven[id] || hasProvedSide(nodes[id]) }) {
				reported++
			}
		}
		for _, id := range slices.Concat(split.Sides...) {
			rivals[id] = reported > 1
		}
	}
	return rivals
}
