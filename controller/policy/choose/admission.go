package choose

import (
	"cmp"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// clusterState summarizes the statuses, roles and shards of all nodes.
type clusterState struct {
	down      []*ledger.Node
	shards    map[string]*shard
	failovers failovers
	splits    []record.Split
}

// Down returns the nodes that count against the default limit. It omits nodes that are disabled, were removed or were never HEALTHY.
func (v *View) Down() []*ledger.Node { return v.state().down }

func (v *View) state() *clusterState {
	if v.cluster == nil {
		v.cluster = &clusterState{shards: countCopies(v), failovers: findFailovers(v), splits: findSplits(v.Records), down: v.Filter(func(n *ledger.Node) bool {
			return !n.Steady() && !n.Fact.Disabled && !n.Fact.NeverHealthy && !n.Removed()
		})}
	}
	return v.cluster
}

// ownLocks returns the nodes that this run has locked.
func (v *View) ownLocks() map[string]reservation.Holder {
	own := make(map[string]reservation.Holder, len(v.Locked))
	for n := range v.Locked {
		own[n.ID()] = reservation.Holder{RunID: v.Run.ID, Unsettled: n.Unsettled()}
	}
	return own
}

// admission decides, node by node, whether the cluster can spare another node. The engine consults it when a batch opens, and again
// before the step that takes a node out of service.
type admission struct {
	view       *View
	group      *ledger.Group
	locked     map[string]reservation.Holder
	perGroup   int // the default limit, or 0 if it does not apply
	perCluster int
	out        map[string]bool // nodes that are down, locked or admitted
	outInGroup int
	outByShard shardsOut
	stopped    map[string]bool // the nodes in admission.out that do not serve clients, or are about to stop
	copies     copies
	held       []*ledger.Node // the nodes that holds have locked
}

// shortage is why the cluster cannot spare a node.
type shortage struct {
	node     *ledger.Node
	rule     record.Rule // limit, copies, failover or split; empty for an outage, which nobody can override
	limit    int
	ofGroup  bool           // true for a group's limit, false for the cluster's limit
	siblings []*ledger.Node // the copies that are out, if `spread` sets the limit
	shard    string
	primary  *ledger.Node
	held     *ledger.Node // the held copy that blocks a rollback or a cleanup
	split    *record.Split
	outage   *record.ShardWrites
}

func newAdmission(v *View, g *ledger.Group, locked map[string]reservation.Holder) *admission {
	locked = withHeld(v, locked)
	a := &admission{view: v, group: g, locked: locked, out: make(map[string]bool, len(locked)), stopped: make(map[string]bool, len(locked)),
		outByShard: shardsOut{}, copies: newCopies(v, locked)}
	if !v.Simulated && !v.Run.Overrides(record.RuleLimit) {
		a.perGroup = DefaultLimit(v.StageSpec(), v.Budget(v.StageSpec()))
		a.perCluster = a.perGroup * AtOnce(v.Records)
	}
	for _, n := range v.Down() {
		a.add(n.ID(), n, !serves(n))
	}
	for id, holder := range locked {
		n := v.Node(id)
		if n == nil || !n.Fact.NeverHealthy {
			a.add(id, n, true)
		}
		if n != nil && isHold(holder) {
			a.held = append(a.held, n)
		}
	}
	return a
}

// inGroup reports whether a node counts against the limit of group g. It is false if n is nil, or if the stage has only one group.
func inGroup(r *ledger.Records, g *ledger.Group, n *ledger.Node) bool {
	if n == nil || len(r.Groups) < 2 {
		return false
	}
	entry := r.Entry(n)
	return entry != nil && entry.Group == g.Key
}

func (a *admission) add(id string, n *ledger.Node, stops bool) {
	if !a.out[id] && inGroup(a.view.Records, a.group, n) {
		a.outInGroup++
	}
	if !a.out[id] && n != nil {
		a.outByShard.add(a.view, n)
	}
	a.out[id] = true
	if stops {
		a.stopped[id] = true
	}
}

// lacks returns why the cluster cannot spare a node, or nil. Pass more = 1 for a new node, and 0 for a node that is already counted.
//
// The rule depends on the state of the node:
//   - A healthy node must fit into the limit together with all nodes that are not healthy.
//   - An unhealthy node that still serves must fit together with the nodes that do not serve, and only if a step stops it.
//     With a stricter rule, no run could work on a cluster whose nodes are all unhealthy.
//   - A node that is down, or was never HEALTHY, always fits.
func (a *admission) lacks(n *ledger.Node, healthy bool, more int) *shortage {
	if why := cmp.Or(a.view.shardBlocker(n), a.holdBlocker(n)); why != nil {
		return why
	}
	if !defaultLimitApplies(a.view.Records) || a.alwaysFits(n, healthy) {
		return nil
	}
	return cmp.Or(
		a.clusterLimitShortage(n, healthy, more),
		a.successorShortage(n),
		a.groupLimitShortage(n, healthy, more),
		a.spreadShortage(n, healthy),
		a.copiesShortage(n, healthy, more),
	)
}

// alwaysFits reports whether the work on a node takes nothing more from the cluster.
func (a *admission) alwaysFits(n *ledger.Node, healthy bool) bool {
	v := a.view
	switch {
	case n.Fact.NeverHealthy:
		return true
	case healthy:
		return false
	case v.Simulated:
		return true
	}
	// A run cannot send actions to an unresponsive agent. An external tool can still stop that node's datastore, which may be serving
	// clients.
	stoppable := serves(n) || TraitsOf(v.Records).ExternalWork && !knownNotServing(n)
	return !stoppable || !stopsNode(v.StageSpec().Steps, &n.Fact)
}

// clusterLimitShortage applies the limit for the whole cluster. If the default limit does not apply, an unhealthy node must still fit
// into max_unavailable.
func (a *admission) clusterLimitShortage(n *ledger.Node, healthy bool, more int) *shortage {
	limit, out := a.perCluster, a.out
	if !healthy {
		explicit, _ := a.view.lowestMaxUnavailable(len(a.view.Nodes))
		limit, out = cmp.Or(a.perCluster, explicit), a.stopped
	}
	counted := len(out)
	if a.perCluster > 0 {
		counted -= a.countAlong(n, func(id string) bool { return out[id] })
	}
	if limit > 0 && counted+more > limit {
		return &shortage{node: n, rule: record.RuleLimit, limit: limit}
	}
	return nil
}

// successorShortage keeps a primary from stopping while a node that could take over from it is held.
func (a *admission) successorShortage(n *ledger.Node) *shortage {
	v := a.view
	if heldSuccessor(v.Records, n) && stopsNode(v.StageSpec().Steps, &n.Fact) && !v.Run.Overrides(record.RuleLimit) {
		return &shortage{node: n, rule: record.RuleLimit, limit: 1}
	}
	return nil
}

// groupLimitShortage applies the default limit of a group to the group's healthy nodes.
func (a *admission) groupLimitShortage(n *ledger.Node, healthy bool, more int) *shortage {
	along := a.countAlong(n, func(id string) bool { return a.out[id] && inGroup(a.view.Records, a.group, a.view.Node(id)) })
	full := a.perGroup > 0 && a.outInGroup-along+more > a.perGroup
	if healthy && full && inGroup(a.view.Records, a.group, n) {
		return &shortage{node: n, rule: record.RuleLimit, limit: a.perGroup, ofGroup: true}
	}
	return nil
}

// spreadShortage applies `spread`, which lets only one copy of a shard be out. For an unhealthy node, only stopped copies count.
func (a *admission) spreadShortage(n *ledger.Node, healthy bool) *shortage {
	v := a.view
	if v.Simulated || v.Run.Overrides(record.RuleLimit) {
		return nil
	}
	siblings := a.outByShard.otherCopies(v, n)
	if !healthy {
		siblings = slices.DeleteFunc(siblings, func(other *ledger.Node) bool { return !a.stopped[other.ID()] })
	}
	if len(siblings) > 0 {
		return &shortage{node: n, rule: record.RuleLimit, limit: 1, siblings: siblings}
	}
	return nil
}

// copiesShortage leaves each shard of a node the copies that it needs.
func (a *admission) copiesShortage(n *ledger.Node, healthy bool, more int) *shortage {
	if shard, lacks := a.copies.lacking(n, healthy, more, func(id string) int { return a.movingVotes(n, id) }); lacks && !a.view.Run.Overrides(record.RuleCopies) {
		return &shortage{node: n, rule: record.RuleCopies, shard: shard}
	}
	return nil
}

// shardBlocker returns the split, the pending failover or the write outage that keeps the current stage from touching a node, or nil.
func (v *View) shardBlocker(n *ledger.Node) *shortage {
	return cmp.Or(v.splitBlocker(n), v.failoverBlocker(n), v.outageBlocker(n))
}

// canRepairByRestart reports whether the current stage would repair a node by restarting it, and whether the safety rules allow that now.
func canRepairByRestart(v *View, g *ledger.Group, n *ledger.Node) bool {
	if !n.Fact.RestartCures() || !defaultLimitApplies(v.Records) || !stopsNode(v.StageSpec().Steps, &n.Fact) || n.Fact.UnsafeToStop != "" {
		return false
	}
	a := newAdmission(v, g, v.ownLocks())
	_, lacksHealthyCopies := a.copies.lacking(n, true, 0, nil)
	return !lacksHealthyCopies && a.admit(n) == nil
}

// admit counts one more node as out of service, or returns why the cluster cannot spare the node.
func (a *admission) admit(n *ledger.Node) *shortage {
	if a.stopped[n.ID()] || n.Fact.NeverHealthy {
		return a.view.shardBlocker(n)
	}
	why := a.lacks(n, !a.out[n.ID()], 1)
	if why == nil && (!a.view.Simulated || !a.out[n.ID()]) {
		a.copies.take(n)
		a.add(n.ID(), n, true)
	}
	return why
}

// admitted returns how many nodes from the start of the list the cluster can spare, in addition to the locked nodes.
// It also returns why the next node was refused.
func admitted(v *View, g *ledger.Group, nodes []*ledger.Node, locked map[string]reservation.Holder) (int, *shortage) {
	if admissionApplies(v) || holdRuleApplies(v) {
		a := newAdmission(v, g, locked)
		for i, n := range nodes {
			if why := a.admit(n); why != nil {
				return i, why
			}
		}
	}
	return len(nodes), nil
}

// limitData lists the nodes that use up the default limit: first the nodes that are down, then the locked nodes.
func limitData(v *View, g *ledger.Group, why *shortage, locked map[string]reservation.Holder) record.Document {
	out := slices.DeleteFunc(ledger.IDs(v.Down()), func(id string) bool { _, held := locked[id]; return held })
	out = append(out, slices.SortedFunc(maps.Keys(locked), record.CompareIDs)...)
	for _, h := range v.Holds {
		if !slices.Contains(out, h.Node) && v.Node(h.Node) != nil {
			out = append(out, h.Node)
		}
	}
	out = slices.DeleteFunc(out, func(id string) bool {
		return id == why.node.ID() || why.ofGroup && !inGroup(v.Records, g, v.Node(id)) || why.siblings != nil && !slices.Contains(why.siblings, v.Node(id))
	})
	named := []any{}
	for _, id := range out[:min(len(out), MaxNamed)] {
		item := map[string]any{"node": id}
		if holder, held := locked[id]; held {
			withHolder(item, holder)["unsettled"] = holder.Unsettled
		} else if n := v.Node(id); v.HoldOn(n) != nil && n.Steady() {
			item["run"] = v.HoldOn(n).RunID
		} else {
			lostData(n, item)
		}
		named = append(named, item)
	}
	data := record.WaitData(record.Document{"max_unavailable": int64(why.limit), "nodes": int64(len(v.Nodes)), "out": int64(len(out))},
		record.KeyCause.Is(record.CauseMaxUnavailable), record.KeyDefaultLimit.Is(v.StageSpec().MaxUnavailable == nil || why.siblings != nil), record.KeyNamed.Is(named))
	if stopsNode(v.StageSpec().Steps, &why.node.Fact) || record.IsBuiltin(v.Run.Playbook.Name) { // suppresses the advice to set "health: none"
		data["restarts"] = true
	}
	if why.siblings != nil {
		data["spread"] = true
	}
	if why.ofGroup {
		data["group"] = g.Key
	}
	return data
}
