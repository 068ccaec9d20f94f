package choose

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// A playbook with final_check is responsible for the shards that accepted writes when its run began. If such a shard accepts none now,
// the run may be the cause. So the run stops no further node of that shard, and does not end DONE. A shard whose writes were down from
// the start is exempt, because the run may repair it.

// WritableNodes returns the nodes of the shards that take writes in a status check of all nodes. It omits the nodes that already have
// TookWrites set.
func WritableNodes(r *ledger.Records, seen *Facts) []*ledger.Node {
	up := map[string]bool{}
	for _, n := range r.Nodes {
		if fact := observed(n, seen); fact.Upkeep != nil && fact.Upkeep.Writes.Is(record.WritesUp) && fact.Status != record.StatusUnreachable {
			up[n.Fact.WriteShard()] = true
		}
	}
	return r.Filter(func(n *ledger.Node) bool { return !n.TookWrites && up[n.Fact.WriteShard()] })
}

// lostWrites returns the shards that took writes when the run began, and take none now. Announced downtime does not count.
func lostWrites(r *ledger.Records) []record.ShardWrites {
	return slices.DeleteFunc(slices.Clone(r.Run.Writes.Down()), func(s record.ShardWrites) bool {
		return s.Announced && !s.Alarm || !slices.ContainsFunc(r.Nodes, func(n *ledger.Node) bool { return n.TookWrites && n.Fact.WriteShard() == s.Shard })
	})
}

// outageRuleApplies reports whether an alarm about writes may block the current stage.
func (v *View) outageRuleApplies() bool {
	return v.Run.Writes.Alarmed() && hasFinalCheck(v) && mayBlock(v.Records)
}

// outageBlocker returns the alarm that keeps the current stage from stopping a node, or nil. The run may start a node that is down, and
// may repeat a restart from which a node has not recovered. If the playbook keeps a node of the shard down, it means the downtime.
func (v *View) outageBlocker(n *ledger.Node) *shortage {
	if !v.outageRuleApplies() || knownNotServing(n) || TookOut(v.Records, n) || !MayStopNode(v.StageSpec(), &n.Fact) {
		return nil
	}
	if slices.ContainsFunc(v.Nodes, func(other *ledger.Node) bool {
		return other.Fact.WriteShard() == n.Fact.WriteShard() && keptDown(v.Records, other)
	}) {
		return nil
	}
	for _, shard := range lostWrites(v.Records) {
		if shard.Alarm && shard.Shard == n.Fact.WriteShard() {
			return &shortage{node: n, outage: &shard}
		}
	}
	return nil
}

// keptDown reports whether a node has passed a stage that stops it, and that does not expect it back.
func keptDown(r *ledger.Records, n *ledger.Node) bool {
	entry := n.LastBatch()
	return entry != nil && entry.State == record.NodeStageDone && TookOut(r, n) && uncompared("", r.SpecOf(entry.Name).Steps, &n.Fact) == record.EffectStop
}

func outageData(s *record.ShardWrites) record.Document {
	data := s.Data()
	data["witness"] = s.Node
	record.KeyCause.Set(data, record.CauseWritesDown)
	return data
}
