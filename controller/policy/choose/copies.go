package choose

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// wholeCluster is the ID of an implicit shard. Each node that reports no shards counts as a copy of this shard.
const wholeCluster = ""

var wholeClusterCopy = []record.Shard{{ID: wholeCluster}}

// shard counts the copies of one shard. A copy on a node that is down or disabled still counts toward the total.
type shard struct {
	copies    int
	healthy   int
	serving   int // the number of copies that serve clients, including the healthy copies
	needs     int // the required number of healthy copies according to the probes, or 0 if they report none
	primaries int
	voting    bool // see record.Upkeep.VotingShard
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
			if held.Role == record.RolePrimary {
				s.primaries++
			}
			s.needs = max(s.needs, held.MinHealthyCopies)
			s.voting = s.voting || held.ID != wholeCluster && held.ID == n.Fact.VotingShard()
			if held.ID == wholeCluster {
				s.needs = max(s.needs, n.Fact.MinHealthyCopies)
			}
			s.add(v, n, +1)
		}
	}
	return shards
}

// add updates the counts for one node's copy. Pass +1 to add the copy, and -1 to remove it.
func (s *shard) add(v *View, n *ledger.Node, by int) {
	if v.Simulated || n.Steady() && !n.Fact.Disabled {
		s.healthy += by
	}
	if v.Simulated || serves(n) && !n.Fact.Disabled {
		s.serving += by
	}
}

// copiesOn returns the shards that have a copy on a node. A node that an operator has forgotten has no copies.
func copiesOn(n *ledger.Node) []record.Shard { return copiesOf(&n.Fact) }

func copiesOf(fact *record.Node) []record.Shard {
	held, empty := fact.KnownShards(), func(s record.Shard) bool { return !s.IsCopy() }
	switch {
	case len(held) == 0 && fact.AgentURL != "" && fact.Status != record.StatusNotInCluster && !empty(record.Shard{Role: lastRole(fact)}):
		return wholeClusterCopy
	case slices.ContainsFunc(held, empty):
		return slices.DeleteFunc(slices.Clone(held), empty)
	}
	return held
}

// needs returns how many healthy copies a shard needs during a stage. A real shard needs at least one. The implicit shard wholeCluster
// needs as many as its probes report. The stage's min_healthy_copies applies to wholeCluster only if there are no real shards.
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
	// Described is true if other copies stay up, and a driver's warning of downtime says what clients will notice.
	Described bool
}

// TightShards returns the shards on the given nodes that have no copy to spare. The stage would leave these shards with too few healthy
// copies, even if it stopped only one node at a time.
func TightShards(v *View, stage *playbook.Stage, nodes []*ledger.Node) (tight []Tight) {
	listed, warned := map[string]bool{}, map[string]bool{}
	for _, n := range nodes {
		warns := warnsOfDowntime(stage, &n.Fact)
		for _, held := range copiesOn(n) {
			warned[held.ID] = warned[held.ID] || warns
			t := Tight{ID: held.ID, Copies: v.state().shards[held.ID].copies, Needs: v.needs(stage, held.ID)}
			if t.Copies <= t.Needs && !listed[t.ID] && MayStopNode(stage, &n.Fact) {
				tight, listed[t.ID] = append(tight, t), true
			}
		}
	}
	for i, t := range tight {
		tight[i].Described = t.Copies > 1 && warned[t.ID]
	}
	return tight
}

func warnsOfDowntime(stage *playbook.Stage, node *record.Node) bool {
	return slices.ContainsFunc(node.Upkeep.AllCaveats(), func(c record.Caveat) bool {
		return c.Code == record.CodeDowntime && slices.ContainsFunc(stage.Steps, func(step playbook.Step) bool { return Concerns(&c, &step, node) })
	})
}

// copies tracks the copies that are left while nodes are taken out.
type copies struct {
	view *View
	left map[string]*shard // contains only the shards that have lost a copy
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

// needed returns how many copies a shard has to keep. The result is at most the total minus one, because otherwise no run could ever
// work on the shard's nodes. Copies that are down still count toward the total, so they never lower the result.
func (c copies) needed(id string) int {
	return min(c.view.needs(c.view.StageSpec(), id), c.shard(id).copies-1)
}

// lacking returns the first shard that would have too few copies without a node. If the node is healthy, lacking() counts healthy
// copies. Otherwise it counts all copies that serve. Pass more = 1 for a new node, and 0 for a node that is already counted as out
// of service.
// The function moving() counts the copies of a shard that are out, but will have moved to other nodes before the stop. It may be nil.
func (c copies) lacking(n *ledger.Node, healthy bool, more int, moving func(id string) int) (id string, lacks bool) {
	for _, held := range copiesOn(n) {
		left := c.shard(held.ID).serving
		if healthy {
			left = c.shard(held.ID).healthy
		}
		if moving != nil {
			left += moving(held.ID)
		}
		if left-more < c.needed(held.ID) {
			return held.ID, true
		}
	}
	return "", false
}

// copiesData describes a shard that has too few copies, and names the nodes with the missing copies.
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
			withHolder(item, holder)
		}
		named = append(named, item)
	}
	c := newCopies(v, locked)
	return record.WaitData(record.Document{"shard": id, "copies": int64(c.shard(id).copies), "healthy": int64(c.shard(id).healthy),
		"needed": int64(c.needed(id))}, record.KeyCause.Is(record.CauseCopies), record.KeyNamed.Is(named))
}
