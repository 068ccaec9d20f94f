package choose

import (
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A hold is a run like any other. This file has what is different for it, and for the runs beside it.

const (
	// waitingSilence and commandSilence are how long a holder may be silent before the grant, and while its command runs.
	// After that command has ordered a reboot, the machine has rebootSilence.
	waitingSilence = 15 * time.Second
	commandSilence = 30 * time.Second
	rebootSilence  = 15 * time.Minute
	// ReturnTimeout is how long after its release a node may take to become healthy before its hold is overdue.
	ReturnTimeout = 30 * time.Minute
)

// HolderDeadline returns when a holder that was last heard at a time counts as dead, or nil if its silence means nothing.
func HolderDeadline(r *ledger.Records, heard time.Time) *time.Time {
	switch h := r.Run.Hold; {
	case h == nil || r.Ending() || r.Ended():
		return nil
	case h.Is(record.HoldWaiting):
		return new(heard.Add(waitingSilence))
	case !h.Is(record.HoldGranted) || !h.Command:
		return nil
	case h.BootID != "":
		return new(heard.Add(rebootSilence))
	}
	return new(heard.Add(commandSilence))
}

// HoldOverdue returns why a hold needs a person now, or "". Only its holder can end OverdueSilent.
func HoldOverdue(r *ledger.Records, heard time.Time) record.Overdue {
	switch h := r.Run.Hold; {
	case r.Run.Unsettled > 0:
		return record.OverdueUnsettled
	case h.Overdue == record.OverdueSilent || r.Due(HolderDeadline(r, heard)):
		return record.OverdueSilent
	case !r.Due(h.ExpiresTS):
		return ""
	case h.Is(record.HoldReleased):
		return record.OverdueUnwell
	}
	return record.OverdueExpired
}

// LacksAction reports whether a hold skips a step because its node has no driver, or does not allow the action.
func LacksAction(r *ledger.Records, n *ledger.Node, step *playbook.Step) bool {
	return r.Run.Hold != nil && step.Action != "" && !slices.Contains(n.Fact.Kinds, step.Action)
}

// NeedsNoAgent reports whether the run takes a node although its agent is silent. A person may hold such a node. One that asks for itself
// is not down, and its agent has to say what it is like.
func NeedsNoAgent(r *ledger.Records, n *ledger.Node) bool {
	h := r.Run.Hold
	return h != nil && !h.ByNode && h.Node == n.ID()
}

// mayServeHolder reports whether the run is a hold, and only the agent of its node is known to be away. No action can reach such a node, but a
// holder can stop a datastore that still serves there.
func mayServeHolder(r *ledger.Records, n *ledger.Node) bool {
	return r.Run.Hold != nil && !knownNotServing(n)
}

// MayLeaveAgain reports whether a hold that is about to be cleared may have to hand a role over that its node has got since it left. It is false
// just after a hand-over: a primary that stops in place keeps its role.
func MayLeaveAgain(r *ledger.Records, n *ledger.Node) bool {
	entry := n.LastEntry()
	return r.Run.Hold != nil && r.Step(n).IsHold() && (entry.Held || len(stepsRun(n, entry, r.StageSpec().Steps[:1])) == 0)
}

// ForgotRejoin reports whether the agent of a hold has a new journal since its last step. It has then forgotten what that step left it to do.
func ForgotRejoin(r *ledger.Records, n *ledger.Node) bool {
	a := n.LastAction()
	return r.Run.Hold != nil && a != nil && a.Kind == record.ActionRejoin && a.JournalID != "" && n.Fact.JournalID != "" && a.JournalID != n.Fact.JournalID
}

// HandedOver reports whether a hold has run its first step, which is only for a primary, and its node has another role now.
func HandedOver(r *ledger.Records) bool {
	n := r.Node(r.Run.Hold.Node)
	return n.BatchEntry() != nil && len(stepsRun(n, n.LastEntry(), r.StageSpec().Steps[:1])) > 0 && lastRole(&n.Fact) != record.RolePrimary
}

// holdsNode reports whether the run is the hold of a node that is in some state.
func holdsNode(r *ledger.Records, is func(*ledger.Node) bool) bool {
	return r.Run.Hold != nil && r.Node(r.Run.Hold.Node) != nil && is(r.Node(r.Run.Hold.Node))
}

// WaitsWithoutTimeout reports whether waits for guards and limits never time out. A holder decides itself how long it waits. Other runs wait for as long as
// a node is held: if that takes too long, the hold calls a person.
func WaitsWithoutTimeout(r *ledger.Records) bool { return r.Run.Hold != nil || len(r.Holds) > 0 }

// Unbroken reports whether the run is in maintenance, is about to enter it, or is in stages that run together. No hold is granted then.
func Unbroken(r *ledger.Records) bool {
	if r.Ended() {
		return false
	}
	return r.InMaintenance() || r.Spec.Maintenance != nil && r.BatchOpen() || r.Stage() != nil && r.Together() != nil && (r.LaterTogether() || r.Stage().Batch > 0)
}

// heldSuccessor reports whether a node that somebody holds could get the role of a primary. Its holder may stop it at any time.
func heldSuccessor(r *ledger.Records, primary *ledger.Node) bool {
	return slices.ContainsFunc(r.Holds, func(h *record.Hold) bool {
		held := r.Node(h.Node)
		return held != nil && held != primary &&
			slices.ContainsFunc(LedShards(&primary.Fact), func(id string) bool { return slices.Contains(eligibleFor(held), id) })
	})
}

// ownHoldWait returns the wait of a hold for its holder or for its node's agent, or of one that is overdue. Otherwise it returns nil.
func ownHoldWait(r *ledger.Records) *record.Wait {
	h := r.Run.Hold
	if h == nil || h.Is(record.HoldWaiting) || r.Ending() || h.Overdue == "" && !holdsNode(r, awaits) {
		return nil
	}
	wait := record.Wait{For: record.WaitHold, Since: r.Now, Node: h.Node, Data: record.Document{"hold": h.Data()}}
	if h.Overdue == "" {
		wait.Until = h.ExpiresTS
	} else if h.Is(record.HoldReleased) {
		WithStatus(wait.Data, currentStatus(r.Node(h.Node)))
	}
	return &wait
}

func awaits(n *ledger.Node) bool {
	return n.BatchEntry() != nil && n.LastEntry().State == record.NodeStageAwaiting
}

// besideHolds returns a wait, which may be nil, as people have to read it while the run is WaitsWithoutTimeout: without a deadline that means nothing, and
// with the hold that is in the way.
func besideHolds(r *ledger.Records, w *record.Wait) *record.Wait {
	if w == nil || !WaitsWithoutTimeout(r) {
		return w
	}
	at := slices.IndexFunc(r.Holds, func(h *record.Hold) bool { return h.Node == w.Node || h.RunID == w.Data["run"] })
	blocked := w.For == record.WaitGuard || w.For == record.WaitQueue && at >= 0 || w.For == record.WaitNode && w.Data["code"] != record.CauseKeyGone
	if !blocked && (r.Run.Hold == nil || w.For != record.WaitGate) {
		return w
	}
	shown := *w
	shown.Until, shown.Data = nil, maps.Clone(w.Data)
	delete(shown.Data, "on_timeout")
	if blocked && len(r.Holds) > 0 && (at >= 0 || w.Data["code"] != record.CauseLocked) {
		shown.Data["hold"] = r.Holds[max(at, 0)].Data()
	}
	return &shown
}
