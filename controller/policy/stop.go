package policy

import (
	"cmp"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// This file carries out choose.Stops. All members at the step that takes them out of service share one request for facts. Those that may go on
// start in the Apply of its answer. The others are held, and the wait of their group says why.

var stopKey = FactKey{Purpose: ForStop}

// stops is what the engine knows in memory about those members.
type stops struct {
	asked    map[*ledger.Node]bool // false: it has come after the open request was made
	answered bool                  // that request has had an answer
	locked   map[string]reservation.Holder
	cleared  map[*ledger.Node]*choose.Facts // in this Apply, and on which look
	// lifted is a hold that ended once the run had left maintenance. If it comes back, its time goes on.
	lifted *record.Wait
}

// begin keeps only the clearances of steps that did not fit into the last commit.
func (s *stops) begin(postponed []*ledger.Node) {
	cleared := s.cleared
	s.cleared = map[*ledger.Node]*choose.Facts{}
	for _, n := range postponed {
		s.cleared[n] = cleared[n]
	}
}

// clearance returns the look on which a node may leave service now. If there is none, the node waits for the next one.
func (s *stops) clearance(n *ledger.Node) *choose.Facts {
	if _, waits := s.asked[n]; !waits && s.cleared[n] == nil {
		s.asked[n] = false
	}
	return s.cleared[n]
}

// advanceStops decides about the members that wait for a clearance, and keeps asking for them. It reports whether any has got one, or is newly held.
func (e *stepper) advanceStops() (moved bool) {
	s := &e.stops
	if len(s.asked) == 0 {
		e.facts.cancel(stopKey)
		return e.setHolds(nil)
	}
	seen := e.facts.answers[stopKey]
	e.facts.spend(stopKey)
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
	holds := map[string]*record.Wait{} // by group
	for _, n := range slices.SortedFunc(maps.Keys(s.asked), ledger.CompareNodes) {
		held := n.LastEntry().Held
		if !choose.MayWork(e.Records()) || !choose.AtStop(e.view, n) || !held && !e.mayStart(n) {
			e.release(n)
			moved = moved || held
			continue
		}
		wait := choose.StopClosed(e.view, n)
		switch {
		case wait != nil:
			s.asked[n] = false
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
			moved, holds[group] = moved || !held, cmp.Or(holds[group], wait)
		}
	}
	e.askStops(ask)
	if slices.ContainsFunc(slices.Collect(maps.Values(holds)), choose.AwaitsRepair) { // a node that has passed has no more time than between batches
		moved = e.awaitRecovery(choose.Lasting(e.Records())) || moved
	}
	return e.setHolds(holds) || moved
}

// decideStop returns why a node is held on a look. If it returns nil, it has cleared the node, put it off to a later batch, or sent
// it back to a step that it had skipped, or a hold to its hand-over.
func (e *stepper) decideStop(n *ledger.Node, verdicts *choose.Stops, seen *choose.Facts) *record.Wait {
	if verdicts.Recovered(n) {
		e.release(n)
		e.putOff(n)
		return nil
	}
	if step, due := e.skippedAndDue(n, seen); due {
		e.release(n)
		e.ledger.SkipTo(n, step)
		return nil
	}
	s := &e.stops
	old := cmp.Or(e.ledger.GroupRecord(e.ledger.Group(n.LastEntry().Group)).Waiting, s.lifted)
	wait := verdicts.Hold(n, old)
	if wait != nil && e.wouldStart(n, seen) { // a step that is not going to start is never held
		return wait
	}
	if choose.MayLeaveAgain(e.Records(), n) {
		if due, err := e.when(n, &e.ledger.StageSpec().Steps[0], e.view.Vars(n, seen)); err == nil && due {
			e.release(n)
			e.ledger.SkipTo(n, 0)
			return nil
		}
	}
	if wait == nil && n.LastEntry().Held && e.ledger.Spec.Maintenance != nil && !e.ledger.MaintenanceIs(record.MaintenanceOn, record.MaintenanceAlreadyOn) {
		s.lifted = old
	}
	s.cleared[n] = seen
	e.release(n)
	return nil
}

// skippedAndDue returns the first of the steps that a node has skipped just before its stop, and whose when is true by now. A replica skips the
// hand-over, and may become the primary while its restart is held.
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

// release ends a node's wait for a clearance.
func (e *stepper) release(n *ledger.Node) {
	delete(e.stops.asked, n)
	e.ledger.SetHeld(n, false)
	e.agenda.add(n)
}

// wouldStart reports whether the stage is still for a node, and the when of its step is true.
func (e *stepper) wouldStart(n *ledger.Node, seen *choose.Facts) bool {
	if choose.Rechecks(e.view, n) {
		if still, err := choose.StillTarget(e.view, n, seen); err != nil || !still {
			return false
		}
	}
	runs, err := e.when(n, e.ledger.Step(n), e.view.Vars(n, seen))
	return err == nil && runs
}

// askStops keeps a request open for nodes. It makes a new one for those that came later, because their facts have to be newer than their last step.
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

// setHolds gives open batches their new holds, and ends the waits of those that have no held member. It reports whether any wait has ended.
func (e *stepper) setHolds(holds map[string]*record.Wait) (ended bool) {
	for _, g := range e.ledger.Groups {
		switch rec := e.ledger.GroupRecord(g); {
		case rec.State != record.GroupOpen:
		case holds[g.Key] != nil:
			e.ledger.SetGroupWait(g, holds[g.Key])
		case rec.Waiting != nil && !slices.ContainsFunc(e.ledger.Members(), func(n *ledger.Node) bool { return n.LastEntry().Held && n.LastEntry().Group == g.Key }):
			e.ledger.SetGroupWait(g, nil)
			ended = true
		}
	}
	return ended
}
