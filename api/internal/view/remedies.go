package view

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// MaxNamed is how many nodes, or clusters of a campaign, the request for a run may name.
const MaxNamed = 1000

// helps has the built-in action for each need that has one.
var helps = map[record.Need]string{record.NeedVersion: record.ActionUpgrade, record.NeedRestart: record.ActionRestart, record.NeedReboot: record.ActionReboot}

// cure identifies a remedy. Only an upgrade has a target.
type cure struct {
	need   record.Need
	target release
}

// patients are the nodes of one remedy.
type patients struct {
	nodes    map[string]int  // by cluster
	refusing map[string]bool // clusters in which the agent of one does not allow the action
	versions map[string]bool
}

type remedies map[cure]*patients

// add counts a node for each remedy that helps it, and notes in it what its agent does not allow. Upgrade is the newest version of its release
// series, or "" if it has that.
func (all remedies) add(q *Question, n *surveyedNode, needs []record.Need, upgrade string) {
	for _, need := range needs {
		c, action := cure{need: need}, helps[need]
		if need == record.NeedVersion {
			c.target = release{n.Datastore, upgrade}
		}
		if action == "" || need == record.NeedVersion && upgrade == "" || need != q.Need && q.Need != "" || need != record.NeedVersion && q.Version != "" {
			continue
		}
		if all[c] == nil {
			all[c] = &patients{map[string]int{}, map[string]bool{}, map[string]bool{}}
		}
		all[c].nodes[n.ClusterID]++
		all[c].versions[n.Version] = true
		if slices.Contains(n.lacks, action) {
			all[c].refusing[n.ClusterID] = true
			n.NotAllowed = append(n.NotAllowed, record.AllowedBy[action])
		}
	}
}

// list returns the remedies, upgrades first. Whole says that they were gathered from all clusters that the caller sees.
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

// remedy makes the request. Its where selects the nodes. It names the clusters too, unless the where alone selects no others.
func (p *patients) remedy(c cure, whole bool) record.Remedy {
	r := record.Remedy{Need: c.need, Action: record.AllowedBy[helps[c.need]], Datastore: c.target.datastore, Version: c.target.version, NotAllowed: len(p.refusing)}
	clusters := slices.DeleteFunc(slices.Sorted(maps.Keys(p.nodes)), func(cluster string) bool { return p.refusing[cluster] })
	if len(clusters) == 0 {
		return r
	}
	r.Start = &record.RunRequest{Playbook: record.BuiltinPrefix + r.Action, Where: "has(node.needs_" + r.Action + ") && node.needs_" + r.Action}
	if c.need == record.NeedVersion {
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

// patternOf returns a narrow pattern for sorted clusters, because a campaign needs rights in all that its pattern matches. For one, it is its name.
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
