package view

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Cluster is a cluster that has known nodes, a document, or both.
type Cluster struct {
	store.Cluster
	Labels      map[string]string `json:"labels,omitempty"`
	Description string            `json:"description,omitempty"`
	Revision    int64             `json:"revision,omitempty" doc:"The revision of the cluster's document. Absent if there is no document."`
	Freezes     []ClusterFreeze   `json:"freezes,omitempty" doc:"At most 10 freezes that are in effect now, starting with the freeze that ends last."`
	Held        *HeldNodes        `json:"held,omitempty" doc:"Set only on request, and only if a node is held."`
	Condition   *record.Condition `json:"condition,omitempty" doc:"The findings have only their summaries. Absent if the cluster has no nodes."`
	Servers     *record.Servers   `json:"servers,omitempty" doc:"Set only on request, and only if the cluster has an enabled node."`
}

// HeldNodes summarizes the holds of a cluster.
type HeldNodes struct {
	Holds []*record.Hold `json:"holds"`
	// Faults and FirstFault take the place of Unhealthy and FirstUnhealthy.
	Faults     int    `json:"faults" doc:"The number of unhealthy nodes, without those that a hold excuses."`
	FirstFault string `json:"first_fault,omitempty"`
	Overdue    int    `json:"overdue,omitempty" doc:"The number of overdue holds."`
}

// AddHolds adds the holds that the caller may see to a sorted list of clusters.
func (c *Clusters) AddHolds(ctx context.Context, clusters []Cluster) error {
	holds, err := store.Holds(ctx, c.Store, "")
	sees := c.Rights.Sees(ctx)
	for _, h := range slices.SortedFunc(maps.Values(holds), func(a, b *record.Hold) int { return record.CompareIDs(a.Node, b.Node) }) {
		at, listed := slices.BinarySearchFunc(clusters, h.Cluster, func(c Cluster, id string) int { return cmp.Compare(c.ClusterID, id) })
		if !listed || !sees(h.Cluster, record.HoldPlaybook) {
			continue
		}
		cluster := &clusters[at]
		held := cmp.Or(cluster.Held, &HeldNodes{Faults: cluster.Unhealthy, FirstFault: cluster.FirstUnhealthy})
		cluster.Held, held.Holds = held, append(held.Holds, h)
		if !h.Excuses() {
			held.Overdue++
		}
		if !h.Excuses() || held.Faults == 0 {
			continue
		}
		switch n, err := c.Store.Node(ctx, record.NodeKey{Cluster: h.Cluster, Node: h.Node}); {
		case errors.Is(err, store.ErrNotFound):
		case err != nil:
			return err
		case h.LeftDown(&n, record.Now()):
			continue
		case n.Status != record.StatusHealthy && !n.Disabled:
			held.Faults--
		}
		if held.FirstFault == h.Node {
			held.FirstFault = ""
		}
	}
	return err
}

// Clusters lists the clusters that a caller may see.
type Clusters struct {
	Store      store.Store
	Rights     *auth.Rights
	Conditions *Conditions
}

// List returns the clusters that the caller may see, sorted by name.
func (c *Clusters) List(ctx context.Context) ([]Cluster, error) {
	known, err := c.Store.Clusters(ctx)
	if err != nil {
		return nil, err
	}
	documents, err := store.ClusterHeads(ctx, c.Store)
	if err != nil {
		return nil, err
	}
	clusters, places := make([]Cluster, len(known), len(known)+len(documents)), make(map[string]int, len(known))
	for i := range known {
		clusters[i].Cluster, places[known[i].ClusterID] = known[i], i
	}
	for i := range documents {
		at, hasNodes := places[documents[i].Name]
		if !hasNodes {
			at, clusters = len(clusters), append(clusters, Cluster{Cluster: store.Cluster{ClusterID: documents[i].Name}})
		}
		clusters[at].Labels, clusters[at].Revision = documents[i].Labels, documents[i].Revision
		clusters[at].Description = documents[i].Spec.Description
	}
	slices.SortFunc(clusters, func(a, b Cluster) int { return cmp.Compare(a.ClusterID, b.ClusterID) })
	sees := c.Rights.Sees(ctx)
	return slices.DeleteFunc(clusters, func(c Cluster) bool { return !sees(c.ClusterID, "") }), nil
}

// AddServers adds what the survey knows about the servers of each cluster.
func (s *Survey) AddServers(clusters []Cluster) {
	const maxNamed = 3
	found := make(map[string]*surveyed, len(s.clusters))
	for _, c := range s.clusters {
		found[c.id] = c
	}
	for i := range clusters {
		c := found[clusters[i].ClusterID]
		if c == nil {
			continue
		}
		servers := &record.Servers{}
		for _, n := range c.nodes {
			if n.Datastore != "" && len(servers.Datastores) < maxNamed && !slices.Contains(servers.Datastores, n.Datastore) {
				servers.Datastores = append(servers.Datastores, n.Datastore)
			}
			switch {
			case n.Primary && len(servers.Primaries) < maxNamed:
				servers.Primaries = append(servers.Primaries, n.NodeID)
			case n.Primary:
				servers.MorePrimaries++
			}
		}
		clusters[i].Servers = servers
	}
}

// AddConditions adds the condition of each cluster that has nodes.
func (c *Clusters) AddConditions(ctx context.Context, clusters []Cluster) error {
	var ids []string
	for i := range clusters {
		if clusters[i].Nodes > 0 {
			ids = append(ids, clusters[i].ClusterID)
		}
	}
	conditions, err := c.Conditions.OfEach(ctx, ids)
	for i := range clusters {
		if found := conditions[clusters[i].ClusterID]; found != nil {
			clusters[i].Condition = text.BriefCondition(*found)
		}
	}
	return err
}

// ForDocuments returns the clusters that the caller may see, in the form that document validation needs.
func (c *Clusters) ForDocuments(ctx context.Context) (playbook.Clusters, error) {
	known, err := c.List(ctx)
	if err != nil {
		return playbook.Clusters{}, err
	}
	sees := c.Rights.Sees(ctx)
	clusters := playbook.Clusters{Labels: map[string]map[string]string{}, Hidden: func(cluster string) bool { return !sees(cluster, "") }}
	for i := range known {
		if known[i].Nodes > 0 {
			clusters.Known = append(clusters.Known, known[i].ClusterID)
		}
		if known[i].Revision > 0 {
			clusters.Labels[known[i].ClusterID] = known[i].Labels
		}
	}
	return clusters, nil
}

// Near suggests a cluster for a name that is probably misspelt, or returns "". It considers only clusters that the caller may see.
func (c *Clusters) Near(ctx context.Context, name string) string {
	known, err := c.List(ctx)
	if err != nil { // answer without a hint
		return ""
	}
	var clusters playbook.Clusters
	for i := range known {
		if known[i].ClusterID == name {
			return ""
		}
		clusters.Known = append(clusters.Known, known[i].ClusterID)
	}
	return clusters.Near(name)
}
