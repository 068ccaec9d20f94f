package validate

import (
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/harm"
)

// Evidence is what an installation has left, and what operators asked of it.
type Evidence struct {
	Runs       []Run
	Nodes      []Node
	Events     []Event
	Keys       []Key
	Known      []KnownNode
	Schedules  []Schedule
	Term       int64 // of the terms record
	Executions []Execution
	Said       []Said
	Copies     []Copy
	Told       []Told
	Requests   []Request
	Commands   []Command
	// Switches are the flips of each switch of the datastores, in order. All switches begin on.
	Switches map[string][]Flip
	// Datastores has what happened to the datastore of each cluster, in times after DatastoresSince. A command names its action as its Run.
	Datastores      map[string]harm.History
	DatastoresSince time.Time
	// Commits are those of each run. Without them the records are believed about times.
	Commits map[string][]Commit
	// Gentle are the nodes of agents that were slow, restarted, and had wrong clocks, and nothing worse.
	Gentle []string
	// Faults are those of agents: meanwhile, and for a while after, their nodes may have been out.
	Faults []AgentFault
}

// AgentFault is a time in which the agent of a node was broken, or, without a node, in which no agent may have been reached.
type AgentFault struct {
	Node     string
	From, To time.Time
}

// Request is one request for a run. No other request has its reason.
type Request struct {
	Reason string
	RunID  string // as acknowledged; "" where it is not known whether the run was created
}

// Command is one command to a run. Without an acknowledgement it is not known whether it took effect.
type Command struct {
	RunID, Verb  string
	Acknowledged bool
}

// Execution is one execution of an action's command, as the command itself recorded it.
type Execution struct {
	Action, Node string
	Term         int64
	Start        time.Time
	End          *time.Time // nil where the command was killed
	Code         int
	Hostile      bool // it wrote a payload that cannot be stored
}

// Said is what the probe of a node said about it, as the probe itself recorded it.
type Said struct {
	Node   string
	TS     time.Time
	Status string
}

// Flip is one setting of a switch, as the datastore recorded it.
type Flip struct {
	TS     time.Time
	Action string
	On     bool
}

// Copy is a copy of a shard that a node holds, whether it is up or not. Needed is how many healthy ones the shard needs.
type Copy struct {
	Node, Shard string
	Needed      int
}

// Told is what the control plane had stored about a node at a time: so much it knew.
type Told struct {
	Node, Cluster string
	TS            time.Time // by the clock of the store
	Status        string
	Present       bool // it had a key
	Out           bool // it is disabled, or has never been HEALTHY
}

// Run is a document of playbook_runs.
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
	// Campaign is set in the run of a campaign: its Cluster is a pattern, and its nodes are clusters. Parent is set in the runs that it starts.
	Campaign *struct{} `bson:"campaign"`
	Parent   *Parent   `bson:"parent"`
	// Hold is set in a run of builtin.hold.
	Hold   *Hold          `bson:"hold"`
	Params map[string]any `bson:"params"`
}

// Hold is what a holder has asked for.
type Hold struct {
	Node string `bson:"node"`
}

// Parent is the run of a campaign that has started a child, and the stage that did.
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

// Playbook is the copy that a run carries.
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

// KnownNode is a document of nodes.
type KnownNode struct {
	Node       string         `bson:"node_id"`
	Cluster    string         `bson:"cluster_id"`
	Attributes map[string]any `bson:"attributes"`
}

// Schedule is a document of schedules.
type Schedule struct {
	Name    string           `bson:"name"`
	Results []ScheduleResult `bson:"results"`
}

// ScheduleResult is what became of a due time.
type ScheduleResult struct {
	DueTS time.Time `bson:"due_ts"`
	State string    `bson:"state"`
	RunID string    `bson:"run_id"`
}

// Node is a document of playbook_run_agents.
type Node struct {
	RunID    string      `bson:"run_id"`
	Node     string      `bson:"node"`
	State    string      `bson:"state"`
	Error    *Error      `bson:"error"`
	Newcomer bool        `bson:"newcomer"`
	Member   string      `bson:"membership"`
	Stages   []NodeStage `bson:"stages"`
	Actions  []Action    `bson:"actions"`
	Children []Child     `bson:"children"` // of a cluster in a campaign
	FinishTS *time.Time  `bson:"finish_ts"`
}

// NodeStage is the part of a node in one stage of one pass.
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

// Error is the reason of a failure.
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

// Event is a document of playbook_run_events.
type Event struct {
	RunID    string     `bson:"run_id"`
	Seq      int64      `bson:"seq"`
	TS       time.Time  `bson:"ts"`
	Says     time.Time  `bson:"-"` // TS as it is recorded
	Type     string     `bson:"type"`
	Node     string     `bson:"node"`
	Stage    string     `bson:"stage"`
	Data     Data       `bson:"data"`
	Actor    string     `bson:"actor"`
	FinishTS *time.Time `bson:"finish_ts"`
}

// Key is a document of idempotency_keys.
type Key struct {
	Key      string     `bson:"_id"`
	RunID    string     `bson:"run_id"`
	FinishTS *time.Time `bson:"finish_ts"`
}

// Data is the part of the data of events that the rules need.
type Data struct {
	Action string `bson:"action"`
	State  string `bson:"state"`
	Code   string `bson:"code"`
	Term   int64  `bson:"term"`
	Reason any    `bson:"reason"`

	Pass       string `bson:"pass"` // "": main
	PassNumber int    `bson:"pass_number"`
	Group      string `bson:"group"`
	Batch      int    `bson:"batch"`
	Nodes      any    `bson:"nodes"` // a list, or how many
	Stages     any    `bson:"stages"`
}
