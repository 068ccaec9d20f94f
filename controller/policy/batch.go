package policy

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// batches holds the in-memory state of the open stage's batches.
type batches struct {
	groups    []*group // in the same order as ledger.Groups
	selecting bool     // true if a group needs facts for its next batch
	guardSeen bool     // true once this leader has seen the guard fail
}

// group is a group of the open stage.
type group struct {
	*ledger.Group

	// The state of the group's next batch.
	locking   int      // the number of nodes in the lock request in flight
	blocked   []string // the nodes of a lock request that another run has blocked
	refusedAt int      // the value of refusals.changes when a limit last refused this group's batch
	notAfter  *any     // see choose.TurnVerdict
	// retryAt is when the group asks again for the turn of a shared machine, or nil.
	retryAt *time.Time

	// The state of the open batch's health check.
	polled  bool                  // true once this leader has received facts for the check
	verdict *choose.HealthVerdict // the final verdict, kept if applying it takes several commits
}

// resetGroups rebuilds the groups from the ledger after a stage has opened or closed.
func (e *stager) resetGroups() {
	e.batches.groups = nil
	for _, g := range e.ledger.Groups {
		e.batches.groups = append(e.batches.groups, &group{Group: g})
	}
}

// wanted returns how many more nodes the stage needs, not counting nodes that are in a batch or about to enter one.
func (e *stager) wanted() int {
	wanted := choose.LeftToPick(e.Records())
	for _, g := range e.batches.groups {
		wanted -= len(g.Chosen) + g.locking
	}
	return max(0, wanted)
}

// advanceGroup advances a batch through its states: it opens, its nodes enter and do their steps, their health is checked, and it closes.
func (e *stager) advanceGroup(g *group) bool {
	switch {
	case e.ledger.GroupRecord(g.Group).State == record.GroupIdle:
		return e.tryBatch(g)
	case e.enterBatch(g):
		return true
	case g.Working > 0 || len(g.Chosen) > 0 || e.cycle.effects.Continue:
		return false
	case g.Passed > 0:
		return e.checkHealth(g)
	}
	pause := choose.PauseAfter(e.Records(), g.Group)
	e.ledger.CloseBatch(g.Group)
	e.ledger.SetGroupWait(g.Group, pause)
	g.polled, g.verdict = false, nil
	return true
}

// tryBatch asks choose.Batch whether a group may open its next batch, and acts on the verdict.
func (e *stager) tryBatch(g *group) bool {
	key := e.selectionKey(g)
	// A pause or a closed window clears the wait for a limit. The group then has to try again, which starts a new wait.
	limited := g.refusedAt == e.refusals.changes && choose.LimitWait(e.Records(), g.Group) != nil && !e.ledger.Due(g.retryAt)
	b := choose.Batch(e.view, g.Group, choose.Try{
		Wanted: e.wanted(), Locking: g.locking > 0, Refused: e.isBlocked(g) || limited,
		NotAfter: g.notAfter, Seen: e.facts.answers[key],
	})
	e.clearMetWaits(g, key, &b)
	switch b.Stop {
	case choose.CalendarOpen:
		g.blocked = nil // the group gives up its at_once slot, and followCalendar sets its wait
	case choose.MaintenanceAtRest:
		e.batches.selecting = true // if the stage is waiting for its guard, this flag preserves the deadline
		e.facts.cancel(key)
	case choose.StatusChecked:
		// If the stage is waiting for its guard, preserve the deadline of that wait, even after a leader change.
		e.batches.selecting = e.batches.selecting || e.ledger.StageWait(record.WaitGuard) != nil
		e.checkStatuses()
	case choose.StillHealthy:
		moved := e.awaitRecovery(b.Lasting)
		e.facts.cancel(key)
		e.ledger.ForgetTurns(g.Group)
		return moved
	case choose.RoomInLimit:
		e.dropLimitWaits(g)
	case choose.GuardHolds:
		return e.awaitGuard(g, key, &b)
	case choose.NodesReady:
		return e.awaitNodes(g, key, &b)
	case choose.AgentsSupported:
		return e.stopForAgent(b.Err)
	case choose.Spared:
		e.ledger.SetGroupWait(g.Group, b.Wait)
		if b.Seen == nil && !choose.Guarded(e.view) {
			g.refusedAt, g.retryAt = e.refusals.changes, nil
		} else {
			e.refusals.refusedOn = e.facts.open[key].ID
			e.dropSelectionAnswer(key)
		}
	case choose.NotHeld:
		e.awaitHolders(g, ledger.IDs(b.Nodes), e.view.Holders)
	case choose.AllMet:
		return e.lock(g, &b)
	}
	return false
}

// clearMetWaits ends the waits for conditions that are met, and keeps asking for the facts that choose.Batch needs.
func (e *stager) clearMetWaits(g *group, key FactKey, b *choose.BatchVerdict) {
	if b.Met(choose.PauseOver) && choose.BatchPause(e.Records(), g.Group) != nil {
		e.ledger.SetGroupWait(g.Group, nil)
	}
	if b.Met(choose.WorthTrying) {
		g.blocked = nil
	}
	if !b.Met(choose.GuardHolds) {
		return
	}
	if choose.Guarded(e.view) {
		e.askSelection(key)
		e.ledger.SetStageWait(nil)
	}
	if b.Need != nil {
		e.askSelection(key, b.Need.Nodes...)
	} else if !choose.SharesFacts(e.view) {
		e.facts.cancel(key)
	}
	for _, w := range b.TurnWaits {
		e.ledger.EnsureEntry(w.Node)
		e.ledger.SetNodeWait(w.Node, w.Wait)
		if w.Wait != nil {
			e.worklist.add(w.Node)
		}
	}
}

func (e *stager) awaitGuard(g *group, key FactKey, b *choose.BatchVerdict) bool {
	e.askSelection(key)
	if b.Outcome == choose.Ask {
		return false
	}
	e.ledger.ForgetTurns(g.Group)
	e.ledger.SetStageWait(b.Wait)
	e.batches.guardSeen = true
	if b.Outcome == choose.Fail {
		e.onBlockedTooLong(b.Err)
		return true
	}
	if e.facts.open[key].Every != e.selectionEvery() {
		e.facts.cancel(key)
		e.askSelection(key)
	}
	return false
}

// awaitNodes handles a batch for which no node is ready.
func (e *stager) awaitNodes(g *group, key FactKey, b *choose.BatchVerdict) bool {
	if b.Outcome == choose.Wait {
		e.ledger.SetGroupWait(g.Group, b.Wait)
		if len(b.Held) > 0 {
			e.askSelection(key, ledger.IDs(b.Held)...)
			e.dropSelectionAnswer(key)
		}
		return false
	}
	e.facts.cancel(key) // the next attempt needs facts about different nodes
	if b.Err != nil {
		e.failStage(b.Err)
	}
	for _, f := range b.Failed {
		e.ledger.SetGroupWait(g.Group, nil)
		e.failNode(f.Node, f.Err)
	}
	return true
}

// stopForAgent pauses a run whose next node has an agent that is too old, once the batches of the other groups have ended. A hold fails
// instead, because its holder cannot resume it.
func (e *stager) stopForAgent(err *record.Error) bool {
	switch {
	case e.ledger.BatchOpen():
		return false
	case choose.TraitsOf(e.Records()).ExternalWork:
		e.failStage(err)
	default:
		e.pauseNow(err)
	}
	return true
}

// awaitHolders makes a group wait if other runs have locked its nodes. The group asks for facts again once the nodes are free.
func (e *stager) awaitHolders(g *group, ids []string, holders map[string]reservation.Holder) {
	if wait := choose.HeldWait(e.Records(), g.Group, ids, holders); wait != nil {
		g.blocked = ids
		e.facts.cancel(e.selectionKey(g))
		e.ledger.SetGroupWait(g.Group, wait)
	}
}

// isBlocked reports whether another run still blocks the batch that the group has chosen. The choice is discarded once one of its nodes
// has left the stage, for example because an operator has forgotten the node.
func (e *stager) isBlocked(g *group) bool {
	hasLeft := func(n *ledger.Node) bool { return e.Records().PendingIn(n) != g.Group }
	return e.view.AnyHeld(g.blocked) && !slices.ContainsFunc(e.ledger.Named(g.blocked), hasLeft)
}

func (e *stager) dropLimitWaits(groups ...*group) {
	for _, g := range groups {
		if choose.LimitWait(e.Records(), g.Group) != nil && e.ledger.GroupRecord(g.Group).State == record.GroupIdle {
			e.ledger.SetGroupWait(g.Group, nil)
		}
	}
}

// lock requests the locks for a batch's nodes. If the run already owns those locks, it opens the batch.
func (e *stager) lock(g *group, b *choose.BatchVerdict) bool {
	request := choose.Reservation(e.view, g.Group, b.Nodes, b.Seen)
	if e.view.AllLocked(b.Nodes) && request.Turn == nil {
		e.openBatch(g, request.Nodes)
		return true
	}
	g.locking, g.retryAt = len(b.Nodes), nil
	e.cycle.effects.LockNodes = append(e.cycle.effects.LockNodes, LockRequest{Group: g.Key, Request: request})
	return false
}

func (e *stager) onLockAnswer(in LockAnswer) {
	maps.Copy(e.view.Holders, in.Holders)
	// After granting a lock, the cluster only sends updates about nodes that are locked by unsettled actions. Forget the other lock
	// holders, whose entries would become stale.
	if len(in.Locked) > 0 {
		maps.DeleteFunc(e.view.Holders, func(_ string, holder reservation.Holder) bool { return !holder.Unsettled })
	}
	for _, n := range e.ledger.Named(in.Locked) {
		e.view.Locked[n] = true
		if in.Request.Turn != nil {
			e.takeTurn(n, in.Request.Turn)
		}
	}
	if in.Task {
		return
	}
	if e.ledger.Group(in.Group) == nil {
		e.unlockUnused(in.Locked)
		return
	}
	g := e.batches.groups[e.ledger.Group(in.Group).Index]
	wanted := g.locking > 0 && choose.StillWanted(e.Records())
	g.locking = 0
	switch {
	case len(in.Holders) > 0:
		e.awaitHolders(g, in.Nodes, in.Holders)
	case wanted && len(in.Locked) == 0:
		e.awaitLimit(g, in)
	case wanted && choose.CalendarAllows(e.view):
		e.openBatch(g, in.Locked)
	default:
		e.unlockUnused(in.Locked)
	}
}

// awaitLimit makes a group wait after the cluster has refused its request because of a limit.
func (e *stager) awaitLimit(g *group, in LockAnswer) {
	switch key := e.selectionKey(g); {
	case in.Answer.Turn != nil || in.Closed != nil:
		e.facts.cancel(key)
		e.ledger.SetGroupWait(g.Group, choose.TurnWait(e.Records(), g.Group, in.Request, in.Answer))
		g.refusedAt, g.retryAt = e.refusals.changes, e.ledger.After(reservation.TurnRetry)
	case in.Outdated:
		e.facts.cancel(key)
	case len(in.Out) > 0:
		e.refusals.refusedOn = e.facts.open[key].ID
		e.ledger.SetGroupWait(g.Group, choose.OverLimit(e.view, g.Group, in.Limit, in.Out))
	case !choose.SparedBesideOwn(e.view, g.Group, e.ledger.Named(in.Nodes)):
		// Another group has locked nodes since this group made its selection. The next try may find other nodes that the cluster can spare.
	default:
		if _, wait := choose.Spare(e.view, g.Group, e.ledger.Named(in.Nodes), in.Beside); wait != nil {
			e.ledger.SetGroupWait(g.Group, wait)
			g.refusedAt, e.refusals.refusedOn = e.refusals.changes, cmp.Or(e.facts.open[key].ID, e.refusals.refusedOn)
		}
	}
}

// retryTurns makes the groups ask again at once for the turns that were refused, because the rules of a neighbour may have changed.
func (e *stager) retryTurns() {
	if slices.ContainsFunc(e.batches.groups, func(g *group) bool { return g.retryAt != nil }) {
		e.retryRefused()
	}
}

func (e *stager) onUnlocked(in Unlocked) {
	for _, id := range in.Nodes {
		delete(e.view.Holders, id)
	}
	for _, n := range e.ledger.Named(in.Nodes) {
		if n.WaitsAtTurn() {
			e.ledger.SetNodeWait(n, nil)
		}
		e.worklist.add(n)
	}
	e.invalidateStatuses() // the other run may have left the nodes in any state
	e.retryRefused()
}

// openBatch opens a batch of locked nodes. If `pick` needs fewer nodes by now, it unlocks the rest.
func (e *stager) openBatch(g *group, ids []string) {
	e.facts.cancel(e.selectionKey(g))
	wanted := min(e.wanted(), len(ids))
	e.unlockUnused(ids[wanted:])
	if wanted > 0 {
		e.ledger.OpenBatch(g.Group, ids[:wanted])
		e.reportSkippedMaintenance()
	}
}

// enterBatch moves chosen nodes into the open batch until the commit is full. It reports whether any node entered.
func (e *stager) enterBatch(g *group) (entered bool) {
	for r := e.Records(); len(g.Chosen) > 0; {
		if e.cycle.entries >= maxEntries || e.yield() {
			e.cycle.effects.Continue = true
			break
		}
		n := e.ledger.NextChosen(g.Group)
		if r.PendingIn(n) != g.Group || choose.LeftToPick(r) <= 0 {
			e.unlock(n)
			continue
		}
		wasHealthy, opened := choose.Entering(e.view, n)
		leftOut := choose.LeftOutOfService(r, n)
		e.ledger.EnterBatch(g.Group, n, wasHealthy, choose.StartID(r, &n.Fact))
		e.ledger.SetOpened(n, opened)
		if leftOut {
			e.resumeLeftOut(n)
		}
		e.cycle.entries++
		e.worklist.add(n)
		entered = true
	}
	return entered
}
