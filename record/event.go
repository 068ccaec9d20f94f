package record

import (
	"time"
)

// EventType says what happened.
type EventType string

// The types of event. `make generated` writes the comments into docs/reference/events.md.
const (
	// The run was created. Data: playbook, revision, nodes (the number of nodes), disabled and disabled_total (a sample of the disabled
	// nodes, and their total number), no_probe and no_probe_total (nodes without a probe).
	EventRunCreated EventType = "run.created"
	// The run began.
	EventRunStarted EventType = "run.started"
	// The run started or stopped waiting. If the data is empty, the run continues. If the data has only `state`, the run had
	// already ended, and none of its actions can still be running.
	// Data: for, since, until, message, about (the `data` of the wait), state.
	EventRunWaiting EventType = "run.waiting"
	// The run is going to pause. Data: reason, code and message (if it pauses by itself), together (the stages that must finish first).
	EventRunPausing EventType = "run.pausing"
	// The run has paused.
	EventRunPaused EventType = "run.paused"
	// The run was resumed. Data: reason.
	EventRunResumed EventType = "run.resumed"
	// The run was started with `--override-freeze`, so it ignores freezes.
	// Data: reason, freeze, why and until (the name, reason and end of the current freeze, if there is one).
	EventFreezeOverridden EventType = "run.freeze_overridden"
	// An operator overrode the limit on unavailable nodes. From now on, the run continues no matter how many nodes are down.
	// Data: reason.
	EventLimitOverridden EventType = "run.limit_overridden"
	// An operator overrode safety rules. From now on, the listed rules do not block the run.
	// Data: rules, reason.
	EventOverridden EventType = "run.overridden"
	// The primary store was restored from a backup. The run's record may be missing recent actions and commands.
	EventRunRestored EventType = "run.restored"
	// An operator retried nodes. Data: nodes (the number of nodes), named (the first 100), reason, pass and pass_number (if the run had ended).
	EventRunRetried EventType = "run.retried"
	// The run is being cancelled. Data: reason, together (the stages that must finish first).
	EventRunCancelling EventType = "run.cancelling"
	// The stage named in `stage` failed, and a rollback begins.
	// Data: stages (the stages to roll back), nodes (the number of nodes).
	EventRunRollingBack EventType = "run.rolling_back"
	// All nodes are rolled back. Data: state, rolled_back.
	EventRunRolledBack EventType = "run.rolled_back"
	// Nodes could not be rolled back, or an operator stopped the rollback (`CANCELLED`).
	// Data: state, rolled_back, failed, named (the first three nodes, with their errors), message.
	EventRunRollbackFailed EventType = "run.rollback_failed"
	// A new leader took over the run. Data: term.
	EventRunClaimed EventType = "run.claimed"
	// The run has ended. Data: state, code, message, writes_down (the data of `writes.down`, if a shard takes no writes), announced
	// (true if that downtime was announced).
	EventRunFinished EventType = "run.finished"
	// The run was approved or confirmed. Data: confirmation, reason, code and message (`approval_timeout`, if nobody decided in time).
	EventRunApproved EventType = "run.approved"
	// The run was rejected. Data: reason, code and message (`approval_timeout`, if nobody decided in time).
	EventRunRejected EventType = "run.rejected"

	// The stage was approved or confirmed. Data: confirmation, reason, code and message (`approval_timeout`, if nobody decided in time).
	EventStageApproved EventType = "stage.approved"
	// The stage was rejected. Data: reason, code and message (`approval_timeout`, if nobody decided in time).
	EventStageRejected EventType = "stage.rejected"
	// The stage began. Data: nodes (the number of nodes).
	EventStageStarted EventType = "stage.started"
	// The stage has ended. Data: state.
	EventStageFinished EventType = "stage.finished"

	// A batch was opened. Data: batch, group, size, nodes (the first 100).
	EventBatchStarted EventType = "batch.started"
	// The batch's health check began. Data: batch, group, until (its deadline).
	EventBatchChecking EventType = "batch.checking"
	// The batch's health check had become true, but is now false again. Data: batch, group, message, about (the `data` of the run's `gate` wait).
	EventBatchUnhealthy EventType = "batch.unhealthy"
	// The batch has ended. Every batch that started gets this event.
	// Data: batch, group, state (`DONE`; `FAILED` if one of its nodes or the run failed; `CANCELLED` if the run was cancelled).
	EventBatchFinished EventType = "batch.finished"

	// The node reached a final state. Data: state, code, message.
	EventNodeState EventType = "node.state"
	// Nodes changed their state. If `stage` is set, they entered one of its batches.
	// Data: state, nodes (at most 1,000 names in one event), batch, group.
	EventNodesState EventType = "nodes.state"
	// The node appeared during the run.
	EventNodeAdded EventType = "node.added"
	// The node was removed.
	EventNodeRemoved EventType = "node.removed"
	// A removed node came back.
	EventNodeReturned EventType = "node.returned"
	// An operator set the node's outcome with `run resolve`.
	// Data: state, reason.
	EventNodeResolved EventType = "node.resolved"

	// A campaign started or retried a run in the cluster named in `node`.
	// Data: run, playbook, revision, retried.
	EventChildStarted EventType = "child.started"
	// A campaign's run in the cluster named in `node` is waiting for an operator.
	// Data: run, needs (`pause` or `approval`).
	EventChildWaiting EventType = "child.waiting"

	// The step was skipped, because its `when` condition was false.
	EventStepSkipped EventType = "step.skipped"
	// An attempt failed, and another follows. Data: action, attempt, code, message, next_ts, attempts (the number of the last allowed attempt).
	EventActionRetry EventType = "action.retry"
	// The last attempt failed. Data: action, attempt, code, message.
	EventActionFailed EventType = "action.failed"
	// It is unknown how the action ended. Data: action, attempt, code, message.
	EventActionUnknown EventType = "action.unknown"
	// The agent was asked to stop the action after a timeout or `run cancel --kill`, but does not support stopping actions.
	// Data: action.
	EventActionCannotStop EventType = "action.cannot_stop"
	// An `UNKNOWN` action no longer counts as running. Either the agent reported that the action ended, or the node rebooted or was forgotten.
	// Data: action, state, rebooted, code (such as `lost` or `node_forgotten`; omitted if the action is `DONE`).
	EventActionSettled EventType = "action.settled"

	// The hold was granted, so the holder may take `node` out of service.
	// Data: holder.
	EventHoldGranted EventType = "hold.granted"
	// The hold was released. Data: reason, rebooted.
	EventHoldReleased EventType = "hold.released"
	// A neighbour of `node` has handed its role over, because the run will affect their machine. Data: machine, cluster, neighbour.
	EventNeighbourHandedOver EventType = "neighbour.handed_over"
	// All neighbours of `node` are held, and the step that affects them begins. Data: machine, neighbours.
	EventNeighboursHeld EventType = "neighbours.held"

	// A shard has [taken no writes](../tasks/write-outages.md) for 15 seconds, and this downtime was not announced. The run goes on.
	// Data: shard, since, cause, advice, presumed (true if
	// the primary's machine seems to be lost).
	EventWritesDown EventType = "writes.down"
	// The outage that `writes.down` reported is over.
	// Data: shard, writes (`up`, or `unknown` if no node can tell), pause_ms.
	EventWritesUp EventType = "writes.up"

	// The run is entering maintenance. Data: already_on (if maintenance was on before).
	EventMaintenanceEntering EventType = "maintenance.entering"
	// Maintenance is on. Data: already_on (if somebody else had switched it on).
	EventMaintenanceEntered EventType = "maintenance.entered"
	// The run is leaving maintenance.
	// Data: message, why (`done`; `stopping` with `then`; `waiting` with `for`; `node_down` with `node`; or none).
	EventMaintenanceExiting EventType = "maintenance.exiting"
	// Maintenance is off. Data: was_stuck (after `maintenance.stuck`).
	EventMaintenanceExited EventType = "maintenance.exited"
	// Somebody else has ended maintenance. The run enters maintenance again before its next step.
	EventMaintenanceSwitchedOff EventType = "maintenance.switched_off"
	// A batch of a rollback begins without maintenance. Data: message, why (`failed`; `node_down` or `held`, with `node`).
	EventMaintenanceSkipped EventType = "maintenance.skipped"
	// The node was disabled or forgotten, so the `exit` steps do not run on it. The node may still be in maintenance.
	EventMaintenanceReleased EventType = "maintenance.released"
	// The `exit` steps of maintenance keep failing. The run keeps retrying them.
	// Data: rounds, node, error, message.
	EventMaintenanceStuck EventType = "maintenance.stuck"
	// The run has stopped trying to switch maintenance off.
	// Data: code, message.
	EventMaintenanceLeftOn EventType = "maintenance.left_on"
)

// MaxEventNodes is the maximum number of nodes that one event lists.
const MaxEventNodes = 1000

// EventTypes are all types of event.
var EventTypes = []EventType{
	EventRunCreated, EventRunStarted, EventRunWaiting, EventRunPausing, EventRunPaused, EventRunResumed, EventFreezeOverridden,
	EventLimitOverridden, EventRunRetried, EventRunCancelling, EventRunRollingBack, EventRunRolledBack, EventRunRollbackFailed, EventRunClaimed,
	EventRunFinished, EventRunApproved, EventRunRejected, EventStageApproved, EventStageRejected, EventStageStarted,
	EventStageFinished, EventBatchStarted, EventBatchChecking, EventBatchFinished, EventNodeState, EventNodesState,
	EventNodeAdded, EventNodeRemoved, EventNodeReturned, EventNodeResolved, EventActionFailed, EventActionRetry, EventActionUnknown, EventActionSettled,
	EventStepSkipped, EventActionCannotStop, EventBatchUnhealthy, EventChildStarted, EventChildWaiting,
	EventMaintenanceEntering, EventMaintenanceEntered, EventMaintenanceExiting, EventMaintenanceExited, EventMaintenanceStuck, EventMaintenanceLeftOn,
	EventOverridden, EventRunRestored, EventMaintenanceSwitchedOff, EventMaintenanceReleased, EventHoldGranted, EventHoldReleased,
	EventWritesDown, EventWritesUp, EventMaintenanceSkipped, EventNeighbourHandedOver, EventNeighboursHeld,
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
	Text     string     `json:"text,omitempty"` // a readable one-line summary; added by the API, never stored
	// Explanation explains the error or the wait that the event reports. The API adds it.
	Explanation *Explanation `json:"explanation,omitempty"`
}
