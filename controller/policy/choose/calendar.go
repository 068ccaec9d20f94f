package choose

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Freeze is a stored freeze with its times.
type Freeze struct {
	record.Freeze
	period calendar.Period
}

// NewFreeze parses a stored freeze. If this version cannot parse its times, the freeze never ends.
func NewFreeze(stored record.Freeze) Freeze {
	period, err := playbook.PeriodOf(&stored.Spec)
	if err != nil {
		period = calendar.Period{From: &stored.CreatedTS}
	}
	return Freeze{stored, period}
}

// Period returns the period in which the freeze is in effect.
func (f *Freeze) Period() calendar.Period { return f.period }

// IsFor reports whether the freeze applies to a cluster with these labels.
func (f *Freeze) IsFor(cluster string, labels map[string]string) bool {
	return record.MatchesCluster(f.Spec.Clusters, cluster) && f.Spec.Selector.Selects(labels)
}

// Freezes are all freezes of a cluster.
type Freezes []Freeze

// Holding returns the freeze that is in effect at a given time, or nil. If several are, it returns the freeze that ends last. The
// returned end time is nil if that freeze never ends.
func (fs Freezes) Holding(at time.Time) (held *Freeze, until *time.Time) {
	for i := range fs {
		f := &fs[i]
		if !f.period.Holds(at) {
			continue
		}
		ends := f.period.Ends(at)
		later := until != nil && (ends == nil || ends.After(*until))
		sameEnd := (until == nil) == (ends == nil) && (ends == nil || ends.Equal(*until))
		if held == nil || later || sameEnd && f.Name < held.Name {
			held, until = f, ends
		}
	}
	return held, until
}

// next returns the time at which the next freeze begins, or nil.
func (fs Freezes) next(after time.Time) *time.Time {
	var first *time.Time
	for i := range fs {
		if begins := fs[i].period.Begins(after); begins != nil && (first == nil || begins.Before(*first)) {
			first = begins
		}
	}
	return first
}

// maxOpenings bounds one search for a time at which the windows of both the playbook and the cluster are open.
const maxOpenings = 200

type calendarMemo struct {
	known, ruled bool
	wait         *record.Wait
	searched     *time.Time // the time at which the search for overlapping windows gave up, if it did
}

// closed returns the wait for the end of a freeze, or for the next window. It returns nil if neither blocks the run.
func (v *View) closed() *record.Wait {
	return v.closedWith(len(v.document.Windows) > 0 && v.ruled(record.RuleWindow))
}

// closedWith returns the wait for a freeze or a window, or nil. It considers the cluster's windows only if the argument ruled is true.
func (v *View) closedWith(ruled bool) *record.Wait {
	if v.calendar.known && v.calendar.ruled == ruled {
		return v.calendar.wait
	}
	v.calendar = calendarMemo{known: true, ruled: ruled}
	if held, until := v.freezes.Holding(v.WallClock()); held != nil && !v.Run.OverrideFreeze {
		data := record.WaitData(nil, record.KeyFreeze.Is(held.Name))
		if held.Spec.Reason != "" {
			data["why"] = held.Spec.Reason
		}
		v.calendar.wait = &record.Wait{For: record.WaitFreeze, Since: v.Now, Until: until, Data: data}
		return v.calendar.wait
	}
	opens := nextOpen(v.Spec.Windows, v.WallClock())
	if opens != nil && ruled && !isOpen(v.document.Windows, *opens) {
		wait := record.Wait{For: record.WaitWindow, Since: v.Now, Data: record.WaitData(nil, record.KeyClusterRule.Is(true))}
		wait.Until, v.calendar.searched = bothOpen(v.Spec.Windows, v.document.Windows, *opens)
		v.calendar.wait = &wait
	} else if !isOpen(v.Spec.Windows, v.WallClock()) {
		v.calendar.wait = &record.Wait{For: record.WaitWindow, Since: v.Now, Until: opens}
	}
	return v.calendar.wait
}

func isOpen(windows calendar.Windows, at time.Time) bool {
	return len(windows) == 0 || windows.Open(at)
}

// nextOpen returns the earliest time at which a window is open, searching from the given time. It returns nil if no window ever opens.
func nextOpen(windows calendar.Windows, from time.Time) *time.Time {
	if isOpen(windows, from) {
		return &from
	}
	if opens, found := windows.Opens(from); found {
		return &opens
	}
	return nil
}

// bothOpen returns the earliest time at which both sets of windows are open, searching from the given time. If the search gives up,
// the second result is the time that it has reached.
func bothOpen(a, b calendar.Windows, from time.Time) (opens, searched *time.Time) {
	at := &from
	for range maxOpenings {
		at = nextOpen(b, *at)
		if at == nil || isOpen(a, *at) {
			return at, nil
		}
		a, b = b, a
	}
	return nil, at
}

// NeverOpenTogether reports whether some sets of windows are not all open at any time within a year.
func NeverOpenTogether(from time.Time, sets ...calendar.Windows) bool {
	at := from
	for tries := 0; at.Before(from.AddDate(1, 0, 0)); tries++ {
		closed := slices.IndexFunc(sets, func(windows calendar.Windows) bool { return !isOpen(windows, at) })
		if closed < 0 || tries > 10*maxOpenings {
			return false
		}
		opens := nextOpen(sets[closed], at)
		if opens == nil {
			break
		}
		at = *opens
	}
	return true
}

// NextSearch returns the time at which to resume the search for an overlap between the playbook's and the cluster's windows. The
// time is on the leader's wall clock. It is nil unless the last search gave up.
func NextSearch(v *View) *time.Time {
	if !v.Progresses() || v.closed() == nil {
		return nil
	}
	return v.calendar.searched
}

// CalendarAllows reports whether freezes and windows let a batch open. They never block a rollback or a cleanup.
// They block stages that run together only before the first batch.
func CalendarAllows(v *View) bool {
	return v.closed() == nil || TraitsOf(v.Records).IgnoresCalendar || !mayBlock(v.Records) || v.Together() != nil && v.Stage().Batch > 0
}

// CalendarWait returns the wait of a group while CalendarAllows is false.
func CalendarWait(v *View, g *ledger.Group) *record.Wait {
	wait := *v.closed()
	wait.Stage = v.StageSpec().Name
	if old := v.GroupRecord(g).Waiting; old != nil && old.For == wait.For {
		wait.Since = old.Since
	}
	return &wait
}

// Frozen reports whether a freeze is in effect and the run does not override it.
func Frozen(v *View) bool { return v.closed() != nil && v.closed().For == record.WaitFreeze }

// NextFreeze returns the next time at which a freeze begins or ends for this run, or nil. The time is on the leader's wall clock.
func NextFreeze(v *View) *time.Time {
	switch {
	case len(v.freezes) == 0, v.Run.OverrideFreeze, v.Run.State != record.RunPending && !v.Progresses():
		return nil
	case Frozen(v):
		return v.closed().Until
	}
	return v.freezes.next(v.WallClock())
}

// Rules are the restrictions that apply to every run in a cluster.
type Rules struct {
	Freezes  Freezes
	Document *playbook.Cluster // nil if the cluster has no document
}

// ClosedAtStart returns the freeze or window that a new run would wait for before its first batch, or nil.
// The cluster's windows count even if only a later stage has a health check. The run would soon reach that stage, and would block the
// cluster's queue until a window opens.
func ClosedAtStart(rules Rules, spec *playbook.Spec, overrideFreeze, overrideWindows bool, now time.Time) *record.Wait {
	l := ledger.New(record.Run{CreatedTS: now, OverrideFreeze: overrideFreeze}, spec)
	v := NewView(&l.Records)
	v.SetFreezes(rules.Freezes)
	v.SetCluster(rules.Document)
	return v.closedWith(!overrideWindows && slices.ContainsFunc(l.Pass.Stages, Ruled))
}
