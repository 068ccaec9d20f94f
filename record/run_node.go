package record

import (
	"slices"
	"time"

	"github.com/google/uuid"
)

// NodeState is the state of a node in a run.
type NodeState string

// The states of a node record. All but NodePending, NodeAdded, NodeRunning and NodeWaiting are final.
const (
	NodePending        NodeState = "PENDING"         // Nothing was done on the node yet.
	NodeAdded          NodeState = "ADDED"           // The node appeared during the run. The run has not decided about it yet.
	NodeRunning        NodeState = "RUNNING"         // The node is in an open batch.
	NodeWaiting        NodeState = "WAITING"         // The node has finished a stage. Its next stage has not reached it yet.
	NodeDone           NodeState = "DONE"            // Final. The node has passed all stages that were for it.
	NodeFailed         NodeState = "FAILED"          // Final. All attempts of a step failed, the health check failed, or the node was unreachable: see `error`.
	NodeUnknown        NodeState = "UNKNOWN"         // Final. It is unknown how a step ended.
	NodeSkipped        NodeState = "SKIPPED"         // Final. No stage was for the node.
	NodeNotReached     NodeState = "NOT_REACHED"     // Final. The run ended before anything was done on the node.
	NodeIncomplete     NodeState = "INCOMPLETE"      // Final. The run ended after some of the node's stages or steps.
	NodeCancelled      NodeState = "CANCELLED"       // Final. The run was cancelled while the node was in a batch.
	NodeRemoved        NodeState = "REMOVED"         // Final. The node was removed before anything was done on it.
	NodeRolledBack     NodeState = "ROLLED_BACK"     // Final. The work on the node was rolled back.
	NodeRollbackFailed NodeState = "ROLLBACK_FAILED" // Final. The node could not be rolled back: see `error`.
)

// Final reports whether a node in this state is done with the run.
func (s NodeState) Final() bool {
	return s != NodePending && s != NodeAdded && s != NodeRunning && s != NodeWaiting
}

// Retried reports whether a retry is for a node in this state.
func (s NodeState) Retried() bool {
	switch s {
	case NodeFailed, NodeUnknown, NodeNotReached, NodeIncomplete, NodeCancelled, NodeRolledBack, NodeRollbackFailed:
		return true
	}
	return false
}

// Failed reports whether a node in this state has failed, or may have.
func (s NodeState) Failed() bool {
	return s == NodeFailed || s == NodeUnknown || s == NodeRollbackFailed
}

// NodeStates are all states of a node record.
var NodeStates = []NodeState{NodePending, NodeAdded, NodeRunning, NodeWaiting, NodeDone, NodeFailed, NodeUnknown, NodeSkipped,
	NodeNotReached, NodeIncomplete, NodeCancelled, NodeRemoved, NodeRolledBack, NodeRollbackFailed}

// UnwellStates are the states of nodes that a person has to look at: of those that failed, and, last, of those that the run left halfway.
var UnwellStates = []NodeState{NodeFailed, NodeUnknown, NodeRollbackFailed, NodeIncomplete}

// Membership is how a node belongs to a run.
type Membership string

// The kinds of membership.
const (
	MemberKnown   Membership = "KNOWN"
	MemberAdded   Membership = "ADDED"
	MemberRemoved Membership = "REMOVED"
)

// NodeChange is one entry of a node record's history. The history keeps the last MaxHistory. Reason is empty in the store: the
// API makes it from Cause.
type NodeChange struct {
	State  NodeState `json:"state"`
	TS     time.Time `json:"ts"`
	Cause  *Error    `json:"cause,omitempty"`
	Reason string    `json:"reason,omitempty"`
}

// MaxHistory bounds a node record's history.
const MaxHistory = 50

// NodeStageState is the state of a node in a stage.
type NodeStageState string

// The states of a node in a stage. Those from READY to CHECKING are those of a member of an open batch.
const (
	NodeStagePending    NodeStageState = "PENDING"     // No batch has taken the node yet.
	NodeStageReady      NodeStageState = "READY"       // Its next step may start.
	NodeStageActing     NodeStageState = "ACTING"      // An action is in flight.
	NodeStageBackoff    NodeStageState = "BACKOFF"     // It waits for the next attempt of its step.
	NodeStageSettling   NodeStageState = "SETTLING"    // It waits until the end of an action is known (`on_unknown: retry`).
	NodeStageVerifying  NodeStageState = "VERIFYING"   // Its health decides how its step ended (`on_unknown: health`).
	NodeStageAwaiting   NodeStageState = "AWAITING"    // It waits for the step's `wait_for` or `sleep`.
	NodeStagePassed     NodeStageState = "PASSED"      // It has passed all steps, and waits for the rest of its batch.
	NodeStageChecking   NodeStageState = "CHECKING"    // The health of its batch is being checked.
	NodeStageDone       NodeStageState = "DONE"        // It has passed the stage.
	NodeStageFailed     NodeStageState = "FAILED"      // It has failed in the stage.
	NodeStageUnknown    NodeStageState = "UNKNOWN"     // It is unknown how one of its steps ended.
	NodeStageSkipped    NodeStageState = "SKIPPED"     // The stage left it out.
	NodeStageNotReached NodeStageState = "NOT_REACHED" // It never had its turn in the stage.
	NodeStageCancelled  NodeStageState = "CANCELLED"   // The run was cancelled while the node was in a batch.
)

// InBatch reports whether a node in this state is a member of an open batch.
func (s NodeStageState) InBatch() bool {
	switch s {
	case NodeStageReady, NodeStageActing, NodeStageBackoff, NodeStageSettling, NodeStageVerifying, NodeStageAwaiting, NodeStagePassed, NodeStageChecking:
		return true
	}
	return false
}

// NodeStage is what a run knows of one node in one stage of one pass. Reason is empty in the store: the API makes it from Cause.
type NodeStage struct {
	Name       string         `json:"name"`
	Pass       PassKind       `json:"pass"`
	PassNumber int            `json:"pass_number"`
	Group      string         `json:"group,omitempty"`
	Batch      int            `json:"batch"` // of its group; 0 until a batch has taken it
	State      NodeStageState `json:"state"`
	Cause      *Error         `json:"cause,omitempty"`
	Reason     string         `json:"reason,omitempty"`

	// Step is the index of the step that the node is at; len(steps) when it passed them all.
	Step int `json:"step"`
	// FailedAttempts counts the failed attempts of Step in this pass.
	FailedAttempts int `json:"failed_attempts,omitempty"`
	// NeverStarted counts the attempts of Step in this pass that its agent was restarted before.
	NeverStarted int `json:"never_started,omitempty"`
	// Waiting is what keeps the node from its next step: the end of its backoff, the end of an unsettled action, its health, facts.
	Waiting *Wait `json:"waiting,omitempty"`
	// WasHealthy is true when the node was HEALTHY before its first step: the default gate wants it so again.
	WasHealthy *bool `json:"was_healthy,omitempty"`
	// HealthyTS is since when the health check has held without interruption.
	HealthyTS *time.Time `json:"healthy_ts,omitempty"`
	// StartID is the start of the datastore in which it has held. Another start begins settle again.
	StartID string `json:"start_id,omitempty"`
	// Restarted is true while a node that has passed settles after another start.
	Restarted bool `json:"restarted,omitempty"`
	// Rung is the entry of a list in settle that applies to the node, from 0.
	Rung int `json:"rung,omitempty"`
	// Well is true when the node was HEALTHY as it passed the stage: it has to stay so.
	Well bool `json:"well,omitempty"`
	// Start tells in which start of its datastore or machine the node was when the batch took it, if an action is called restart or reboot.
	Start string `json:"start,omitempty"`
	// Role is the role with which the node matched the stage's targets.
	Role string `json:"role,omitempty"`
	// Held is true while the step that takes the node out of service may not start. The wait of its group says why.
	Held bool `json:"held,omitempty"`
	// Resumed is true if the run has been paused since the batch opened. Windows and freezes then hold that step too.
	Resumed bool `json:"resumed,omitempty"`
	// Opened is what the guard saw of the node when its batch opened. It is kept until the node has passed.
	Opened *Node `json:"opened,omitempty"`
	// Before is what the node was like before the first attempt of Step, if the step waits for an effect.
	Before Document `json:"before,omitempty"`
	// Interrupted is where the node stopped, if it then went on with the steps that have always.
	Interrupted *Interruption `json:"interrupted,omitempty"`
}

// Interruption is the step at which a node failed, or its run stopped. It is replaced, never changed.
type Interruption struct {
	Step int `json:"step"`
	// State and Error are how the node ends. They are empty if only its run has stopped.
	State NodeState `json:"state,omitempty"`
	Error *Error    `json:"error,omitempty"`
	Done  bool      `json:"done,omitempty"` // no further step with always runs
}

// RunNode is the record of one node in one run.
type RunNode struct {
	RunID      string       `json:"run_id"`
	Cluster    string       `json:"cluster"`
	Node       string       `json:"node"`
	State      NodeState    `json:"state"`
	Membership Membership   `json:"membership"`
	Stages     []NodeStage  `json:"stages,omitempty"`
	Actions    []Action     `json:"actions,omitempty"`
	Error      *Error       `json:"error,omitempty"`
	History    []NodeChange `json:"history,omitempty"`
	FinishTS   *time.Time   `json:"finish_ts,omitempty"`

	// In the run of a campaign, Node is a cluster. Labels are those that it had when a stage last selected it, and Children its runs.
	Labels   map[string]string `json:"labels,omitempty"`
	Children []Child           `json:"children,omitempty"`
	Watch    *Watch            `json:"watch,omitempty"`

	// Newcomer is true for a node that appeared, or came back, during the run: it takes part in the passes of newcomers.
	Newcomer bool `json:"newcomer,omitempty"`
	// MeantFor is the stage that was for the node when the run began, where the first stage was not: the node goes through it before the
	// run ends, unless another stage has taken it.
	MeantFor string `json:"meant_for,omitempty"`
	// LostTS is since when the node, which had passed its last stage HEALTHY, is known not to be any longer.
	LostTS *time.Time `json:"lost_ts,omitempty"`
	// DisabledDead is true if the node was disabled while it was a dead primary. That does not end the wait for its failover.
	DisabledDead bool `json:"disabled_dead,omitempty"`
	// FailoverUntil is when the run stops waiting for the failover of this primary. It was down at the start, and a person was warned.
	FailoverUntil *time.Time `json:"failover_until,omitempty"`
	// Absent is true while a node that was known at the start had no live key since.
	Absent bool `json:"absent,omitempty"`
	// Before is how the node had ended before the stage of a rollback or a cleanup that it is in; nil when it is in none.
	Before *NodeChange `json:"before,omitempty"`
	// Maintenance is the node's part in spec.maintenance; nil if it has none.
	Maintenance *NodeMaintenance `json:"maintenance,omitempty"`
	// Baseline is what the node was like when the run was requested. Only runs that need an approval have it.
	Baseline *NodeBaseline `json:"baseline,omitempty"`
	// GoneTS is since when the node's key has been gone.
	GoneTS *time.Time `json:"gone_ts,omitempty"`
}

// LastEntry returns the node's part in the last stage that has chosen it, or nil.
func (n *RunNode) LastEntry() *NodeStage {
	if len(n.Stages) == 0 {
		return nil
	}
	return &n.Stages[len(n.Stages)-1]
}

// LastBatch is the node's part in the last stage in which a batch has taken it; nil if none has.
func (n *RunNode) LastBatch() *NodeStage {
	for i := range slices.Backward(n.Stages) {
		if n.Stages[i].Batch > 0 {
			return &n.Stages[i]
		}
	}
	return nil
}

// Unsettled reports whether an action whose end is not known may still be running on the node.
func (n *RunNode) Unsettled() bool {
	return len(n.Actions) > 0 && n.Actions[len(n.Actions)-1].Unsettled // only the last one can be
}

// ActionState is the state of an action as its run knows it.
type ActionState string

// The states of an action.
const (
	ActionSaved      ActionState = "SAVED"      // The action is stored. It may have been sent.
	ActionRunning    ActionState = "RUNNING"    // Its agent has accepted it.
	ActionCancelling ActionState = "CANCELLING" // Its agent is being told to stop it.
	ActionDone       ActionState = "DONE"       // Final. It has succeeded.
	ActionFailed     ActionState = "FAILED"     // Final. It has failed.
	ActionUnknown    ActionState = "UNKNOWN"    // Final. It is unknown how, or whether, it ended.
)

// InFlight reports whether the run waits for the action.
func (s ActionState) InFlight() bool {
	return s == ActionSaved || s == ActionRunning || s == ActionCancelling
}

// SecretRef is a place in the args of an action at which the playbook has ${secret('name')}: the agent puts the value there. The same text at
// any other place is part of a value, such as that of a param, and stays.
type SecretRef struct {
	Name string `json:"name"`
	Path string `json:"path"` // a JSON Pointer (RFC 6901) to the text
	At   int    `json:"at"`   // the byte of the text at which it begins
}

// Action is one attempt of one step on one node. ID, Kind, Args, Secrets, AgentURL and JournalID never change once saved: what
// is sent again is what was sent.
type Action struct {
	ID         string      `json:"id"`
	Stage      string      `json:"stage"`
	Pass       PassKind    `json:"pass"`
	PassNumber int         `json:"pass_number"`
	Step       string      `json:"step"`
	Attempt    int         `json:"attempt"` // from 1; only grows within a run
	Kind       string      `json:"kind"`
	Args       Document    `json:"args"`
	Secrets    []SecretRef `json:"secrets,omitempty"`
	AgentURL   string      `json:"agent_url"`
	JournalID  string      `json:"journal_id,omitempty"`
	Term       int64       `json:"term"` // of the leader that saved it
	State      ActionState `json:"state"`
	Payload    Document    `json:"payload,omitempty"`
	ExitCode   *int        `json:"exit_code,omitempty"`
	StdoutTail string      `json:"stdout_tail,omitempty"`
	StderrTail string      `json:"stderr_tail,omitempty"`
	Error      *Error      `json:"error,omitempty"`
	StartTS    time.Time   `json:"start_ts"` // when it was saved
	FinishTS   *time.Time  `json:"finish_ts,omitempty"`

	// Timeout is that of the attempt, and begins again when its agent is known to have it; its agent is told. DeadlineTS is when the run stops waiting for it,
	// CancelUntil when it stops waiting for the answer to its cancel.
	Timeout     string     `json:"timeout"`
	DeadlineTS  time.Time  `json:"deadline_ts"`
	CancelUntil *time.Time `json:"cancel_until,omitempty"`
	// CancelCode is why it is being cancelled: timeout or cancelled.
	CancelCode string `json:"cancel_code,omitempty"`
	// Unsettled is true while an UNKNOWN action may still be running.
	Unsettled bool `json:"unsettled,omitempty"`
	// CannotStop is true once its agent was told to stop it, and has answered that it cannot.
	CannotStop bool `json:"cannot_stop,omitempty"`
	// Replayed is true if its agent had run it before the store was restored, and has answered with that result.
	Replayed bool `json:"replayed,omitempty"`
	// Effect is what the agent declared for a command when the action was saved; "" if it declared none.
	Effect Effect `json:"effect,omitempty"`
	// Warning is what the action has left out or could not check, in its agent's words.
	Warning string `json:"warning,omitempty"`
	// Digest is what the agent has run. It is known once the action has ended, unless the agent does not report it.
	Digest Digest `json:"digest,omitzero"`
}

// actionSpace is the namespace of action IDs.
var actionSpace = uuid.MustParse("5a3c1f0e-7d0b-5f4e-9a51-3f6c0f0b8f11")

// ActionID is the UUIDv5 of what makes an action unique: its run, node, stage, kind of pass (main or rollback), step
// and attempt.
func ActionID(run, node, stage string, pass PassKind, step string, attempt int) string {
	kind := "main"
	if pass == PassRollback {
		kind = "rollback"
	}
	name := make([]byte, 0, 128)
	for _, part := range []string{run, node, stage, kind, step} {
		name = append(append(name, part...), 0)
	}
	name = append(name, byte(attempt>>24), byte(attempt>>16), byte(attempt>>8), byte(attempt))
	return uuid.NewSHA1(actionSpace, name).String()
}
