package record

import (
	"slices"
	"time"
)

// Concurrency says which other runs of a cluster may run beside one.
type Concurrency string

// The kinds of concurrency.
const (
	Exclusive Concurrency = "exclusive"
	Shared    Concurrency = "shared"
)

// RunState is the state of a run.
type RunState string

// The states of a run. RunDone, RunFailed and RunCancelled are final.
const (
	RunPendingApprove RunState = "PENDING_APPROVE" // The run needs an approval. It has no place in the queue yet.
	RunPending        RunState = "PENDING"         // The run is queued behind another run of its cluster.
	RunRunning        RunState = "RUNNING"         // The run works or waits. `waiting` says for what.
	RunPausing        RunState = "PAUSING"         // An operator or the playbook asked for a pause. No new action starts, and those in flight end.
	RunPaused         RunState = "PAUSED"          // Nothing is in flight. `replictl run resume` continues the run, and `replictl run cancel` ends it.
	RunCancelling     RunState = "CANCELLING"      // Actions in flight end, or `--kill` stops them. Then the stages with `always` run.
	RunRollingBack    RunState = "ROLLING_BACK"    // A stage failed, and is being rolled back.
	RunDone           RunState = "DONE"            // Final. Every node has passed its stages, or no stage was for it.
	RunFailed         RunState = "FAILED"          // Final. A node is `FAILED` or `UNKNOWN`, or the run could not continue: see `error`.
	RunCancelled      RunState = "CANCELLED"       // Final. An operator cancelled the run, or it was not approved.
)

// RunStates are all states of a run.
var RunStates = []RunState{RunPendingApprove, RunPending, RunRunning, RunPausing, RunPaused, RunCancelling, RunRollingBack,
	RunDone, RunFailed, RunCancelled}

// Final reports whether a run in this state has ended.
func (s RunState) Final() bool { return s == RunDone || s == RunFailed || s == RunCancelled }

// StageState is the state of a stage of a run.
type StageState string

// The states of a stage. It is PENDING until the stages before it ended, and NOT_REACHED when the run ended before it began.
const (
	StagePending    StageState = "PENDING"     // The stage has not begun.
	StageRunning    StageState = "RUNNING"     // The stage has begun.
	StageDone       StageState = "DONE"        // The stage has succeeded.
	StageFailed     StageState = "FAILED"      // The stage has failed.
	StageNotReached StageState = "NOT_REACHED" // The run ended before the stage began.
	StageCancelled  StageState = "CANCELLED"   // The run was cancelled during the stage.
)

// PassKind says why a set of nodes goes through stages.
type PassKind string

// The kinds of pass. Action IDs know only main and rollback: the attempts of the other passes continue those of main.
const (
	PassMain      PassKind = "main"
	PassNewcomers PassKind = "newcomers" // nodes that appeared during the run
	PassRetry     PassKind = "retry"
	PassRollback  PassKind = "rollback"
	PassCleanup   PassKind = "cleanup"   // the stages that run whatever happened
	PassRemaining PassKind = "remaining" // nodes that a stage was for when the run began, and that none has taken
	// PassMaintenance is the pass of the actions of spec.maintenance. No run or stage is ever in it.
	PassMaintenance PassKind = "maintenance"
)

// RunStage is the progress of one stage in one pass. Counts is by node state, of the nodes that the stage is for.
type RunStage struct {
	Name       string            `json:"name"`
	Pass       PassKind          `json:"pass"`
	PassNumber int               `json:"pass_number"` // from 1 per kind of pass
	State      StageState        `json:"state"`
	Batch      int               `json:"batch"`   // how many batches have been opened, of all groups
	Batches    int               `json:"batches"` // how many there will be as far as is known
	Counts     map[NodeState]int `json:"counts,omitempty"`
	Groups     []StageGroup      `json:"groups,omitempty"`
	Waiting    *Wait             `json:"waiting,omitempty"` // of a stage that cannot be opened yet, or whose guard keeps its next batches
	Error      *Error            `json:"error,omitempty"`
	StartTS    *time.Time        `json:"start_ts,omitempty"`
	EndTS      *time.Time        `json:"end_ts,omitempty"`

	// Total is how many nodes the stage is for in this pass.
	Total int `json:"total"`
	// Pick is how many of them it has to pick in this pass; 0 if it takes all.
	Pick int `json:"pick,omitempty"`
	// Progress is empty in the store: the API fills it in by Counted.
	Progress *Progress `json:"progress,omitempty"`
	// AcceptedFailures is how many failures an operator has accepted by resuming a run that paused on failure.
	AcceptedFailures int `json:"accepted_failures,omitempty"`
	// Resolved is how many nodes have failed in the stage, and were then accepted as done by an operator.
	Resolved int `json:"resolved,omitempty"`
	// HeldMS is for how many milliseconds the open stage has stood still, for a pause, the calendar or its guard. HeldSince is since when it
	// does so now; HeldMS does not have that time yet.
	HeldMS    int64      `json:"held_ms,omitempty"`
	HeldSince *time.Time `json:"held_since,omitempty"`
	// Unseen is how many batches have passed without the restart after which an action of the stage is named.
	Unseen int `json:"unseen,omitempty"`
	// DelayMS is how many milliseconds after its action a node went down that had passed the stage.
	DelayMS int64 `json:"delay_ms,omitempty"`
	// Approved is true once the approval of the stage was given.
	Approved bool `json:"approved,omitempty"`
}

// RollbackState is the state of a rollback.
type RollbackState string

// The states of a rollback.
const (
	RollbackPending   RollbackState = "PENDING" // it begins once nothing is in flight
	RollbackRunning   RollbackState = "RUNNING"
	RollbackDone      RollbackState = "DONE"      // all nodes are ROLLED_BACK
	RollbackFailed    RollbackState = "FAILED"    // a node is ROLLBACK_FAILED
	RollbackCancelled RollbackState = "CANCELLED" // an operator has cancelled the run before or during it
)

// RunRollback is the rollback of a run. Stage is the one that failed, Stages are those that are rolled back, in that order. RolledBack and
// Failed count nodes.
type RunRollback struct {
	State      RollbackState `json:"state"`
	Number     int           `json:"number"` // from 1
	Stage      string        `json:"stage"`
	Stages     []string      `json:"stages"`
	RolledBack int           `json:"rolled_back"`
	Failed     int           `json:"failed"`
}

// GroupState is the state of a group of a stage.
type GroupState string

// The states of a group.
const (
	GroupIdle     GroupState = "IDLE"     // between its batches
	GroupOpen     GroupState = "OPEN"     // the nodes of its batch go through the steps
	GroupChecking GroupState = "CHECKING" // the health gate of its batch is open
)

// StageGroup is a set of nodes of a stage that has batches of its own. A stage without groups has one, whose key is empty.
type StageGroup struct {
	Key   string     `json:"key,omitempty"`
	State GroupState `json:"state"`
	Batch int        `json:"batch"`          // the open batch, or the last one; from 1
	Size  int        `json:"size,omitempty"` // of the open batch
	// LadderFrom is how many batches came before the last retry in this stage: the sizes of its batches begin again after them.
	LadderFrom int `json:"ladder_from,omitempty"`
	// Acted is how many batches have passed their health check after an action. It chooses the entry of a list in settle.
	Acted int `json:"acted,omitempty"`
	// Waiting is what keeps the group: the health gate of its batch, the pause between batches, facts, a node, or what holds a step.
	Waiting *Wait `json:"waiting,omitempty"`
}

// Run is one execution of a playbook over the nodes of a cluster.
type Run struct {
	ID             string       `json:"id"`
	Cluster        string       `json:"cluster"`
	Playbook       PlaybookCopy `json:"playbook"`
	Params         Document     `json:"params"`
	Where          string       `json:"where,omitempty"`           // the run is for the nodes for which it was true at the start
	Nodes          []string     `json:"nodes,omitempty"`           // the run is for these nodes only
	OverrideFreeze bool         `json:"override_freeze,omitempty"` // freezes do not keep the run
	OverrideLimit  bool         `json:"override_limit,omitempty"`  // the default limit, missing copies and the rules of the cluster do not hold the run
	Override       []Rule       `json:"override,omitempty"`        // these rules do not hold the run
	State          RunState     `json:"state"`
	Reason         string       `json:"reason,omitempty"`
	Error          *Error       `json:"error,omitempty"`
	RequestedBy    string       `json:"requested_by,omitempty"`
	// AlsoRequestedBy are the others who have asked for what the run does: who applied and resumed the schedule that has started it, and
	// who has retried it. Neither they nor RequestedBy approve it.
	AlsoRequestedBy []string          `json:"also_requested_by,omitempty"`
	IdempotencyKey  string            `json:"idempotency_key,omitempty"`
	Term            int64             `json:"term"`
	Stages          []RunStage        `json:"stages"`
	Counts          map[NodeState]int `json:"counts"`
	Waiting         *Wait             `json:"waiting,omitempty"`
	CreatedTS       time.Time         `json:"created_ts"`
	QueuedTS        *time.Time        `json:"queued_ts,omitempty"` // its place in the queue of the cluster, by the leader's sequence
	StartTS         *time.Time        `json:"start_ts,omitempty"`
	UpdateTS        time.Time         `json:"update_ts"`
	// EndTS is when the run reached its final state; FinishTS is when, after that, nothing of it was unsettled any more. What is
	// expired is counted from FinishTS.
	EndTS    *time.Time `json:"end_ts,omitempty"`
	FinishTS *time.Time `json:"finish_ts,omitempty"`

	// Activity, Progress and NeedsPerson are empty in the store: the API fills them in by Doing, Counted and AwaitsPerson.
	Activity    Activity  `json:"activity,omitempty"`
	Progress    *Progress `json:"progress,omitempty"`
	NeedsPerson bool      `json:"needs_person,omitempty"`

	// Warnings are what may surprise whoever has started the run, as of its creation; only CodeRanDifferently and CodeActionWarns come later. The API makes their messages.
	Warnings []Error `json:"warnings,omitempty"`
	// HasPrimaries is true once the run has seen a primary in its cluster. A shard without one is then taken to have lost it.
	HasPrimaries bool `json:"has_primaries,omitempty"`
	// RestoredTS is when the run last learned that the store has been restored from a backup.
	RestoredTS *time.Time `json:"restored_ts,omitempty"`

	// Hold is set in the run of a hold.
	Hold *Hold `json:"hold,omitempty"`

	// Campaign is set in the run of a campaign, and Parent in the runs that it starts.
	Campaign *Campaign `json:"campaign,omitempty"`
	Parent   *Parent   `json:"parent,omitempty"`
	// Kept withholds FinishTS. A child is kept until its campaign has ended, and a campaign until it has let its children go.
	Kept bool `json:"kept,omitempty"`

	// Concurrency is the playbook's, beside the run's head so that the queue needs no playbook.
	Concurrency Concurrency `json:"concurrency,omitempty"`
	// Pass, PassNumber and StageIndex say where the run is: in which pass, at which of its stages.
	Pass       PassKind `json:"pass,omitempty"`
	PassNumber int      `json:"pass_number,omitempty"`
	StageIndex int      `json:"stage_index"`
	// PutBack are the nodes of a retry that are still to be taken out of their final states.
	PutBack []string `json:"put_back,omitempty"`
	// Outcome is how the run will end once nothing is in flight: FAILED or CANCELLED; during a cleanup also DONE.
	Outcome RunState `json:"outcome,omitempty"`
	// TimeoutSince is since when time counts against the timeout of the playbook, TimeoutSpentMS how many milliseconds did before.
	TimeoutSince   *time.Time `json:"timeout_since,omitempty"`
	TimeoutSpentMS int64      `json:"timeout_spent_ms,omitempty"`
	// AfterTogether is true while a run that is PAUSING or CANCELLING continues until the last of the stages that run together has ended,
	// or until a batch has ended that is open in maintenance.
	AfterTogether bool `json:"after_together,omitempty"`
	// Rollback is the last rollback of the run, from when it is due; nil when there was none.
	Rollback *RunRollback `json:"rollback,omitempty"`
	// Maintenance is the state of spec.maintenance; nil until the run first enters it.
	Maintenance *Maintenance `json:"maintenance,omitempty"`
	// ApprovalUntil is when the time for the approval of the run ends.
	ApprovalUntil *time.Time `json:"approval_until,omitempty"`
	// LastCommand is the last command for the run as a whole.
	LastCommand *LastCommand `json:"last_command,omitempty"`
	// Kill tells a cancelled run to stop the actions in flight instead of waiting for them.
	Kill bool `json:"kill,omitempty"`
	// Unsettled counts actions of this run that may still be running although the run does not wait for them.
	Unsettled int `json:"unsettled,omitempty"`
	// Seq is the number of the last event.
	Seq int64 `json:"seq"`
	// Rev grows by one with every commit; CommitID names the last one. Claims move Rev too.
	Rev      int64  `json:"rev"`
	CommitID string `json:"commit_id,omitempty"`
	// Stamped is true once every record of a finished run has its finish_ts.
	Stamped bool `json:"stamped,omitempty"`
}

// Open reports whether the leader still has work with the run: it is not finished, or its records are not all stamped.
func (r *Run) Open() bool { return r.FinishTS == nil || !r.Stamped }

// AskedFor reports whether somebody has asked for what the run does, and so may not approve it.
func (r *Run) AskedFor(actor string) bool {
	return actor == r.RequestedBy || slices.Contains(r.AlsoRequestedBy, actor)
}

// OpenStage returns the stage that has chosen its targets and not ended, or nil.
func (r *Run) OpenStage() *RunStage {
	for i := range slices.Backward(r.Stages) {
		if r.Stages[i].State == StageRunning {
			return &r.Stages[i]
		}
	}
	return nil
}

// Touched reports whether a batch has opened since the run last entered the queue of its cluster.
func (r *Run) Touched() bool {
	return slices.ContainsFunc(r.Stages, func(st RunStage) bool {
		return st.Batch > 0 && (r.Pass != PassRetry || st.Pass == PassRetry && st.PassNumber == r.PassNumber)
	})
}

// AboutTargets reports whether an error, which may be nil, means that nobody knows if a stage is for a node.
func (e *Error) AboutTargets() bool {
	return e != nil && (e.Data["what"] == "targets" || e.Data["what"] == "groups")
}

// AfterOutcome reports whether a pass of this kind begins only once the run has its outcome.
func (k PassKind) AfterOutcome() bool { return k == PassRollback || k == PassCleanup }

// Running reports whether the run is RUNNING and has no outcome yet.
func (r *Run) Running() bool { return r.State == RunRunning && r.Outcome == "" }
