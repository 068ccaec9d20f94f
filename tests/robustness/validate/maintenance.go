package validate

import (
	"slices"
	"time"
)

// maintains reports whether the action enters or exits maintenance. It then belongs to no batch, and its node may be in any state.
func (a *Action) maintains() bool { return a.Pass == "maintenance" }

// nothingLeftOff: what a run has switched off is on again when it stops working, unless it has said that it gives up.
func (h *history) nothingLeftOff() {
	for name, flips := range h.Switches {
		for i, off := range flips {
			a := h.actions[off.Action]
			if off.On || a == nil { // see savedBeforeSent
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

// nextStop returns the first event by which what an action switched off at a time has to be on again; nil if there is none. A run that says that
// the action may still be running promises nothing about it.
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

// gaveUp reports whether the run of an action said, after the action and before stop, that it leaves maintenance on. stop may be nil.
func (h *history) gaveUp(a *action, stop *Event) bool {
	return slices.ContainsFunc(h.eventsOf[a.node.RunID], func(e *Event) bool {
		return e.Type == "maintenance.left_on" && !e.TS.Before(a.StartTS) && (stop == nil || e.Seq < stop.Seq)
	})
}
