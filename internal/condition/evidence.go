package condition

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// MayLast reports whether a problem that a condition no longer has may still exist, because a run excuses it, or because nobody can tell.
// The node is empty for a problem of the whole cluster. The condition must be the result of Judge for these facts.
func MayLast(facts *Facts, c *record.ConditionRecord, f *record.ClusterFinding, node string) bool {
	j := judge{Facts: facts}
	n := j.node(node)
	switch {
	case f.Code == record.FindingWritesDown:
		return slices.ContainsFunc(c.Outages, func(o record.ShardWrites) bool { return o.Shard == f.Shard && !o.Since.After(f.Since) })
	case node == "":
		return slices.ContainsFunc(facts.Nodes, func(n *record.Node) bool { return !n.Disabled && n.AgentSilent() })
	case n == nil || n.Disabled:
		return false
	}
	switch f.Code {
	case record.FindingServerDown: // without its agent, the other members decide
		return j.inWork(n) && n.Status != record.StatusHealthy || !n.AgentSilent() && n.Status.ServerSilent()
	case record.FindingNodeUnhealthy:
		return n.Status != record.StatusHealthy
	case record.FindingNoFailover, record.FindingShardSplit, record.FindingHoldOverdue: // their evidence is not the node's own
		return false
	}
	return n.AgentSilent()
}

// HasLeft reports whether a person has disabled or forgotten a node. Call it after Judge.
func (f *Facts) HasLeft(node string) bool {
	n := (&judge{Facts: f}).node(node)
	return n == nil || n.Disabled
}
