package view

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

const (
	// staleAfter is the age at which a node's facts are marked as stale.
	staleAfter = 15 * time.Second
	// A cluster with more than maxDrawn nodes is drawn as a summary. With more than maxListed nodes, the picture no longer lists
	// them all.
	maxDrawn, maxListed = 48, 200
	// maxExceptions is the maximum number of nodes that a summary highlights.
	maxExceptions = 12
	// A matrix shows at most maxColumns nodes and maxRows shards.
	maxColumns, maxRows = 12, 24
	// maxTallies is the maximum number of distinct values that are counted per fact.
	maxTallies = 8
)

// Shape says how a cluster is best drawn.
type Shape string

// The shapes.
const (
	ShapeTrees   Shape = "trees"   // No node has more than one shard. Each shard is drawn as a tree with its primary on top.
	ShapeMatrix  Shape = "matrix"  // A few nodes have several shards each.
	ShapeNodes   Shape = "nodes"   // Only the nodes are drawn, without shards.
	ShapeSummary Shape = "summary" // There are too many nodes: only the exceptions are drawn.
)

// Picture is an overview of a cluster's topology and health.
type Picture struct {
	Shape      Shape             `json:"shape" enum:"trees,matrix,nodes,summary"`
	Total      int               `json:"total" doc:"The number of nodes in the cluster."`
	ShardCount int               `json:"shard_count"`
	Nodes      []PictureNode     `json:"nodes" doc:"The nodes, sorted by name. A cluster of more than 200 nodes lists only the exceptions and the requested node."`
	Shards     []PictureShard    `json:"shards,omitempty" doc:"All shards for the shape trees. A matrix has at most 24, and prefers shards with a lagging or unhealthy copy."`
	Exceptions []string          `json:"exceptions,omitempty" doc:"At most 12 nodes that need attention, worst first. Only for the shape summary."`
	Unusual    int               `json:"unusual,omitempty" doc:"The total number of nodes that need attention. Only for the shape summary."`
	Datastores []Tally           `json:"datastores,omitempty"`
	Versions   []Tally           `json:"versions,omitempty"`
	Zones      []Tally           `json:"zones,omitempty"`
	Roles      []Tally           `json:"roles,omitempty"`
	Needs      map[string]int    `json:"needs,omitempty" doc:"How many nodes are behind, held, overdue, unsafe to stop or silent, or need a restart or a reboot."`
	ObservedTS *time.Time        `json:"observed_ts,omitempty" doc:"When the oldest facts among the present nodes were observed."`
	Freezes    []ClusterFreeze   `json:"freezes,omitempty"`
	Condition  *record.Condition `json:"condition,omitempty"`
	Splits     []record.Error    `json:"splits,omitempty" doc:"A warning for each shard that takes writes on several sides; at most 10."`
	RunID      string            `json:"run_id,omitempty" doc:"The run whose progress is shown on the nodes."`
}

// Tally counts the nodes that share one value of a fact. If a fact has more than 8 values, the rarest are merged into one Tally with
// an empty Value.
type Tally struct {
	Value string `json:"value"`
	Nodes int    `json:"nodes"`
	Older bool   `json:"older,omitempty"`
}

// PictureNode is a node with the derived fields that the picture shows.
type PictureNode struct {
	record.Node
	Zone   string      `json:"zone,omitempty" doc:"The node's zone attribute."`
	Leads  int         `json:"leads,omitempty" doc:"The number of shards for which the node is the primary."`
	Copies int         `json:"copies,omitempty" doc:"The number of shards that the node holds without being their primary."`
	Lag    *record.Lag `json:"lag,omitempty" doc:"The largest lag among the node's shards."`
	Behind bool        `json:"behind,omitempty" doc:"True if the lag is large enough to need attention."`
	Older  bool        `json:"older,omitempty" doc:"True if another node that the caller may see runs a newer version of the same datastore."`
	Stale  bool        `json:"stale,omitempty" doc:"True if the node's facts are older than 15 s, or its agent did not answer the last status check."`
	Silent string      `json:"silent,omitempty" doc:"Why the node's agent did not answer."`
	InRun  *RunMark    `json:"in_run,omitempty"`
}

// PictureShard is a shard with its copies. In a cluster without shards, all nodes that have a role form one shard with an empty ID.
type PictureShard struct {
	ID      string        `json:"id"`
	Copies  []PictureCopy `json:"copies"`
	OneZone string        `json:"one_zone,omitempty" doc:"Set if all copies are in this one zone, although the cluster spans several zones."`
}

// PictureCopy is a shard on one node.
type PictureCopy struct {
	Node   string      `json:"node"`
	Role   string      `json:"role,omitempty"`
	Lag    *record.Lag `json:"lag,omitempty"`
	Behind bool        `json:"behind,omitempty"`
	Last   bool        `json:"last,omitempty" doc:"True if this is the last known state, because the node does not currently report its shards."`
	Source string      `json:"source,omitempty" doc:"The node that this copy replicates from, if known."`
}

// Draw builds the picture of a cluster. The map silent contains the errors of the agents that did not respond. The map newest
// contains the newest versions in other clusters, and Draw adds this cluster's versions to that map. The argument wanted names a
// node that must be listed, however large the cluster is.
func Draw(nodes []record.Node, silent map[string]string, newest Newest, wanted string, now time.Time) Picture {
	p := Picture{Total: len(nodes), Nodes: []PictureNode{}, Needs: map[string]int{}}
	for i := range nodes {
		if !nodes[i].Disabled {
			newest.Add(release.Of(&nodes[i]).Product, nodes[i].StoreVersion)
		}
	}
	datastores, versions, zones, roles, older := map[string]int{}, map[string]int{}, map[string]int{}, map[string]int{}, map[string]bool{}
	shards := map[string]bool{}
	var unusual []PictureNode
	for i := range nodes {
		n := describe(&nodes[i], silent[nodes[i].NodeID], newest, now)
		datastores[release.Of(&n.Node).Product]++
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
		if len(nodes) > maxDrawn && n.severity() > 0 {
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
	n := PictureNode{Node: *node, Silent: silent, Older: release.Older(node.StoreVersion, newest[release.Of(node).Product])}
	n.Zone, _ = n.Attributes["zone"].(string)
	n.Stale = n.Present && (silent != "" || n.ObservedTS == nil || now.Sub(*n.ObservedTS) > staleAfter)
	for _, s := range shardsOf(node) {
		if s.Role == record.RolePrimary {
			n.Leads++
			continue
		}
		n.Copies++
		if s.Lag != nil && (n.Lag == nil || s.Lag.IsFar() && !n.Behind || s.Lag.Unit == n.Lag.Unit && s.Lag.Value > n.Lag.Value) {
			n.Lag, n.Behind = s.Lag, s.Lag.IsFar()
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
	add("held", n.Hold != nil && !n.Hold.Is(record.HoldReleased))
	add("overdue", n.Hold != nil && n.Hold.Overdue != "")
	add("unsafe", n.UnsafeToStop != "")
	add("silent", n.Silent != "")
	add("restart", n.Upkeep != nil && n.Upkeep.NeedsRestart != "")
	add("reboot", n.Upkeep != nil && n.Upkeep.NeedsReboot != "")
	return needs
}

func (n *PictureNode) has(severity record.Severity) bool {
	return slices.ContainsFunc(n.Findings, func(f record.ClusterFinding) bool { return f.Severity == severity })
}

// severity ranks how urgently a node needs attention. It returns 0 for a node without problems.
func (n *PictureNode) severity() int {
	switch {
	case n.Hold.Excuses() && !n.Hold.LeftDown(&n.Node, record.Now()):
		return 3
	case n.Status != record.StatusHealthy && !n.Disabled, n.Hold != nil:
		return 5
	case n.Behind, n.Silent != "", !n.Disabled && n.has(record.SeverityError):
		return 4
	case n.Disabled:
		return 3
	case n.UnsafeToStop != "", n.has(record.SeverityWarning):
		return 2
	case n.Older, len(n.needs()) > 0:
		return 1
	}
	return 0
}

// withException inserts a node into a list that is sorted by severity, and keeps only the worst maxExceptions nodes.
func withException(worst []PictureNode, n PictureNode) []PictureNode {
	at, _ := slices.BinarySearchFunc(worst, n, func(a, b PictureNode) int {
		return cmp.Or(b.severity()-a.severity(), record.CompareIDs(a.NodeID, b.NodeID))
	})
	if at == maxExceptions {
		return worst
	}
	return slices.Insert(worst[:min(len(worst), maxExceptions-1)], at, n)
}

// tallies returns a count for each non-empty value, with the most frequent value first.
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
