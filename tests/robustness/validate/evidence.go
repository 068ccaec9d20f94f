package validate

import (
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/harm"
)

// Evidence holds the records and logs that an installation has left behind, and the requests that operators sent to it.
type Evidence struct {
	Runs           []Run
	Nodes          []Node
	Events         []Event
	Keys           []Key
	Known          []KnownNode
	Schedules      []Schedule
	Term           int64 // the latest term in the store
	Executions     []Execution
	ProbeResults   []ProbeResult
	Copies         []Copy
	StoredStatuses []StoredStatus
	Requests       []Request
	Commands       []Command
	// Switches lists the changes of each datastore switch, in order. All switches are on at first.
	Switches map[string][]Flip
	// Datastores holds the history of each cluster's datastore, with times relative to DatastoresSince. In command events, the field
	// Run holds the action ID.
	Datastores      map[string]harm.History
	DatastoresSince time.Time
	// Commits lists the commits of each run. If it is nil, the rules trust the timestamps in the records.
	Commits map[string][]Commit
	// Gentle lists the nodes whose agents had only mild faults: slowness, restarts and wrong clocks.
	Gentle []string
	// Faults lists the faults of agents. A node may have counted as down during its agent's fault, and for a while afterwards.
	Faults []AgentFault
}

// AgentFault is a period in which a node's agent was broken. If Node is empty, any agent may have been unreachable.
type AgentFault struct {
	Node     string
	From, To time.Time
}

// Request is one request to start a run. Its Reason is unique, and identifies the request.
type Request struct {
	Reason string
	RunID  string // from the response; empty if it is unknown whether the run was created
}

// Command is a command that was sent to a run. An unacknowledged command may or may not have taken effect.
type Command struct {
	RunID, Verb  string
	Acknowledged bool
}

// Execution is one execution of an action's command, as the command itself recorded it.
type Execution struct {
	Action, Node string
	Term         int64
	Start        time.Time
	End          *time.Time // nil if the command was killed
	Code         int
	Hostile      bool // true if the command wrote a payload that cannot be stored
}

// ProbeResult is a status that a node's probe reported, taken from the probe's own log.
type ProbeResult struct {
	Node   string
	TS     time.Time
	Status string
}

// Flip is one change of a switch, as the datastore recorded it.
type Flip struct {
	TS     time.Time
	Action string
	On     bool
}

// Copy is a node's copy of a shard, whether the node is up or down. Needed is how many healthy copies the shard needs.
type Copy struct {
	Node, Shard string
	Needed      int
}

// StoredStatus is a node's status in the store at one time. It shows what the control plane knew then.
type StoredStatus struct {
	Node, Cluster string
	TS            time.Time // by the clock of the store
	Status        string
	Present       bool // true if the node had a key in etcd
	Out           bool // true if the node is disabled, or has never been HEALTHY
}

// Run is a document in the collection "playbook_runs".
type Run struct {
	ID             string         `bson:"id"`
	Cluster        string         `bson:"cluster"`
	Playbook       Playbook       `bson:"playbook"`
	State          string         `bson:"state"`
	Reason         string         `bson:"reason"`
	Error          *Error         `bson:"error"`
	Waiting        *Waiting       `bson:"waiting"`
	RequestedBy    string         `bson:"requested_by"`
	IdempotencyKey string         `bson:"idempotency_key"`
	Concurrency    string         `bson:"concurrency"`
	OverrideLimit  bool           `bson:"override_limit"`
	Term           int64          `bson:"term"`
	Counts         map[string]int `bson:"counts"`
	Stages         []Stage        `bson:"stages"`
	QueuedTS       *time.Time     `bson:"queued_ts"`
	StartTS        *time.Time     `bson:"start_ts"`
	EndTS          *time.Time     `bson:"end_ts"`
	FinishTS       *time.Time     `bson:"finish_ts"`
	Unsettled      int            `bson:"unsettled"`
	Seq            int64          `bson:"seq"`
	Stamped        bool           `bson:"stamped"`
	// Campaign is set if the run is a campaign. Cluster is then a pattern, and each node record stands for a cluster. Parent is set
	// in the campaign's children.
	Campaign *struct{} `bson:"campaign"`
	Parent   *Parent   `bson:"parent"`
	// Hold is set in a run of builtin.hold.
	Hold   *Hold          `bson:"hold"`
	Params map[string]any `bson:"params"`
}

// Hold describes a holder's request.
type Hold struct {
	Node string `bson:"node"`
}

// Parent identifies the campaign and the stage that started a child run.
type Parent struct {
	RunID string `bson:"run_id"`
	Stage string `bson:"stage"`
}

// Child is what a campaign has recorded about one of its runs.
type Child struct {
	RunID string `bson:"run_id"`
	Stage string `bson:"stage"`
	State string `bson:"state"` // empty until the campaign knows that the run exists
}

// Waiting is what a run waits for.
type Waiting struct {
	For   string `bson:"for"`
	Stage string `bson:"stage"`
	Node  string `bson:"node"`
}

// Playbook is a run's own copy of its playbook.
type Playbook struct {
	Name string `bson:"name"`
	Spec Spec   `bson:"spec"`
}

// Stage is the progress of a run in one stage of one pass.
type Stage struct {
	Name       string `bson:"name"`
	Pass       string `bson:"pass"`
	PassNumber int    `bson:"pass_number"`
	State      string `bson:"state"`
	Total      int    `bson:"total"`
}

// KnownNode is a document in the collection "nodes".
type KnownNode struct {
	Node       string         `bson:"node_id"`
	Cluster    string         `bson:"cluster_id"`
	Attributes map[string]any `bson:"attributes"`
}

// Schedule is a document in the collection "schedules".
type Schedule struct {
	Name    string           `bson:"name"`
	Results []ScheduleResult `bson:"results"`
}

// ScheduleResult records what a schedule did at one due time.
type ScheduleResult struct {
	DueTS time.Time `bson:"due_ts"`
	State string    `bson:"state"`
	RunID string    `bson:"run_id"`
}

// Node is a document in the collection "playbook_run_agents".
type Node struct {
	RunID    string      `bson:"run_id"`
	Node     string      `bson:"node"`
	State    string      `bson:"state"`
	Error    *Error      `bson:"error"`
	Newcomer bool        `bson:"newcomer"`
	Member   string      `bson:"membership"`
	Stages   []NodeStage `bson:"stages"`
	Actions  []Action    `bson:"actions"`
	Children []Child     `bson:"children"` // set if the record stands for a cluster in a campaign
	FinishTS *time.Time  `bson:"finish_ts"`
}

// NodeStage is the progress of a node in one stage of one pass.
type NodeStage struct {
	Name       string `bson:"name"`
	Pass       string `bson:"pass"`
	PassNumber int    `bson:"pass_number"`
	Group      string `bson:"group"`
	Batch      int    `bson:"batch"`
	State      string `bson:"state"`
}

// Action is one attempt of a step.
type Action struct {
	ID         string     `bson:"id"`
	Stage      string     `bson:"stage"`
	Pass       string     `bson:"pass"`
	PassNumber int        `bson:"pass_number"`
	Step       string     `bson:"step"`
	Attempt    int        `bson:"attempt"`
	Term       int64      `bson:"term"`
	State      string     `bson:"state"`
	Error      *Error     `bson:"error"`
	StartTS    time.Time  `bson:"start_ts"`
	FinishTS   *time.Time `bson:"finish_ts"`
	Unsettled  bool       `bson:"unsettled"`
}

// Error describes a failure.
type Error struct {
	Code    string `bson:"code"`
	Message string `bson:"message"`
}

func (a *Action) code() string {
	if a.Error == nil {
		return ""
	}
	return a.Error.Code
}

// Event is a document in the collection "playbook_run_events".
type Event struct {
	RunID    string     `bson:"run_id"`
	Seq      int64      `bson:"seq"`
	TS       time.Time  `bson:"ts"`
	LeaderTS time.Time  `bson:"-"` // the original TS, before the correction for the leader's clock
	Type     string     `bson:"type"`
	Node     string     `bson:"node"`
	Stage    string     `bson:"stage"`
	Data     Data       `bson:"data"`
	Actor    string     `bson:"actor"`
	FinishTS *time.Time `bson:"finish_ts"`
}

// Key is a document in the collection "idempotency_keys".
type Key struct {
	Key      string     `bson:"_id"`
	RunID    string     `bson:"run_id"`
	FinishTS *time.Time `bson:"finish_ts"`
}

// Data has the fields of an event's data that the rules need.
type Data struct {
	Action string `bson:"action"`
	State  string `bson:"state"`
	Code   string `bson:"code"`
	Term   int64  `bson:"term"`
	Reason any    `bson:"reason"`

	Pass       string `bson:"pass"` // empty for the main pass
	PassNumber int    `bson:"pass_number"`
	Group      string `bson:"group"`
	Batch      int    `bson:"batch"`
	Nodes      any    `bson:"nodes"` // a list of names, or a count
	Stages     any    `bson:"stages"`
}
