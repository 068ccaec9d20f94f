package choose

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// wholeCluster is the ID of the shard that nodes without shards hold together.
const wholeCluster = ""

var holdsCluster = []record.Shard{{ID: wholeCluster}}

// shard counts the copies of one shard. Copies on nodes that are down or disabled are missing, not forgotten.
type shard struct {
	copies  int
	healthy int
	serving int // the healthy ones too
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
			if held.ID == wholeCluster {
				s.needs = max(s.needs, n.Fact.MinHealthyCopies)
			}
			s.add(v, n, +1)
		}
	}
	return shards
}

// add counts the copy on a node in, or out.
func (s *shard) add(v *View, n *ledger.Node, by int) {
	if v.Simulated || n.Steady() && !n.Fact.Disabled {
		s.healthy += by
	}
	if v.Simulated || serves(n) && !n.Fact.Disabled {
		s.serving += by
	}
}

// lastShards returns the shards that a node has, or had when it last said.
func lastShards(fact *record.Node) []record.Shard {
	if fact.Shards == nil {
		return fact.LastShards
	}
	return fact.Shards
}

// copiesOn returns the shards of which a node holds a copy. A node that a person has forgotten holds none.
func copiesOn(n *ledger.Node) []record.Shard {
	held, empty := lastShards(&n.Fact), func(s record.Shard) bool { return !s.IsCopy() }
	switch {
	case len(held) == 0 && n.Fact.AgentURL != "" && n.Fact.Status != record.StatusNotInCluster && !empty(record.Shard{Role: lastRole(&n.Fact)}):
		return holdsCluster
	case slices.ContainsFunc(held, empty):
		return slices.DeleteFunc(slices.Clone(held), empty)
	}
	return held
}

// needs returns how many healthy copies a shard needs in a stage. The whole cluster needs none, unless its probes say so, or the stage
// does and there are no shards.
func (v *View) needs(stage *playbook.Stage, id string) int {
	shards := v.state().shards
	switch {
	case id != wholeCluster:
		return max(1, shards[id].needs, stage.MinHealthyCopies)
	case len(shards) > 1:
		return shards[id].needs
	}
	return max(shards[id].needs, stage.MinHealthyCopies)
}

// Tight is a shard that has no copy to spare.
type Tight struct {
	ID            string // empty for the whole cluster
	Copies, Needs int
}

// TightShards returns the shards on some nodes that a stage would leave with fewer healthy copies than they need, even if it took one at a time.
func TightShards(v *View, stage *playbook.Stage, nodes []*ledger.Node) (tight []Tight) {
	listed := map[string]bool{}
	for _, n := range nodes {
		for _, held := range copiesOn(n) {
			if t := (Tight{held.ID, v.state().shards[held.ID].copies, v.needs(stage, held.ID)}); t.Copies <= t.Needs && !listed[t.ID] && MayStopNode(stage, &n.Fact) {
				tight, listed[t.ID] = append(tight, t), true
			}
		}
	}
	return tight
}

// copies tracks the copies that are left while nodes are taken out.
type copies struct {
	view *View
	left map[string]*shard // those of which any was taken
}

func newCopies(v *View, locked map[string]reservation.Holder) copies {
	c := copies{view: v, left: map[string]*shard{}}
	for id := range locked {
		if n := v.Node(id); n != nil {
			c.take(n)
		}
	}
	return c
}

func (c copies) take(n *ledger.Node) {
	for _, held := range copiesOn(n) {
		if c.left[held.ID] == nil {
			c.left[held.ID] = new(c.shard(held.ID))
		}
		c.left[held.ID].add(c.view, n, -1)
	}
}

func (c copies) shard(id string) shard { return *cmp.Or(c.left[id], c.view.state().shards[id]) }

// needed returns how many copies a shard has to keep. A complete shard can always spare one, or nothing could ever be done on its nodes.
// The need is never lowered for copies that are missing.
func (c copies) needed(id string) int {
	return min(c.view.needs(c.view.StageSpec(), id), c.shard(id).copies-1)
}

// lacking returns the first shard that cannot do without a node. For a node that is not healthy, all copies count that serve.
// More is 0 if the node has already been taken, and otherwise 1.
func (c copies) lacking(n *ledger.Node, healthy bool, more int) (id string, lacks bool) {
	for _, held := range copiesOn(n) {
		left := c.shard(held.ID).serving
		if healthy {
			left = c.shard(held.ID).healthy
		}
		if left-more < c.needed(held.ID) {
			return held.ID, true
		}
	}
	return "", false
}

// copiesData describes a shard that lacks copies, and where the missing ones are.
func copiesData(v *View, id string, locked map[string]reservation.Holder) record.Document {
	named := []any{}
	for _, n := range v.Nodes {
		holder, held := locked[n.ID()]
		missing := held || !n.Steady() || n.Fact.Disabled
		if len(named) == MaxNamed || !missing || !slices.ContainsFunc(copiesOn(n), func(s record.Shard) bool { return s.ID == id }) {
			continue
		}
		item := map[string]any{"node": n.ID()}
		if !n.Steady() {
			lostData(n, item)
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
	return record.Document{"code": record.CauseCopies, "shard": id, "copies": int64(c.shard(id).copies), "healthy": int64(c.shard(id).healthy),
		"needed": int64(c.needed(id)), "named": named}
}
