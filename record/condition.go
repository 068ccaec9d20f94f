package record

import (
	"slices"
	"time"
)

// Condition is what a person should know about one cluster. The leader judges it, and all views show it. It decides nothing in a run.
type Condition struct {
	Cluster string `json:"cluster"`
	// Findings has the worst finding first.
	Findings []ClusterFinding `json:"findings,omitempty"`
	// Excused names the nodes that are not HEALTHY, and have no finding for that: a run or a hold is at work, or the state has just begun.
	Excused []string `json:"excused,omitempty"`
	// WritesExcused is true if a shard takes no writes, and that is no finding: the downtime was announced, or has just begun.
	WritesExcused bool `json:"writes_excused,omitempty"`
	// Unchecked counts the enabled nodes whose settings for the next start are not checked, or only in part.
	Unchecked int `json:"unchecked,omitempty"`
	// WritesUnknown is true if the cluster has a shard for which no node can tell whether it takes writes.
	WritesUnknown bool `json:"writes_unknown,omitempty"`
	// Failover is the latest failover of the last 24 hours, or nil. It is no finding.
	Failover *Failover `json:"failover,omitempty"`
}

// ClusterFinding is one problem of a cluster. Nodes with the same code and cause share a finding.
type ClusterFinding struct {
	Code     FindingCode `json:"code"`
	Severity Severity    `json:"severity"`
	// Nodes is sorted, and is empty if the finding is about the whole cluster. The API lists at most 10 nodes, and counts the others.
	Nodes     []string `json:"nodes,omitempty"`
	MoreNodes int      `json:"more_nodes,omitempty"`
	Shard     string   `json:"shard,omitempty"`
	// Since is when the control plane first saw the problem, unless the datastore knows an earlier time.
	Since time.Time `json:"since"`
	// LaterMS says for each node how long after Since it got the problem. It is only stored, and the API leaves it out.
	LaterMS []int64 `json:"later_ms,omitempty" hidden:"true"`
	// Data has the cause. Its keys depend on the code.
	Data Document `json:"data,omitempty"`
	// Summary has a few words for a table. The API adds Summary and Explanation.
	Summary     string       `json:"summary,omitempty"`
	Explanation *Explanation `json:"explanation,omitempty"`
}

// Problems returns the errors and warnings. The receiver may be nil.
func (c *Condition) Problems() []ClusterFinding {
	if c == nil {
		return nil
	}
	if end := slices.IndexFunc(c.Findings, func(f ClusterFinding) bool { return f.Severity == SeverityNote }); end >= 0 {
		return c.Findings[:end]
	}
	return c.Findings
}

// Concerns reports whether a finding with all its nodes is about this node, or about the whole cluster.
func (f *ClusterFinding) Concerns(node string) bool {
	_, named := slices.BinarySearchFunc(f.Nodes, node, CompareIDs)
	return named || len(f.Nodes) == 0
}

// ConditionRecord is a stored Condition, with what the next leader needs to continue it. Treat it as immutable.
type ConditionRecord struct {
	Condition `bson:",inline"`
	// Pending has the problems that become findings if they last.
	Pending []ClusterFinding `json:"pending,omitempty"`
	// Outages lists the shards whose writes are down. An outage is a finding once it has an alarm.
	Outages []ShardWrites `json:"outages,omitempty"`
	// Unsent has the events that hooks have yet to receive, the oldest first.
	Unsent []UnsentEvent `json:"unsent,omitempty"`
	// Term is set only in the record of AllClusters. It is the last term whose leader has kept the conditions.
	Term int64 `json:"term,omitempty"`
}

// UnsentEvent is an event about a cluster that waits for its delivery to one hook.
type UnsentEvent struct {
	Hook  string `json:"hook"`
	Event Event  `json:"event"`
}

// These events belong to no run. They have the data of EventWritesDown and EventWritesUp, and both have the key "since". A hook that asks
// for the first also gets the second.
const (
	EventClusterWritesDown EventType = "cluster.writes_down"
	EventClusterWritesUp   EventType = "cluster.writes_up"
)
