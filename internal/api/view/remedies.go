package view

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

// MaxNamed is the maximum number of nodes that a run request may name. For a campaign, the limit applies to clusters.
const MaxNamed = 1000

// remedyActions maps a need to the built-in action that fixes it. Some needs have no such action.
var remedyActions = map[record.Need]string{record.NeedVersion: record.ActionUpgrade, record.NeedRestart: record.ActionRestart, record.NeedReboot: record.ActionReboot,
	record.NeedUpdates: record.ActionPatch}

// remedyKey identifies a remedy. Only an upgrade has a target.
type remedyKey struct {
	need   record.Need
	target release.Release
}

// remedyNodes summarises the nodes that one remedy would fix.
type remedyNodes struct {
	nodes    map[string]int  // the number of nodes per cluster
	refusing map[string]bool // clusters in which some node's agent does not allow the action
	versions map[string]bool
}

type remedies map[remedyKey]*remedyNodes

// add counts a node for each remedy that applies to it. If the node's agent does not allow the remedy's action, the action is listed
// in n.NotAllowed. The argument upgrade is the newest version in the node's release series, or "" if the node is up to date.
func (all remedies) add(q *Question, n *surveyedNode, needs []record.Need, upgrade string) {
	for _, need := range needs {
		c, action := remedyKey{need: need}, remedyActions[need]
		if need == record.NeedVersion {
			c.target = release.Release{Product: n.Datastore, Version: upgrade}
		}
		if action == "" || need == record.NeedVersion && upgrade == "" || need != q.Need && q.Need != "" || need != record.NeedVersion && q.Version != "" {
			continue
		}
		if all[c] == nil {
			all[c] = &remedyNodes{map[string]int{}, map[string]bool{}, map[string]bool{}}
		}
		all[c].nodes[n.ClusterID]++
		all[c].versions[n.Version] = true
		if slices.Contains(n.lacks, action) {
			all[c].refusing[n.ClusterID] = true
			n.NotAllowed = append(n.NotAllowed, record.AllowedBy[action])
		}
	}
}

// list returns the remedies, with upgrades first. The argument whole is true if the remedies cover all clusters that the caller may
// see.
func (all remedies) list(whole bool) []record.Remedy {
	list := []record.Remedy{}
	for c, p := range all {
		list = append(list, p.remedy(c, whole))
	}
	slices.SortFunc(list, func(a, b record.Remedy) int {
		return cmp.Or(cmp.Compare(b.Need, a.Need), cmp.Compare(a.Datastore, b.Datastore), record.CompareIDs(b.Version, a.Version))
	})
	return list
}

// remedy builds a remedy with its run request. The request selects nodes with a `where` expression. It also lists the clusters if
// the expression alone could match nodes in other clusters.
func (p *remedyNodes) remedy(c remedyKey, whole bool) record.Remedy {
	r := record.Remedy{Need: c.need, Action: record.AllowedBy[remedyActions[c.need]], Datastore: c.target.Product, Version: c.target.Version, NotAllowed: len(p.refusing)}
	clusters := slices.DeleteFunc(slices.Sorted(maps.Keys(p.nodes)), func(cluster string) bool { return p.refusing[cluster] })
	if len(clusters) == 0 {
		return r
	}
	r.Start = &record.RunRequest{Playbook: record.BuiltinPrefix + r.Action, Where: "has(node.needs_" + r.Action + ") && node.needs_" + r.Action}
	switch c.need {
	case record.NeedUpdates:
		r.Start.Where = "has(node.pending_updates) && node.pending_updates > 0"
	case record.NeedVersion:
		versions := slices.SortedFunc(maps.Keys(p.versions), record.CompareIDs)
		for i := range versions {
			versions[i] = strconv.Quote(versions[i])
		}
		r.Start.Where = "has(node.store_version) && node.store_version in [" + strings.Join(versions, ", ") + "]"
		r.Start.Params = record.Document{"version": r.Version}
	}
	if len(clusters) > 1 && (!whole || c.need == record.NeedVersion || r.NotAllowed > 0) {
		r.Later = max(0, len(clusters)-MaxNamed)
		clusters = clusters[:len(clusters)-r.Later]
		r.Start.Nodes = clusters
	}
	r.Start.Cluster, r.Clusters = patternOf(clusters), len(clusters)
	for _, cluster := range clusters {
		r.Nodes += p.nodes[cluster]
	}
	return r
}

// patternOf returns the narrowest prefix pattern that matches a sorted list of clusters, or the name itself for a single cluster.
// The pattern should be narrow because starting a campaign requires permission on everything that it matches.
func patternOf(clusters []string) string {
	first, last := clusters[0], clusters[len(clusters)-1]
	if first == last {
		return first
	}
	for !strings.HasPrefix(last, first) {
		first = first[:len(first)-1]
	}
	return strings.ToValidUTF8(first, "") + "*"
}
