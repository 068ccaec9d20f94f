package validate

import (
	"slices"
	"time"
)

// maintains reports whether the action enters or exits maintenance. It then belongs to no batch, and its node may be in any state.
func (a *Action) maintains() bool { return a.Pass == "maintenance" }

// nothingLeftOff checks that a run turns each switch back on before it stops working, unless the run reports maintenance.left_on.
func (h *history) nothingLeftOff() {
	for name, flips := range h.Switches {
		for i, off := range flips {
			a := h.actions[off.Action]
			if off.On || a == nil { // savedBeforeSent reports unknown actions
				continue
			}
			var on *time.Time
			if next := slices.IndexFunc(flips[i:], func(f Flip) bool { return f.On }); next >= 0 {
				on = &flips[i+next].TS
			}
			switch stop := h.nextStop(a, off.TS); {
			case h.gaveUp(a, stop):
			case on == nil:
				h.report(a.violation(), "it switched %s off at %s; it is still off, and the run does not say so", name, clock(off.TS))
			case stop != nil && on.After(stop.TS.Add(time.Millisecond)): // records have whole milliseconds
				h.report(a.violation(), "it switched %s off at %s; it was off until %s, after event %d (%s) at %s",
					name, clock(off.TS), clock(*on), stop.Seq, stop.Type, clock(stop.TS))
			}
		}
	}
}

// nextStop returns the deadline for a switch that the action turned off: the first event at which the switch must be on again. It
// returns nil if there is no such event. Events do not count while the action is unsettled, because the run promises nothing then.
func (h *history) nextStop(a *action, since time.Time) *Event {
	for _, t := range []*time.Time{a.FinishTS, a.settled} {
		if t != nil && t.After(since) {
			since = *t
		}
	}
	for _, e := range h.eventsOf[a.node.RunID] {
		// An action whose end was unknown may be settled in the middle of a cleanup.
		cleansUp := e.Type == "batch.started" && e.Data.Pass == "cleanup" && a.unknown == nil
		stops := cleansUp || e.Type == "maintenance.exited" || e.Type == "run.paused" || e.Type == "run.finished"
		if stops && !e.TS.Before(since) {
			return e
		}
	}
	return nil
}

// gaveUp reports whether the run emitted maintenance.left_on between the action and the given event. The event may be nil.
func (h *history) gaveUp(a *action, stop *Event) bool {
	return slices.ContainsFunc(h.eventsOf[a.node.RunID], func(e *Event) bool {
		return e.Type == "maintenance.left_on" && !e.TS.Before(a.StartTS) && (stop == nil || e.Seq < stop.Seq)
	})
}
