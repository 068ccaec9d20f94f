package checkup

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// ExplainExpiry adds a note to the status reason of an unreachable node whose certificate has expired. The expiry time normally
// comes from the node's last registration. If the agent has since tried to connect to this replica, the certificate from that
// attempt is used instead.
func ExplainExpiry(n *record.Node, tls *transport.Credentials) {
	if n.Status != record.StatusUnreachable || n.Disabled {
		return
	}
	n.Certificate = cmp.Or(ShownCertificate(n, tls), n.Certificate)
	if n.Certificate.Expired(record.Now()) {
		n.SetStatus(n.Status, n.Status.Because(record.ReasonAgentUnreachable, text.ExpiredNode(n)+". Last state: "+n.StatusReason))
	}
}

// ShownCertificate returns the expired certificate with which a node has tried to connect to this replica since it is gone, or nil.
func ShownCertificate(n *record.Node, tls *transport.Credentials) *record.Certificate {
	if shown, found := tls.Expired(n.ClusterID, n.NodeID); found && n.GoneTS != nil && shown.Shown.After(*n.GoneTS) {
		return &record.Certificate{NotBefore: record.Time(shown.NotBefore), NotAfter: record.Time(shown.NotAfter)}
	}
	return nil
}

// maxConditions and maxIncomplete limit the clusters that a checkup lists with and without findings.
const maxConditions, maxIncomplete = 50, 10

func isExcused(c *record.Condition) bool { return len(c.Excused) > 0 || c.WritesExcused }

// addClusters adds the conditions of the clusters that the caller may see.
func (x *exam) addClusters(ctx context.Context) error {
	clusters, err := x.countNodes(ctx)
	if err != nil {
		return err
	}
	all, err := x.with.Clusters.Conditions.OfEach(ctx, clusters)
	var listed, incomplete []*record.Condition
	for _, id := range slices.Sorted(maps.Keys(all)) {
		c := all[id]
		for i := range c.Findings {
			x.addCases(id, &c.Findings[i])
		}
		if len(c.Findings) > 0 {
			listed = append(listed, c)
			continue
		}
		x.Fleet.WithoutFindings++
		x.Fleet.Unchecked += min(c.Unchecked, 1)
		if isExcused(c) {
			x.Fleet.Excused++
		}
		if c.WritesUnknown {
			x.Fleet.WritesUnknown++
		}
		if isExcused(c) || c.Unchecked > 0 || c.WritesUnknown {
			incomplete = append(incomplete, c)
		}
	}
	for _, excused := range []bool{true, false} {
		for _, c := range incomplete {
			if isExcused(c) == excused && len(x.Incomplete) < maxIncomplete {
				x.Incomplete = append(x.Incomplete, *c)
			}
		}
	}
	slices.SortStableFunc(listed, func(a, b *record.Condition) int { return condition.Compare(&a.Findings[0], &b.Findings[0]) })
	for _, c := range listed[:min(len(listed), maxConditions)] {
		x.Conditions = append(x.Conditions, *text.ForCondition(*c, x.TS))
	}
	x.Fleet.Clusters = len(all)
	return err
}

// addCases adds a cluster's finding to the list by code. It is one case for each node, unless it is about a shard or the whole cluster.
func (x *exam) addCases(cluster string, f *record.ClusterFinding) {
	nodes := f.Nodes
	if len(nodes) == 0 || f.Code == record.FindingShardSplit || f.Code == record.FindingWritesDown || f.Code == record.FindingNoFailover {
		nodes = []string{""}
	}
	advice, _ := f.Data["advice"].(string)
	for _, node := range nodes {
		one := record.Case{Cluster: cluster, Name: node, Advice: advice}
		if !x.Findings.Full(f.Code) {
			one.Detail = text.FindingDetail(new(f.On(node)))
		}
		x.Findings.Add(f.Code, one)
	}
}

// countNodes counts the nodes that the caller may see, page by page, and returns their clusters.
func (x *exam) countNodes(ctx context.Context) (clusters []string, err error) {
	sees, last, visible := x.with.Rights.Sees(ctx), "", false
	for page := (store.Page{Limit: 1000}); ; {
		var nodes []record.Node
		nodes, page.Cursor, err = x.with.Store.Nodes(ctx, x.only, page)
		for i := range nodes {
			if id := nodes[i].ClusterID; id != last {
				last, visible = id, sees(id, "")
				if visible {
					clusters = append(clusters, id)
				}
			}
			if visible {
				x.countNode(&nodes[i])
			}
		}
		if err != nil || page.Cursor == "" {
			return clusters, err
		}
	}
}

func (x *exam) countNode(n *record.Node) {
	x.Fleet.Nodes++
	x.agents.add(n)
	x.Fleet.Statuses.Add(string(n.Status))
	x.Fleet.Agents.Add(cmp.Or(n.AgentVersion, "unknown"))
	if n.Upkeep != nil && n.Upkeep.Driver != "" {
		x.Fleet.Datastores.Add(strings.TrimSpace(n.Upkeep.Driver + " " + n.StoreVersion))
	}
}
