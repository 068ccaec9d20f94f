package view

import (
	"cmp"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// Question says of which clusters and nodes a caller wants to know what is behind.
type Question struct {
	// Sees has the clusters that the caller may see: their versions are compared. Asks has those of them that the answer is about, or is nil for all.
	Sees, Asks func(cluster string) bool
	// Need, or Version of Datastore, selects the nodes that are listed. Without both, these are all that have any need.
	Need               record.Need
	Datastore, Version string
	Limit              int
}

// selects reports whether a node with these needs is listed.
func (q *Question) selects(n *record.BehindNode, needs []record.Need) bool {
	if q.Version != "" && (n.Version != q.Version || n.Datastore != q.Datastore) {
		return false
	}
	return slices.Contains(needs, q.Need) || q.Need == "" && (q.Version != "" || len(needs) > 0)
}

// Newest returns the newest version of each datastore with a driver, in the clusters that a caller may see.
func (s *Survey) Newest(sees func(cluster string) bool) Newest {
	newest := Newest{}
	for _, cluster := range s.clusters {
		for r := range cluster.releases {
			if r.datastore != "" && sees(cluster.id) {
				newest.Add(r.datastore, r.version)
			}
		}
	}
	return newest
}

// Behind answers a question.
func (s *Survey) Behind(q Question) record.Behind {
	answer := record.Behind{ReadTS: s.readTS, Needs: map[record.Need]int{}, Clusters: []record.BehindCluster{}, Nodes: []record.BehindNode{}}
	visible := slices.DeleteFunc(slices.Clone(s.clusters), func(c *surveyed) bool { return !q.Sees(c.id) })
	newest, inSeries := Newest{}, Newest{}
	for _, cluster := range visible {
		for r := range cluster.releases {
			newest.Add(r.comparedIn(cluster.id), r.version)
			inSeries.Add(r.series(), r.version)
		}
	}
	versions, remedies := map[release]record.VersionUse{}, remedies{}
	for _, cluster := range visible {
		if q.Asks != nil && !q.Asks(cluster.id) {
			continue
		}
		short := record.BehindCluster{ClusterID: cluster.id, Needs: map[record.Need]int{}}
		newer, upgrades := map[release]string{}, map[release]string{}
		for r, nodes := range cluster.releases {
			use := record.VersionUse{Datastore: r.datastore, Version: r.version, Nodes: nodes}
			if than := newest[r.comparedIn(cluster.id)]; Older(r.version, than) {
				newer[r], use.Older = than, nodes
			}
			if to := inSeries[r.series()]; r.datastore != "" && Older(r.version, to) {
				upgrades[r] = numbers(to)
			}
			short.Versions = append(short.Versions, use)
			sum := versions[r]
			use.Clusters, use.Nodes, use.Older = sum.Clusters+1, sum.Nodes+use.Nodes, sum.Older+use.Older
			versions[r] = use
		}
		for _, n := range cluster.nodes {
			r := release{n.Datastore, n.Version}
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
	for i, has := range [...]bool{n.Newest != "", n.NeedsRestart != "", n.NeedsReboot != "", n.Lag != nil} {
		if has {
			needs = append(needs, [...]record.Need{record.NeedVersion, record.NeedRestart, record.NeedReboot, record.NeedLag}[i])
		}
	}
	return needs
}

// newestFirst sorts by datastore, with the nodes without a driver last.
func newestFirst(a, b record.VersionUse) int {
	if a.Datastore != b.Datastore && (a.Datastore == "" || b.Datastore == "") {
		return cmp.Compare(b.Datastore, a.Datastore)
	}
	return cmp.Or(cmp.Compare(a.Datastore, b.Datastore), record.CompareIDs(numbers(b.Version), numbers(a.Version)), cmp.Compare(a.Version, b.Version))
}
