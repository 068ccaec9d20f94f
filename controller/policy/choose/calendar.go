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

// NewFreeze reads a stored freeze. If this version cannot read its times, it holds forever.
func NewFreeze(stored record.Freeze) Freeze {
	period, err := playbook.PeriodOf(&stored.Spec)
	if err != nil {
		period = calendar.Period{From: &stored.CreatedTS}
	}
	return Freeze{stored, period}
}

// Period returns when the freeze is in effect.
func (f *Freeze) Period() calendar.Period { return f.period }

// IsFor reports whether the freeze applies to a cluster with these labels.
func (f *Freeze) IsFor(cluster string, labels map[string]string) bool {
	return record.MatchesCluster(f.Spec.Clusters, cluster) && f.Spec.Selector.Selects(labels)
}

// Freezes are all freezes of a cluster.
type Freezes []Freeze

// Holding returns the freeze that holds at a time and ends last, or nil. Until is nil if it never ends.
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

// next returns when the next freeze begins, or nil.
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
	searched     *time.Time // how far a search got that found no common opening
}

// closed returns the wait for the end of a freeze or else for the next window. It is nil if the calendar is open.
func (v *View) closed() *record.Wait {
	return v.closedWith(len(v.document.Windows) > 0 && v.ruled(record.RuleWindow))
}

// closedWith is closed, with the windows of the cluster if ruled is true.
func (v *View) closedWith(ruled bool) *record.Wait {
	if v.calendar.known && v.calendar.ruled == ruled {
		return v.calendar.wait
	}
	v.calendar = calendarMemo{known: true, ruled: ruled}
	if held, until := v.freezes.Holding(v.WallClock()); held != nil && !v.Run.OverrideFreeze {
		data := record.Document{"freeze": held.Name}
		if held.Spec.Reason != "" {
			data["why"] = held.Spec.Reason
		}
		v.calendar.wait = &record.Wait{For: record.WaitFreeze, Since: v.Now, Until: until, Data: data}
		return v.calendar.wait
	}
	opens := nextOpen(v.Spec.Windows, v.WallClock())
	if opens != nil && ruled && !isOpen(v.document.Windows, *opens) {
		wait := record.Wait{For: record.WaitWindow, Since: v.Now, Data: record.Document{clusterRule: true}}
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

// nextOpen returns the first time, from the given one on, at which windows are open, or nil.
func nextOpen(windows calendar.Windows, from time.Time) *time.Time {
	if isOpen(windows, from) {
		return &from
	}
	if opens, found := windows.Opens(from); found {
		return &opens
	}
	return nil
}

// bothOpen returns the first time, from the given one on, at which a and b are both open. If it gives up, searched is how far it got.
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

// NextSearch returns when to search again for a common opening of the playbook's and the cluster's windows, by the leader's own clock, or nil.
func NextSearch(v *View) *time.Time {
	if !v.Progresses() || v.closed() == nil {
		return nil
	}
	return v.calendar.searched
}

// CalendarAllows reports whether freezes and windows let a batch open. They never hold a rollback or a cleanup, nor stages that run
// together once their first batch has opened, nor the hold of a node that is known not to serve.
func CalendarAllows(v *View) bool {
	return v.closed() == nil || holdsNode(v.Records, inert) || !mayHold(v.Records) || v.Together() != nil && v.Stage().Batch > 0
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

// Frozen reports whether a freeze holds that the run does not override.
func Frozen(v *View) bool { return v.closed() != nil && v.closed().For == record.WaitFreeze }

// NextFreeze returns when a freeze that matters to the run begins or ends, by the leader's own clock, or nil.
func NextFreeze(v *View) *time.Time {
	switch {
	case len(v.freezes) == 0, v.Run.OverrideFreeze, v.Run.State != record.RunPending && !v.Progresses():
		return nil
	case Frozen(v):
		return v.closed().Until
	}
	return v.freezes.next(v.WallClock())
}

// Rules are what holds for every run in a cluster.
type Rules struct {
	Freezes  Freezes
	Document *playbook.Cluster // nil: none
}

// ClosedAtStart returns the freeze or window for which a run of a playbook would have to wait before its first batch, or nil.
// The windows of the cluster count if any stage has a health check: the run would soon stand in the queue of its cluster until they open.
func ClosedAtStart(rules Rules, spec *playbook.Spec, overrideFreeze, overrideWindows bool, now time.Time) *record.Wait {
	l := ledger.New(record.Run{CreatedTS: now, OverrideFreeze: overrideFreeze}, spec)
	v := NewView(&l.Records)
	v.SetFreezes(rules.Freezes)
	v.SetCluster(rules.Document)
	return v.closedWith(!overrideWindows && slices.ContainsFunc(l.Pass.Stages, Ruled))
}
