package record

import "time"

// MaintenanceState says whether a run has its cluster in maintenance.
type MaintenanceState string

// The states of maintenance.
const (
	MaintenanceOff       MaintenanceState = "OFF"
	MaintenanceEntering  MaintenanceState = "ENTERING"
	MaintenanceOn        MaintenanceState = "ON"
	MaintenanceAlreadyOn MaintenanceState = "ALREADY_ON" // somebody else began it, so the run does not end it
	MaintenanceExiting   MaintenanceState = "EXITING"
	MaintenanceUnsure    MaintenanceState = "UNSURE"  // it may be on or off, so enter or exit runs again
	MaintenanceLeftOn    MaintenanceState = "LEFT_ON" // the run has given up: an operator has to end it
)

// The stage names of actions in PassMaintenance. No stage of a playbook can have them.
const (
	StageEnter = "maintenance.enter"
	StageExit  = "maintenance.exit"
)

// Maintenance is the state of spec.maintenance in a run. It is replaced, never changed.
type Maintenance struct {
	State MaintenanceState `json:"state"`
	Since time.Time        `json:"since"`
	// AlreadyOn is true if the run found maintenance on, and has not switched it since. With OFF, it has left it as it was.
	AlreadyOn bool `json:"already_on,omitempty"`
	// Rounds counts the failed rounds of exit. NextTS is when the next one begins; nil during a round.
	Rounds int        `json:"rounds,omitempty"`
	NextTS *time.Time `json:"next_ts,omitempty"`
	// FailedOn and Failure are the node and the error of the last failed step.
	FailedOn string `json:"failed_on,omitempty"`
	Failure  *Error `json:"failure,omitempty"`
	// Error is why the run does not enter again before a retry: CodeMaintenanceFailed or CodeMaintenanceLeftOn.
	Error *Error `json:"error,omitempty"`
	// Lost are up to 100 nodes that went down during maintenance, at LostTS. The run enters again once they are back.
	Lost   []string   `json:"lost,omitempty"`
	LostTS *time.Time `json:"lost_ts,omitempty"`
	// Released are up to 100 nodes that were disabled or forgotten before exit had run on them.
	Released []string `json:"released,omitempty"`
}

// TaskState says how far a node is with the steps of enter or exit. It is empty if the node has none to do.
type TaskState string

// The states of a task.
const (
	TaskChecking TaskState = "CHECKING" // whether the steps of enter are needed
	TaskReady    TaskState = "READY"    // its step starts, not before Until
	TaskActing   TaskState = "ACTING"
	TaskAwaiting TaskState = "AWAITING" // the wait_for of its step, until Until
	TaskDone     TaskState = "DONE"
	TaskFailed   TaskState = "FAILED"
)

// Open reports whether a node in this state still has steps to do.
func (s TaskState) Open() bool { return s != "" && s != TaskDone && s != TaskFailed }

// NodeMaintenance is a node's part in the maintenance of a run. It is replaced, never changed.
type NodeMaintenance struct {
	// Entered is true from when an action of enter is saved for the node until exit has undone it.
	Entered bool `json:"entered,omitempty"`
	// On is true if the node's task has seen the wait_for of enter hold. It is asked again before a node is taken out of service.
	On bool `json:"on,omitempty"`
	// WasDown is true while a node stays down that was already down when maintenance began.
	WasDown        bool       `json:"was_down,omitempty"`
	Task           TaskState  `json:"task,omitempty"`
	Step           int        `json:"step,omitempty"`
	FailedAttempts int        `json:"failed_attempts,omitempty"`
	Until          *time.Time `json:"until,omitempty"`
}
