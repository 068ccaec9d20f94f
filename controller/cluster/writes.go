package cluster

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/record"
)

// The inventory sees every report of a node, whoever has asked for it. So the inventory tracks whether each shard accepts writes, and
// passes that state on to runs and conditions.

// conditions keeps the conditions of clusters. See keeper.Keeper for its methods.
type conditions interface {
	Touch(cluster string, ended []outage.Ended)
	Update(ctx context.Context) error
}

// noteKey passes a change of a node's key on. A cluster without a driver has no tracker. The caller holds mu.
func (v *Inventory) noteKey(before, n *record.Node, late bool, now time.Time) {
	v.History.Observe(before, v.shown(n), late)
	if v.tracks(n) {
		v.tracker(n.ClusterID).Key(n, now)
	}
}

func (v *Inventory) tracks(n *record.Node) bool {
	return n.Upkeep.KnowsDatastore() || v.writes[n.ClusterID] != nil
}

// tracker returns the tracker of a cluster, and creates it if necessary. The caller holds mu.
func (v *Inventory) tracker(cluster string) *outage.Tracker {
	if v.writes[cluster] == nil {
		v.writes[cluster] = outage.NewTracker(slices.Collect(maps.Values(v.nodes[cluster])), v.Clock.Now())
	}
	return v.writes[cluster]
}

// judgeWrites updates the state of a cluster's writes after new reports of its nodes. The argument changed is true if a node's record has
// changed. The caller holds mu.
func (v *Inventory) judgeWrites(cluster string, changed bool) {
	var ended []outage.Ended
	if t := v.writes[cluster]; t != nil {
		var news bool
		news, ended = t.Judge(v.Clock.Now())
		if news && v.WritesChanged != nil && (v.WantsWrites == nil || v.WantsWrites(cluster)) {
			v.WritesChanged(cluster, t.Shards())
		}
		changed = changed || news
	}
	if changed && v.Conditions != nil {
		v.Conditions.Touch(cluster, ended)
	}
}

// ContinueWrites takes over the outages that an earlier leader has stored, and then calls do(), which may be nil, with the cluster's
// shards. The WritesChanged callback is delayed until do() returns, so the caller misses no change.
func (v *Inventory) ContinueWrites(cluster string, outages []record.ShardWrites, do func(map[string]outage.Shard)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(outages) > 0 {
		v.tracker(cluster).Adopt(outages, v.Clock.Now())
		v.judgeWrites(cluster, true)
	}
	if do != nil {
		do(v.writes[cluster].Shards())
	}
}

// Inspect calls do() with copies of a cluster's nodes as people see them, in any order, and with its shards. It runs under the
// inventory's lock, so do() must be quick. It may keep the copies, but must not change what they point to.
func (v *Inventory) Inspect(cluster string, do func([]*record.Node, map[string]outage.Shard)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	copies, nodes := make([]record.Node, 0, len(v.nodes[cluster])), make([]*record.Node, 0, len(v.nodes[cluster]))
	for _, n := range v.nodes[cluster] {
		copies = append(copies, *v.shown(n))
		nodes = append(nodes, &copies[len(copies)-1])
	}
	do(nodes, v.writes[cluster].Shards())
}

// takeReporters returns the nodes to ask whether their shards accept writes. A node is not returned again until askReporter() has asked
// it.
func (v *Inventory) takeReporters() (nodes []record.Node) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, key := range outage.TakeDue(v.writes, v.Clock.Now()) {
		if n := v.nodes[key.Cluster][key.Node]; n != nil && n.Present && !v.reporters[key] {
			v.reporters[key] = true
			nodes = append(nodes, *n)
		}
	}
	return nodes
}

// askReporter asks a node for its status. Without an answer, its key keeps counting: the agent may only be out of the leader's reach.
func (v *Inventory) askReporter(ctx context.Context, n *record.Node) {
	v.askNode(ctx, n, new(atomic.Pointer[time.Time]))
	if ctx.Err() == nil && n.Status != record.StatusUnreachable {
		v.applyResponses(n.ClusterID, []*record.Node{n})
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.reporters, n.Key())
	if known, t := v.nodes[n.ClusterID][n.NodeID], v.writes[n.ClusterID]; n.Status == record.StatusUnreachable && known != nil && t != nil {
		t.Unanswered(known, v.Clock.Now())
		v.judgeWrites(n.ClusterID, false)
	}
}
