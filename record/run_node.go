package record

import (
	"cmp"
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
	NodeDone           NodeState = "DONE"            // Final. The node has passed all stages that selected it.
	NodeFailed         NodeState = "FAILED"          // Final. All attempts of a step failed, the health check failed, or the node was unreachable: see `error`.
	NodeUnknown        NodeState = "UNKNOWN"         // Final. It is unknown how a step ended.
	NodeSkipped        NodeState = "SKIPPED"         // Final. No stage selected the node.
	NodeNotReached     NodeState = "NOT_REACHED"     // Final. The run ended before anything was done on the node.
	NodeIncomplete     NodeState = "INCOMPLETE"      // Final. The run ended when the node had completed only some of its stages or steps.
	NodeCancelled      NodeState = "CANCELLED"       // Final. The run was cancelled while the node was in a batch.
	NodeRemoved        NodeState = "REMOVED"         // Final. The node was removed before anything was done on it.
	NodeRolledBack     NodeState = "ROLLED_BACK"     // Final. The work on the node was rolled back.
	NodeRollbackFailed NodeState = "ROLLBACK_FAILED" // Final. The node could not be rolled back: see `error`.
)

// Final reports whether the run has finished with a node in this state.
func (s NodeState) Final() bool {
	return s != NodePending && s != NodeAdded && s != NodeRunning && s != NodeWaiting
}

// Retried reports whether a retry includes nodes in this state.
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

// UnwellStates lists the node states that need an operator's attention. The failed states come first, and NodeIncomplete last.
var UnwellStates = []NodeState{NodeFailed, NodeUnknown, NodeRollbackFailed, NodeCancelled, NodeIncomplete}

// Membership says whether a node was known at the start of a run, or was added or removed later.
type Membership string

// The kinds of membership.
const (
	MemberKnown   Membership = "KNOWN"
	MemberAdded   Membership = "ADDED"
	MemberRemoved Membership = "REMOVED"
)

// NodeChange is one entry in a node record's history, which keeps the last MaxHistory entries. Reason is not stored: the API builds
// it from Cause.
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

// The states of a node in a stage. In the states from READY to CHECKING, the node is in an open batch.
const (
	NodeStagePending    NodeStageState = "PENDING"     // No batch has taken the node yet.
	NodeStageReady      NodeStageState = "READY"       // The node's next step may start.
	NodeStageActing     NodeStageState = "ACTING"      // An action is in flight.
	NodeStageBackoff    NodeStageState = "BACKOFF"     // The node waits for the next attempt of its step.
	NodeStageSettling   NodeStageState = "SETTLING"    // An action's outcome is unknown, and the node waits for confirmation that the action has ended (`on_unknown: retry`).
	NodeStageVerifying  NodeStageState = "VERIFYING"   // A step's outcome is unknown, and the node's health will decide it (`on_unknown: health`).
	NodeStageAwaiting   NodeStageState = "AWAITING"    // The node waits for the step's `wait_for` or `sleep`.
	NodeStagePassed     NodeStageState = "PASSED"      // The node has passed all steps, and waits for the rest of its batch.
	NodeStageChecking   NodeStageState = "CHECKING"    // The health of the node's batch is being checked.
	NodeStageDone       NodeStageState = "DONE"        // The node has passed the stage.
	NodeStageFailed     NodeStageState = "FAILED"      // The node has failed in the stage.
	NodeStageUnknown    NodeStageState = "UNKNOWN"     // The outcome of one of the node's steps is unknown.
	NodeStageSkipped    NodeStageState = "SKIPPED"     // The stage left the node out.
	NodeStageNotReached NodeStageState = "NOT_REACHED" // The node never had its turn in the stage.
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

// NodeStage is the progress of one node in one stage of one pass. Reason is not stored: the API builds it from Cause.
type NodeStage struct {
	Name       string         `json:"name"`
	Pass       PassKind       `json:"pass"`
	PassNumber int            `json:"pass_number"`
	Group      string         `json:"group,omitempty"`
	Batch      int            `json:"batch"` // the batch number within the group; 0 until a batch takes the node
	State      NodeStageState `json:"state"`
	Cause      *Error         `json:"cause,omitempty"`
	Reason     string         `json:"reason,omitempty"`

	// Step is the index of the node's current step. It equals len(steps) once the node has passed all steps.
	Step int `json:"step"`
	// FailedAttempts counts the failed attempts of the current step in this pass.
	FailedAttempts int `json:"failed_attempts,omitempty"`
	// NeverStarted counts the attempts that never started because the agent restarted. It covers the current step in this pass.
	NeverStarted int `json:"never_started,omitempty"`
	// Postponed counts the actions of the current step that the agent has postponed. They do not count as attempts.
	Postponed int `json:"postponed,omitempty"`
	// Waiting says what the node waits for before its next step: a backoff, an unsettled action, its health, or facts.
	Waiting *Wait `json:"waiting,omitempty"`
	// WasHealthy is true if the node was HEALTHY before its first step.
	WasHealthy *bool `json:"was_healthy,omitempty"`
	// HealthyTS is when the health check last became true. The check has been true ever since.
	HealthyTS *time.Time `json:"healthy_ts,omitempty"`
	// StartID is the datastore's start ID at HealthyTS. If it changes, the settle time starts over.
	StartID string `json:"start_id,omitempty"`
	// Restarted is true if the node restarted after passing the stage, and has not yet stayed healthy for the settle time.
	Restarted bool `json:"restarted,omitempty"`
	// Rung is the index of the node's settle time, if `health.settle` is a list.
	Rung int `json:"rung,omitempty"`
	// Well is true if the node was HEALTHY when it passed the stage. It must then stay HEALTHY.
	Well bool `json:"well,omitempty"`
	// Start identifies the last start of the datastore or machine before the node's batch. It is set if an action's name suggests a
	// restart or reboot, so that the run can detect a new start.
	Start string `json:"start,omitempty"`
	// Role is the role with which the node matched the stage's targets.
	Role string `json:"role,omitempty"`
	// Held is true while the step that takes the node out of service is blocked. StageGroup.Waiting says why.
	Held bool `json:"held,omitempty"`
	// Resumed is true if the run has been paused since the batch opened. Windows and freezes then also block the step that takes
	// the node out of service.
	Resumed bool `json:"resumed,omitempty"`
	// LeftOut is true if a retry has found the node still out of service, until the node's next action.
	LeftOut bool `json:"left_out,omitempty"`
	// Opened holds the node's facts that were used to evaluate the guard when the batch opened. They are kept until the node has
	// passed.
	Opened *Node `json:"opened,omitempty"`
	// Before holds the node's facts from before the first attempt of the current step. It is set if the step has a wait_for.
	Before Document `json:"before,omitempty"`
	// Interrupted records where the node stopped. It is set if the node then continued with the steps marked "always".
	Interrupted *Interruption `json:"interrupted,omitempty"`
}

// Interruption records the step at which a node failed or its run stopped. Treat it as immutable: to change it, replace it with a copy.
type Interruption struct {
	Step int `json:"step"`
	// State and Error are the node's eventual outcome. They are empty if the run stopped without a failure of this node.
	State NodeState `json:"state,omitempty"`
	Error *Error    `json:"error,omitempty"`
	Done  bool      `json:"done,omitempty"` // no more "always" steps will run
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

	// In a campaign's run, Node names a cluster. Labels holds the cluster's labels from when a stage last selected it. Children
	// lists the cluster's runs.
	Labels   map[string]string `json:"labels,omitempty"`
	Children []Child           `json:"children,omitempty"`
	Watch    *Watch            `json:"watch,omitempty"`

	// Newcomer is true if the node joined or came back during the run. Such a node takes part in PassNewcomers.
	Newcomer bool `json:"newcomer,omitempty"`
	// MeantFor names the stage that the node matched when the run began. It is empty if that was the first stage. If no stage takes
	// the node, the node goes through this stage before the run ends.
	MeantFor string `json:"meant_for,omitempty"`
	// UnwellAtStart is true if the node was not HEALTHY when the run began. It is set only if the playbook has final_check.
	UnwellAtStart bool `json:"unwell_at_start,omitempty"`
	// TookWrites is true if the node's shard took writes when the run began. It is set only if the playbook has final_check.
	TookWrites bool `json:"took_writes,omitempty"`
	// Placement is where the node stood when it was last HEALTHY. It is nil if the node has not reported that.
	Placement *Placement `json:"placement,omitempty"`
	// Announced has the indexes of the changes in the run's forecast that were predicted for this node.
	Announced []int `json:"announced,omitempty"`
	// LostTS is when the node was first seen unhealthy after it had passed its last stage as HEALTHY.
	LostTS *time.Time `json:"lost_ts,omitempty"`
	// DisabledDead is true if the node is a primary that was disabled while it was down. The run still waits for a failover.
	DisabledDead bool `json:"disabled_dead,omitempty"`
	// Absent is true if the node was known at the start of the run, but has had no live key in etcd since.
	Absent bool `json:"absent,omitempty"`
	// Before is the node's outcome from before its current rollback or cleanup stage. It is nil outside such stages.
	Before *NodeChange `json:"before,omitempty"`
	// Maintenance is the node's state in spec.maintenance, or nil if the node is not involved.
	Maintenance *NodeMaintenance `json:"maintenance,omitempty"`
	// Machine is set once the run has had the turn to work on the node's machine.
	Machine *MachineTurn `json:"machine,omitempty"`
	// Baseline is a snapshot of the node from when the run was requested. It is set only in runs that need an approval.
	Baseline *NodeBaseline `json:"baseline,omitempty"`
	// GoneTS is when the node's etcd key disappeared.
	GoneTS *time.Time `json:"gone_ts,omitempty"`
}

// LastEntry returns the node's entry for the last stage that selected it, or nil.
func (n *RunNode) LastEntry() *NodeStage {
	if len(n.Stages) == 0 {
		return nil
	}
	return &n.Stages[len(n.Stages)-1]
}

// LastBatch returns the node's entry for the last stage in which it was in a batch, or nil.
func (n *RunNode) LastBatch() *NodeStage {
	for i := range slices.Backward(n.Stages) {
		if n.Stages[i].Batch > 0 {
			return &n.Stages[i]
		}
	}
	return nil
}

// StartReport returns what the run's last restart of the node has changed, or nil if no action has reported that.
func (n *RunNode) StartReport() *StartReport {
	for i := range slices.Backward(n.Actions) {
		if a := &n.Actions[i]; a.StartReport != nil && (a.Error == nil || a.Error.Code != CodeBadStart) {
			return a.StartReport
		}
	}
	return nil
}

// ChangedSettings combines what all the run's restarts have changed on the given nodes, including the attempts that have failed.
func ChangedSettings(nodes []RunNode) *Forecast {
	reports := map[string]*StartReport{}
	for i := range nodes {
		all := *cmp.Or(nodes[i].StartReport(), &StartReport{})
		all.Changes = nil
		for _, a := range nodes[i].Actions {
			for _, change := range slices.Concat(a.Changed, cmp.Or(a.StartReport, &StartReport{}).Changes) {
				if !slices.Contains(all.Changes, change) {
					all.Changes = append(all.Changes, change)
				}
			}
		}
		reports[nodes[i].Node] = &all
	}
	return NewForecast(reports)
}

// Unsettled reports whether an action whose end is not known may still be running on the node.
func (n *RunNode) Unsettled() bool {
	return len(n.Actions) > 0 && n.Actions[len(n.Actions)-1].Unsettled // only the last action can be unsettled
}

// ActionState is the state of an action as recorded by its run.
type ActionState string

// The states of an action.
const (
	ActionSaved      ActionState = "SAVED"      // The action is stored. It may have been sent.
	ActionRunning    ActionState = "RUNNING"    // The agent has accepted the action.
	ActionCancelling ActionState = "CANCELLING" // The agent is being asked to stop the action.
	ActionDone       ActionState = "DONE"       // Final. The action succeeded.
	ActionFailed     ActionState = "FAILED"     // Final. The action failed.
	ActionUnknown    ActionState = "UNKNOWN"    // Final. The action's outcome is unknown, and it may still be running.
)

// InFlight reports whether the run waits for the action.
func (s ActionState) InFlight() bool {
	return s == ActionSaved || s == ActionRunning || s == ActionCancelling
}

// SecretRef locates a ${secret('name')} that the playbook itself wrote in an action's args. The agent substitutes secrets only at
// these positions. The same text anywhere else, for example in the value of a param, is left unchanged.
type SecretRef struct {
	Name string `json:"name"`
	Path string `json:"path"` // a JSON Pointer (RFC 6901) to the string
	At   int    `json:"at"`   // the byte offset of the reference in the string
}

// Action is one attempt of one step on one node. ID, Kind, Args, Secrets, AgentURL and JournalID never change once saved, so a
// resent action is identical to the original.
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
	Term       int64       `json:"term"` // the term of the leader that saved the action
	State      ActionState `json:"state"`
	Payload    Document    `json:"payload,omitempty"`
	ExitCode   *int        `json:"exit_code,omitempty"`
	StdoutTail string      `json:"stdout_tail,omitempty"`
	StderrTail string      `json:"stderr_tail,omitempty"`
	Error      *Error      `json:"error,omitempty"`
	StartTS    time.Time   `json:"start_ts"` // when it was saved
	FinishTS   *time.Time  `json:"finish_ts,omitempty"`

	// Timeout limits the attempt, and is sent to the agent. It starts over when the agent confirms that it has the action. DeadlineTS is
	// when the run stops waiting for the action. CancelUntil is when the run stops waiting for a response to a cancellation.
	Timeout     string     `json:"timeout"`
	DeadlineTS  time.Time  `json:"deadline_ts"`
	CancelUntil *time.Time `json:"cancel_until,omitempty"`
	// CancelCode says why the action is being cancelled: CodeTimeout or CodeCancelled.
	CancelCode string `json:"cancel_code,omitempty"`
	// Unsettled is true while an UNKNOWN action may still be running.
	Unsettled bool `json:"unsettled,omitempty"`
	// CannotStop is true once the agent has responded that it cannot stop the action.
	CannotStop bool `json:"cannot_stop,omitempty"`
	// Replayed is true if the agent returned an old result, because it had already run the action before the store was restored.
	Replayed bool `json:"replayed,omitempty"`
	// Effect is the effect that the agent declared for the command when the action was saved. It is empty if the agent declared
	// none.
	Effect Effect `json:"effect,omitempty"`
	// StartCheck is set if the action is a user's command that stops a server with a driver. It says which harms refuse that stop.
	StartCheck StartCheck `json:"start_check,omitempty"`
	// SeenUp is true if the action stops a server that the run did not know to be down. If a primary has crashed since, its agent
	// postpones the action, so that the run decides again.
	SeenUp bool `json:"seen_up,omitempty"`
	// KeepsRunning is true for a hand-over that no stop follows directly. Only the harms of the hand-over itself refuse it.
	KeepsRunning bool `json:"keeps_running,omitempty"`
	// Facts has the node's facts that the step's condition has read, if the step takes the node out of service.
	Facts Document `json:"facts,omitempty"`
	// Warning is the agent's description of what the action skipped or could not verify.
	Warning string `json:"warning,omitempty"`
	// StartReport lists the settings that the action's restart has changed. If the action has failed with CodeBadStart, it lists only
	// the harms that prevented the restart.
	StartReport *StartReport `json:"start_report,omitempty"`
	// Changed keeps the changes of StartReport after a later attempt of the step has replaced that report.
	Changed []SettingChange `json:"changed,omitempty"`
	// HandOver is set if the action is to move the role of a primary.
	HandOver *HandOver `json:"hand_over,omitempty"`
	// Digest identifies what the agent ran. It is set when the action ends, if the agent reports it.
	Digest Digest `json:"digest,omitzero"`
}

// HandOver is the result of a hand-over. Treat it as immutable.
type HandOver struct {
	To string `json:"to,omitempty"` // the new primary; empty until the action is DONE and the run has seen that node
	// PauseMS is how long the shard took no writes, or 0 if the leader has seen no pause. It is an estimate (see WritePause), and is nil
	// if no node reports on writes.
	PauseMS *int64 `json:"pause_ms,omitempty"`
	// Followers are the nodes that the agents have made follow the new primary. Such agents also measure the pause themselves.
	Followers []string `json:"followers,omitempty"`
}

// actionSpace is the namespace of action IDs.
var actionSpace = uuid.MustParse("5a3c1f0e-7d0b-5f4e-9a51-3f6c0f0b8f11")

// ActionID derives an action's ID, a UUIDv5, from its run, node, stage, kind of pass (main or rollback), step and attempt.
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

// BelongsTo reports whether the action was started in the stage and pass of the given entry.
func (a *Action) BelongsTo(entry *NodeStage) bool {
	return a.Stage == entry.Name && a.Pass == entry.Pass && a.PassNumber == entry.PassNumber
}
