package policy

import (
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// protects reports whether the open stage takes nodes out of service, so that a batch opens only where the cluster can spare its nodes. What
// undoes a run or cleans up after it, and later stages of those that run together, are never held.
func (p *Engine) protects() bool {
	return p.spec.Defaults >= 2 && p.stageSpec().Health != nil && !p.pass.afterOutcome && !p.run.OverrideLimit && !p.laterTogether()
}

// defaultLimit is how many nodes of a group, and of the cluster, may be down with the next batch where the playbook does not say. Zero: any number.
func (p *Engine) defaultLimit() (group, cluster int) {
	if !p.protects() || p.simulated || !limitedByDefault(p.spec, p.stageSpec().Stage) {
		return 0, 0
	}
	group = defaultMost(p.stageSpec().Stage, p.stageTotal(), p.acceptedFailures())
	return group, group * p.atOnce()
}

// limitedByDefault reports whether the default limit holds in a stage.
func limitedByDefault(spec *playbook.Spec, stage *playbook.Stage) bool {
	return spec.Defaults >= 2 && stage.Health != nil && stage.MaxUnavailable == nil && stage.OnFailure != playbook.FailureContinue
}

// defaultMost is how many nodes of a group may be down by default, of so many that the stage is for: as many as the stage itself takes out of
// service, and lets fail.
func defaultMost(stage *playbook.Stage, total, accepted int) int {
	largest := 1
	for _, size := range stage.Batch {
		largest = max(largest, size.Of(total))
	}
	return largest + max(stage.MaxFailures.Of(total), accepted)
}

// isDown reports whether the node counts as one that is down: by the status of its key, unless it never was HEALTHY, is disabled, or was
// removed: then the playbook, or an operator, has decided that the run continues without it.
func (n *node) isDown() bool {
	return !n.isHealthy() && !n.fact.Disabled && !n.fact.NeverHealthy && n.rec.Membership != record.MemberRemoved
}

// isHealthy reports whether the node is there and HEALTHY, as last heard.
func (n *node) isHealthy() bool {
	return n.rec.GoneTS == nil && n.rec.Membership != record.MemberRemoved && n.fact.Status == record.StatusHealthy
}

// admission decides about one node after the other whether the cluster can spare it as well.
type admission struct {
	group, cluster int             // how many may be out; 0: any number
	out            map[string]bool // nodes that are down, locked for a stage with a health check, or admitted
	inGroup        func(name string) bool
	outInGroup     int
	copies         *copies // nil: no node reports shards
}

// shortage is why the cluster cannot spare a node.
type shortage struct {
	node  *node
	group bool // the limit of the group is used up, not that of the cluster
	most  int  // how many may be down; 0: a shard lacks copies
	shard string
}

// admission begins with what is out while these nodes are locked. It is nil where nothing limits the stage.
func (p *Engine) admission(g *group, locked map[string]reservation.Holder) *admission {
	if !p.protects() {
		return nil
	}
	a := &admission{out: make(map[string]bool, len(locked)), inGroup: func(string) bool { return false }}
	a.group, a.cluster = p.defaultLimit()
	if len(p.stage().Groups) > 1 {
		a.inGroup = func(name string) bool {
			n := p.nodes[name]
			if n == nil {
				return false
			}
			e := p.entryOf(n)
			return e != nil && e.Group == g.key
		}
	}
	state := p.clusterState()
	for _, n := range state.down {
		a.add(n.rec.Node)
	}
	for name := range locked {
		if n := p.nodes[name]; n == nil || !n.fact.NeverHealthy {
			a.add(name)
		}
	}
	if state.shards != nil {
		a.copies = state.shards.without(p, locked)
	}
	return a
}

func (a *admission) add(name string) {
	if !a.out[name] {
		a.out[name] = true
		if a.inGroup(name) {
			a.outInGroup++
		}
	}
}

// admit takes one more node out, or says why it cannot be spared. A node that is out already, or that never was HEALTHY, costs nothing.
func (a *admission) admit(n *node) *shortage {
	name := n.rec.Node
	if a.out[name] || n.fact.NeverHealthy {
		return nil
	}
	if a.cluster > 0 && len(a.out) >= a.cluster {
		return &shortage{node: n, most: a.cluster}
	}
	if a.group > 0 && a.inGroup(name) && a.outInGroup >= a.group {
		return &shortage{node: n, most: a.group, group: true}
	}
	if a.copies != nil {
		if shard := a.copies.take(n); shard != "" {
			return &shortage{node: n, shard: shard}
		}
	}
	a.add(name)
	return nil
}

// admitted is how many of the nodes, from the first, the cluster can spare while others are locked, and why not the next.
func (p *Engine) admitted(g *group, nodes []*node, locked map[string]reservation.Holder) (int, *shortage) {
	a := p.admission(g, locked)
	if a == nil {
		return len(nodes), nil
	}
	for i, n := range nodes {
		if why := a.admit(n); why != nil {
			return i, why
		}
	}
	return len(nodes), nil
}

// ownLocks are the nodes that the run itself has locked.
func (p *Engine) ownLocks() map[string]reservation.Holder {
	own := make(map[string]reservation.Holder, len(p.locked))
	for n := range p.locked {
		own[n.rec.Node] = reservation.Holder{RunID: p.run.ID, Unsettled: n.rec.Unsettled()}
	}
	return own
}

// clusterState is what the statuses and shards of all nodes come to, until one of them changes.
type clusterState struct {
	down   []*node
	shards *shards
}

func (p *Engine) clusterState() *clusterState {
	if p.state == nil {
		p.state = &clusterState{}
		for _, name := range p.names {
			n := p.nodes[name]
			if n.isDown() {
				p.state.down = append(p.state.down, n)
			}
			p.state.shards = p.state.shards.add(n, p.simulated || n.isHealthy() && !n.fact.Disabled)
		}
	}
	return p.state
}

// statusChanged is called when the status, the shards or the presence of a node may be others: the next batch is worth another look.
func (p *Engine) statusChanged(n *node) {
	p.state = nil
	if !p.lost[n] && !n.isHealthy() {
		p.learnDelay(n)
	}
	p.checkLasting(n)
	p.worthAnotherTry()
}

// worthAnotherTry has batches tried again that the cluster could not spare.
func (p *Engine) worthAnotherTry() {
	p.tries++
	p.askAgain()
}
