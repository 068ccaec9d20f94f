package choose

import (
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A hold is a run that lets an outside tool, the holder, take one node out of service. This file contains the decisions that are
// specific to holds: how a hold differs from other runs, and how it affects the other runs of its cluster.

// Traits are the ways in which a run departs from the usual rules. The zero value describes an ordinary run.
// Other files read these traits, and never ask whether the run is a hold.
type Traits struct {
	// ExternalWork is true if an outside tool works on the run's node. The node can then be stopped or changed without any action, even
	// while its agent is silent. The run need not pause after a restore or a change of its rules, because it does nothing without the tool.
	ExternalWork bool
	// OptionalActions is true if the run skips the actions that a node's agent does not offer.
	OptionalActions bool
	// RepeatsLostSteps is true if the run repeats a step after the agent has lost the step's result.
	RepeatsLostSteps bool
	// AgentOptionalOn is the ID of a node that the run works on even if its agent is silent, or "".
	AgentOptionalOn string
	// MayRepair is true if the run may take a stray node of a split shard.
	MayRepair bool
	// HoldsMachine is true if the outside tool may stop the neighbours of the run's node too.
	HoldsMachine bool
	// Link is set if the run works on its node only for another run, and only as far as that run allows.
	Link *record.HoldLink

	// These traits exempt the run from rules that protect the cluster.
	IgnoresAllRules     bool
	IgnoresCalendar     bool
	IgnoresClusterGuard bool
}

// TraitsOf returns the current traits of a run. They can change with the status of its nodes.
func TraitsOf(r *ledger.Records) Traits {
	h := r.Run.Hold
	if h == nil {
		return Traits{}
	}
	t := Traits{ExternalWork: true, OptionalActions: true, RepeatsLostSteps: true, HoldsMachine: h.Machine, Link: h.Link}
	t.IgnoresAllRules = h.IsReplacement() // the node of a stranded hold is already out of service
	// An operator may hold a node whose machine is down. A node that requests its own hold is up, so its agent has to answer.
	if !h.ByNode && !h.IsLinked() {
		t.AgentOptionalOn, t.MayRepair = h.Node, true
	}
	if n := r.Node(h.Node); n != nil {
		t.IgnoresCalendar = knownNotServing(n) // stopping the node costs no availability
		t.IgnoresClusterGuard = isDown(n)      // the guard may stay false until the holder has repaired the node
	}
	return t
}

// ofSameTurn reports whether a lock belongs to the run, to the run that it is a linked hold for, or to a linked hold of either.
func ofSameTurn(r *ledger.Records, holder reservation.Holder) bool {
	owner := func(id string, h *record.Hold) string {
		if h.IsLinked() {
			return h.Link.RunID
		}
		return id
	}
	return owner(holder.RunID, holder.Hold) == owner(r.Run.ID, r.Run.Hold)
}

// How long a holder may be silent before it counts as dead.
const (
	waitingSilence = 15 * time.Second // applies before the hold is granted
	commandSilence = 30 * time.Second // applies while the holder's command runs
	rebootSilence  = 15 * time.Minute // applies after the holder's command has requested a reboot
)

// ReturnTimeout is how long a node may take to become healthy after its release. After that, the hold is overdue.
const ReturnTimeout = record.HoldReturnTimeout

// HolderDeadline returns the time at which the holder counts as dead, given the time of its last request. It returns nil if the
// holder need not send requests.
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

// HoldOverdue returns why a hold needs an operator now, or "". OverdueSilent stays until the holder sends another request.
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

// HandOverStep returns the index of the step in which a hold hands over the primary role, or -1 if the hold has no such step.
func HandOverStep(r *ledger.Records) int {
	return slices.IndexFunc(r.StageSpec().Steps, func(step playbook.Step) bool { return step.HandsOver() })
}

// ranHandOver reports whether a node in a batch has started a hand-over.
func ranHandOver(r *ledger.Records, n *ledger.Node) bool {
	return slices.ContainsFunc(stepsRun(n, n.LastEntry(), r.StageSpec().Steps), func(step playbook.Step) bool { return step.HandsOver() })
}

// MayLeaveAgain reports whether a hold may have to repeat its hand-over step before it is granted, because the node may have become
// the primary since it left service. The result is false right after a hand-over, because a primary that stops without a switchover
// keeps its role.
func MayLeaveAgain(r *ledger.Records, n *ledger.Node) bool {
	return r.Run.Hold != nil && r.Step(n).IsHold() && HandOverStep(r) >= 0 && (n.LastEntry().Held || !ranHandOver(r, n))
}

// HandedOver reports whether a hold has run its hand-over, and its node is no longer the primary.
func HandedOver(r *ledger.Records) bool {
	n := r.Node(r.Run.Hold.Node)
	return n.BatchEntry() != nil && ranHandOver(r, n) && lastRole(&n.Fact) != record.RolePrimary
}

// anyHold reports whether the run is a hold, or another hold has locked a node of the cluster.
func anyHold(r *ledger.Records) bool { return r.Run.Hold != nil || len(r.Holds) > 0 }

// WaitsWithoutTimeout reports whether waits for guards and limits never time out. A hold needs no timeout, because its holder
// decides how long to wait. Other runs wait as long as a node is held, because an overdue hold already alerts an operator.
// The run's own linked holds do not count.
func WaitsWithoutTimeout(r *ledger.Records) bool {
	return r.Run.Hold != nil || slices.ContainsFunc(r.Holds, func(h *record.Hold) bool { return !h.IsLinked() || h.Link.RunID != r.Run.ID })
}

// Unbroken reports whether the run must not be interrupted by a hold. That is the case if the run is in maintenance, is about to enter
// it, or is in stages that run together.
func Unbroken(r *ledger.Records) bool {
	if r.Ended() {
		return false
	}
	// A rollback does not wait for maintenance, so a hold that got in before one of its batches would make that batch run outside
	// maintenance. If a node is already held, a second hold makes this no worse. The rollback may then wait for hours, and must not block
	// the hold for a repair.
	rollsBack := r.Pass.Kind == record.PassRollback || rollbackPending(r)
	needsMaintenance := r.Spec.Maintenance != nil && (r.BatchOpen() || rollsBack && !anyHold(r))
	return r.InMaintenance() || needsMaintenance || amidTogether(r)
}

// heldSuccessor reports whether a held node could take over from a primary. If so, the primary must not stop, because the holder
// may stop the successor at any time. A node of the same turn stops only together with the primary.
func heldSuccessor(r *ledger.Records, primary *ledger.Node) bool {
	return slices.ContainsFunc(r.Holds, func(h *record.Hold) bool {
		held := r.Node(h.Node)
		return held != nil && held != primary && !ofSameTurn(r, reservation.Holder{RunID: h.RunID, Hold: h}) &&
			slices.ContainsFunc(LedShards(&primary.Fact), func(id string) bool { return slices.Contains(eligibleFor(held), id) })
	})
}

// ownHoldWait returns the wait of a hold that is overdue, or that waits for its release or for its node's agent. Otherwise it returns nil.
func ownHoldWait(r *ledger.Records) *record.Wait {
	h := r.Run.Hold
	if h == nil || h.Is(record.HoldWaiting) || r.Ending() || h.Overdue == "" && !awaits(r.Node(h.Node)) {
		return nil
	}
	wait := record.Wait{For: record.WaitHold, Since: r.Now, Node: h.Node, Data: record.WaitData(nil, record.KeyHold.Is(h.Data()))}
	if h.Overdue == "" {
		wait.Until = h.ExpiresTS
	} else if h.Is(record.HoldReleased) {
		WithStatus(wait.Data, currentStatus(r.Node(h.Node)))
	}
	return &wait
}

func awaits(n *ledger.Node) bool {
	return n != nil && n.BatchEntry() != nil && n.LastEntry().State == record.NodeStageAwaiting
}

// notForHolds are the causes of waits for a node that no hold in the run's cluster prolongs.
var notForHolds = []record.WaitCause{record.CauseKeyGone, record.CauseNeighbour, record.CauseMachineTurn}

// withBlockingHold adjusts a wait for display while the run waits without a timeout. It removes the deadline, which does not apply, and
// adds the hold that is in the way. The wait may be nil.
func withBlockingHold(r *ledger.Records, w *record.Wait) *record.Wait {
	if w == nil || !WaitsWithoutTimeout(r) {
		return w
	}
	at := slices.IndexFunc(r.Holds, func(h *record.Hold) bool { return h.Node == w.Node || w.IsForRun(h.RunID) })
	blocked := w.For == record.WaitGuard || w.For == record.WaitQueue && at >= 0 || w.For == record.WaitNode && !slices.Contains(notForHolds, w.Cause())
	if !blocked && (r.Run.Hold == nil || w.For != record.WaitGate) {
		return w
	}
	shown := *w
	shown.Until, shown.Data = nil, maps.Clone(w.Data)
	record.KeyOnTimeout.Delete(shown.Data)
	if blocked && len(r.Holds) > 0 && (at >= 0 || w.Cause() != record.CauseLocked) {
		record.KeyHold.Set(shown.Data, r.Holds[max(at, 0)].Data())
		if r.Pass.Kind == record.PassRollback {
			record.KeyRollback.Set(shown.Data, true)
		}
	}
	return &shown
}

// withBlockedRun marks the wait of a hold if a rollback is waiting for that hold, because the two may be deadlocked. The wait may be nil.
func withBlockedRun(v *View, w *record.Wait) *record.Wait {
	if w == nil || v.BlockedRollback == "" || v.Run.Hold.Is(record.HoldGranted) || v.Ending() || v.Ended() || w.OnlySettles() {
		return w
	}
	shown := *w
	shown.Data = record.Document{"blocks": map[string]any{"rollback": v.BlockedRollback, "run": v.Run.ID}}
	maps.Copy(shown.Data, w.Data)
	return &shown
}

// isHold reports whether the run that has locked a node is known to be a hold.
func isHold(holder reservation.Holder) bool { return holder.Hold != nil }

// aheadWait returns a wait that names another run with priority over this run. The wait also shows if either run is a hold.
func aheadWait(r *ledger.Records, holder reservation.Holder) *record.Wait {
	data := withHolder(record.Document{}, holder)
	if holder.Hold != nil {
		record.KeyHold.Set(data, holder.Hold.Data())
	} else if r.Run.Hold != nil {
		data["unbroken"] = true
	}
	return &record.Wait{For: record.WaitQueue, Since: r.Now, Stage: r.StageSpec().Name, Data: data}
}

// ElectionOfHold returns a wait if a node's step would compete with the hand-over of a hold, and otherwise nil.
func ElectionOfHold(v *View, n *ledger.Node) *record.Wait {
	if v.Run.Hold != nil || !CallsElection(v, n) {
		return nil
	}
	for _, h := range v.Holds {
		held := v.Node(h.Node)
		handsOver := held != nil && held.Fact.Role == record.RolePrimary && !held.Fact.HasDowntime() // a primary that announces downtime stops without a hand-over
		if handsOver && h.Is(record.HoldWaiting) && !h.HandedOver && (!h.IsLinked() || h.Link.Prepares && h.Link.RunID != v.Run.ID) {
			return HeldWait(v.Records, v.Group(n.LastEntry().Group), []string{h.Node}, map[string]reservation.Holder{h.Node: {RunID: h.RunID}})
		}
	}
	return nil
}
