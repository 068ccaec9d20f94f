package choose

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// withoutCopy are the roles that take part in a shard without holding its data.
var withoutCopy = []string{"ARBITER", "LEARNER", "OBSERVER", "WITNESS"}

// shard counts the copies of one shard. Copies on nodes that are down or disabled are missing, not forgotten.
type shard struct {
	copies  int
	healthy int
	needs   int // healthy copies, as probes say; 0: none says
}

func countCopies(v *View) map[string]*shard {
	shards := map[string]*shard{}
	for _, n := range v.Nodes {
		for _, held := range copiesOn(n) {
			s := shards[held.ID]
			if s == nil {
				s = &shard{}
				shards[held.ID] = s
			}
			s.copies++
			s.needs = max(s.needs, held.MinHealthyCopies)
			if v.serves(n) {
				s.healthy++
			}
		}
	}
	return shards
}

// copiesOn returns the shards of which a node holds a copy, or held one when it last said.
func copiesOn(n *ledger.Node) []record.Shard {
	held := n.Fact.Shards
	if held == nil {
		held = n.Fact.LastShards
	}
	if empty := func(s record.Shard) bool { return slices.Contains(withoutCopy, s.Role) }; slices.ContainsFunc(held, empty) {
		return slices.DeleteFunc(slices.Clone(held), empty)
	}
	return held
}

// serves reports whether the copies on a node are healthy.
func (v *View) serves(n *ledger.Node) bool { return v.Simulated || n.Healthy() && !n.Fact.Disabled }

// copies tracks the healthy copies that are left while nodes are taken out.
type copies struct {
	view   *View
	shards map[string]*shard
	taken  map[string]int // by shard
}

func newCopies(v *View, locked map[string]reservation.Holder) copies {
	c := copies{view: v, shards: v.state().shards, taken: map[string]int{}}
	for id := range locked {
		if n := v.Node(id); n != nil {
			c.take(n)
		}
	}
	return c
}

// healthyOn returns the healthy copies that taking a node out would cost.
func (c copies) healthyOn(n *ledger.Node) []record.Shard {
	if len(c.shards) == 0 || !c.view.serves(n) {
		return nil
	}
	return copiesOn(n)
}

func (c copies) take(n *ledger.Node) {
	for _, held := range c.healthyOn(n) {
		c.taken[held.ID]++
	}
}

func (c copies) left(id string) int { return c.shards[id].healthy - c.taken[id] }

// needed returns how many healthy copies a shard has to keep. A complete shard can always spare one, or nothing could ever be done on its nodes.
func (c copies) needed(id string) int {
	return min(max(1, c.shards[id].needs, c.view.StageSpec().MinHealthyCopies), c.shards[id].copies-1)
}

// lacking returns the first shard that cannot do without a node, or "".
func (c copies) lacking(n *ledger.Node) string {
	for _, held := range c.healthyOn(n) {
		if c.left(held.ID) <= c.needed(held.ID) {
			return held.ID
		}
	}
	return ""
}

// copiesData describes a shard that lacks copies, and where the missing ones are.
func copiesData(v *View, id string, locked map[string]reservation.Holder) record.Document {
	named := []any{}
	for _, n := range v.Nodes {
		holder, held := locked[n.ID()]
		missing := held || !n.Healthy() || n.Fact.Disabled
		if len(named) == MaxNamed || !missing || !slices.ContainsFunc(copiesOn(n), func(s record.Shard) bool { return s.ID == id }) {
			continue
		}
		item := map[string]any{"node": n.ID()}
		if !n.Healthy() {
			WithStatus(item, currentStatus(n))
		}
		if n.Fact.Disabled {
			item["disabled"] = true
		}
		if held {
			item["run"] = holder.RunID
		}
		named = append(named, item)
	}
	c := newCopies(v, locked)
	return record.Document{"code": record.CauseCopies, "shard": id, "copies": int64(c.shards[id].copies), "healthy": int64(c.left(id)),
		"needed": int64(c.needed(id)), "named": named}
}
