package policy

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// advanceStage makes the move that choose.Stage decides.
func (e *Engine) advanceStage() bool {
	locking := slices.ContainsFunc(e.batches.groups, func(g *group) bool { return g.locking > 0 })
	switch move, err := choose.Stage(e.Records(), locking); move {
	case choose.NextPass:
		return e.nextPass()
	case choose.AwaitStageApproval:
		return e.awaitApproval()
	case choose.OpenStage:
		return e.openStage()
	case choose.OnFailure:
		e.onFailure(err)
	case choose.FailStage:
		e.failStage(err)
	case choose.ClosePick:
		return e.closePick()
	case choose.PauseForRules:
		e.pauseNow(e.ledger.SettlePause())
	case choose.WorkOnGroups:
		return e.advanceGroups()
	}
	return true
}

// openStage opens the current stage for the nodes that choose.Targets selects.
func (e *stager) openStage() bool {
	if e.ledger.Pass.Kind == record.PassRollback {
		e.openRollback()
		return true
	}
	key := e.stageKey(ForTargets, nil)
	if choose.StartHealthDue(e.view) && !e.recordStartHealth(key) {
		return false
	}
	seen := e.facts.answers[key]
	t := choose.Targets(e.view, seen)
	if t.Outcome == choose.Ask {
		e.facts.ask(key, factsEvery, t.Need.All, t.Need.Nodes...)
		return false
	}
	for _, n := range t.Down {
		e.ledger.SetMeantFor(n, e.ledger.StageSpec().Name)
	}
	e.ledger.SetStageWait(t.Wait)
	if t.Outcome == choose.Wait {
		e.facts.dropAnswer(key)
		e.facts.ask(key, factsEvery, true)
		return false
	}
	e.facts.cancel(key)
	if t.Outcome == choose.Fail {
		e.failStage(t.Err)
	} else {
		e.startStage(&t, seen)
	}
	return true
}

func (e *stager) startStage(t *choose.TargetsVerdict, seen *choose.Facts) {
	e.ledger.OpenStage(len(t.Targets)+len(t.Undecided)+len(t.Missed), t.Targets, t.Groups)
	e.resetGroups()
	e.ledger.SetBatchesAhead(choose.BatchesAhead(e.Records(), e.wanted()))
	for _, meant := range t.Later {
		e.ledger.SetMeantFor(meant.Node, meant.Stage)
	}
	for _, f := range t.Undecided {
		e.ledger.EnsureEntry(f.Node)
		if e.ledger.Pass.AfterOutcome() {
			e.ledger.ReopenNode(f.Node)
		}
		e.failNode(f.Node, f.Err)
	}
	for _, f := range t.Missed {
		e.ledger.SetEntry(f.Node, e.ledger.EnsureEntry(f.Node), record.NodeStageNotReached, f.Err)
	}
	for _, n := range t.Others {
		if e.ledger.LastStage() && !e.ledger.Pass.AfterOutcome() && !n.Remains() {
			state, cause := e.view.Untaken(n, seen)
			e.ledger.SetNode(n, state, cause)
		}
	}
	if err := choose.NoTargets(e.Records(), t); err != nil {
		e.failStage(err)
	}
}

// onFailure applies the on_failure setting of the open stage. It is never called for `on_failure: continue`.
func (e *stager) onFailure(err *record.Error) {
	switch e.ledger.StageSpec().OnFailure {
	case playbook.FailurePause:
		e.pauseNow(err)
	case playbook.FailureRollback, playbook.FailureRollbackRun:
		e.scheduleRollback()
		e.failStage(err)
	default:
		e.failStage(err)
	}
}

// onTimeout applies on_timeout after the stage has waited too long for its guard or a limit.
func (e *stager) onTimeout(err *record.Error) {
	if record.KeyOnTimeout.Get(err.Data) == string(playbook.TimeoutFail) {
		e.failStage(err)
	} else {
		e.pauseNow(err)
	}
}

// failStage fails the run because the current stage cannot continue.
func (e *stager) failStage(err *record.Error) {
	e.ledger.SetStageError(err)
	if e.ledger.Pass.Kind == record.PassCleanup {
		e.failCleanup(err)
	} else {
		e.fail(err)
	}
}

func (e *stager) closeStage() {
	e.ledger.CloseStage()
	e.resetGroups()
}

// closePick closes a stage that has picked enough nodes. The other nodes go on to later stages, as if this stage had not targeted them.
func (e *stager) closePick() bool {
	for _, n := range e.ledger.Nodes {
		entry := e.ledger.Entry(n)
		if !e.ledger.TakesPart(n) || entry == nil && !e.ledger.LastStage() || entry != nil && entry.State != record.NodeStagePending {
			continue
		}
		if e.yield() {
			return false
		}
		e.leaveUnpicked(n, entry)
	}
	for _, g := range e.batches.groups {
		e.facts.cancel(e.selectionKey(g))
	}
	e.ledger.UncountPending()
	e.closeStage()
	return true
}

func (e *stager) leaveUnpicked(n *ledger.Node, entry *record.NodeStage) {
	cause := choose.NotPicked(e.ledger.StageSpec().Name)
	if entry != nil && entry.Cause != nil { // the node was in a batch, and was requeued
		e.ledger.SetEntry(n, entry, record.NodeStageSkipped, cause)
	} else if entry != nil {
		e.ledger.DropEntry(n)
	}
	switch begun := len(n.PassedStages()) > 0; {
	case e.ledger.LastStage() && begun:
		e.ledger.SetNode(n, record.NodeDone, nil)
	case e.ledger.LastStage():
		e.ledger.SetNode(n, record.NodeSkipped, cause)
	case !begun:
		e.ledger.AddHistory(n, record.NodePending, cause)
	}
}

// advanceGroups advances the groups that have an at_once slot, and gives free slots to idle groups. It closes the stage when all groups are done.
func (e *stager) advanceGroups() bool {
	e.dropLiftedWaits()
	open := choose.CalendarAllows(e.view)
	if open && e.facts.answers[e.selectionKey(nil)] == nil { // evaluate fresh facts before timing out
		if err := choose.Overdue(e.Records(), e.batches.guardSeen); err != nil {
			e.onBlockedTooLong(err)
			return true
		}
	}
	active := 0
	e.batches.selecting = false
	for _, g := range e.batches.groups {
		moved := e.occupiesSlot(g) && e.advanceGroup(g)
		if moved {
			return true
		}
		if e.occupiesSlot(g) {
			active++
		}
	}
	e.followCalendar(open)
	if open {
		turn, outcome := e.nextGroups(choose.AtOnce(e.Records()) - active)
		if outcome != choose.Open {
			return outcome == choose.Fail
		}
		if e.tryBatches(turn) {
			return true
		}
	}
	if active > 0 || choose.AnyPending(e.Records()) {
		return false
	}
	e.closeStage()
	return true
}

// occupiesSlot reports whether a group occupies an at_once slot: it has an open batch, is in its batch_pause, or waits for locks.
func (e *stager) occupiesSlot(g *group) bool {
	return e.ledger.GroupRecord(g.Group).State != record.GroupIdle || choose.BatchPause(e.Records(), g.Group) != nil || g.locking > 0 || e.isBlocked(g)
}

// followCalendar starts or clears the waits of idle groups for a window or a freeze. A waiting group polls no agents, and its other
// timeouts start over afterwards.
func (e *stager) followCalendar(open bool) {
	if !open {
		e.ledger.DropStageWait(record.WaitGuard)
	}
	for _, g := range e.batches.groups {
		switch {
		case e.occupiesSlot(g):
		case !open && len(e.ledger.Pending(g.Group)) > 0:
			e.invalidateStatuses()
			e.facts.cancel(e.selectionKey(g))
			for _, n := range e.ledger.Pending(g.Group) {
				if n.WaitsAtTurn() {
					e.ledger.SetNodeWait(n, nil)
					e.worklist.add(n)
				}
			}
			e.ledger.SetGroupWait(g.Group, choose.CalendarWait(e.view, g.Group))
		case ledger.ByCalendar(e.ledger.GroupRecord(g.Group).Waiting):
			e.ledger.SetGroupWait(g.Group, nil)
		}
	}
}

// nextGroups returns the groups that get the free at_once slots, in the order that choose.Turn decides.
func (e *stager) nextGroups(places int) ([]*ledger.Group, choose.Outcome) {
	if places <= 0 || choose.FillsLimit(e.view) {
		e.dropLimitWaits(e.batches.groups...)
		return nil, choose.Open
	}
	var idle []*ledger.Group
	enough := e.wanted() == 0
	for _, g := range e.batches.groups {
		if e.occupiesSlot(g) {
			continue
		}
		pending := len(e.ledger.Pending(g.Group)) > 0
		if pending {
			idle, g.notAfter = append(idle, g.Group), nil
		}
		if pending && enough || !pending && !choose.SharesFacts(e.view) {
			e.facts.cancel(e.selectionKey(g))
		}
	}
	if enough || len(idle) == 0 {
		e.ledger.ForgetTurns(idle...)
		return nil, choose.Open
	}
	key := e.selectionKey(nil)
	turn := choose.Turn(e.view, idle, e.facts.answers[key])
	if turn.Need != nil {
		e.askSelection(key, turn.Need.Nodes...)
	}
	places = min(places, len(turn.Groups))
	switch turn.Outcome {
	case choose.Fail:
		e.facts.cancel(key)
		e.failStage(turn.Err)
	case choose.Open:
		e.batches.groups[turn.Groups[0].Index].notAfter = turn.NotAfter
		e.ledger.ForgetTurns(turn.Groups[places:]...)
	}
	return turn.Groups[:places], turn.Outcome
}

// tryBatches tries to open the next batch of each group. Afterwards it discards the shared facts, so that the next try uses fresh ones.
func (e *stager) tryBatches(turn []*ledger.Group) bool {
	for _, next := range turn {
		g := e.batches.groups[next.Index]
		if e.tryBatch(g) {
			return true
		}
		if g.locking > 0 && choose.GuardDue(e.view, len(e.cycle.effects.LockNodes)) && !e.guardOutlastsLocks() {
			break // the next group needs facts that show what this batch has done
		}
	}
	switch key := e.selectionKey(nil); {
	case !choose.SharesFacts(e.view):
	case !e.batches.selecting:
		e.ledger.DropStageWait(record.WaitGuard)
		e.facts.cancel(key)
	default:
		e.facts.dropAnswer(key)
		if e.facts.isOpen(key) && choose.AsksAll(e.view) {
			e.askSelection(key) // the polling interval may have changed
		}
	}
	return false
}

// guardOutlastsLocks reports whether the guard would stay true if every node that this Apply wants to lock went down.
func (e *stager) guardOutlastsLocks() bool {
	down := map[string]bool{}
	for _, request := range e.cycle.effects.LockNodes {
		for _, id := range request.Nodes {
			down[id] = true
		}
	}
	return choose.GuardHoldsWithout(e.view, down, e.facts.answers[e.selectionKey(nil)])
}

// askSelection keeps polling the facts that are needed to evaluate the guard and select a batch.
func (e *stager) askSelection(key FactKey, nodes ...string) {
	e.batches.selecting = true
	every := e.selectionEvery()
	if e.facts.open[key].Every != every && e.facts.answers[key] == nil {
		e.facts.cancel(key)
	}
	if every == factsEvery && choose.ReusesFacts(e.view) {
		e.facts.askRecent(key)
		return
	}
	e.facts.ask(key, every, choose.AsksAll(e.view) || e.ledger.StageSpec().OrderBy.NeedsAllNodes(), nodes...)
}
