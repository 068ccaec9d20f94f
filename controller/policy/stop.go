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

// This file acts on choose.Stops. A stop step is the step that takes a node out of service. All nodes at their stop step share one request
// for facts. A node that passes the safety checks gets a clearance, and starts the step in the Apply that received the facts.
// The other nodes are blocked, and the wait of their group says why.

var stopKey = FactKey{Purpose: ForStop}

// stops is the engine's in-memory state about the nodes at their stop step.
type stops struct {
	asked    map[*ledger.Node]bool // the waiting nodes; false if the active request does not cover the node
	answered bool                  // true if the active request has been answered at least once
	locked   map[string]reservation.Holder
	cleared  map[*ledger.Node]*choose.Facts // the nodes that passed the safety checks in this Apply, with the facts that were checked
	// lifted is a wait that ended when the run exited maintenance. If the same wait recurs, it keeps its deadline.
	lifted *record.Wait
}

// begin discards the previous safety check results, except for steps that were postponed because the commit was full.
func (s *stops) begin(postponed []*ledger.Node) {
	cleared := s.cleared
	s.cleared = map[*ledger.Node]*choose.Facts{}
	for _, n := range postponed {
		s.cleared[n] = cleared[n]
	}
}

// clearance returns the facts that allow a node to leave service now. If there are none, it queues the node for the next status check.
func (s *stops) clearance(n *ledger.Node) *choose.Facts {
	if _, waits := s.asked[n]; !waits && s.cleared[n] == nil {
		s.asked[n] = false
	}
	return s.cleared[n]
}

// advanceStops decides which waiting nodes may leave service, and keeps polling facts for the rest. It reports whether anything changed.
func (e *stepper) advanceStops() (moved bool) {
	s := &e.stops
	if len(s.asked) == 0 {
		e.facts.cancel(stopKey)
		return e.setStopWaits(nil)
	}
	seen := e.facts.answers[stopKey]
	e.facts.dropAnswer(stopKey)
	if seen != nil && choose.MayWork(e.Records()) && choose.SwitchedOff(e.view, seen) {
		e.ledger.AddEvent(record.Event{Type: record.EventMaintenanceSwitchedOff})
		e.setMaintenance(record.MaintenanceUnsure)
		seen, moved = nil, true
	}
	var verdicts *choose.Stops
	if seen != nil {
		verdicts, s.answered = choose.NewStops(e.view, seen, s.locked, s.lifted), true
	}
	var ask []*ledger.Node
	waits := map[string]*record.Wait{} // by group
	for _, n := range slices.SortedFunc(maps.Keys(s.asked), ledger.CompareNodes) {
		blocked := n.LastEntry().Held
		if !choose.MayWork(e.Records()) || !choose.AtStop(e.view, n) || !blocked && !e.mayStart(n) {
			e.endClearanceWait(n)
			moved = moved || blocked
			continue
		}
		wait := cmp.Or(choose.StopClosed(e.view, n), choose.ElectionOfHold(e.view, n))
		switch {
		case wait != nil:
			s.asked[n] = false
		case choose.CallsElection(e.view, n) && (choose.AwaitsElection(e.view, n) || e.electionCleared()):
			s.asked[n] = false // the run shows the other node's action, so this node needs no wait
			e.ledger.SetHeld(n, false)
		case seen == nil || !s.asked[n]:
			ask = append(ask, n)
		default:
			wait = e.decideStop(n, verdicts, seen)
			if wait == nil {
				moved = true
			} else {
				ask = append(ask, n)
			}
		}
		if group := n.LastEntry().Group; wait != nil {
			e.ledger.SetHeld(n, true)
			moved, waits[group] = moved || !blocked, cmp.Or(waits[group], wait)
		}
	}
	e.askStops(ask)
	// The recovery timeout applies while a step is blocked, just as it does between batches.
	if slices.ContainsFunc(slices.Collect(maps.Values(waits)), choose.AwaitsRepair) {
		moved = e.awaitRecovery(choose.Lasting(e.Records())) || moved
	}
	return e.setStopWaits(waits) || moved
}

// electionCleared reports whether a hand-over is about to start. Its action is not in the records yet.
func (e *stepper) electionCleared() bool {
	for n, seen := range e.stops.cleared {
		if seen != nil && choose.CallsElection(e.view, n) {
			return true
		}
	}
	return false
}

// decideStop returns why a node's stop step is blocked. If it returns nil, it has allowed the step, moved the node to a later batch,
// sent the node back to an earlier step, left it out, or paused the run.
func (e *stepper) decideStop(n *ledger.Node, verdicts *choose.Stops, seen *choose.Facts) *record.Wait {
	if choose.GivenUp(e.view, n) {
		e.endClearanceWait(n)
		e.putOff(n, Disabled("", ""))
		e.skipDisabled(n)
		return nil
	}
	if cause := verdicts.PutsOff(n); cause != nil {
		e.endClearanceWait(n)
		e.putOff(n, cause)
		return nil
	}
	if step, due := e.skippedAndDue(n, seen); due {
		e.endClearanceWait(n)
		e.ledger.SkipTo(n, step)
		return nil
	}
	if w := n.LastEntry().Waiting; w != nil && w.For == record.WaitAgent && n.Fact.Status != record.StatusUnreachable {
		e.ledger.SetNodeWait(n, nil) // see awaitAgent
	}
	s := &e.stops
	old := cmp.Or(e.ledger.GroupRecord(e.ledger.Group(n.LastEntry().Group)).Waiting, s.lifted)
	wait := verdicts.BlockedBy(n, old)
	if wait != nil && e.wouldStart(n, seen) { // a step that will be skipped is never blocked
		return wait
	}
	if why := choose.Unaccepted(e.view, n); why != nil && e.wouldStart(n, seen) {
		e.endClearanceWait(n)
		e.pauseNow(why)
		return nil
	}
	if step, due := e.handOverDue(n, seen); due {
		e.holder.cleared = time.Time{}
		e.endClearanceWait(n)
		e.ledger.SkipTo(n, step)
		return nil
	}
	if wait == nil && n.LastEntry().Held && e.ledger.Spec.Maintenance != nil && !e.ledger.MaintenanceIs(record.MaintenanceOn, record.MaintenanceAlreadyOn) {
		s.lifted = old
	}
	s.cleared[n] = seen
	e.endClearanceWait(n)
	return nil
}

// skippedAndDue checks the steps that a node skipped just before its stop step, and returns the first whose `when` has become true.
// For example, a replica skips the hand-over, and then becomes the primary while its restart is blocked.
func (e *stepper) skippedAndDue(n *ledger.Node, seen *choose.Facts) (step int, due bool) {
	steps := e.ledger.StageSpec().Steps
	for i := choose.FirstSkipped(e.view, n); i < n.LastEntry().Step; i++ {
		if steps[i].IsWait() || !choose.ReadsFacts(steps[i].When) || choose.LacksAction(e.Records(), n, &steps[i]) {
			continue
		}
		if runs, err := e.cycle.steps.Bool(steps[i].When, e.view.Vars(n, seen)); err == nil && runs {
			return i, true
		}
	}
	return 0, false
}

// endClearanceWait ends a node's wait for permission to leave service.
func (e *stepper) endClearanceWait(n *ledger.Node) {
	delete(e.stops.asked, n)
	e.ledger.SetHeld(n, false)
	e.worklist.add(n)
}

// wouldStart reports whether a node still matches the stage's `targets` and its step's `when`.
func (e *stepper) wouldStart(n *ledger.Node, seen *choose.Facts) bool {
	if choose.Rechecks(e.view, n) {
		if still, err := choose.StillTarget(e.view, n, seen); err != nil || !still {
			return false
		}
	}
	runs, err := e.when(n, e.ledger.Step(n), choose.StepVars(e.view, n, seen))
	return err == nil && runs
}

// askStops keeps polling facts for the given nodes. If a node arrived after the active request was made, askStops makes a new request,
// because the facts must be newer than the node's previous step.
func (e *stepper) askStops(nodes []*ledger.Node) {
	s, all := &e.stops, choose.StopAsksAll(e.view)
	for _, n := range nodes {
		all = all || e.stepNeedsAll(n)
	}
	late := slices.ContainsFunc(nodes, func(n *ledger.Node) bool { return !s.asked[n] })
	if len(nodes) == 0 || s.answered && (late || e.facts.open[stopKey].Every != e.selectionEvery()) {
		e.facts.cancel(stopKey)
	}
	if len(nodes) > 0 && !e.facts.isOpen(stopKey) {
		e.facts.ask(stopKey, e.selectionEvery(), all, ledger.IDs(nodes)...)
		for _, n := range nodes {
			s.asked[n] = true
		}
		s.answered = false
	}
}

// setStopWaits sets the wait of each batch that has a blocked node, and clears the waits of the other open batches.
// It reports whether it cleared any wait.
func (e *stepper) setStopWaits(waits map[string]*record.Wait) (ended bool) {
	for _, g := range e.ledger.Groups {
		switch rec := e.ledger.GroupRecord(g); {
		case rec.State != record.GroupOpen:
		case waits[g.Key] != nil:
			e.ledger.SetGroupWait(g, waits[g.Key])
		case rec.Waiting != nil && !slices.ContainsFunc(e.ledger.Members(), func(n *ledger.Node) bool { return n.LastEntry().Held && n.LastEntry().Group == g.Key }):
			e.ledger.SetGroupWait(g, nil)
			ended = true
		}
	}
	return ended
}
