package condition

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// reports tells whether a node's Upkeep is current.
func reports(n *record.Node) bool { return n.Status != record.StatusUnreachable }

// judgeDatastores checks that all nodes of a cluster belong to the same datastore, and that each datastore member has a node.
func (j *judge) judgeDatastores() {
	datastores, unknown := byDatastore(j.Nodes)
	if len(datastores) == 0 {
		j.judgeMembers(unknown, nil)
		return
	}
	largest, several := datastores[0], false
	for _, datastore := range datastores {
		switch first := datastore[0]; {
		case first.NodeID == largest[0].NodeID:
		// A single node with a different datastore is probably a mistake. Several such nodes are probably intended.
		case len(datastore) > 1 || len(largest) == 1:
			several = true
		default:
			j.foreign(first, largest[0])
			continue
		}
		j.judgeMembers(datastore, unknown)
	}
	for _, m := range unknown {
		if reports(m) && !several && m.Upkeep.Foreign(largest[0].Upkeep) {
			j.foreign(m, largest[0])
		}
	}
	if several {
		j.add(with(record.FindingSeveralDatastores, nil, record.Document{"count": int64(len(datastores)), "node": largest[0].NodeID, "other": datastores[1][0].NodeID}))
	}
}

func (j *judge) foreign(n, other *record.Node) {
	j.add(with(record.FindingNodeForeign, n, record.Document{"other": other.NodeID, "driver": n.Upkeep.Driver, "other_driver": other.Upkeep.Driver}))
}

// byDatastore groups nodes by datastore, with the largest group first. Two nodes are in the same group if they share an entry of
// Upkeep.Marks, directly or through other nodes. Nodes without current marks are returned separately, as the second result.
func byDatastore(members []*record.Node) (datastores [][]*record.Node, unknown []*record.Node) {
	byMark, placed := map[string][]int{}, make([]bool, len(members))
	for i, m := range members {
		if !reports(m) || len(m.Upkeep.AllMarks()) == 0 {
			placed[i], unknown = true, append(unknown, m)
			continue
		}
		for _, mark := range m.Upkeep.Marks {
			byMark[mark] = append(byMark[mark], i)
		}
	}
	for i := range members {
		var group []*record.Node
		for open := []int{i}; len(open) > 0; open = open[1:] {
			if at := open[0]; !placed[at] {
				placed[at], group = true, append(group, members[at])
				for _, mark := range members[at].Upkeep.Marks {
					open = append(open, byMark[mark]...)
					delete(byMark, mark)
				}
			}
		}
		if group != nil {
			datastores = append(datastores, group)
		}
	}
	slices.SortStableFunc(datastores, func(a, b []*record.Node) int { return len(b) - len(a) })
	return datastores, unknown
}

// judgeMembers adds a finding if a datastore has more members than registered nodes. The argument maybe lists the nodes whose
// datastore is unknown, which count as possible members. The check compares only counts, because a node may not know its own member
// ID. The IDs are used only to name the missing members.
func (j *judge) judgeMembers(nodes, maybe []*record.Node) {
	count := 0
	for _, m := range nodes {
		if reports(m) && m.Upkeep != nil {
			count = max(count, m.Upkeep.MemberCount)
		}
	}
	missing := count - len(nodes) - len(maybe)
	if missing <= 0 {
		return
	}
	taken := map[string]bool{}
	for _, m := range slices.Concat(nodes, maybe) {
		if m.Upkeep != nil {
			taken[m.Upkeep.MemberID] = true
		}
	}
	var names []string
	for _, m := range nodes {
		if !reports(m) || m.Upkeep == nil {
			continue
		}
		for _, other := range m.Upkeep.Members {
			if !taken[other.ID] {
				taken[other.ID], names = true, append(names, cmp.Or(other.Address, other.ID))
			}
		}
	}
	slices.Sort(names)
	named := []any{}
	for _, name := range names[:min(len(names), maxCauses)] {
		named = append(named, name)
	}
	j.add(with(record.FindingMemberWithoutAgent, nil, record.Document{"missing": int64(missing), "count": int64(count), "named": named, "candidates": int64(len(names))}))
}
