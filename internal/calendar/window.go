package calendar

import "time"

// Window opens whenever Cron fires, and stays open for the duration in For.
type Window struct {
	Cron *Cron
	For  time.Duration
}

// Windows is a set of windows, which may overlap. The set is open while any of its windows is open.
type Windows []Window

// maxSteps limits how many back-to-back windows Closes() examines.
const maxSteps = 1000

// Open reports whether any window is open at the given time. A window includes its start and excludes its end.
func (ws Windows) Open(at time.Time) bool {
	for _, w := range ws {
		if opened, found := w.Cron.Next(at.Add(-w.For)); found && !opened.After(at) {
			return true
		}
	}
	return false
}

// Opens returns the time at which the next window opens. Call it only if all windows are closed at the given time.
func (ws Windows) Opens(after time.Time) (opens time.Time, found bool) {
	for _, w := range ws {
		if next, ok := w.Cron.Next(after); ok && (!found || next.Before(opens)) {
			opens, found = next, true
		}
	}
	return opens, found
}

// Closes returns the next time at which all windows are closed. A window must be open at the given time. If the search exceeds
// maxSteps, Closes returns the time reached so far, which is earlier than the true closing time.
func (ws Windows) Closes(from time.Time) time.Time {
	end := from
	for range maxSteps {
		last := end
		for _, w := range ws {
			if opened, found := w.lastOpening(last); found && opened.Add(w.For).After(end) {
				end = opened.Add(w.For)
			}
		}
		if end.Equal(last) {
			break
		}
	}
	return end
}

// lastOpening returns the time at which the window last opened. It returns false if the window is not open at the given time.
func (w Window) lastOpening(at time.Time) (opened time.Time, found bool) {
	low, high := at.Add(-w.For), at
	opened, found = w.Cron.Next(low)
	if !found || opened.After(at) {
		return time.Time{}, false
	}
	for high.Sub(low) > time.Minute {
		middle := low.Add(high.Sub(low) / 2)
		if next, ok := w.Cron.Next(middle); ok && !next.After(at) {
			low, opened = middle, next
		} else {
			high = middle
		}
	}
	for next, ok := w.Cron.Next(opened); ok && !next.After(at); next, ok = w.Cron.Next(opened) {
		opened = next
	}
	return opened, true
}

// Period is a set of recurring Windows. If Windows is empty, it is instead the single range between the fields From and To. A nil
// From or To leaves that end of the range unbounded.
type Period struct {
	From, To *time.Time
	Windows  Windows
}

// Holds reports whether a moment is in the period.
func (p Period) Holds(at time.Time) bool {
	if len(p.Windows) == 0 {
		return (p.From == nil || !at.Before(*p.From)) && (p.To == nil || at.Before(*p.To))
	}
	return p.Windows.Open(at)
}

// Ends returns the end time of a currently active period, or nil if the period never ends.
func (p Period) Ends(at time.Time) *time.Time {
	if len(p.Windows) == 0 {
		return p.To
	}
	end := p.Windows.Closes(at)
	return &end
}

// Begins returns the next start time of a currently inactive period, or nil if there is none.
func (p Period) Begins(after time.Time) *time.Time {
	if len(p.Windows) == 0 {
		if p.From != nil && p.From.After(after) {
			return p.From
		}
		return nil
	}
	if opens, found := p.Windows.Opens(after); found {
		return &opens
	}
	return nil
}
