package record

import "time"

// MaintenanceState says whether a run has its cluster in maintenance.
type MaintenanceState string

// The states of maintenance.
const (
	MaintenanceOff       MaintenanceState = "OFF"
	MaintenanceEntering  MaintenanceState = "ENTERING"
	MaintenanceOn        MaintenanceState = "ON"
	MaintenanceAlreadyOn MaintenanceState = "ALREADY_ON" // somebody else switched maintenance on, so the run does not switch it off
	MaintenanceExiting   MaintenanceState = "EXITING"
	MaintenanceUnsure    MaintenanceState = "UNSURE"  // maintenance may be on or off, so the enter or exit steps run again
	MaintenanceLeftOn    MaintenanceState = "LEFT_ON" // the run has given up, and an operator must switch maintenance off
)

// The stage names of actions in PassMaintenance. No stage of a playbook can use these names.
const (
	StageEnter = "maintenance.enter"
	StageExit  = "maintenance.exit"
)

// Maintenance is the state of spec.maintenance in a run. Treat it as immutable: to change it, replace it with a copy.
type Maintenance struct {
	State MaintenanceState `json:"state"`
	Since time.Time        `json:"since"`
	// AlreadyOn is true if maintenance was already on when the run checked, and the run has not switched it since. In that case
	// maintenance stays on in the cluster, even if State is OFF.
	AlreadyOn bool `json:"already_on,omitempty"`
	// Rounds counts the failed rounds of the exit steps. NextTS is when the next round begins, or nil during a round.
	Rounds int        `json:"rounds,omitempty"`
	NextTS *time.Time `json:"next_ts,omitempty"`
	// FailedOn and Failure are the node and the error of the last failed step.
	FailedOn string `json:"failed_on,omitempty"`
	Failure  *Error `json:"failure,omitempty"`
	// Error keeps the run from entering maintenance again until the run is retried. The error's code is CodeMaintenanceFailed or
	// CodeMaintenanceLeftOn.
	Error *Error `json:"error,omitempty"`
	// Lost lists up to 100 nodes that went down during maintenance, at LostTS. The run re-enters maintenance once they are back.
	Lost   []string   `json:"lost,omitempty"`
	LostTS *time.Time `json:"lost_ts,omitempty"`
	// AgentsUntil is set while maintenance stays on although most agents have fallen silent at once. It is their deadline to return.
	AgentsUntil *time.Time `json:"agents_until,omitempty"`
	// Released lists up to 100 nodes that were disabled or forgotten before the exit steps ran on them.
	Released []string `json:"released,omitempty"`
}

// TaskState is a node's progress through the steps that enter or exit maintenance. It is empty if the node has no steps to run.
type TaskState string

// The states of a task.
const (
	TaskChecking TaskState = "CHECKING" // checking whether the `enter` steps are needed
	TaskReady    TaskState = "READY"    // the next step may start once Until has passed
	TaskActing   TaskState = "ACTING"
	TaskAwaiting TaskState = "AWAITING" // waiting for the step's wait_for, with Until as the deadline
	TaskDone     TaskState = "DONE"
	TaskFailed   TaskState = "FAILED"
)

// Open reports whether a node in this state still has steps to do.
func (s TaskState) Open() bool { return s != "" && s != TaskDone && s != TaskFailed }

// NodeMaintenance is the maintenance state of one node in a run. Treat it as immutable: to change it, replace it with a copy.
type NodeMaintenance struct {
	// Entered is set when an action of the `enter` steps is saved for the node, and cleared when the `exit` steps have undone that
	// action.
	Entered bool `json:"entered,omitempty"`
	// On is true if the wait_for condition of the `enter` steps has confirmed that maintenance is on for this node. The run checks
	// the condition again before it takes a node out of service.
	On bool `json:"on,omitempty"`
	// WasDown is true if the node was already down when maintenance began, and has not recovered since.
	WasDown        bool       `json:"was_down,omitempty"`
	Task           TaskState  `json:"task,omitempty"`
	Step           int        `json:"step,omitempty"`
	FailedAttempts int        `json:"failed_attempts,omitempty"`
	Until          *time.Time `json:"until,omitempty"`
}
