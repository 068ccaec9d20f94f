package record

import (
	"maps"
	"slices"
	"time"
)

// Condition is what a person should know about one cluster. The leader judges it, and all views show it. It decides nothing in a run.
type Condition struct {
	Cluster string `json:"cluster"`
	// Findings is ordered by harm, and the notes come last. A finding is followed by those that it explains.
	Findings []ClusterFinding `json:"findings,omitempty"`
	// Excused names the nodes that are not HEALTHY, and have no finding for that: a run or a hold is at work, or the state has just begun.
	Excused []string `json:"excused,omitempty"`
	// Excuses says which of those nodes a run or a hold has taken. The others are not yet judged.
	Excuses []Excuse `json:"excuses,omitempty"`
	// WritesExcused is true if a shard takes no writes, and that is no finding: the downtime was announced, or has just begun.
	WritesExcused bool `json:"writes_excused,omitempty"`
	// Unchecked counts the enabled nodes whose settings for the next start are not checked, or only in part. UncheckedNodes names the
	// first 10.
	Unchecked      int      `json:"unchecked,omitempty"`
	UncheckedNodes []string `json:"unchecked_nodes,omitempty"`
	// WritesUnknown is true if the cluster has a shard for which no node can tell whether it takes writes.
	WritesUnknown bool `json:"writes_unknown,omitempty"`
	// Failover is the latest failover of the last 24 hours, or nil. It is no finding.
	Failover *Failover `json:"failover,omitempty"`
}

// Excuse names the nodes that one run or hold has taken out of service.
type Excuse struct {
	Nodes []string `json:"nodes"`
	// RunID and Holder are empty if they are unknown, or if the caller may not see them.
	RunID  string `json:"run_id,omitempty"`
	Held   bool   `json:"held,omitempty"`
	Holder string `json:"holder,omitempty"`
	// Released is true if the holder is done, and the nodes are on their way back.
	Released bool `json:"released,omitempty"`
}

// Unjudged returns the excused nodes that no run or hold has taken.
func (c *Condition) Unjudged() []string {
	taken := map[string]bool{}
	for _, e := range c.Excuses {
		for _, node := range e.Nodes {
			taken[node] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(c.Excused), func(node string) bool { return taken[node] })
}

// Rank says how much harm a finding means.
type Rank string

// The ranks, the worst first.
const (
	RankWrites     Rank = "writes"     // Writes are down or split.
	RankRedundancy Rank = "redundancy" // A copy or the failover is lost.
	RankRestart    Rank = "restart"    // The next restart would wait, be refused, or do harm.
	RankVisibility Rank = "visibility" // The control plane cannot see something.
)

// Ranks lists the ranks, the worst first.
var Ranks = []Rank{RankWrites, RankRedundancy, RankRestart, RankVisibility}

// Compare sorts the worse rank first.
func (r Rank) Compare(other Rank) int { return slices.Index(Ranks, r) - slices.Index(Ranks, other) }

// ClusterFinding is one problem of a cluster. Nodes with the same code and cause share a finding.
type ClusterFinding struct {
	Code     FindingCode `json:"code"`
	Severity Severity    `json:"severity"`
	// Rank is the worst rank of this finding and of those that it explains.
	Rank Rank `json:"rank,omitempty"`
	// ID tells the findings of one condition apart. ExplainedBy is the ID of the finding whose repair would end this one.
	ID          string `json:"id,omitempty"`
	ExplainedBy string `json:"explained_by,omitempty"`
	// Explains has the codes of the findings that this one explains, directly or not, the worst first.
	Explains []FindingCode `json:"explains,omitempty"`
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

// Fold returns the findings that no other finding of the list explains.
func Fold(findings []ClusterFinding) []ClusterFinding {
	return slices.DeleteFunc(slices.Clone(findings), func(f ClusterFinding) bool {
		return f.ExplainedBy != "" && slices.ContainsFunc(findings, func(cause ClusterFinding) bool { return cause.ID == f.ExplainedBy })
	})
}

// Means reports whether the finding has a code, or explains a finding that has it.
func (f *ClusterFinding) Means(code FindingCode) bool {
	return f.Code == code || slices.Contains(f.Explains, code)
}

// CauseID returns the NodeReason.CauseID of the reasons behind the finding, or "".
func (f *ClusterFinding) CauseID() string {
	id, _ := f.Data["cause_id"].(string)
	return id
}

// CauseOn returns the cause that one of the finding's nodes reports. It returns "" if the nodes' causes differ, and that one is not kept.
func (f *ClusterFinding) CauseOn(node string) (cause string) {
	causes, differ := f.Data["causes"].([]any)
	if !differ || node == "" {
		cause, _ = f.Data["cause"].(string)
	}
	for _, one := range causes {
		if one, _ := one.(map[string]any); one["node"] == node && cause == "" {
			cause, _ = one["cause"].(string)
		}
	}
	return cause
}

// On returns the finding with only the cause that one of its nodes reports.
func (f ClusterFinding) On(node string) ClusterFinding {
	if f.Data["causes"] != nil {
		cause := f.CauseOn(node)
		f.Data = maps.Clone(f.Data)
		f.Data["cause"] = cause
		delete(f.Data, "causes")
	}
	return f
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
	// Unsent has the events of outages that hooks have yet to receive, the oldest first. Only the format of release df978fb5 has it. A
	// leader converts it to Announcements.
	Unsent []UnsentEvent `json:"unsent,omitempty"`
	// Announcements is empty unless a hook has asked for the cluster's findings or outages.
	Announcements []Announcement `json:"announcements,omitempty"`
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
