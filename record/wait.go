package record

import "time"

// WaitReason says what kind of thing something waits for. It is stable.
type WaitReason string

// What a run, a stage, a group or a node can wait for. make generated writes the comments into docs/reference/states.md. Each has the form
// "Meaning. Cure: what an operator does. Data: key, key.", and its commands are those of replictl.
const (
	// No window of the playbook or the cluster is open.
	// Cure: Wait until `until`, or cancel the run. If that time surprises you, check the window's time zone. `run resume --override window`
	// lifts the cluster's windows.
	WaitWindow WaitReason = "window"
	// The run is paused, or waits between two batches.
	// Cure: `run events` says why it paused. Repair failed nodes and use `run retry`, or else `run resume` or `run cancel`.
	// Data: named (nodes with `always_left`), nodes (how many).
	WaitPause WaitReason = "pause"
	// An expression needs a fact that is absent.
	// Cure: `node get` shows what the node reports. Repair probe or datastore within 2 minutes or the grace.
	WaitFacts WaitReason = "facts"
	// An agent does not answer. It has an action in flight, or its node is next.
	// Cure: Start the agent within the grace, or within `lost_after` if it has an action.
	WaitAgent WaitReason = "agent"
	// A batch has not passed its health check.
	// Cure: Repair the nodes within `health.timeout`. If the check is true, the run only waits for `settle`.
	WaitGate WaitReason = "gate"
	// The primary store does not answer.
	// Cure: Repair it. The run continues by itself.
	WaitStore WaitReason = "store"
	// Another run of the cluster has to end first.
	// Cure: Help that run to end, or cancel one of the two.
	// Data: run, needs (`pause` or `approval`, if that run waits for a person), unbroken (it is in maintenance or `together`).
	WaitQueue WaitReason = "queue"
	// The run, or `stage` if it is set, needs an approval.
	// Cure: Have somebody who did not request it use `run approve` or `run reject`. With `confirmation`, use `run confirm`.
	// Data: on_timeout (what follows at `until`), confirmation.
	WaitApproval WaitReason = "approval"
	// The guard of the stage or the cluster is not true.
	// Cure: Repair the nodes within the guard's `timeout`. If the guard is wrong, cancel the run and correct it. `run resume --override
	// guard` lifts the cluster's guard.
	// Data: on_timeout, step and next (if it blocks a step of that node).
	WaitGuard WaitReason = "guard"
	// A freeze blocks the run or its next batch.
	// Cure: Wait, or use `freeze delete`. For urgent work, start a new run with `--override-freeze`; cancel this one first if it has begun.
	// Data: freeze, why (its reason).
	WaitFreeze WaitReason = "freeze"
	// A node is gone or locked, or the cluster cannot spare it.
	// Cure: Start the agent of a node that is gone. A lock ends with the other run's batch. Otherwise [repair a node, or override the
	// rule](runs.md#when-these-rules-block-a-run).
	// Data: code (with [its data](codes.md#why-a-run-waits-for-a-node); also `data_loss`, `shared_machine` or `unsupported`), step (if one
	// is blocked).
	WaitNode WaitReason = "node"
	// An action has ended, and its step's `wait_for` has not happened yet.
	// Cure: Start or repair the datastore or machine within the step's `timeout`.
	// Data: step, wait_for, error (why not), in_doubt (the action was cut off).
	WaitEffect WaitReason = "effect"
	// A step sleeps.
	// Cure: Wait, or cancel the run.
	// Data: step, sleep.
	WaitSleep WaitReason = "sleep"
	// `node` passed `stage`, and is no longer `HEALTHY` or has started again. In a campaign, `node` is a cluster that has got worse.
	// Cure: Repair it by `until`. In a campaign, `run pause` stops the clock, and `run resolve` accepts the cluster. Cancel the campaign if
	// its change is the cause.
	// Data: nodes (how many), restarted, campaign (then also the following), clusters (how many), node, status, status_reason.
	WaitHealth WaitReason = "health"
	// An action is running on `node`, and its agent says that it waits for something there, such as dpkg's lock.
	// Cure: Let the process that it names end. The action goes on by itself.
	// Data: step, why, nodes (how many).
	WaitStep WaitReason = "step"
	// The next attempt of a step is not due yet.
	// Cure: Wait. `run logs` shows the last failure.
	// Data: attempt (the failed one, with its error), attempts (the last possible one).
	WaitRetry WaitReason = "retry"
	// An action of an earlier attempt or run may still be running on `node`.
	// Cure: Look on the node. Let the command finish, or use `run resolve`.
	// Data: actions (how many, if the run has ended).
	WaitUnsettled WaitReason = "unsettled"
	// Stages that run together have to end before the run pauses or is cancelled. `stage` is the last.
	// Cure: Wait. `run resume` withdraws a pause, and `run cancel --kill` ends the run at once.
	// Data: together (all of them), then (the next state).
	WaitTogether WaitReason = "together"
	// Actions in flight have to end before the run pauses, is cancelled or fails.
	// Cure: Wait, or stop them with `run cancel --kill`.
	// Data: named (some of them), nodes (how many), then.
	WaitAction WaitReason = "action"
	// `enter` or `exit` is under way. If the state is `OFF`, `node` went down during maintenance.
	// Cure: `run logs` shows why a step fails: repair that, or end maintenance by hand. Repair or disable a node that is down.
	// Data: maintenance (the state), wait_for (not true yet), rounds (that failed), node and error (of the last failure).
	WaitMaintenance WaitReason = "maintenance"
	// No remaining cluster of a campaign can begin now. `node` can begin first.
	// Cure: Wait. `plan` shows what blocks each.
	// Data: clusters (how many), for (`queue`, `window` or `freeze`), about (the data of that wait).
	WaitCluster WaitReason = "cluster"
	// A campaign waits for children that need a person, or that have to end first. `node` is the cluster of one.
	// Cure: `run get` lists them first. Approve or resume them, or repair their clusters and retry the campaign.
	// Data: run, needs (`pause` or `approval`), clusters (how many), max_failures (if they use it up), then.
	WaitChild WaitReason = "child"
	// The `wait_after` of a campaign's stage has not passed. `stage` is the next one.
	// Cure: Wait.
	// Data: after, wait_after.
	WaitAfter WaitReason = "wait_after"
	// A hold is granted, or its node is not back. Without `until`, it is overdue.
	// Cure: Wait for the holder. If that is gone, look at the node and use `node release`.
	// Data: hold (also in the waits of other runs).
	WaitHold WaitReason = "hold"
	// This leader cannot continue the run.
	// Cure: For `unknown_feature`, upgrade all replicas. For `not_storable`, remove the cause that the log names, and restart the leader.
	// Data: code.
	WaitLeader WaitReason = "leader"
)

// Wait is what something waits for. It is never changed, only replaced. Message is empty in the store: the API makes it from
// the other fields.
type Wait struct {
	For     WaitReason `json:"for"`
	Since   time.Time  `json:"since"`
	Until   *time.Time `json:"until,omitempty"` // when the waiting ends, whatever happens
	Stage   string     `json:"stage,omitempty"`
	Node    string     `json:"node,omitempty"`
	Data    Document   `json:"data,omitempty"`
	Message string     `json:"message,omitempty"`
	// Brief is Message without its command lines, if it has any.
	Brief string `json:"brief,omitempty"`
}

// IsConfirmation reports whether a wait, which may be nil, is for a confirmation.
func (w *Wait) IsConfirmation() bool {
	return w != nil && w.For == WaitApproval && w.Data["confirmation"] == true
}

// Same reports whether both are one wait: what they wait for and until when, whatever else is known about it by now.
func (w *Wait) Same(other *Wait) bool {
	if w == nil || other == nil {
		return w == other
	}
	return w.For == other.For && w.Stage == other.Stage && w.Node == other.Node && sameTime(w.Until, other.Until)
}

func sameTime(a, b *time.Time) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Equal(*b)
}
