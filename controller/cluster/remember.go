package cluster

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// remember fills the gaps in a node's current facts from its previous facts. It keeps the last role, version and shards while they
// are unknown, and the last start ID while the datastore does not respond. It also tracks whether the node has ever been HEALTHY.
func remember(now, before *record.Node) {
	now.NeverHealthy, now.SplitSide = neverHealthy(now, before), before.SplitSide
	if now.StartID == "" && now.Status.ServerSilent() {
		now.StartID = before.StartID
	}
	now.LastVersion = ""
	if now.StoreVersion == "" {
		now.LastVersion = cmp.Or(before.StoreVersion, before.LastVersion)
	}
	switch {
	case now.Shards != nil, now.Status == record.StatusNotInCluster: // the previous shards no longer apply
		now.LastShards = nil
	case before.Shards != nil:
		now.LastShards = withoutLags(before.Shards)
	default:
		now.LastShards = before.LastShards
	}
	now.LastRole, now.MinHealthyCopies = lastRole(now, before), clusterNeed(now, before)
	if now.Status == record.StatusUnknown {
		now.Upkeep = withLastDangers(now.Upkeep, before.Upkeep)
	}
	if now.AgentSilent() && !now.SharesMachine() && before.SharesMachine() { // a new agent has yet to read its entries
		now.Upkeep = new(*cmp.Or(now.Upkeep, &record.Upkeep{}))
		now.Upkeep.Neighbours, now.Upkeep.ControlPlane = before.Upkeep.Neighbours, before.Upkeep.ControlPlane
	}
	if now.LastShards != nil && now.Upkeep != nil && now.VotingShard() == "" && before.VotingShard() != "" { // it is one of the last shards
		now.Upkeep = new(*now.Upkeep)
		now.Upkeep.VotingShard = before.VotingShard()
	}
	if now.Upkeep.KnowsDatastore() && !hasAliases(now) && hasAliases(before) { // a new agent learns them only when its server answers
		now.Upkeep = new(*now.Upkeep)
		now.Upkeep.Aliases = before.Upkeep.Aliases
	}
}

// withLastDangers completes the report of an agent that cannot query its server, or has not done so yet. Such an agent cannot know
// whether other work has ended, or whether a restart is still needed, so both carry over from the previous report. Both arguments may be
// nil.
func withLastDangers(now, before *record.Upkeep) *record.Upkeep {
	if before == nil || len(before.OtherWork) == 0 && before.NeedsRestart == "" && (now != nil || before.NeedsReboot == "" && len(before.Unpredicted) == 0) {
		return now
	}
	with := *cmp.Or(now, &record.Upkeep{NeedsReboot: before.NeedsReboot, Unpredicted: before.Unpredicted})
	with.NeedsRestart = cmp.Or(with.NeedsRestart, before.NeedsRestart)
	if len(with.OtherWork) == 0 {
		with.OtherWork = before.OtherWork
	}
	return &with
}

// dropDangers clears the split, the other work and the need for a restart or a reboot from a node's last report, because a person has
// disabled the node.
func dropDangers(n *record.Node) {
	n.SplitSide = nil
	n.DropOtherWork()
	if n.Upkeep != nil {
		n.Upkeep.NeedsRestart, n.Upkeep.NeedsReboot = "", ""
	}
}

// neverHealthy reports whether neither the control plane nor the agent has seen a node HEALTHY. It checks both, because either side
// may have lost its records.
func neverHealthy(now, before *record.Node) bool {
	return before.NeverHealthy && now.NeverHealthy && now.Status != record.StatusHealthy
}

// lastRole returns a node's previous role if its current role is unknown, and otherwise "". A node is known to have no role if it
// is HEALTHY without one, or if its shards have different roles.
func lastRole(now, before *record.Node) string {
	if now.Role != "" || now.Status == record.StatusHealthy || now.Status == record.StatusNotInCluster ||
		slices.ContainsFunc(now.Shards, func(s record.Shard) bool { return s.Role != "" }) {
		return ""
	}
	return cmp.Or(before.Role, before.LastRole)
}

// clusterNeed returns how many healthy nodes the cluster needs, according to this node. If the node stops reporting a number, the
// previous number applies until the node is HEALTHY.
func clusterNeed(now, before *record.Node) int {
	switch {
	case now.Shards != nil, now.Status == record.StatusNotInCluster:
		return 0
	case now.Status == record.StatusHealthy:
		return now.MinHealthyCopies
	case len(now.LastShards) > 0:
		// Keep the previous number. The probe cannot list the shards now, so it reports only their default.
		return before.MinHealthyCopies
	}
	return cmp.Or(now.MinHealthyCopies, before.MinHealthyCopies)
}

// withoutLags returns the shards with their lags cleared. It makes a copy only if a shard has a lag.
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

// Unreachable returns a copy of a node that is marked as UNREACHABLE for the given reason.
func Unreachable(known record.Node, reason string) record.Node {
	n := known
	n.SetStatus(record.StatusUnreachable, whyUnreachable(reason))
	n.DropObjections()
	n.Role, n.Shards, n.Hangs = "", nil, false
	remember(&n, &known)
	return n
}

func whyUnreachable(cause string) record.NodeReason {
	return record.NodeReason{Kind: record.ReasonNotChecked, Key: record.ReasonAgentUnreachable, Cause: cause}
}
