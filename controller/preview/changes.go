package preview

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/replicante-io/playbooks/record"
)

// Changes lists what has changed since a run was requested: the nodes of its cluster, and the latest revision of its playbook. The
// argument known must include disabled nodes.
func Changes(run *record.Run, nodes []record.RunNode, known []record.Node, latest int64) *record.Changes {
	changes := &record.Changes{Items: []record.Change{}, NodesCompared: slices.ContainsFunc(nodes, func(n record.RunNode) bool { return n.Baseline != nil })}
	if changes.NodesCompared {
		changes.Items = append(changes.Items, changesOfNodes(nodes, known)...)
	}
	if latest > record.RevisionToStart(run.Playbook.Name, run.Playbook.Revision) { // a withdrawn revision has a warning instead
		changes.Items = append(changes.Items, record.Change{Kind: record.ChangeRevision,
			Before: strconv.FormatInt(run.Playbook.Revision, 10), Now: strconv.FormatInt(latest, 10)})
	}
	slices.SortFunc(changes.Items, func(a, b record.Change) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), record.CompareIDs(a.Node, b.Node))
	})
	changes.Total = len(changes.Items)
	changes.Items = slices.Clone(changes.Items[:min(changes.Total, record.MaxChanges)])
	return changes
}

var seriousFirst = []record.ChangeKind{record.ChangeStatus, record.ChangeGone, record.ChangeDisabled, record.ChangeRole, record.ChangeJoined,
	record.ChangeRevision, record.ChangeVersion}

func rank(change record.Change) int {
	if change.Kind == record.ChangeStatus && change.Now == string(record.StatusHealthy) {
		return len(seriousFirst)
	}
	return slices.Index(seriousFirst, change.Kind)
}

func changesOfNodes(nodes []record.RunNode, known []record.Node) (changes []record.Change) {
	unseen := make(map[string]*record.RunNode, len(nodes))
	for i := range nodes {
		unseen[nodes[i].Node] = &nodes[i]
	}
	for i := range known {
		fact := &known[i]
		switch n := unseen[fact.NodeID]; {
		case n != nil && n.Baseline != nil:
			changes = append(changes, changesOfNode(*n.Baseline, fact)...)
		case !fact.Disabled && (n == nil || joined(n)):
			changes = append(changes, record.Change{Kind: record.ChangeJoined, Node: fact.NodeID})
			changes = append(changes, changesOfNode(record.NodeBaseline{}, fact)...)
		}
		delete(unseen, fact.NodeID)
	}
	for id, n := range unseen {
		if n.Baseline != nil {
			changes = append(changes, record.Change{Kind: record.ChangeGone, Node: id})
		}
	}
	return changes
}

// joined reports whether a node without a baseline has joined since the request, rather than having been disabled at that time.
func joined(n *record.RunNode) bool {
	return len(n.History) > 0 && (n.History[0].Cause == nil || n.History[0].Cause.Code != record.CauseDisabled)
}

// changesOfNode compares a node with its baseline, and ignores values that are unknown on either side. The exception is a new status
// other than HEALTHY, which is always reported.
func changesOfNode(before record.NodeBaseline, fact *record.Node) (changes []record.Change) {
	if fact.Disabled {
		return []record.Change{{Kind: record.ChangeDisabled, Node: fact.NodeID}}
	}
	now := fact.Baseline()
	wasKnown := before.Status != "" && before.Status != record.StatusUnknown
	if now.Status != before.Status && (wasKnown || now.Status != record.StatusHealthy) {
		changes = append(changes, record.Change{Kind: record.ChangeStatus, Node: fact.NodeID, Before: string(before.Status), Now: string(now.Status), Reason: fact.StatusCause()})
	}
	differs := func(kind record.ChangeKind, before, now string) {
		if before != "" && now != "" && before != now {
			changes = append(changes, record.Change{Kind: kind, Node: fact.NodeID, Before: before, Now: now})
		}
	}
	differs(record.ChangeRole, before.Role, now.Role)
	differs(record.ChangeVersion, before.StoreVersion, now.StoreVersion)
	return changes
}
