package record

import "time"

// WaitReason says what kind of thing something waits for. It is stable.
type WaitReason string

// What a run, a stage, a group or a node can wait for. make generated writes the comments into docs/reference/states.md.
const (
	WaitWindow WaitReason = "window" // No window of the playbook is open. The next batch opens at `until`.
	WaitPause  WaitReason = "pause"  // An operator has to resume the run, or the pause between two batches has to end. Data: named (nodes with `always_left`), nodes (how many).
	WaitFacts  WaitReason = "facts"  // An expression needs a fact that is absent.
	WaitAgent  WaitReason = "agent"  // An agent does not answer. It has an action in flight, or its node is next.
	WaitGate   WaitReason = "gate"   // Nodes of a batch are not healthy yet. `message` says which, and why.
	WaitStore  WaitReason = "store"  // The primary store does not answer.

	// Another run of the cluster has to end first. Data: run, needs (`pause` or `approval`, if that run waits for an operator).
	WaitQueue WaitReason = "queue"
	// An operator has to approve or reject the run, or `stage` if it is set. Data: on_timeout (what follows at `until`).
	WaitApproval WaitReason = "approval"
	// The stage's guard does not hold. `message` says which part, and why. Data: on_timeout (what follows at `until`), step and next (if it holds a step of that node).
	WaitGuard WaitReason = "guard"
	// A freeze holds back the run or its next batch. It ends at `until`, or else when it is deleted. Data: freeze, why (its reason).
	WaitFreeze WaitReason = "freeze"
	// A node is gone or locked, or the cluster cannot spare it. Data: code (`key_gone`, `locked`, `max_unavailable`, `copies`, `failover`,
	// `unsafe_to_stop`, `data_loss`, `shared_machine` or `unsupported`, with the data of that code), step (if a step of an open batch is held).
	WaitNode WaitReason = "node"
	// An action has ended, and its step's `wait_for` has not happened yet. Data: step, wait_for, error (why not).
	WaitEffect WaitReason = "effect"
	// `node` passed `stage` and has stopped being `HEALTHY`, or has started again. It has to recover by `until`. Data: nodes (how many such nodes), restarted.
	// In a campaign, `node` is a cluster that has got worse. Data: campaign, clusters (how many), node, nodes, status, status_reason.
	WaitHealth WaitReason = "health"
	// The next attempt of a step is not due yet. Data: attempt (the failed one, with its error), attempts (the last possible one).
	WaitRetry WaitReason = "retry"
	// An action of an earlier attempt or run may still be running on `node`. Its agent has to report the end, or an operator has to
	// resolve the node. Data: actions (how many, if the run has ended).
	WaitUnsettled WaitReason = "unsettled"
	// Stages that run together have to end before the run pauses or is cancelled. `stage` is the last of them.
	// Data: together (all of them), then (the next state).
	WaitTogether WaitReason = "together"
	// Actions in flight have to end before the run pauses, is cancelled or fails.
	// Data: named (some of them), nodes (how many), then (the next state).
	WaitAction WaitReason = "action"
	// The `enter` or `exit` of maintenance is under way. If its state is `OFF`, `node` went down during maintenance and has to come back.
	// Data: maintenance (the state), wait_for (not true yet), rounds (that failed), node and error (of the last failure).
	WaitMaintenance WaitReason = "maintenance"
	// No remaining cluster of a campaign can begin now. `node` is the one that can begin first, at `until` if that is known.
	// Data: clusters (how many), for (`queue`, `window` or `freeze`), about (the data of that wait).
	WaitCluster WaitReason = "cluster"
	// A campaign waits for children that need a person, or that have to end before it pauses or ends. `node` is the cluster of one.
	// Data: run, needs (`pause` or `approval`), clusters (how many), max_failures (if they use it up), then (the next state).
	WaitChild WaitReason = "child"
	// The `wait_after` of a campaign's stage has not passed. `stage` is the next one. Data: after, wait_after.
	WaitAfter WaitReason = "wait_after"
	// This leader cannot continue the run. A leader that can will do so.
	// Data: code (`unknown_feature` if its version lacks something, `not_storable` if it can neither advance nor end the run).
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
