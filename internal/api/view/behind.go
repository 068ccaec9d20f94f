package view

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

// Question is a query for nodes that are outdated, lagging, or due for a restart, a reboot or updates.
type Question struct {
	// Sees and Asks are filters for clusters. Sees() matches the clusters that the caller may see, and versions are compared across
	// all of them. Asks() selects the clusters to include in the result. If Asks is nil, the result covers all visible clusters.
	Sees, Asks func(cluster string) bool
	// Need filters the nodes by what they need, such as a restart. Datastore and Version filter them by the version that they run.
	// Without any filter, the result lists every node that needs something.
	Need               record.Need
	Datastore, Version string
	Limit              int
}

// selects reports whether a node with these needs is listed.
func (q *Question) selects(n *record.BehindNode, needs []record.Need) bool {
	if q.Version != "" && (n.Version != q.Version || n.Datastore != q.Datastore) {
		return false
	}
	if q.Need == record.NeedUnknownUpdates {
		return n.Updates.Count == nil
	}
	return slices.Contains(needs, q.Need) || q.Need == "" && (q.Version != "" || len(needs) > 0)
}

// Newest returns the newest version of each datastore in the clusters that the caller may see. It ignores nodes without a driver.
func (s *Survey) Newest(sees func(cluster string) bool) Newest {
	newest := Newest{}
	for _, cluster := range s.clusters {
		for r := range cluster.releases {
			if r.Product != "" && sees(cluster.id) {
				newest.Add(r.Product, r.Version)
			}
		}
	}
	return newest
}

// Behind returns the versions, nodes and remedies that match a query.
func (s *Survey) Behind(q Question) record.Behind {
	answer := record.Behind{ReadTS: s.readTS, Needs: map[record.Need]int{}, Clusters: []record.BehindCluster{}, Nodes: []record.BehindNode{}}
	answer.OldestTS = map[record.Need]time.Time{}
	visible := slices.DeleteFunc(slices.Clone(s.clusters), func(c *surveyed) bool { return !q.Sees(c.id) })
	newest, inSeries := Newest{}, Newest{}
	for _, cluster := range visible {
		for r := range cluster.releases {
			newest.Add(comparedIn(r, cluster.id), r.Version)
			inSeries.Add(r.Product+" "+r.Series(), r.Version)
		}
	}
	versions, remedies := map[release.Release]record.VersionUse{}, remedies{}
	for _, cluster := range visible {
		if q.Asks != nil && !q.Asks(cluster.id) {
			continue
		}
		short := record.BehindCluster{ClusterID: cluster.id, Needs: map[record.Need]int{}}
		answer.UpdatesUnknown += cluster.updatesUnknown
		for need, at := range cluster.oldest {
			keepOldest(answer.OldestTS, need, at)
		}
		newer, upgrades := map[release.Release]string{}, map[release.Release]string{}
		for r, nodes := range cluster.releases {
			use := record.VersionUse{Datastore: r.Product, Version: r.Version, Nodes: nodes}
			if than := newest[comparedIn(r, cluster.id)]; release.Older(r.Version, than) {
				newer[r], use.Older = than, nodes
			}
			if to := inSeries[r.Product+" "+r.Series()]; r.Product != "" && release.Older(r.Version, to) {
				upgrades[r] = release.Plain(to)
			}
			short.Versions = append(short.Versions, use)
			sum := versions[r]
			use.Clusters, use.Nodes, use.Older = sum.Clusters+1, sum.Nodes+use.Nodes, sum.Older+use.Older
			versions[r] = use
		}
		for _, n := range cluster.nodes {
			r := release.Release{Product: n.Datastore, Version: n.Version}
			n.Newest = newer[r]
			needs := needsOf(&n.BehindNode)
			for _, need := range needs {
				short.Needs[need]++
				answer.Needs[need]++
			}
			if n.Primary {
				short.Primaries, short.Primary = short.Primaries+1, cmp.Or(short.Primary, n.NodeID)
			}
			if !q.selects(&n.BehindNode, needs) {
				continue
			}
			remedies.add(&q, &n, needs, upgrades[r])
			answer.Total++
			if len(answer.Nodes) < q.Limit {
				answer.Nodes = append(answer.Nodes, n.BehindNode)
			}
		}
		slices.SortFunc(short.Versions, newestFirst)
		answer.Clusters = append(answer.Clusters, short)
	}
	answer.Versions = append([]record.VersionUse{}, slices.SortedFunc(maps.Values(versions), newestFirst)...)
	answer.Remedies = remedies.list(q.Asks == nil && q.Version == "")
	return answer
}

func needsOf(n *record.BehindNode) (needs []record.Need) {
	for i, has := range [...]bool{n.Newest != "", n.NeedsRestart != "", n.NeedsReboot != "", n.Lag != nil, n.Updates.Count != nil && *n.Updates.Count > 0} {
		if has {
			needs = append(needs, record.Needs[i])
		}
	}
	return needs
}

// newestFirst sorts by datastore, with the nodes without a driver last.
func newestFirst(a, b record.VersionUse) int {
	if a.Datastore != b.Datastore && (a.Datastore == "" || b.Datastore == "") {
		return cmp.Compare(b.Datastore, a.Datastore)
	}
	return cmp.Or(cmp.Compare(a.Datastore, b.Datastore), release.Compare(b.Version, a.Version), cmp.Compare(a.Version, b.Version))
}
