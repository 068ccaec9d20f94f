package policy

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// The hold step has no action. It passes the same safety checks as any step that takes a node out of service. Passing these checks
// is called a clearance. Once the hold is granted, the step waits for the release.
//
// A hold is granted only in response to a request from its holder, and only with a recent clearance that an earlier request triggered.
// So a holder that died while waiting never gets a grant. A holder that missed a response gets the same result from its next request.

// clearanceLasts is how long after a successful safety check a hold may still be granted.
const clearanceLasts = 3 * time.Second

// holder is the engine's in-memory state about the holder. A new leader measures the holder's silence from the takeover.
type holder struct {
	heard   time.Time
	cleared time.Time // when the node was last allowed to leave service
}

func (e *Engine) onAsked(in Asked) {
	if e.ledger.Run.Hold == nil || e.ledger.Ending() || e.ledger.Ended() {
		return
	}
	h := *e.ledger.Run.Hold
	e.holder.heard = e.ledger.Now
	if h.Is(record.HoldReleased) {
		return
	}
	if in.Terms != nil {
		h.HoldTerms = *in.Terms
		e.audit(in.Request)
	}
	h.PID = cmp.Or(in.PID, h.PID)
	n := e.ledger.Node(h.Node)
	if h.IsLinked() {
		h = e.followRun(h, n, in)
	}
	grants := h.Is(record.HoldWaiting) && e.atHold(n) && e.ledger.Now.Sub(e.holder.cleared) <= clearanceLasts && (!h.IsLinked() || in.Grant) &&
		!e.lacksGrants(n, e.ledger.Step(n))
	if grants {
		e.beginsStep(n)
		h.State, h.GrantedTS = record.HoldGranted, new(e.ledger.Now)
		e.ledger.SetEntry(n, n.LastEntry(), record.NodeStageAwaiting, nil)
		e.ledger.AddEvent(record.Event{Type: record.EventHoldGranted, Node: h.Node, Data: record.Document{"holder": h.Holder}})
	}
	if h.Is(record.HoldGranted) && (grants || in.Terms != nil) {
		h.ExpiresTS = e.ledger.After(time.Duration(h.ForMS) * time.Millisecond)
	}
	if h.Overdue == record.OverdueSilent {
		h.Overdue = ""
	}
	if h != *e.ledger.Run.Hold {
		e.ledger.SetHold(h)
	}
	e.worklist.add(n)
}

// atHold reports whether the node of a hold has done all steps before its grant, and no rule is known to block that.
func (e *stepper) atHold(n *ledger.Node) bool {
	return choose.AtStop(e.view, n) && e.ledger.Step(n).IsHold() && !n.LastEntry().Held && e.mayStart(n)
}

// followRun returns a linked hold as its run now wants it. That run takes a grant back only before it has touched the machine.
func (e *Engine) followRun(h record.Hold, n *ledger.Node, in Asked) record.Hold {
	link := *h.Link
	link.Prepares = link.Prepares || in.Prepare
	if h.Is(record.HoldGranted) && !in.Grant {
		h.State, h.GrantedTS, h.ExpiresTS, h.Overdue, e.holder.cleared = record.HoldWaiting, nil, nil, "", time.Time{}
		e.facts.cancel(nodeKey(ForEffect, n))
		e.ledger.SetEntry(n, n.LastEntry(), record.NodeStageReady, nil)
	}
	link.Cleared = h.Is(record.HoldWaiting) && e.atHold(n) && !e.holder.cleared.IsZero()
	if link.Prepares != h.Link.Prepares || link.Cleared != h.Link.Cleared {
		h.Link = &link
	}
	return h
}

// followHolder keeps the linked holds of a hold on a whole machine as long as that hold, and on the same terms.
func (e *stepper) followHolder(n *ledger.Node) {
	own := e.ledger.Run.Hold
	if terms := (record.HoldTerms{ForMS: own.ForMS, BootID: own.BootID}); own.Is(record.HoldReleased) || e.ledger.Ending() || e.ledger.Ended() {
		e.setPhase(n, record.TurnReturning)
	} else if terms != n.Machine.Terms {
		e.changeTurn(n, func(t *record.MachineTurn) { t.Terms = terms })
	}
}

func (e *Engine) audit(request *record.RequestRecord) {
	if run := &e.ledger.Run; request != nil {
		e.ledger.AddRequest(*request.About(record.AuditTarget{Cluster: run.Cluster, Playbook: run.Playbook.Name, RunID: run.ID, Node: run.Hold.Node}))
	}
}

// handOverDue reports whether a hold has to repeat its hand-over step before it is granted, and returns the index of that step.
func (e *stepper) handOverDue(n *ledger.Node, seen *choose.Facts) (step int, due bool) {
	if !choose.MayLeaveAgain(e.Records(), n) {
		return 0, false
	}
	step = choose.HandOverStep(e.Records())
	due, err := e.when(n, &e.ledger.StageSpec().Steps[step], e.view.Vars(n, seen))
	return step, err == nil && due
}

// clearHold notes that the node of a hold may leave service. The argument fact is the node's state at the time of the safety check.
func (e *stepper) clearHold(n *ledger.Node, fact *record.Node) {
	e.facts.cancel(nodeKey(ForStep, n))
	delete(e.stops.cleared, n)
	switch {
	case e.view.Simulated:
		e.passStep(n)
	case e.ledger.Run.Hold.IsReplacement(): // a replacement hold is created as already granted or released
		e.ledger.SetEntry(n, n.LastEntry(), record.NodeStageAwaiting, nil)
		e.worklist.add(n)
	case fact.Status == record.StatusUnreachable && !choose.NeedsNoAgent(e.Records(), n):
		e.holder.cleared = time.Time{}
		if n.LastEntry().Waiting == nil {
			e.ledger.SetNodeWait(n, &record.Wait{For: record.WaitAgent, Since: e.ledger.Now, Node: n.ID(), Data: choose.WithStatus(record.Document{}, fact)})
		}
	default:
		e.holder.cleared = e.ledger.Now
		e.ledger.SetNodeWait(n, nil)
	}
}

func (e *Engine) onRelease(in Release) {
	if e.ledger.Run.Hold == nil || e.ledger.Ended() {
		return
	}
	e.audit(in.Request)
	switch h := e.ledger.Run.Hold; {
	case e.ledger.Ending():
	case h.Is(record.HoldWaiting):
		e.withdraw("gave_up", in.Actor)
	case h.Is(record.HoldGranted):
		by := in.Actor
		if in.ByHolder {
			by = h.Holder
		}
		e.releaseHold(by, record.Event{Actor: in.Actor, Data: withText(record.Document{}, "reason", in.Reason)})
	}
}

// onSuperseded ends a hold whose node has not recovered, so that another holder can repair the node. It also ends an old hold that was
// restored from a backup, if the node has since left service for a newer hold.
func (e *Engine) onSuperseded() {
	if e.ledger.Run.Hold != nil && !e.ledger.Ended() && !e.ledger.Run.Kill {
		e.ledger.SetKill(true)
		e.withdraw("superseded", "")
		e.enqueueMembers()
	}
}

// withdraw cancels a hold.
func (e *core) withdraw(why, actor string) {
	err := &record.Error{Code: record.CodeHoldWithdrawn, Data: record.Document{"why": why}}
	e.ledger.SetError(err)
	e.stop(record.RunCancelling)
	e.ledger.AddEvent(record.Event{Type: record.EventRunCancelling, Actor: actor, Data: ledger.WithCause(record.Document{}, err)})
}

// releaseHold releases a granted hold. The node stays locked until it has passed its health check.
func (e *core) releaseHold(by string, event record.Event) {
	h := *e.ledger.Run.Hold
	h.State, h.ReleasedBy, h.Overdue, h.ExpiresTS = record.HoldReleased, by, "", e.ledger.After(choose.ReturnTimeout)
	e.ledger.SetHold(h)
	event.Type, event.Node = record.EventHoldReleased, h.Node
	e.ledger.AddEvent(event)
	e.worklist.add(e.ledger.Node(h.Node))
}

// checkHold releases a reboot hold once the machine has rebooted. After any release, it passes the hold step as soon as the agent answers.
func (e *stepper) checkHold(n *ledger.Node) {
	h, key := e.ledger.Run.Hold, nodeKey(ForEffect, n)
	if h.Is(record.HoldGranted) && h.BootID == "" {
		e.facts.cancel(key)
		return
	}
	fact := e.facts.ask(key, factsEvery, false, n.ID()).Node(n.ID())
	e.facts.dropAnswer(key)
	switch {
	case fact == nil || fact.Status == record.StatusUnreachable:
	case h.Is(record.HoldReleased):
		e.passStep(n)
	case fact.BootID != "" && fact.BootID != h.BootID:
		e.releaseHold("", record.Event{Data: record.Document{"rebooted": true}})
	}
}

// watchHolder withdraws a hold if its holder goes silent before the grant, and updates whether the hold is overdue.
// It reports whether it did either.
func (e *stepper) watchHolder() bool {
	if e.ledger.Run.Hold == nil || e.ledger.Ending() {
		return false
	}
	h := *e.ledger.Run.Hold
	if h.Is(record.HoldWaiting) {
		if !h.HandedOver && choose.HandedOver(e.Records()) {
			h.HandedOver = true
			e.ledger.SetHold(h)
		}
		if e.ledger.Due(choose.HolderDeadline(e.Records(), e.holder.heard)) {
			if e.ledger.Run.RestoredTS != nil { // the hold may have been granted after the backup, so its node must not rejoin
				e.ledger.SetKill(true)
				e.enqueueMembers()
			}
			e.withdraw("silent", "")
			return true
		}
	}
	before := h.Overdue
	h.Overdue = choose.HoldOverdue(e.Records(), e.holder.heard)
	if h.Overdue != before {
		e.ledger.SetHold(h)
	}
	return h.Overdue != before
}

// holderDeadlines returns the times at which watchHolder has to run again. Each may be nil.
func (e *stepper) holderDeadlines() []*time.Time {
	h := e.ledger.Run.Hold
	if h == nil || e.ledger.Ended() {
		return nil
	}
	return []*time.Time{h.ExpiresTS, choose.HolderDeadline(e.Records(), e.holder.heard)}
}

// RestoreHolds tells the engine which holds already exist. Call it before Resume, whose decisions depend on them.
func (e *Engine) RestoreHolds(holds Holds) { e.ledger.SetHolds(holds) }

// onHolds updates the list of other holds in the cluster. When a hold begins or ends, the timeouts that it affects start over.
func (e *Engine) onHolds(holds Holds) {
	before := e.ledger.Holds
	e.ledger.SetHolds(holds)
	if !e.ledger.Ended() {
		e.followCampaignReboots()
	}
	if e.ledger.Ended() || slices.EqualFunc(before, e.ledger.Holds, func(a, b *record.Hold) bool { return a.RunID == b.RunID }) {
		return
	}
	for _, h := range slices.Concat(before, e.ledger.Holds) {
		if n := e.ledger.Node(h.Node); n != nil {
			if n.GoneTS != nil && !n.Removed() {
				e.ledger.SetGone(n)
			}
			e.ledger.EndRecovery(n)
			e.checkGone(n)
			e.worklist.add(n)
		}
	}
	if choose.SkipsMaintenance(e.Records()) != nil {
		e.enqueueMembers() // their steps no longer wait for maintenance
	}
	e.invalidateStatuses()
	e.restartWaitTimeouts()
}

// restartWaitTimeouts restarts the timeouts of the waits for guards and limits.
func (e *stager) restartWaitTimeouts() {
	if !e.ledger.StageOpen() {
		return
	}
	e.ledger.DropStageWait(record.WaitGuard)
	for _, g := range e.batches.groups {
		if w := e.ledger.GroupRecord(g.Group).Waiting; choose.LimitWait(e.Records(), g.Group) != nil || w != nil && w.For == record.WaitGuard {
			e.ledger.SetGroupWait(g.Group, nil)
		}
	}
	e.retryRefused()
}

// onBlockedTooLong applies on_timeout after a wait for a guard or a limit. If the run waits without a timeout, the wait restarts instead.
func (e *stager) onBlockedTooLong(err *record.Error) {
	if choose.WaitsWithoutTimeout(e.Records()) {
		e.restartWaitTimeouts()
	} else {
		e.onTimeout(err)
	}
}
