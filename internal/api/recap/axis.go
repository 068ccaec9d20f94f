package recap

import (
	"math"
	"slices"
	"time"
)

const (
	// The minimum length of a period without events that the axis may compress. minIdleCut applies while the run is waiting, and
	// minBusyCut at other times.
	minIdleCut = 10 * time.Second
	minBusyCut = time.Hour
	maxCuts    = 15
	// The width of one cut, the total width of all cuts, and the minimum distance between ticks, in percent of the axis.
	cutWidth  = 9.0
	cutsWidth = 36.0
	tickRoom  = 14.0
)

// axis maps times to positions from 0 to 100. It is linear except for its cuts. A cut is a long period without events, which is
// compressed to leave room for the actual work.
type axis struct {
	period
	cuts     []period // in chronological order
	cutWidth float64
	rest     time.Duration // the total time outside the cuts
}

// newAxis returns the axis for a period. The argument edges lists the start and end times of the spans to be drawn.
func newAxis(whole period, lulls []lull, edges []time.Time) *axis {
	slices.SortFunc(edges, time.Time.Compare)
	var long []period
	for _, l := range lulls {
		least := minIdleCut
		// A successful step emits no event, so steps may have run during this period. Compress only the longest part in which no step
		// starts or ends.
		if !l.idle {
			l.period, least = longestBetween(l.period, edges), minBusyCut
		}
		if l.length() >= least {
			long = append(long, l.period)
		}
	}
	slices.SortFunc(long, longestFirst)
	a := &axis{period: whole, rest: whole.length()}
	rest := a.rest
	for i, p := range long[:min(len(long), maxCuts)] {
		rest -= p.length()
		if p.length() > rest/2 {
			a.cuts, a.rest = long[:i+1], rest
		}
	}
	slices.SortFunc(a.cuts, func(a, b period) int { return a.from.Compare(b.from) })
	if n := float64(len(a.cuts)); a.rest > 0 {
		a.cutWidth = min(cutWidth, cutsWidth/max(1, n))
	} else if n > 0 {
		a.cutWidth = 100 / n
	}
	return a
}

// longestBetween returns the longest part of a period that contains no edge. The edges must be sorted.
func longestBetween(p period, edges []time.Time) period {
	longest, from := period{p.from, p.from}, p.from
	first, _ := slices.BinarySearchFunc(edges, p.from, time.Time.Compare)
	end, _ := slices.BinarySearchFunc(edges, p.to, time.Time.Compare)
	for _, to := range append(slices.Clone(edges[first:max(first, end)]), p.to) {
		if to.Sub(from) > longest.length() {
			longest = period{from, to}
		}
		from = to
	}
	return longest
}

// linearWidth is the share of the axis that is not compressed.
func (a *axis) linearWidth() float64 { return 100 - a.cutWidth*float64(len(a.cuts)) }

// at returns the position of a time on the axis.
func (a *axis) at(t time.Time) float64 {
	place, linear := 0.0, t.Sub(a.from)
	for _, cut := range a.cuts {
		inside := min(max(t.Sub(cut.from), 0), cut.length())
		place, linear = place+a.cutWidth*float64(inside)/float64(cut.length()), linear-inside
	}
	if a.rest > 0 {
		place += a.linearWidth() * float64(linear) / float64(a.rest)
	}
	return math.Round(min(max(place, 0), 100)*100) / 100
}

var tickSteps = []time.Duration{time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second, 30 * time.Second, time.Minute, 2 * time.Minute,
	5 * time.Minute, 10 * time.Minute, 30 * time.Minute, time.Hour, 2 * time.Hour, 6 * time.Hour, 12 * time.Hour, 24 * time.Hour}

// ticks returns the times that get a label: the start, the end of each cut, and round times in between. It skips labels that would
// overlap.
func (a *axis) ticks() (ticks []time.Time) {
	need := time.Duration(float64(a.rest) * tickRoom / max(1, a.linearWidth()))
	step := need.Truncate(24*time.Hour) + 24*time.Hour
	if at := slices.IndexFunc(tickSteps, func(step time.Duration) bool { return step >= need }); at >= 0 {
		step = tickSteps[at]
	}
	add := func(t time.Time, room float64) {
		if len(ticks) == 0 || a.at(t)-a.at(ticks[len(ticks)-1]) >= tickRoom-0.1 && a.at(t) <= room {
			ticks = append(ticks, t)
		}
	}
	from := a.from
	for _, cut := range append(slices.Clone(a.cuts), period{a.to, a.to}) {
		add(from, 100-tickRoom)
		for t := from.Truncate(step).Add(step); t.Before(cut.from); t = t.Add(step) {
			add(t, a.at(cut.to)-tickRoom)
		}
		from = cut.to
	}
	return ticks
}
