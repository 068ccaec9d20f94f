package choose

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
)

// A stage with `spread` takes at most one copy of each data shard out of service at a time. A larger batch therefore makes the run
// faster, but leaves every shard as many copies as `batch: 1` would.

// dataShards returns the shards of a node that `spread` applies to. A node without shards is a copy of the whole cluster only if it
// reports a role or a minimum of copies. Otherwise nothing shows that it depends on other nodes.
func (v *View) dataShards(n *ledger.Node) (ids []string) {
	if !v.StageSpec().Spread {
		return nil
	}
	for _, held := range copiesOn(n) {
		independent := held.ID == wholeCluster && lastRole(&n.Fact) == "" && n.Fact.MinHealthyCopies == 0
		if !independent && !v.state().shards[held.ID].voting {
			ids = append(ids, held.ID)
		}
	}
	return ids
}

// shardsOut lists the nodes that are out, by data shard.
type shardsOut map[string][]*ledger.Node

func (out shardsOut) add(v *View, n *ledger.Node) {
	for _, id := range v.dataShards(n) {
		out[id] = append(out[id], n)
	}
}

// otherCopies returns the other nodes that are out, and share a data shard with n. The list may have duplicates.
func (out shardsOut) otherCopies(v *View, n *ledger.Node) (others []*ledger.Node) {
	for _, id := range v.dataShards(n) {
		others = append(others, out[id]...)
	}
	return slices.DeleteFunc(others, func(other *ledger.Node) bool { return other == n })
}

// batchesBefore returns a group's position in the stage's list of batch sizes. With `spread`, a first node that had nothing to do
// does not count as the canary.
func batchesBefore(r *ledger.Records, g *ledger.Group) int {
	if r.StageSpec().Spread {
		return r.ActedBefore(g)
	}
	return r.BatchesBefore(g)
}
