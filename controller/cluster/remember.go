package cluster

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// remember completes what is known of a node now by what was known before: the node's role and what it held while those are not
// known, which start of its datastore was the last one while the datastore does not answer, and whether the node has ever been HEALTHY.
func remember(now, before *record.Node) {
	now.NeverHealthy = neverHealthy(now, before)
	if now.StartID == "" && isSilent(now.Status) {
		now.StartID = before.StartID
	}
	switch {
	case now.Shards != nil, now.Status == record.StatusNotInCluster: // what it held then belongs to nothing
		now.LastShards = nil
	case before.Shards != nil:
		now.LastShards = withoutLags(before.Shards)
	default:
		now.LastShards = before.LastShards
	}
	now.LastRole, now.MinHealthyCopies = lastRole(now, before), clusterNeed(now, before)
}

// neverHealthy reports whether neither the control plane nor the agent has seen a node HEALTHY. Either may have lost its data.
func neverHealthy(now, before *record.Node) bool {
	return before.NeverHealthy && now.NeverHealthy && now.Status != record.StatusHealthy
}

// lastRole returns the role that a node had before, unless its role is known. A node that is HEALTHY without a role, or whose shards
// have different ones, is known to have none.
func lastRole(now, before *record.Node) string {
	if now.Role != "" || now.Status == record.StatusHealthy || now.Status == record.StatusNotInCluster ||
		slices.ContainsFunc(now.Shards, func(s record.Shard) bool { return s.Role != "" }) {
		return ""
	}
	return cmp.Or(before.Role, before.LastRole)
}

// clusterNeed returns how many healthy nodes the cluster needs by this node. Only a HEALTHY node can take the need back by not stating it.
func clusterNeed(now, before *record.Node) int {
	switch {
	case now.Shards != nil, now.Status == record.StatusNotInCluster:
		return 0
	case now.Status == record.StatusHealthy:
		return now.MinHealthyCopies
	case len(now.LastShards) > 0: // the number is the default of shards that the probe cannot list now
		return before.MinHealthyCopies
	}
	return cmp.Or(now.MinHealthyCopies, before.MinHealthyCopies)
}

// isSilent reports whether a node with this status has a datastore that does not say what it is like.
func isSilent(status record.Status) bool {
	return status == record.StatusUnavailable || status == record.StatusUnknown || status == record.StatusUnreachable || status == ""
}

// withoutLags copies shards only if one of them has a lag.
func withoutLags(shards []record.Shard) []record.Shard {
	if !slices.ContainsFunc(shards, func(s record.Shard) bool { return s.Lag != nil }) {
		return shards
	}
	shards = slices.Clone(shards)
	for i := range shards {
		shards[i].Lag = nil
	}
	return shards
}

// Unreachable returns a node of which it is not known what it is like now, with why.
func Unreachable(known record.Node, reason string) record.Node {
	n := known
	n.Status, n.StatusReason = record.StatusUnreachable, record.CleanText(reason, record.MaxReason)
	n.Role, n.Shards, n.UnsafeToStop, n.Hangs = "", nil, "", false
	remember(&n, &known)
	return n
}
