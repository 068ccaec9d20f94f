package record

import "time"

// HistoryKind says what an entry of a cluster's history is about.
type HistoryKind string

// The kinds of entries.
const (
	HistoryJoined     HistoryKind = "joined"      // A node has registered for the first time.
	HistoryDisabled   HistoryKind = "disabled"    // A person has disabled a node.
	HistoryEnabled    HistoryKind = "enabled"     // A node is no longer disabled. By is who has enabled it, if that is known.
	HistoryDown       HistoryKind = "down"        // A node is no longer healthy. To is its status, and From its last role.
	HistorySilent     HistoryKind = "silent"      // A node's agent has stopped reporting, so the node's state is unknown.
	HistoryUp         HistoryKind = "up"          // A node is healthy again. From is its previous status.
	HistoryPrimary    HistoryKind = "primary"     // A node has become a primary. From is the former primary, if that is known.
	HistoryRole       HistoryKind = "role"        // A node has changed to any other role.
	HistoryWritesDown HistoryKind = "writes_down" // A shard has stopped taking writes. The node has reported the cause. To is down.
	HistoryWritesUp   HistoryKind = "writes_up"   // That outage has ended. To is up or unknown. Without To, both kinds are only the word of their nodes.
	HistoryRestart    HistoryKind = "restart"     // A datastore has restarted.
	HistoryReboot     HistoryKind = "reboot"      // A machine has rebooted.
	HistoryVersion    HistoryKind = "version"     // A datastore runs another version.
	// A warning or an error has entered or left the cluster's Condition. To is the finding's code.
	HistoryFinding      HistoryKind = "finding"
	HistoryFindingEnded HistoryKind = "finding_ended"
	// HistoryInterrupted replaces all outages and restarts of the nodes that one run or hold had taken out of service.
	HistoryInterrupted HistoryKind = "interrupted"

	// These entries belong to AllClusters.
	HistoryBegun HistoryKind = "begun" // The control plane has begun to keep a history.
	HistoryGap   HistoryKind = "gap"   // The control plane may have missed changes.

	// These entries are not stored. The API makes them from the runs.
	HistoryRun  HistoryKind = "run"
	HistoryHold HistoryKind = "hold"
)

// HistoryEntry is one change in a cluster's history. It can stand for several changes of one kind.
type HistoryEntry struct {
	ID      string      `json:"id"`
	Cluster string      `json:"cluster"`
	Kind    HistoryKind `json:"kind"`
	// TS is when the leader noticed the first change, and LastTS when it noticed the last. For a gap or a run, they are its beginning
	// and its end. The entry expires like a run that has finished at LastTS.
	TS     time.Time `json:"ts"`
	LastTS time.Time `json:"last_ts"`
	// Times counts the changes. Nodes names the first few nodes, and NodeCount counts all different nodes.
	Times     int      `json:"times"`
	Nodes     []string `json:"nodes,omitempty"`
	NodeCount int      `json:"node_count,omitempty"`

	HistoryDetails `bson:",inline"`

	// Explanation and State are not stored. State is the activity or the state of a run or a hold.
	Explanation *Explanation `json:"explanation,omitempty"`
	State       string       `json:"state,omitempty"`
}

// HistoryDetails describe a change. An entry has only the details in which all its changes agree.
type HistoryDetails struct {
	From   string `json:"from,omitempty"`
	To     string `json:"to,omitempty"`
	Shard  string `json:"shard,omitempty"`
	Reason string `json:"reason,omitempty"`
	By     string `json:"by,omitempty"`
	// PauseMS is how long writes were down. In an entry for several outages, it is the longest of them.
	PauseMS int64 `json:"pause_ms,omitempty"`
	// RunID is the run or the hold that was working on the node. Unplanned is true if there was none.
	RunID     string `json:"run_id,omitempty"`
	Unplanned bool   `json:"unplanned,omitempty"`
	// Late is true if the change may have happened earlier, while the leader could not see the node.
	Late bool `json:"late,omitempty"`
}

// IsFailover reports whether a node has taken over from a primary, although no run or hold was working on either.
func (e *HistoryEntry) IsFailover() bool {
	return e.Kind == HistoryPrimary && e.Unplanned && e.From != ""
}

// HistoryBurst is how long an entry takes equal changes of other nodes or shards.
const HistoryBurst = 15 * time.Second

// Repeats reports whether the entry counts several occurrences, because they were too many to keep apart.
func (e *HistoryEntry) Repeats() bool {
	switch e.Kind {
	case HistoryInterrupted:
		return false
	case HistoryWritesDown, HistoryWritesUp:
		if e.To != "" {
			return e.Times > 1
		}
	case HistoryPrimary: // one node can take many shards at once
		return e.LastTS.Sub(e.TS) >= HistoryBurst
	}
	return e.Times > max(1, e.NodeCount)
}

// HistoryLine tells one run, failover, outage or other occurrence in a cluster. It is not stored: the API makes it from the entries.
type HistoryLine struct {
	// ID is that of the first entry. It is empty for a problem that lasts.
	ID string `json:"id,omitempty"`
	// Cluster is set only in the history of all clusters. It is AllClusters for a line about the control plane.
	Cluster string `json:"cluster,omitempty"`
	// Kind is that of the main entry, such as HistoryPrimary for a failover and HistoryWritesDown for an outage.
	Kind   HistoryKind `json:"kind"`
	TS     time.Time   `json:"ts"`
	LastTS time.Time   `json:"last_ts"`
	// Lasts is true for an open run or hold, and for a problem that is still in the cluster's Condition.
	Lasts bool `json:"lasts,omitempty"`
	// Severity is empty if nothing went wrong.
	Severity Severity `json:"severity,omitempty"`
	Text     string   `json:"text"`
	// State, RunID and Nodes are those of the main entry.
	State string   `json:"state,omitempty"`
	RunID string   `json:"run_id,omitempty"`
	Nodes []string `json:"nodes,omitempty"`
	// Entries has the details, the oldest first.
	Entries []HistoryEntry `json:"entries,omitempty"`
}

// Failover is a change of primary that no run or hold has caused.
type Failover struct {
	TS   time.Time `json:"ts"`
	From string    `json:"from"`
	To   string    `json:"to"`
}

// AboutSetup reports whether a finding is a warning that only accompanies the installation, the upgrade or the disabling of nodes. The
// history leaves such findings out.
func (c FindingCode) AboutSetup() bool {
	return c == FindingAgentVersion || c == FindingNodeWithoutHealth || c == FindingMemberWithoutAgent || c == FindingNodeDisabled
}
