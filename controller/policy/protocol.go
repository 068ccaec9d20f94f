package policy

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// The engine and its runner exchange inputs and effects. This file lists them all.

// Input is a message to the engine.
type Input interface{ input() }

// Tick reports that time has passed.
type Tick struct{}

// Stalled reports that this leader has just been unable to communicate with agents for some time. It takes effect before
// all other inputs of its Apply.
type Stalled struct{ For time.Duration }

// Writes reports for each shard of the cluster whether it accepts writes, by shard ID. It is nil if no node has a driver.
type Writes map[string]outage.Shard

// Admit lets a queued run begin.
type Admit struct{}

// Queue tells a queued run which run is ahead of it in the queue.
type Queue choose.Queue

// Freezes replace the freezes of the cluster.
type Freezes choose.Freezes

// Cluster replaces the cluster document. The pointer is nil if the cluster has none.
type Cluster struct{ *playbook.Cluster }

// Keep says whether the run's campaign still needs the run. A kept run gets no finish_ts.
type Keep bool

// Members reports which nodes have a live etcd key.
type Members struct {
	Complete bool // true if Present lists all nodes that have a key
	Present  []record.Node
	Gone     []string
	Disabled map[string]bool // the nodes without a key that an operator has disabled
}

// Facts answers a FactRequest. A node whose agent did not answer is UNREACHABLE.
type Facts struct {
	Key   FactKey
	ID    int64
	Nodes []record.Node
	// Round identifies answers that share the same Nodes, so that the engine processes them only once. It is 0 if Nodes is not shared.
	Round int64
	// Locked lists the nodes that runs take out of service. It is set only in the answer to a ForStop request.
	Locked map[string]reservation.Holder
}

// Assumed answers a FactRequest in a preview, with the facts that the engine was loaded with.
type Assumed struct {
	Key  FactKey
	ID   int64
	Seen *choose.Facts
}

// Accepted reports that an agent has taken an action.
type Accepted struct{ Node, ActionID string }

// Ended reports how an action ended.
type Ended ledger.ActionEnd

// AgentSilent reports that the agent of an action does not answer.
type AgentSilent struct{ Node, Reason string }

// AgentAnswers reports that a silent agent answers again.
type AgentAnswers struct{ Node string }

// Disconnected replaces the nodes whose agents have lost the tunnel to their replica and have not reconnected, with the reason for each.
// Requests to them stall until they reconnect or their keys expire. The input changes only the wait that the run shows, and starts no
// deadline.
type Disconnected map[string]string

// ActionWaits reports what a running action waits for on its node. Why is "" if it no longer waits.
type ActionWaits struct {
	Node, ActionID, Why string
	Reason              *record.Reason // the parts of Why; may be nil
}

// CannotStop reports that an agent cannot stop an action, which has to end by itself.
type CannotStop struct{ Node, ActionID string }

// Forgotten reports that an operator has forgotten a node. The run drops the node's unsettled action, its copies and its maintenance state.
type Forgotten struct{ Node, Actor string }

// LockAnswer is the cluster's answer to a LockRequest. After a refusal, the cluster sends Unlocked when a retry may succeed.
type LockAnswer struct {
	LockRequest
	reservation.Answer
}

// Unlocked reports that another run has unlocked nodes, so a refused request may now succeed.
type Unlocked struct{ Nodes []string }

// Holds replaces the list of holds that have locked a node in the cluster.
type Holds []*record.Hold

// Blocks tells a hold the ID of the run whose rollback waits for it. Rollback is empty once no rollback does.
type Blocks struct{ Rollback string }

// Asked reports a request from the holder, which shows that the holder is alive. Terms and Request are nil for a plain renewal.
type Asked struct {
	PID     int // see record.Hold.PID; 0 leaves it unchanged
	Terms   *record.HoldTerms
	Request *record.RequestRecord
	// These say what a linked hold may do. Without Grant, it takes a grant back.
	Prepare, Grant bool
}

// Linked reports on one of the holds that the run has asked for. Of is the run's own node, and Round is that of its turn.
type Linked struct {
	Of    string
	Round int
	choose.Link
}

// MakeWay asks a paused run to give up the nodes that are in service, because a linked hold waits for them.
type MakeWay struct{}

// Release ends a hold. The controller has already authorized the actor.
type Release struct {
	Actor, Reason string
	ByHolder      bool
	Request       *record.RequestRecord
}

// Superseded reports that the node of a released hold is still unhealthy, and that another holder is waiting for the node.
type Superseded struct{}

// Command is an operator's command.
type Command struct {
	record.Command
	Actor     string
	Also      []string // see record.Request.Also
	Anonymous bool     // true if the installation has no login, so actors cannot be told apart
	Caller    record.Caller
	Revisions map[string]int64      // playbook revisions for the child runs of a retried campaign; nil keeps the current ones
	Request   *record.RequestRecord // committed with the command's changes
	// Successor is set if a retry has started a run of another revision. The command then only records that.
	Successor *record.Successor
}

func (Tick) input()         {}
func (Stalled) input()      {}
func (Writes) input()       {}
func (Admit) input()        {}
func (Queue) input()        {}
func (Freezes) input()      {}
func (Cluster) input()      {}
func (Keep) input()         {}
func (Members) input()      {}
func (Facts) input()        {}
func (Assumed) input()      {}
func (Accepted) input()     {}
func (Ended) input()        {}
func (AgentSilent) input()  {}
func (AgentAnswers) input() {}
func (Disconnected) input() {}
func (ActionWaits) input()  {}
func (CannotStop) input()   {}
func (Forgotten) input()    {}
func (LockAnswer) input()   {}
func (Unlocked) input()     {}
func (Holds) input()        {}
func (Blocks) input()       {}
func (Asked) input()        {}
func (Linked) input()       {}
func (MakeWay) input()      {}
func (Release) input()      {}
func (Superseded) input()   {}
func (Command) input()      {}

// take hands an input to its handler. Only a command can be rejected.
func (e *Engine) take(input Input) *record.RejectedError {
	switch in := input.(type) {
	case Admit:
		e.onAdmit()
	case Queue:
		e.queue.behind = choose.Queue(in)
	case Writes:
		e.onWrites(in)
	case Freezes:
		e.view.SetFreezes(choose.Freezes(in))
		e.retryTurns()
	case Cluster:
		e.onCluster(in.Cluster)
	case Keep:
		e.ledger.Keep(bool(in))
	case Members:
		e.onMembers(in)
	case Facts:
		e.onFacts(in)
	case Assumed:
		e.onAssumed(in)
	case Accepted:
		e.onAccepted(in)
	case Ended:
		e.onEnded(in)
	case AgentSilent:
		e.onSilent(in)
	case AgentAnswers:
		delete(e.view.Silent, e.ledger.Node(in.Node))
	case Disconnected:
		e.disconnected = in
	case ActionWaits:
		e.onActionWaits(in)
	case CannotStop:
		e.onCannotStop(in)
	case Forgotten:
		e.onForgotten(in)
	case LockAnswer:
		e.onLockAnswer(in)
	case Unlocked:
		e.onUnlocked(in)
	case Holds:
		e.onHolds(in)
	case Blocks:
		e.view.BlockedRollback = in.Rollback
	case Asked:
		e.onAsked(in)
	case Linked:
		e.onLinked(in)
	case MakeWay:
		e.makeWay()
	case Release:
		e.onRelease(in)
	case Superseded:
		e.onSuperseded()
	case Command:
		return e.onCommand(in)
	}
	return nil
}

// Effects are what the runner does once the commit of the same Apply is stored.
type Effects struct {
	// The runner sends each of StartActions unless the agent already has it, and follows the action until it ends. It stops each of
	// StopActions, or prevents its start. A new order replaces the previous order for the same node.
	StartActions []ActionOrder
	StopActions  []StopOrder
	// AbandonActions names the nodes whose actions the runner should stop following.
	AbandonActions []string
	// RequestFacts lists the polls to start. The runner repeats each poll until its key appears in CancelFacts.
	RequestFacts []FactRequest
	CancelFacts  []FactKey
	// LockNodes are lock requests. The runner answers each at once with a LockAnswer.
	LockNodes []LockRequest
	// WithdrawLocks cancels the refused lock requests, because the run pauses or ends.
	WithdrawLocks bool
	// UnsettledNodes stay locked only for actions that may still be running.
	UnsettledNodes []string
	// UnlockNodes are the nodes to unlock. The runner unlocks them before it handles LockNodes, so that waiting runs keep their order.
	UnlockNodes []string
	// ReturnTurns are the nodes whose turns the run gives back, even if it keeps their locks.
	ReturnTurns []string
	// EnterQueue puts the run into the queue of its cluster, at its QueuedTS. LeaveQueue takes it out.
	EnterQueue bool
	LeaveQueue bool
	// Unbroken is true while no hold may be granted in the cluster: see choose.Unbroken.
	Unbroken bool
	// WakeAt is the latest time for the next Tick, or nil if the engine needs none.
	WakeAt *time.Time
	// Continue asks for a Tick at once, because the work did not fit into one commit.
	Continue bool
}

// ActionOrder is an action with the current address of its agent.
type ActionOrder struct {
	Node   string
	URL    string
	Action record.Action
}

// StopOrder is an action to stop. Code is record.CodeTimeout or record.CodeCancelled.
type StopOrder struct {
	ActionOrder
	Code string
}

// LockRequest asks for the nodes of a group's next batch, or for the node of a maintenance task.
type LockRequest struct {
	Group string
	Task  bool
	reservation.Request
}

// orders keeps at most one order for each node in the effects.
type orders struct {
	effects *Effects
	apply   int                 // counts calls of Apply
	given   ledger.PerNode[int] // the value of orders.apply when the node got its last order
}

func (o *orders) begin() { o.apply++ }

// send adds an order to start or to stop the node's latest action, depending on the action's state.
func (o *orders) send(n *ledger.Node) {
	o.withdraw(n)
	*o.given.At(n) = o.apply
	a := n.LastAction()
	order := ActionOrder{Node: n.ID(), URL: agentURL(&n.Fact, a), Action: *a}
	if a.State == record.ActionCancelling || a.Unsettled {
		o.effects.StopActions = append(o.effects.StopActions, StopOrder{order, cmp.Or(a.CancelCode, record.CodeCancelled)})
	} else {
		o.effects.StartActions = append(o.effects.StartActions, order)
	}
}

// withdraw cancels the order that this Apply has given for a node.
func (o *orders) withdraw(n *ledger.Node) {
	if *o.given.At(n) == o.apply {
		o.effects.StartActions = slices.DeleteFunc(o.effects.StartActions, func(order ActionOrder) bool { return order.Node == n.ID() })
		o.effects.StopActions = slices.DeleteFunc(o.effects.StopActions, func(order StopOrder) bool { return order.Node == n.ID() })
	}
}

func (o *orders) abandon(n *ledger.Node) {
	o.withdraw(n)
	o.effects.AbandonActions = append(o.effects.AbandonActions, n.ID())
}

// agentURL returns the address that was saved with an action. If the agent has moved and kept its journal, it returns the new address.
func agentURL(fact *record.Node, a *record.Action) string {
	if a.JournalID != "" && fact.JournalID == a.JournalID && fact.AgentURL != "" {
		return fact.AgentURL
	}
	return a.AgentURL
}
