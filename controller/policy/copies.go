package policy

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// withoutCopy are the roles in which a node takes part in a shard without a copy of its data.
var withoutCopy = []string{"ARBITER", "LEARNER", "OBSERVER", "WITNESS"}

// shards are the shards of a cluster, by what all nodes last said that they hold.
type shards struct {
	all map[string]*shard
}

// shard is one shard, by its copies.
type shard struct {
	copies  int // in all, also those that are missing
	healthy int
	needs   int // healthy copies, as probes say; 0: none says
}

// add counts the copies of a node. Those of a node that is down or disabled are missing, not forgotten.
func (s *shards) add(n *node, healthy bool) *shards {
	for _, held := range n.copies() {
		if s == nil {
			s = &shards{all: map[string]*shard{}}
		}
		one := s.all[held.ID]
		if one == nil {
			one = &shard{}
			s.all[held.ID] = one
		}
		one.copies++
		if healthy {
			one.healthy++
		}
		one.needs = max(one.needs, held.MinHealthyCopies)
	}
	return s
}

// copies are the shards of which the node holds a copy, or held one when that was last known.
func (n *node) copies() []record.Shard {
	held := n.fact.Shards
	if held == nil {
		held = n.fact.LastShards
	}
	if !slices.ContainsFunc(held, func(s record.Shard) bool { return slices.Contains(withoutCopy, s.Role) }) {
		return held
	}
	return slices.DeleteFunc(slices.Clone(held), func(s record.Shard) bool { return slices.Contains(withoutCopy, s.Role) })
}

// copies decides which nodes can be taken out while each shard keeps the healthy copies that it needs.
type copies struct {
	plan   *Engine
	shards *shards
	taken  map[string]int // healthy copies of nodes that are out, by shard
	least  int            // healthy copies that each shard keeps at least, as the stage says
}

// without begins with the copies of locked nodes taken out.
func (s *shards) without(p *Engine, locked map[string]reservation.Holder) *copies {
	c := &copies{plan: p, shards: s, taken: map[string]int{}, least: p.stageSpec().MinHealthyCopies}
	for name := range locked {
		if n := p.nodes[name]; n != nil && c.counts(n) {
			for _, held := range n.copies() {
				c.taken[held.ID]++
			}
		}
	}
	return c
}

// counts reports whether the copies of the node are among the healthy ones.
func (c *copies) counts(n *node) bool {
	return c.plan.simulated || n.isHealthy() && !n.fact.Disabled
}

// needed is how many healthy copies a shard has to keep. One of them can always be taken out while none is missing: else nothing could ever be
// done on its nodes.
func (c *copies) needed(id string) int {
	s := c.shards.all[id]
	return min(max(1, s.needs, c.least), s.copies-1)
}

// take takes a node out, or returns the first shard that would not keep the copies that it needs.
func (c *copies) take(n *node) (short string) {
	if !c.counts(n) {
		return ""
	}
	held := n.copies()
	for i := range held {
		if id := held[i].ID; c.shards.all[id].healthy-c.taken[id]-1 < c.needed(id) {
			return id
		}
	}
	for i := range held {
		c.taken[held[i].ID]++
	}
	return ""
}

// describeCopies says which shard lacks copies, and where those are that are missing.
func (p *Engine) describeCopies(wait *record.Wait, why *shortage, locked map[string]reservation.Holder) {
	state := p.clusterState().shards
	c := state.without(p, locked)
	named := []any{}
	for _, name := range p.names {
		n := p.nodes[name]
		holder, held := locked[name]
		if len(named) >= maxNamed || !held && n.isHealthy() && !n.fact.Disabled ||
			!slices.ContainsFunc(n.copies(), func(s record.Shard) bool { return s.ID == why.shard }) {
			continue
		}
		if len(named) == 0 {
			wait.Node = name
		}
		one := map[string]any{"node": name}
		if !n.isHealthy() {
			addStatus(one, n.seenFact())
		}
		if n.fact.Disabled {
			one["disabled"] = true
		}
		if held {
			one["run"] = holder.RunID
		}
		named = append(named, one)
	}
	wait.Data = record.Document{"code": record.CauseCopies, "shard": why.shard, "copies": int64(state.all[why.shard].copies),
		"healthy": int64(state.all[why.shard].healthy - c.taken[why.shard]), "needed": int64(c.needed(why.shard)), "named": named,
		"next": why.node.rec.Node}
}
