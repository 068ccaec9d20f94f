package record

import "time"

// HistoryKind says what an entry of a cluster's history is about.
type HistoryKind string

// The kinds of entries.
const (
	HistoryJoined     HistoryKind = "joined"      // A node has registered for the first time.
	HistoryDisabled   HistoryKind = "disabled"    // A person has disabled a node.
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

// HistoryEntry is one line of a cluster's history. It can stand for several changes of one kind.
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
	// PauseMS is how long writes were down. In an entry for several outages, it is the longest of them.
	PauseMS int64 `json:"pause_ms,omitempty"`
	// RunID is the run or the hold that was working on the node. Unplanned is true if there was none.
	RunID     string `json:"run_id,omitempty"`
	Unplanned bool   `json:"unplanned,omitempty"`
	// Late is true if the change may have happened earlier, while the leader could not see the node.
	Late bool `json:"late,omitempty"`
}
