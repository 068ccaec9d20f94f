package record

import (
	"time"
)

// EventType says what happened.
type EventType string

// The types of event.
const (
	EventRunCreated EventType = "run.created"
	EventRunStarted EventType = "run.started"
	EventRunWaiting EventType = "run.waiting" // data: the fields of a Wait; empty when the run continues
	EventRunPausing EventType = "run.pausing"
	EventRunPaused  EventType = "run.paused"
	EventRunResumed EventType = "run.resumed"
	// EventFreezeOverridden: the start overrides freezes; data.freeze, data.why and data.until of the one that holds, data.reason
	EventFreezeOverridden  EventType = "run.freeze_overridden"
	EventLimitOverridden   EventType = "run.limit_overridden" // the run goes on however many nodes are down; data.reason
	EventRunRetried        EventType = "run.retried"          // data.nodes (how many), data.named (at most 100)
	EventRunCancelling     EventType = "run.cancelling"
	EventRunRollingBack    EventType = "run.rolling_back"    // data.stage, data.stages, data.nodes
	EventRunRolledBack     EventType = "run.rolled_back"     // data.rolled_back
	EventRunRollbackFailed EventType = "run.rollback_failed" // data.rolled_back, data.failed, data.named
	EventRunClaimed        EventType = "run.claimed"         // a new leader has taken the run over; data.term
	EventRunFinished       EventType = "run.finished"        // data.state
	EventRunApproved       EventType = "run.approved"
	EventRunRejected       EventType = "run.rejected"
	EventStageApproved     EventType = "stage.approved"
	EventStageRejected     EventType = "stage.rejected"
	EventStageStarted      EventType = "stage.started"
	EventStageFinished     EventType = "stage.finished" // data.state
	EventBatchStarted      EventType = "batch.started"  // data.batch, data.nodes (at most 100), data.size
	EventBatchChecking     EventType = "batch.checking" // its health gate opened
	EventBatchFinished     EventType = "batch.finished" // data.state: DONE, FAILED (a node of it, or the run) or CANCELLED; every batch has one
	EventNodeState         EventType = "node.state"     // data.state, data.reason
	// EventNodesState: data.nodes (at most MaxEventNodes) are in data.state, and have entered data.batch of data.group, if there is one.
	// It and node.state tell every change of the state of a node, the last one for a node being right.
	EventNodesState    EventType = "nodes.state"
	EventNodeAdded     EventType = "node.added"
	EventNodeRemoved   EventType = "node.removed"
	EventNodeReturned  EventType = "node.returned"
	EventNodeResolved  EventType = "node.resolved"
	EventActionFailed  EventType = "action.failed" // data.action, data.attempt, data.code, data.message
	EventActionRetry   EventType = "action.retry"  // data.attempt, data.next_ts
	EventActionUnknown EventType = "action.unknown"
	EventActionSettled EventType = "action.settled" // an UNKNOWN action is known to have ended
	EventStepSkipped   EventType = "step.skipped"   // its when was false

	EventActionCannotStop EventType = "action.cannot_stop" // its agent was told to stop it, and cannot
	EventBatchUnhealthy   EventType = "batch.unhealthy"    // its health check held, and is false again; data.about as in the wait for the gate

	EventMaintenanceEntering EventType = "maintenance.entering"
	EventMaintenanceEntered  EventType = "maintenance.entered" // data.already_on
	EventMaintenanceExiting  EventType = "maintenance.exiting" // data.why: done, stopping (data.then), waiting (data.for), node_down (data.node), or none
	EventMaintenanceExited   EventType = "maintenance.exited"  // data.was_stuck
	EventMaintenanceStuck    EventType = "maintenance.stuck"   // exit keeps failing; data.node, data.error
	EventMaintenanceLeftOn   EventType = "maintenance.left_on" // the run has given up; data.code, data.about
)

// MaxEventNodes bounds how many nodes one event is about.
const MaxEventNodes = 1000

// EventTypes are all types of event.
var EventTypes = []EventType{
	EventRunCreated, EventRunStarted, EventRunWaiting, EventRunPausing, EventRunPaused, EventRunResumed, EventFreezeOverridden,
	EventLimitOverridden, EventRunRetried, EventRunCancelling, EventRunRollingBack, EventRunRolledBack, EventRunRollbackFailed, EventRunClaimed,
	EventRunFinished, EventRunApproved, EventRunRejected, EventStageApproved, EventStageRejected, EventStageStarted,
	EventStageFinished, EventBatchStarted, EventBatchChecking, EventBatchFinished, EventNodeState, EventNodesState,
	EventNodeAdded, EventNodeRemoved, EventNodeReturned, EventNodeResolved, EventActionFailed, EventActionRetry, EventActionUnknown, EventActionSettled,
	EventStepSkipped, EventActionCannotStop, EventBatchUnhealthy,
	EventMaintenanceEntering, EventMaintenanceEntered, EventMaintenanceExiting, EventMaintenanceExited, EventMaintenanceStuck, EventMaintenanceLeftOn,
}

// Event is one thing that happened in a run. Seq counts from 1 without gaps.
type Event struct {
	RunID    string     `json:"run_id"`
	Seq      int64      `json:"seq"`
	TS       time.Time  `json:"ts"`
	Type     EventType  `json:"type"`
	Node     string     `json:"node,omitempty"`
	Stage    string     `json:"stage,omitempty"`
	Step     string     `json:"step,omitempty"`
	Data     Document   `json:"data,omitempty"`
	Actor    string     `json:"actor,omitempty"`
	FinishTS *time.Time `json:"finish_ts,omitempty"`
}
