package choose

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// WriteShards groups the nodes by shard. It leaves out the shards without a driver, and those in which the run has no work.
func WriteShards(r *ledger.Records) map[string][]*ledger.Node {
	shards := map[string][]*ledger.Node{}
	for _, n := range r.Nodes {
		if n.Fact.InWriteShard() {
			shards[n.Fact.WriteShard()] = append(shards[n.Fact.WriteShard()], n)
		}
	}
	for id, nodes := range shards {
		touched := slices.ContainsFunc(nodes, func(n *ledger.Node) bool { return n.State != record.NodeSkipped })
		// An agent that has just started does not name its driver yet. That must not end an alarm.
		hasDriver := slices.ContainsFunc(nodes, func(n *ledger.Node) bool { return n.Fact.Upkeep.KnowsDatastore() })
		if (!touched || !hasDriver) && r.ShardWrites(id).State != record.WritesDown {
			delete(shards, id)
		}
	}
	return shards
}

// RunWrites returns the state of a shard's writes as the run records it. That includes whether downtime was announced, and whether an
// alarm is raised. Package outage has already decided whether writes are down.
func RunWrites(r *ledger.Records, old, now record.ShardWrites, nodes []*ledger.Node) record.ShardWrites {
	announced := slices.ContainsFunc(nodes, func(n *ledger.Node) bool { return causesAnnouncedDowntime(r, n, old.Announced) })
	// The announced downtime of one node does not cover a crash of the shard's primary on another node.
	reporter := r.Node(now.Node)
	crashed := reporter != nil && reporter.Fact.Status == record.StatusUnavailable && !reporter.NeedsLock() && r.HoldOn(reporter) == nil && !TookOut(r, reporter)
	now.Continue(&old, announced && !crashed, r.Now)
	return now
}

// causesAnnouncedDowntime reports whether the run or a hold has stopped a node whose stop was known to interrupt clients, and the node is
// not back yet. A stopped server no longer reports that caveat, so the previous answer holds meanwhile.
func causesAnnouncedDowntime(r *ledger.Records, n *ledger.Node, before bool) bool {
	switch entry := n.BatchEntry(); {
	case r.HoldOn(n) != nil, entry != nil && TraitsOf(r).ExternalWork:
		return before || n.Fact.HasDowntime()
	case entry == nil:
		return before && !serves(n) && TookOut(r, n)
	case entry.State == record.NodeStageChecking:
		return before && !n.Healthy()
	case n.Acts():
		return before || n.LastAction().StopsInPlace(&n.Fact)
	}
	return before && (!n.Healthy() || n.Fact.HasDowntime())
}

// Successor returns the other node that is now the primary of a node's shard. It returns nil unless the shard has exactly one primary.
func Successor(r *ledger.Records, n *ledger.Node) *ledger.Node {
	shard := n.Fact.WriteShard()
	primaries := r.Filter(func(m *ledger.Node) bool {
		return m.Fact.Role == record.RolePrimary && m.Fact.InWriteShard() && m.Fact.WriteShard() == shard
	})
	if len(primaries) != 1 || primaries[0] == n {
		return nil
	}
	return primaries[0]
}
