package policy

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// The engine and its runner exchange inputs and effects. This file lists them all.

// Input is what an engine is told.
type Input interface{ input() }

// Tick reports that time has passed.
type Tick struct{}

// Stalled reports that this leader has just been unable to ask agents, or to hear them, for some time. It takes effect before
// all other inputs of its Apply.
type Stalled struct{ For time.Duration }

// Admit lets a queued run begin.
type Admit struct{}

// Queue tells a queued run which run is before it.
type Queue choose.Queue

// Freezes replace the freezes of the cluster.
type Freezes choose.Freezes

// Cluster replaces the document of the cluster. It is nil if there is none.
type Cluster struct{ *playbook.Cluster }

// Keep says whether the run's campaign keeps it from being finished.
type Keep bool

// Members reports which nodes have a live key.
type Members struct {
	Complete bool // nodes that are not in Present have no key
	Present  []record.Node
	Gone     []string
	Disabled map[string]bool // of the nodes without a live key, those that an operator keeps out
}

// Facts answers a FactRequest. A node whose agent did not answer is UNREACHABLE.
type Facts struct {
	Key   FactKey
	ID    int64
	Nodes []record.Node
	// Round is equal in answers that share their Nodes, so that the engine reads them once. It is 0 if none does.
	Round int64
	// Locked are the nodes that runs take out of service. Only an answer for ForStop has them.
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

// ActionWaits reports what a running action waits for on its node. Why is "" if it no longer waits.
type ActionWaits struct{ Node, ActionID, Why string }

// CannotStop reports that an agent cannot stop an action, which has to end by itself.
type CannotStop struct{ Node, ActionID string }

// Forgotten reports that an operator has forgotten a node. This writes off its unsettled action, its copies and its part in maintenance.
type Forgotten struct{ Node, Actor string }

// LockAnswer is the cluster's answer to a LockRequest. Unlocked follows a refusal.
type LockAnswer struct {
	LockRequest
	reservation.Answer
}

// Unlocked reports that another run has given nodes back, so that a refused request is worth another try.
type Unlocked struct{ Nodes []string }

// Holds replace the holds of the cluster that have locked their nodes.
type Holds []*record.Hold

// Asked reports that the holder of a hold is there. If it asks for the hold again, it has Terms and a Request.
type Asked struct {
	Terms   *record.HoldTerms
	Request *record.RequestRecord
}

// Release ends a hold. The controller has checked that the actor may.
type Release struct {
	Actor, Reason string
	Request       *record.RequestRecord
}

// Superseded reports that another holder waits for the node of a released hold, and that this node is not well.
type Superseded struct{}

// Command is an operator's command.
type Command struct {
	record.Command
	Actor     string
	Also      []string // see record.Request.Also
	Anonymous bool     // the installation has no login, so actors cannot be told apart
	Caller    record.Caller
	Revisions map[string]int64      // for the children of a campaign that is retried; nil: as they are
	Request   *record.RequestRecord // committed with the command's changes
}

func (Tick) input()         {}
func (Stalled) input()      {}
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
func (ActionWaits) input()  {}
func (CannotStop) input()   {}
func (Forgotten) input()    {}
func (LockAnswer) input()   {}
func (Unlocked) input()     {}
func (Holds) input()        {}
func (Asked) input()        {}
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
	case Freezes:
		e.view.SetFreezes(choose.Freezes(in))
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
	case Asked:
		e.onAsked(in)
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
	// StartActions are sent, or followed if their agents may have them, until their ends are known. StopActions are stopped, or never
	// started. Each order replaces the earlier one for its node.
	StartActions []ActionOrder
	StopActions  []StopOrder
	// AbandonActions names nodes whose order ends without a new one.
	AbandonActions []string
	// RequestFacts are repeated until CancelFacts names them.
	RequestFacts []FactRequest
	CancelFacts  []FactKey
	// LockNodes are each answered at once by a LockAnswer.
	LockNodes []LockRequest
	// WithdrawLocks takes back the refused lock requests, because the run pauses or ends.
	WithdrawLocks bool
	// UnsettledNodes stay locked only for actions that may still be running.
	UnsettledNodes []string
	// UnlockNodes are given back. The runner does that before LockNodes, which keeps the order of the runs that wait.
	UnlockNodes []string
	// EnterQueue puts the run into the queue of its cluster, at its QueuedTS. LeaveQueue takes it out.
	EnterQueue bool
	LeaveQueue bool
	// Unbroken is true while no hold may be granted in the cluster: see choose.Unbroken.
	Unbroken bool
	// WakeAt is when the engine needs a Tick at the latest; nil: never.
	WakeAt *time.Time
	// Continue asks for a Tick at once, because the work did not fit into one commit.
	Continue bool
}

// ActionOrder is an action, and where its agent is now.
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

// LockRequest asks for the nodes of a group's next batch, or for the node of a task of maintenance.
type LockRequest struct {
	Group string
	Task  bool
	reservation.Request
}

// orders keeps at most one order for each node in the effects.
type orders struct {
	effects *Effects
	apply   int                 // counts calls of Apply
	given   ledger.PerNode[int] // in which of them a node got its last order
}

func (o *orders) begin() { o.apply++ }

// send orders what the record of the node's latest action calls for.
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

// withdraw takes back the order that this Apply has given for a node.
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

// agentURL returns where an action was saved to go, unless the same journal has moved to another address.
func agentURL(fact *record.Node, a *record.Action) string {
	if a.JournalID != "" && fact.JournalID == a.JournalID && fact.AgentURL != "" {
		return fact.AgentURL
	}
	return a.AgentURL
}
