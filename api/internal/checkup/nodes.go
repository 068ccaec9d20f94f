package checkup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/text"
)

// ExplainExpiry adds a note to the status reason of an unreachable node whose certificate has expired. The expiry time normally
// comes from the node's last registration. If the agent has since tried to connect to this replica, the certificate from that
// attempt is used instead.
func ExplainExpiry(n *record.Node, tls *transport.Credentials) {
	if n.Status != record.StatusUnreachable || n.Disabled {
		return
	}
	if shown, found := tls.Expired(n.ClusterID, n.NodeID); found && n.GoneTS != nil && shown.Shown.After(*n.GoneTS) {
		n.Certificate = &record.Certificate{NotBefore: shown.NotBefore, NotAfter: shown.NotAfter}
	}
	if n.Certificate != nil && n.Certificate.NotAfter.Before(record.Now()) {
		n.StatusReason = text.ExpiredNode(n) + ". Last state: " + n.StatusReason
	}
}

// member holds the few fields of a node that the cluster-wide checks need.
type member struct {
	node string
	// upkeep may be nil. It is current only if the field live is true.
	upkeep *record.Upkeep
	live   bool
	side   *record.Side // nil unless the node takes writes
}

// judgeNodes checks all nodes, page by page. To save memory, it keeps node summaries for only one cluster at a time.
func (x *exam) judgeNodes(ctx context.Context) error {
	sees := x.with.Rights.Sees(ctx)
	var cluster string
	var visible bool
	var members []member
	holds, err := x.holds(ctx)
	if err != nil {
		return err
	}
	for page := (store.Page{Limit: 1000}); ; {
		nodes, next, err := x.with.Store.Nodes(ctx, "", page)
		if err != nil {
			return err
		}
		for i := range nodes {
			n := &nodes[i]
			if n.ClusterID != cluster {
				x.judgeCluster(cluster, members)
				cluster, visible, members = n.ClusterID, sees(n.ClusterID, ""), nil
			}
			if sees(n.ClusterID, record.HoldPlaybook) {
				n.Hold = holds[n.Key()]
			}
			if visible {
				x.judgeNode(n)
				members = append(members, member{n.NodeID, n.Upkeep, n.Status != record.StatusUnreachable, n.Side()})
			}
		}
		page.Cursor = next
		if next == "" {
			x.judgeCluster(cluster, members)
			return nil
		}
	}
}

// holds returns the hold of each held node. It includes holds that still block their node only because an action may still be
// running.
func (x *exam) holds(ctx context.Context) (map[record.NodeKey]*record.Hold, error) {
	holds, err := store.Holds(ctx, x.with.Store, "")
	if err != nil {
		return nil, err
	}
	doubtful, _, err := x.with.Store.Runs(ctx, store.RunFilter{Playbook: record.HoldPlaybook, Unknown: true}, store.Page{Limit: 1000})
	for i := range doubtful {
		if h := doubtful[i].UnsettledHold(); h != nil {
			holds[record.NodeKey{Cluster: h.Cluster, Node: h.Node}] = h
		}
	}
	return holds, err
}

func (x *exam) judgeNode(n *record.Node) {
	x.Fleet.Nodes++
	x.Fleet.Statuses.Add(string(n.Status))
	x.Fleet.Agents.Add(cmp.Or(n.AgentVersion, "unknown"))
	if n.Upkeep != nil && n.Upkeep.Driver != "" {
		x.Fleet.Datastores.Add(strings.TrimSpace(n.Upkeep.Driver + " " + n.StoreVersion))
	}
	add := func(code record.FindingCode, detail string) {
		x.Findings.Add(code, record.Case{Cluster: n.ClusterID, Name: n.NodeID, Detail: detail})
	}
	if n.Hold != nil && n.Hold.Overdue != "" {
		add(record.FindingHoldOverdue, text.Hold(n.Hold))
	}
	if n.Disabled {
		add(record.FindingNodeDisabled, n.StatusReason)
		return
	}
	ExplainExpiry(n, x.with.TLS)
	expired := n.Certificate != nil &&
		x.judgeCertificate(n.Certificate, record.Case{Cluster: n.ClusterID, Name: n.NodeID}, record.FindingNodeCertEnds, record.FindingNodeCertEnded)
	switch {
	case expired:
		return
	case n.Hold != nil: // a held node is allowed to be down
	case n.Status == record.StatusUnreachable && n.GoneTS != nil && !n.Present:
		add(record.FindingNodeUnreachable, "since "+text.Time(*n.GoneTS)+": "+n.StatusReason)
		return
	case n.Status == record.StatusUnreachable:
		add(record.FindingNodeUnreachable, n.StatusReason)
	case n.Status != record.StatusHealthy:
		add(record.FindingNodeUnhealthy, strings.TrimSuffix(string(n.Status)+": "+n.StatusReason, ": "))
	case n.StatusReason != "":
		add(record.FindingNodeWarns, n.StatusReason)
	}
	if n.Upkeep != nil && n.Upkeep.UnfinishedPackages != "" {
		add(record.FindingUnfinishedPackages, n.Upkeep.UnfinishedPackages)
	}
	if n.NoProbe {
		add(record.FindingNodeWithoutHealth, "")
	}
	if n.AgentVersion != "" && n.AgentVersion != x.with.Version {
		add(record.FindingAgentVersion, n.AgentVersion+", not "+x.with.Version)
	}
	if len(n.Refused) > 0 {
		add(record.FindingNodeTwice, "the one on "+cmp.Or(n.Refused[0].Machine, "another machine")+" is refused")
	}
}

// judgeCluster checks that all nodes of a cluster belong to the same datastore, and that each datastore member has a node.
func (x *exam) judgeCluster(cluster string, members []member) {
	if len(members) == 0 {
		return
	}
	x.Fleet.Clusters++
	x.judgeSides(cluster, members)
	datastores, unknown := byDatastore(members)
	if len(datastores) == 0 {
		x.judgeMembers(cluster, unknown, nil)
		return
	}
	largest, several := datastores[0], false
	for _, datastore := range datastores {
		switch first := datastore[0]; {
		case first.node == largest[0].node:
		// A single node with a different datastore is probably a mistake. Several such nodes are probably intended.
		case len(datastore) > 1 || len(largest) == 1:
			several = true
		default:
			x.foreign(cluster, first, largest[0])
			continue
		}
		x.judgeMembers(cluster, datastore, unknown)
	}
	for _, m := range unknown {
		if m.live && !several && m.upkeep.Foreign(largest[0].upkeep) {
			x.foreign(cluster, m, largest[0])
		}
	}
	if several {
		x.Findings.Add(record.FindingSeveralDatastores, record.Case{Cluster: cluster,
			Detail: fmt.Sprintf("%d; for example, %s and %s are in different ones", len(datastores), largest[0].node, datastores[1][0].node)})
	}
}

// judgeSides reports the split shards of a cluster.
func (x *exam) judgeSides(cluster string, members []member) {
	sides := map[string]*record.Side{}
	for _, m := range members {
		if m.side != nil {
			sides[m.node] = m.side
		}
	}
	for _, split := range record.SplitWarnings(record.FindSplits(sides)) {
		x.Findings.Add(record.FindingShardSplit, record.Case{Cluster: cluster, Detail: text.Error(&split)})
	}
}

func (x *exam) foreign(cluster string, m, other member) {
	detail := "it is not in the datastore of " + other.node
	if m.upkeep.Driver != other.upkeep.Driver {
		detail = "its driver is " + m.upkeep.Driver + ", and that of " + other.node + " is " + other.upkeep.Driver
	}
	x.Findings.Add(record.FindingNodeForeign, record.Case{Cluster: cluster, Name: m.node, Detail: detail})
}

// byDatastore groups nodes by datastore, with the largest group first. Two nodes are in the same group if they share an entry of
// Upkeep.Marks, directly or through other nodes. Nodes without current marks are returned separately, as the second result.
func byDatastore(members []member) (datastores [][]member, unknown []member) {
	byMark, placed := map[string][]int{}, make([]bool, len(members))
	for i, m := range members {
		if !m.live || len(m.upkeep.AllMarks()) == 0 {
			placed[i], unknown = true, append(unknown, m)
			continue
		}
		for _, mark := range m.upkeep.Marks {
			byMark[mark] = append(byMark[mark], i)
		}
	}
	for i := range members {
		var group []member
		for open := []int{i}; len(open) > 0; open = open[1:] {
			if at := open[0]; !placed[at] {
				placed[at], group = true, append(group, members[at])
				for _, mark := range members[at].upkeep.Marks {
					open = append(open, byMark[mark]...)
					delete(byMark, mark)
				}
			}
		}
		if group != nil {
			datastores = append(datastores, group)
		}
	}
	slices.SortStableFunc(datastores, func(a, b []member) int { return len(b) - len(a) })
	return datastores, unknown
}

// judgeMembers adds a finding if a datastore has more members than registered nodes. The argument maybe lists the nodes whose
// datastore is unknown, which count as possible members. The check compares only counts, because a node may not know its own member
// ID. The IDs are used only to name the missing members.
func (x *exam) judgeMembers(cluster string, nodes, maybe []member) {
	count := 0
	for _, m := range nodes {
		if m.live && m.upkeep != nil {
			count = max(count, m.upkeep.MemberCount)
		}
	}
	missing := count - len(nodes) - len(maybe)
	if missing <= 0 {
		return
	}
	taken := map[string]bool{}
	for _, m := range slices.Concat(nodes, maybe) {
		if m.upkeep != nil {
			taken[m.upkeep.MemberID] = true
		}
	}
	var names []string
	for _, m := range nodes {
		if !m.live || m.upkeep == nil {
			continue
		}
		for _, other := range m.upkeep.Members {
			if !taken[other.ID] {
				taken[other.ID], names = true, append(names, cmp.Or(other.Address, other.ID))
			}
		}
	}
	slices.Sort(names)
	detail := fmt.Sprintf("%d of %d members", missing, count)
	switch {
	case len(names) > missing:
		detail += ", among " + text.List(names)
	case len(names) == missing:
		detail += ": " + text.List(names)
	case len(names) > 0:
		detail += ", such as " + text.List(names)
	}
	x.Findings.Add(record.FindingMemberWithoutAgent, record.Case{Cluster: cluster, Detail: detail})
}
