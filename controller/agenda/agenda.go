// Package agenda computes the calendar of the coming days. It answers when schedules will start runs if no document changes, and which
// window, freeze or other run will block each start. It reads neither the clock nor the store.
//
// It does not look inside a run. Package preview simulates a run's batches, package restartimpact says what its restarts would do to the
// servers, and package planner combines both into a plan.
//
// Package choose evaluates freezes and windows, and package campaign selects the clusters of campaigns. start.go duplicates the
// scheduler's sequence of checks, and a test in package controller compares the two. The forecast does not know how long runs take.
package agenda

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/record"
)

const (
	// maxLinesOfOne limits the lines per day for one schedule, freeze or window. More occurrences are merged into a single line.
	maxLinesOfOne = 3
	// maxLines limits the lines per day. maxPeriods limits how many freezes, and how many distinct sets of windows, are listed.
	maxLines   = 40
	maxPeriods = 50
	// maxNamed limits how many clusters and how many collisions one line lists.
	maxNamed = 3
)

// Agenda is the forecast, grouped by day.
type Agenda struct {
	UntilTS   time.Time   `json:"until_ts"`
	Cut       bool        `json:"cut,omitempty" doc:"There are too many starts to foresee, so it ends earlier than asked."`
	Unlisted  int         `json:"unlisted,omitempty" doc:"How many freezes and kinds of windows have no lines. Collisions with them are found."`
	Starts    int         `json:"starts"`
	Colliding int         `json:"colliding" doc:"How many of the starts have a collision."`
	Days      []AgendaDay `json:"days"`
}

// AgendaDay is a day in the time zone of the request.
type AgendaDay struct {
	Date      string       `json:"date" doc:"Such as 2026-12-31."`
	Starts    int          `json:"starts"`
	Colliding int          `json:"colliding"`
	Freezes   []string     `json:"freezes,omitempty" doc:"Those in effect during any part of the day."`
	Lines     []AgendaLine `json:"lines"`
	More      int          `json:"more,omitempty" doc:"How many lines are left out. Those with collisions are kept first."`
	Runs      []AgendaRun  `json:"runs,omitempty" doc:"The open runs that continue on this day, after a window has opened or a freeze has ended; at most 40."`
}

// AgendaRun is a run or a campaign that has been started, and waits for a time.
type AgendaRun struct {
	TS       time.Time `json:"ts"`
	RunID    string    `json:"run_id"`
	Playbook string    `json:"playbook"`
	Cluster  string    `json:"cluster" doc:"For a campaign, the cluster that can begin first."`
	Campaign bool      `json:"campaign,omitempty"`
}

// addRuns lists the open runs that wait for a window, or for the end of a freeze.
func (b *builder) addRuns(open []record.Run, until time.Time) {
	var runs []AgendaRun
	for i := range open {
		run, w := &open[i], open[i].Waiting
		if w == nil || w.Until == nil || !w.Until.Before(until) || !slices.Contains([]record.WaitReason{record.WaitWindow, record.WaitFreeze, record.WaitCluster}, w.For) {
			continue
		}
		listed := AgendaRun{TS: *w.Until, RunID: run.ID, Playbook: run.Playbook.Name, Cluster: run.Cluster, Campaign: run.Campaign != nil}
		if w.For == record.WaitCluster {
			listed.Cluster = w.Node
		}
		runs = append(runs, listed)
	}
	slices.SortStableFunc(runs, func(a, b AgendaRun) int { return a.TS.Compare(b.TS) })
	for _, run := range runs {
		if day := &b.days[b.dayOf(run.TS)]; len(day.Runs) < maxLines {
			day.Runs = append(day.Runs, run)
		} else {
			day.More++
		}
	}
}

// The kinds of lines.
const (
	KindFreeze = "freeze"
	KindWindow = "window"
	KindStart  = "start"
)

// AgendaLine is a scheduled start, the beginning of a freeze, or the opening of a cluster window.
type AgendaLine struct {
	Kind       string      `json:"kind" enum:"start,window,freeze"`
	TS         time.Time   `json:"ts"`
	EndTS      *time.Time  `json:"end_ts,omitempty" doc:"When a window or freeze ends, or when the last of several starts is due."`
	Ongoing    bool        `json:"ongoing,omitempty" doc:"It has begun already."`
	Times      int         `json:"times" doc:"How many starts or openings of the day the line stands for."`
	Name       string      `json:"name,omitempty" doc:"Of the schedule or the freeze."`
	Playbook   string      `json:"playbook,omitempty"`
	Reason     string      `json:"reason,omitempty" doc:"Of a freeze."`
	Clusters   []string    `json:"clusters,omitempty" doc:"The first of them."`
	Total      int         `json:"total" doc:"How many clusters it concerns."`
	Colliding  int         `json:"colliding,omitempty" doc:"How many of its starts have a collision."`
	Collisions []Collision `json:"collisions,omitempty" doc:"The first of each kind."`
}

// Foresee computes the agenda up to the given time. The agenda is cut short if it exceeds the work limit or ctx ends.
func Foresee(ctx context.Context, w *World, until time.Time, zone *time.Location) Agenda {
	f := newForecast(w)
	b := &builder{zone: zone, now: w.Now, lines: map[source][]AgendaLine{}}
	a := Agenda{UntilTS: until}
	for _, s := range f.schedules {
		if waits := s.overdue(); waits != nil {
			b.addStart(s, s.Waiting.DueTS, waits)
		}
	}
	if stopped := f.advance(ctx, until, b.addStart); stopped != nil {
		a.UntilTS, a.Cut = *stopped, true
	}
	for day := b.dayOf(w.Now); day <= b.dayOf(a.UntilTS.Add(-time.Nanosecond)); day++ {
		b.days = append(b.days, AgendaDay{Date: time.Unix(int64(b.today()+day)*secondsOfDay, 0).UTC().Format(time.DateOnly), Lines: []AgendaLine{}})
	}
	for _, periods := range [][]period{f.freezePeriods(a.UntilTS), f.windowPeriods()} {
		for i, p := range periods {
			if i < maxPeriods && ctx.Err() == nil {
				b.addPeriod(p, i, a.UntilTS)
			} else {
				a.Unlisted++
			}
		}
	}
	a.Days = b.finish()
	b.addRuns(w.Open, a.UntilTS)
	for i := range a.Days {
		a.Starts, a.Colliding = a.Starts+a.Days[i].Starts, a.Colliding+a.Days[i].Colliding
	}
	return a
}

// Next returns the collisions of each schedule's next start, by schedule name. Later starts are missing if the forecast exceeds the
// work limit or ctx ends.
func Next(ctx context.Context, w *World) map[string][]Collision {
	f := newForecast(w)
	var firsts []time.Time
	for _, s := range f.due {
		firsts = append(firsts, s.next)
	}
	slices.SortFunc(firsts, time.Time.Compare)
	found := map[string][]Collision{}
	note := func(s *schedule, _ time.Time, collisions []Collision) {
		if _, known := found[s.Name]; !known {
			found[s.Name] = collisions
		}
	}
	for _, at := range slices.CompactFunc(firsts, time.Time.Equal) {
		if at.After(w.Now.AddDate(0, 0, Days)) || f.steps > maxSteps/20 {
			f.skipTo(at)
		}
		if f.advance(ctx, at.Add(time.Nanosecond), note) != nil {
			break
		}
	}
	return found
}

// Days is the most days that an agenda covers, including today.
const Days = 14

// End returns the end of the last day that an agenda can cover.
func End(now time.Time, zone *time.Location) time.Time {
	year, month, day := now.In(zone).Date()
	return time.Date(year, month, day+Days, 0, 0, 0, 0, zone).UTC()
}

// source identifies the lines of one schedule, freeze or set of windows on one day.
type source struct {
	day        int
	kind, name string
	index      int // tells periods apart, because a window has no name
}

// builder collects lines.
type builder struct {
	zone  *time.Location
	now   time.Time
	lines map[source][]AgendaLine
	days  []AgendaDay
}

const secondsOfDay = 24 * 60 * 60

func (b *builder) today() int { return b.number(b.now) }

// number returns the local date of a time, in days since 1970.
func (b *builder) number(at time.Time) int {
	_, offset := at.In(b.zone).Zone()
	return int((at.Unix() + int64(offset)) / secondsOfDay)
}

// dayOf returns the index of the day that contains the given time. Past times count as today.
func (b *builder) dayOf(at time.Time) int { return max(0, b.number(at)-b.today()) }

func (b *builder) addStart(s *schedule, at time.Time, collisions []Collision) {
	b.add(AgendaLine{Kind: KindStart, TS: at, Times: 1, Name: s.Name, Playbook: s.Spec.Playbook, Clusters: s.clusters.first, Total: s.clusters.total,
		Colliding: min(1, len(collisions)), Collisions: collisions}, 0)
}

// addPeriod adds a line for each time that a period begins.
func (b *builder) addPeriod(p period, index int, until time.Time) {
	at := &b.now
	if !p.Holds(b.now) {
		at = p.Begins(b.now)
	}
	for at != nil && at.Before(until) {
		line := p.line
		line.TS, line.Ongoing, line.EndTS = *at, at.Equal(b.now), p.Ends(*at)
		for line.EndTS != nil && p.Holds(*line.EndTS) { // Ends() stops early in a long series of adjacent windows, so continue the search
			if line.EndTS.After(until) {
				line.EndTS = nil
			} else {
				line.EndTS = p.Ends(*line.EndTS)
			}
		}
		b.add(line, index)
		end := *cmp.Or(line.EndTS, &until)
		for day := b.dayOf(*at); line.Kind == KindFreeze && day < len(b.days) && day <= b.dayOf(end.Add(-time.Nanosecond)); day++ {
			if !slices.Contains(b.days[day].Freezes, line.Name) {
				b.days[day].Freezes = append(b.days[day].Freezes, line.Name)
			}
		}
		at = p.Begins(end.Add(-time.Nanosecond))
		if line.EndTS == nil {
			return
		}
	}
}

// add adds a line, or merges it with the earlier lines from the same source.
func (b *builder) add(line AgendaLine, index int) {
	from := source{b.dayOf(line.TS), line.Kind, line.Name, index}
	lines := append(b.lines[from], line)
	if len(lines) > maxLinesOfOne || lines[0].Times > 1 {
		for i := range lines[1:] {
			lines[0].merge(&lines[1+i])
		}
		lines = lines[:1]
	}
	b.lines[from] = lines
}

func (l *AgendaLine) merge(later *AgendaLine) {
	l.Times, l.Colliding, l.EndTS = l.Times+1, l.Colliding+later.Colliding, later.EndTS
	if l.Kind == KindStart {
		l.EndTS = new(later.TS)
	}
	for _, c := range later.Collisions {
		if at := slices.IndexFunc(l.Collisions, func(known Collision) bool { return known.kind() == c.kind() }); at >= 0 {
			l.Collisions[at].Starts++
		} else if len(l.Collisions) < maxNamed {
			l.Collisions = append(l.Collisions, c)
		}
	}
}

// finish puts the lines into their days, in the order of their times.
func (b *builder) finish() []AgendaDay {
	for from, lines := range b.lines {
		if from.day < len(b.days) {
			b.days[from.day].Lines = append(b.days[from.day].Lines, lines...)
		}
	}
	kinds := []string{KindFreeze, KindWindow, KindStart}
	byTime := func(a, b AgendaLine) int {
		return cmp.Or(a.TS.Compare(b.TS), slices.Index(kinds, a.Kind)-slices.Index(kinds, b.Kind), cmp.Compare(a.Name, b.Name), slices.Compare(a.Clusters, b.Clusters))
	}
	rank := func(l *AgendaLine) int {
		return slices.Index([]bool{l.Colliding > 0, l.Kind == KindFreeze, l.Kind == KindStart, true}, true)
	}
	for i := range b.days {
		day := &b.days[i]
		for j := range day.Lines {
			if line := &day.Lines[j]; line.Kind == KindStart {
				day.Starts, day.Colliding = day.Starts+line.Times, day.Colliding+line.Colliding
			}
		}
		day.More = max(0, len(day.Lines)-maxLines)
		if day.More > 0 {
			slices.SortFunc(day.Lines, func(a, b AgendaLine) int { return cmp.Or(rank(&a)-rank(&b), byTime(a, b)) })
			day.Lines = day.Lines[:maxLines]
		}
		slices.SortFunc(day.Lines, byTime)
	}
	return b.days
}

// period is a freeze, or the windows that some clusters share.
type period struct {
	calendar.Period
	line AgendaLine
}

// freezePeriods returns the freezes that are in effect at any time between now and until, earliest first.
func (f *forecast) freezePeriods(until time.Time) (periods []period) {
	for i := range f.Freezes {
		freeze := &f.Freezes[i]
		p := period{freeze.Period(), AgendaLine{Kind: KindFreeze, TS: f.Now, Times: 1, Name: freeze.Name, Reason: freeze.Spec.Reason,
			Clusters: f.frozen[i].first, Total: f.frozen[i].total}}
		if !p.Holds(f.Now) {
			p.line.TS = *cmp.Or(p.Begins(f.Now), &until)
		}
		if p.line.TS.Before(until) && (p.line.Total > 0 || f.SeesFreeze(&freeze.Freeze)) {
			periods = append(periods, p)
		}
	}
	slices.SortStableFunc(periods, func(a, b period) int { return a.line.TS.Compare(b.line.TS) })
	return periods
}

// windowPeriods returns the distinct sets of cluster windows, most common first.
func (f *forecast) windowPeriods() (periods []period) {
	for _, shared := range f.windows {
		periods = append(periods, period{calendar.Period{Windows: shared.document.Windows},
			AgendaLine{Kind: KindWindow, Times: 1, Clusters: shared.clusters.first, Total: shared.clusters.total}})
	}
	slices.SortFunc(periods, func(a, b period) int {
		return cmp.Or(b.line.Total-a.line.Total, slices.Compare(a.line.Clusters, b.line.Clusters))
	})
	return periods
}
