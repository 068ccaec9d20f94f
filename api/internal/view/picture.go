package view

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

const (
	// staleAfter is the age from which facts are marked as old.
	staleAfter = 15 * time.Second
	// maxDrawn is the size of the largest cluster that is drawn whole, and maxListed that of the largest whose picture has all nodes.
	maxDrawn, maxListed = 48, 200
	// maxExceptions bounds the nodes that are drawn of a larger cluster.
	maxExceptions = 12
	// maxColumns and maxRows bound the nodes and the shards of a matrix.
	maxColumns, maxRows = 12, 24
	// maxTallies bounds the values of one fact that are counted.
	maxTallies = 8
)

// Shape says how a cluster is best drawn.
type Shape string

// The shapes.
const (
	ShapeTrees   Shape = "trees"   // No node has more than one shard: each shard is its primary above its copies.
	ShapeMatrix  Shape = "matrix"  // A few nodes have several shards each.
	ShapeNodes   Shape = "nodes"   // The nodes alone.
	ShapeSummary Shape = "summary" // There are too many nodes: only the exceptions are drawn.
)

// Picture is a cluster at a glance.
type Picture struct {
	Shape      Shape           `json:"shape" enum:"trees,matrix,nodes,summary"`
	Total      int             `json:"total" doc:"Its nodes."`
	ShardCount int             `json:"shard_count"`
	Nodes      []PictureNode   `json:"nodes" doc:"By name. Of more than 200, only the exceptions, and the node of the request."`
	Shards     []PictureShard  `json:"shards,omitempty" doc:"Of trees all. Of a matrix at most 24: those with a copy that is behind or not healthy come first."`
	Exceptions []string        `json:"exceptions,omitempty" doc:"Of a summary: at most 12 nodes that stand out, the worst first."`
	Unusual    int             `json:"unusual,omitempty" doc:"Of a summary: how many nodes stand out."`
	Datastores []Tally         `json:"datastores,omitempty"`
	Versions   []Tally         `json:"versions,omitempty"`
	Zones      []Tally         `json:"zones,omitempty"`
	Roles      []Tally         `json:"roles,omitempty"`
	Needs      map[string]int  `json:"needs,omitempty" doc:"How many nodes are behind, held, unsafe to stop or silent, or need a restart or a reboot."`
	ObservedTS *time.Time      `json:"observed_ts,omitempty" doc:"Of the oldest facts of a node that is present."`
	Freezes    []ClusterFreeze `json:"freezes,omitempty"`
	RunID      string          `json:"run_id,omitempty" doc:"The run that marks the nodes."`
}

// Tally is how many nodes have one value of a fact. Of more than 8 values, the rare ones are counted together, without a value.
type Tally struct {
	Value string `json:"value"`
	Nodes int    `json:"nodes"`
	Older bool   `json:"older,omitempty"`
}

// PictureNode is a node with what stands out about it.
type PictureNode struct {
	record.Node
	Zone   string      `json:"zone,omitempty" doc:"Its attribute zone."`
	Leads  int         `json:"leads,omitempty" doc:"Of how many shards it is the primary."`
	Copies int         `json:"copies,omitempty" doc:"How many other shards it has."`
	Lag    *record.Lag `json:"lag,omitempty" doc:"Of its shard that is furthest behind."`
	Behind bool        `json:"behind,omitempty" doc:"That lag is worth a look."`
	Older  bool        `json:"older,omitempty" doc:"Another node that the caller may see runs a newer version of its datastore."`
	Stale  bool        `json:"stale,omitempty" doc:"Its facts are older than 15 s, or its agent has not answered the last question."`
	Silent string      `json:"silent,omitempty" doc:"Why its agent has not answered."`
	InRun  *RunMark    `json:"in_run,omitempty"`
}

// PictureShard is a shard with the nodes that have it. In a cluster without shards, the nodes with a role are one shard without an id.
type PictureShard struct {
	ID      string        `json:"id"`
	Copies  []PictureCopy `json:"copies"`
	OneZone string        `json:"one_zone,omitempty" doc:"The zone of all its copies, although the cluster has others."`
}

// PictureCopy is a shard on one node.
type PictureCopy struct {
	Node   string      `json:"node"`
	Role   string      `json:"role,omitempty"`
	Lag    *record.Lag `json:"lag,omitempty"`
	Behind bool        `json:"behind,omitempty"`
	Last   bool        `json:"last,omitempty" doc:"The node does not say now what it has. This is what it said last."`
	Source string      `json:"source,omitempty" doc:"The node that it copies from, if the facts tell."`
}

// Draw makes the picture of a cluster's nodes. Silent has the agents that do not answer. Newest has the versions of other clusters, and gets
// those of this one. Wanted names a node that must not be left out.
func Draw(nodes []record.Node, silent map[string]string, newest Newest, wanted string, now time.Time) Picture {
	p := Picture{Total: len(nodes), Nodes: []PictureNode{}, Needs: map[string]int{}}
	for i := range nodes {
		if !nodes[i].Disabled {
			newest.Add(Datastore(&nodes[i]), nodes[i].StoreVersion)
		}
	}
	datastores, versions, zones, roles, older := map[string]int{}, map[string]int{}, map[string]int{}, map[string]int{}, map[string]bool{}
	shards := map[string]bool{}
	var unusual []PictureNode
	for i := range nodes {
		n := describe(&nodes[i], silent[nodes[i].NodeID], newest, now)
		datastores[Datastore(&n.Node)]++
		versions[n.StoreVersion]++
		zones[n.Zone]++
		roles[n.Role]++
		older[n.StoreVersion] = older[n.StoreVersion] || n.Older
		for _, s := range shardsOf(&n.Node) {
			shards[s.ID] = true
		}
		for _, need := range n.needs() {
			p.Needs[need]++
		}
		if n.Present && n.ObservedTS != nil && (p.ObservedTS == nil || n.ObservedTS.Before(*p.ObservedTS)) {
			p.ObservedTS = n.ObservedTS
		}
		if len(nodes) <= maxListed || n.NodeID == wanted {
			p.Nodes = append(p.Nodes, n)
		}
		if len(nodes) > maxDrawn && n.gravity() > 0 {
			p.Unusual++
			unusual = withException(unusual, n)
		}
	}
	p.Datastores, p.Versions, p.Zones, p.Roles = tallies(datastores, nil), tallies(versions, older), tallies(zones, nil), tallies(roles, nil)
	p.ShardCount = len(shards)
	for _, n := range unusual {
		p.Exceptions = append(p.Exceptions, n.NodeID)
		if len(nodes) > maxListed && n.NodeID != wanted {
			p.Nodes = append(p.Nodes, n)
		}
	}
	slices.SortFunc(p.Nodes, func(a, b PictureNode) int { return record.CompareIDs(a.NodeID, b.NodeID) })
	p.arrange()
	return p
}

func describe(node *record.Node, silent string, newest Newest, now time.Time) PictureNode {
	n := PictureNode{Node: *node, Silent: silent, Older: Older(node.StoreVersion, newest[Datastore(node)])}
	n.Zone, _ = n.Attributes["zone"].(string)
	n.Stale = n.Present && (silent != "" || n.ObservedTS == nil || now.Sub(*n.ObservedTS) > staleAfter)
	for _, s := range shardsOf(node) {
		if s.Role == record.RolePrimary {
			n.Leads++
			continue
		}
		n.Copies++
		if s.Lag != nil && (n.Lag == nil || Lags(s) && !n.Behind || s.Lag.Unit == n.Lag.Unit && s.Lag.Value > n.Lag.Value) {
			n.Lag, n.Behind = s.Lag, Lags(s)
		}
	}
	return n
}

// needs returns the keys of Picture.Needs under which the node counts.
func (n *PictureNode) needs() (needs []string) {
	add := func(need string, has bool) {
		if has {
			needs = append(needs, need)
		}
	}
	add("behind", n.Behind)
	add("held", n.Hold != nil)
	add("unsafe", n.UnsafeToStop != "")
	add("silent", n.Silent != "")
	add("restart", n.Upkeep != nil && n.Upkeep.NeedsRestart != "")
	add("reboot", n.Upkeep != nil && n.Upkeep.NeedsReboot != "")
	return needs
}

// gravity orders the nodes that stand out. It is 0 for the others.
func (n *PictureNode) gravity() int {
	switch {
	case n.Status != record.StatusHealthy && !n.Disabled:
		return 5
	case n.Behind, n.Silent != "":
		return 4
	case n.Hold != nil, n.Disabled:
		return 3
	case n.UnsafeToStop != "":
		return 2
	case n.Older, len(n.needs()) > 0:
		return 1
	}
	return 0
}

// withException adds a node to a sorted list of the worst ones.
func withException(worst []PictureNode, n PictureNode) []PictureNode {
	at, _ := slices.BinarySearchFunc(worst, n, func(a, b PictureNode) int {
		return cmp.Or(b.gravity()-a.gravity(), record.CompareIDs(a.NodeID, b.NodeID))
	})
	if at == maxExceptions {
		return worst
	}
	return slices.Insert(worst[:min(len(worst), maxExceptions-1)], at, n)
}

// tallies returns the counts of the values that are not empty, the most frequent first.
func tallies(counts map[string]int, older map[string]bool) (all []Tally) {
	delete(counts, "")
	for i, value := range slices.SortedFunc(maps.Keys(counts), func(a, b string) int { return cmp.Or(counts[b]-counts[a], record.CompareIDs(a, b)) }) {
		if i < maxTallies {
			all = append(all, Tally{value, counts[value], older[value]})
		} else {
			rest := &all[maxTallies-1]
			*rest = Tally{Nodes: rest.Nodes + counts[value]}
		}
	}
	return all
}
