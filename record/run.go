package record

import (
	"slices"
	"strings"
	"time"
)

// Concurrency says whether a run may overlap with other runs in its cluster.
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
	RunRunning        RunState = "RUNNING"         // The run is in progress. If it is waiting for something, `waiting` gives the reason.
	RunPausing        RunState = "PAUSING"         // An operator or the playbook asked for a pause. Running actions finish, and no new action starts.
	RunPaused         RunState = "PAUSED"          // Nothing is in flight. `replictl run resume` continues the run, and `replictl run cancel` ends it.
	RunCancelling     RunState = "CANCELLING"      // The run waits for running actions to finish, unless `--kill` stops them. Then it runs the stages marked `always`.
	RunRollingBack    RunState = "ROLLING_BACK"    // A stage failed, and is being rolled back.
	RunDone           RunState = "DONE"            // Final. Every node has passed all stages that selected it.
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

// The states of a stage. A stage stays PENDING until all earlier stages have ended.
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

// The kinds of pass. Action IDs distinguish only PassMain and PassRollback. All other passes continue the attempt numbers of the
// main pass.
const (
	PassMain      PassKind = "main"
	PassNewcomers PassKind = "newcomers" // nodes that appeared during the run
	PassRetry     PassKind = "retry"
	PassRollback  PassKind = "rollback"
	PassCleanup   PassKind = "cleanup"   // the stages that run regardless of the outcome
	PassRemaining PassKind = "remaining" // nodes that no stage has taken, although they matched a stage at the start or have come to need it
	// PassMaintenance marks the actions of spec.maintenance. It is never the pass of a run or a stage.
	PassMaintenance PassKind = "maintenance"
)

// RunStage is the progress of one stage in one pass. Counts holds the number of the stage's nodes in each state.
type RunStage struct {
	Name       string            `json:"name"`
	Pass       PassKind          `json:"pass"`
	PassNumber int               `json:"pass_number"` // from 1 per kind of pass
	State      StageState        `json:"state"`
	Batch      int               `json:"batch"`   // the number of batches opened so far, across all groups
	Batches    int               `json:"batches"` // the expected total number of batches
	Counts     map[NodeState]int `json:"counts,omitempty"`
	Groups     []StageGroup      `json:"groups,omitempty"`
	Waiting    *Wait             `json:"waiting,omitempty"` // set if the stage cannot open yet, or if its guard blocks the next batches
	Error      *Error            `json:"error,omitempty"`
	StartTS    *time.Time        `json:"start_ts,omitempty"`
	EndTS      *time.Time        `json:"end_ts,omitempty"`

	// Total is the number of nodes that the stage selects in this pass.
	Total int `json:"total"`
	// Pick is how many of the selected nodes the stage must pick in this pass, or 0 if it takes them all.
	Pick int `json:"pick,omitempty"`
	// Progress is not stored. The API computes it with Counted.
	Progress *Progress `json:"progress,omitempty"`
	// AcceptedFailures is how many failures an operator has accepted by resuming a run that paused on failure.
	AcceptedFailures int `json:"accepted_failures,omitempty"`
	// Resolved is how many nodes have failed in the stage, and were then accepted as done by an operator.
	Resolved int `json:"resolved,omitempty"`
	// HeldMS is the total time in milliseconds that the open stage was blocked by a pause, a window, a freeze or its guard. If the
	// stage is blocked now, HeldSince is when that began. HeldMS does not include the current period.
	HeldMS    int64      `json:"held_ms,omitempty"`
	HeldSince *time.Time `json:"held_since,omitempty"`
	// Unseen counts the batches that passed without an observed restart, although the name of an action suggested a restart.
	Unseen int `json:"unseen,omitempty"`
	// DelayMS is the longest observed time, in milliseconds, between an action and its node going down. It counts only nodes that
	// went down after they had passed the stage.
	DelayMS int64 `json:"delay_ms,omitempty"`
	// Approved is true once the approval of the stage was given.
	Approved bool `json:"approved,omitempty"`
}

// RollbackState is the state of a rollback.
type RollbackState string

// The states of a rollback.
const (
	RollbackPending   RollbackState = "PENDING" // the rollback begins once no action is in flight
	RollbackRunning   RollbackState = "RUNNING"
	RollbackDone      RollbackState = "DONE"      // all nodes are ROLLED_BACK
	RollbackFailed    RollbackState = "FAILED"    // a node is ROLLBACK_FAILED
	RollbackCancelled RollbackState = "CANCELLED" // an operator cancelled the run before or during the rollback
)

// RunRollback is the state of a run's rollback. Stage names the stage that failed. Stages lists the stages to roll back, in
// rollback order. RolledBack and Failed count nodes.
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
	GroupChecking GroupState = "CHECKING" // the health check of its batch is in progress
)

// StageGroup is a subset of a stage's nodes with its own batches. A stage that defines no groups has a single group with an empty key.
type StageGroup struct {
	Key   string     `json:"key,omitempty"`
	State GroupState `json:"state"`
	Batch int        `json:"batch"`          // the number of the open or most recent batch, from 1
	Size  int        `json:"size,omitempty"` // the number of nodes in the open batch
	// LadderFrom is the number of batches before the last retry in this stage. A retry starts again with the first batch size in the
	// stage's list.
	LadderFrom int `json:"ladder_from,omitempty"`
	// Acted counts the batches that ran an action and passed their health check. If `health.settle` is a list, this count is the
	// index into it.
	Acted int `json:"acted,omitempty"`
	// Waiting says what the group waits for: a health check, the pause between batches, facts, a node, or a blocked step.
	Waiting *Wait `json:"waiting,omitempty"`
}

// Run is one execution of a playbook over the nodes of a cluster.
type Run struct {
	ID             string       `json:"id"`
	Cluster        string       `json:"cluster"`
	Playbook       PlaybookCopy `json:"playbook"`
	Params         Document     `json:"params"`
	Where          string       `json:"where,omitempty"`           // limits the run to the nodes that matched this expression at the start
	Nodes          []string     `json:"nodes,omitempty"`           // limits the run to these nodes
	OverrideFreeze bool         `json:"override_freeze,omitempty"` // freezes do not block the run
	OverrideLimit  bool         `json:"override_limit,omitempty"`  // the default limit, missing copies and the cluster's rules do not block the run
	Override       []Rule       `json:"override,omitempty"`        // these rules do not block the run
	State          RunState     `json:"state"`
	Reason         string       `json:"reason,omitempty"`
	Error          *Error       `json:"error,omitempty"`
	RequestedBy    string       `json:"requested_by,omitempty"`
	// AlsoRequestedBy lists everyone else who counts as a requester, because they retried the run or applied or resumed its
	// schedule. No requester may approve the run.
	AlsoRequestedBy []string          `json:"also_requested_by,omitempty"`
	IdempotencyKey  string            `json:"idempotency_key,omitempty"`
	Term            int64             `json:"term"`
	Stages          []RunStage        `json:"stages"`
	Counts          map[NodeState]int `json:"counts"`
	Waiting         *Wait             `json:"waiting,omitempty"`
	CreatedTS       time.Time         `json:"created_ts"`
	QueuedTS        *time.Time        `json:"queued_ts,omitempty"` // assigned by the leader; orders the runs in the cluster's queue
	StartTS         *time.Time        `json:"start_ts,omitempty"`
	UpdateTS        time.Time         `json:"update_ts"`
	// EndTS is when the run reached its final state. FinishTS is set once the run has ended and none of its actions can still be
	// running. The retention period starts at FinishTS.
	EndTS    *time.Time `json:"end_ts,omitempty"`
	FinishTS *time.Time `json:"finish_ts,omitempty"`

	// Activity, Progress and NeedsPerson are not stored. The API computes them with Doing(), Counted() and AwaitsPerson().
	Activity    Activity  `json:"activity,omitempty"`
	Progress    *Progress `json:"progress,omitempty"`
	NeedsPerson bool      `json:"needs_person,omitempty"`

	// Warnings are for the operator who started the run. They are collected when the run is created, except for CodeRanDifferently,
	// CodeActionWarns, CodeNodeMoved and CodeRulesChanged, which can be added later. The API builds their messages.
	Warnings []Error `json:"warnings,omitempty"`
	// Forecast is the prediction from when the run was created. It is set if the playbook restarts any node with a driver.
	Forecast *Forecast `json:"forecast,omitempty"`
	// FinalCheck is set while the playbook's final_check waits for nodes. Conclusion is set once such a run is DONE.
	FinalCheck *Wait       `json:"final_check,omitempty"`
	Conclusion *Conclusion `json:"conclusion,omitempty"`
	// Writes is nil if none of the run's nodes has a driver for its datastore. The state of writes is then unknown.
	Writes *RunWrites `json:"writes,omitempty"`
	// Accepted lists the unpredicted changes that a person has accepted by resuming the run.
	Accepted []UnpredictedChange `json:"accepted,omitempty"`
	// Retries counts how often a person has retried the run.
	Retries int `json:"retries,omitempty"`
	// Successors lists the runs of other revisions that have taken over unfinished nodes.
	Successors []Successor `json:"successors,omitempty"`
	// HasPrimaries is true once the run has seen a primary in its cluster. From then on, a shard without a primary counts as having
	// lost its primary.
	HasPrimaries bool `json:"has_primaries,omitempty"`
	// RestoredTS is when the run last learned that the store has been restored from a backup.
	RestoredTS *time.Time `json:"restored_ts,omitempty"`

	// AlsoIn lists the other clusters in which the run may hold the neighbours of its nodes. Whoever started it had the right to.
	AlsoIn []string `json:"also_in,omitempty"`

	// Hold is set if the run carries out a hold.
	Hold *Hold `json:"hold,omitempty"`

	// Campaign is set if the run executes a campaign. Parent is set if a campaign started the run.
	Campaign *Campaign `json:"campaign,omitempty"`
	Parent   *Parent   `json:"parent,omitempty"`
	// Kept is true while FinishTS must not be set yet. In a child run, it stays true until the campaign ends. In a campaign, it
	// stays true until the campaign has released its child runs.
	Kept bool `json:"kept,omitempty"`

	// Concurrency is copied from the playbook, so that the queue does not have to load the playbook.
	Concurrency Concurrency `json:"concurrency,omitempty"`
	// Pass, PassNumber and StageIndex say where the run is: in which pass, at which of its stages.
	Pass       PassKind `json:"pass,omitempty"`
	PassNumber int      `json:"pass_number,omitempty"`
	StageIndex int      `json:"stage_index"`
	// PutBack lists the retried nodes whose final states still have to be reset.
	PutBack []string `json:"put_back,omitempty"`
	// Outcome is the state in which the run will end once nothing is in flight. It is FAILED or CANCELLED, or possibly DONE during
	// a cleanup.
	Outcome RunState `json:"outcome,omitempty"`
	// TimeoutSince is when the clock for the playbook's timeout last started. TimeoutSpentMS is the time used before that, in milliseconds.
	TimeoutSince   *time.Time `json:"timeout_since,omitempty"`
	TimeoutSpentMS int64      `json:"timeout_spent_ms,omitempty"`
	// AfterTogether is true while a PAUSING or CANCELLING run keeps working. Such a run first finishes the stages listed in
	// "together", or a batch that is open during maintenance.
	AfterTogether bool `json:"after_together,omitempty"`
	// Rollback is the run's most recent rollback, or nil. It is set as soon as a rollback is due.
	Rollback *RunRollback `json:"rollback,omitempty"`
	// Maintenance is the state of spec.maintenance; nil until the run first enters it.
	Maintenance *Maintenance `json:"maintenance,omitempty"`
	// ApprovalUntil is the deadline for approving the run.
	ApprovalUntil *time.Time `json:"approval_until,omitempty"`
	// LastCommand is the last command for the run as a whole.
	LastCommand *LastCommand `json:"last_command,omitempty"`
	// Kill tells a cancelled run to stop the actions in flight instead of waiting for them.
	Kill bool `json:"kill,omitempty"`
	// Unsettled counts actions of this run that may still be running although the run does not wait for them.
	Unsettled int `json:"unsettled,omitempty"`
	// Seq is the number of the last event.
	Seq int64 `json:"seq"`
	// Rev increases by one with every commit, and whenever a leader claims the run. CommitID identifies the last commit.
	Rev      int64  `json:"rev"`
	CommitID string `json:"commit_id,omitempty"`
	// Stamped is true once finish_ts has been written to every record of the finished run.
	Stamped bool `json:"stamped,omitempty"`
}

// Open reports whether the leader still has work to do for the run. That is the case until all its records have their finish_ts.
func (r *Run) Open() bool { return r.FinishTS == nil || !r.Stamped }

// AskedFor reports whether actor is one of the run's requesters, who may not approve it.
func (r *Run) AskedFor(actor string) bool {
	same := func(name string) bool { return strings.EqualFold(name, actor) } // one person can have two spellings of an address
	return same(r.RequestedBy) || slices.ContainsFunc(r.AlsoRequestedBy, same)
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

// AboutTargets reports whether the error came from evaluating a stage's targets or groups for a node. The receiver may be nil.
func (e *Error) AboutTargets() bool {
	return e != nil && (e.Data["what"] == "targets" || e.Data["what"] == "groups")
}

// AfterOutcome reports whether a pass of this kind begins only once the run has its outcome.
func (k PassKind) AfterOutcome() bool { return k == PassRollback || k == PassCleanup }

// Running reports whether the run is RUNNING and has no outcome yet.
func (r *Run) Running() bool { return r.State == RunRunning && r.Outcome == "" }
