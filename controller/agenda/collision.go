package agenda

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/internal/text"
)

// The causes of a collision.
const (
	CauseFreeze   = "freeze"
	CauseWindow   = "window"
	CauseSchedule = "schedule"
)

// The possible outcomes of a scheduled start that is blocked.
const (
	Skipped = "skipped"
	Waits   = "waits"
	Queued  = "queued"
	First   = "first" // this start proceeds, and another start has to wait
)

var worstFirst = []string{Skipped, Waits, Queued, First}

// Collision describes an obstacle to a scheduled start, and the outcome.
type Collision struct {
	Cause    string     `json:"cause" enum:"freeze,window,schedule"`
	Outcome  string     `json:"outcome" enum:"skipped,waits,queued,first" doc:"first: it starts, and another one has to wait."`
	With     string     `json:"with,omitempty" doc:"The freeze, or the schedule, in its way."`
	UntilTS  *time.Time `json:"until_ts,omitempty" doc:"When that is out of the way in all clusters, if it is known."`
	Clusters int        `json:"clusters" doc:"In how many clusters."`
	Starts   int        `json:"starts" doc:"How many starts of a line collide in this way. The other fields are those of the first."`
	Message  string     `json:"message"`
}

func (c *Collision) kind() [3]string { return [3]string{c.Cause, c.Outcome, c.With} }

// finding holds the data from which a Collision and its message are built.
type finding struct {
	cause, outcome, with string
	window               string // the owner of the closed window: cluster, playbook or campaign
	either               bool   // true if either of the two runs may come first

	shares   string    // another schedule whose run waits for the same window or freeze
	until    time.Time // zero if the wait lasts until another run ends
	varies   bool      // true if the wait ends earlier in some of the clusters
	clusters names
}

// note records a finding for some clusters. If an equal finding exists, it adds the clusters to that finding.
func (s *start) note(f finding, in names) {
	for i := range s.found {
		if known := &s.found[i]; known.cause == f.cause && known.outcome == f.outcome && known.with == f.with && known.window == f.window && known.either == f.either {
			known.varies, known.until = known.varies || !known.until.Equal(f.until), latest(known.until, f.until)
			if known.shares != f.shares {
				known.shares = ""
			}
			known.clusters.join(in)
			return
		}
	}
	f.clusters = in
	s.found = append(s.found, f)
}

// collisions returns the most serious findings as Collisions.
func (s *start) collisions() (all []Collision) {
	slices.SortStableFunc(s.found, func(a, b finding) int {
		return cmp.Or(slices.Index(worstFirst, a.outcome)-slices.Index(worstFirst, b.outcome), b.clusters.total-a.clusters.total)
	})
	for i := range s.found[:min(len(s.found), maxNamed)] {
		f := &s.found[i]
		c := Collision{Cause: f.cause, Outcome: f.outcome, With: f.with, Clusters: f.clusters.total, Starts: 1, Message: s.where(f) + s.what(f)}
		if !f.until.IsZero() && !f.until.Equal(never) {
			c.UntilTS = new(f.until)
		}
		all = append(all, c)
	}
	return all
}

// overdue describes why a schedule that is already due is still waiting. It returns nil if the schedule is not waiting.
func (s *schedule) overdue() []Collision {
	if s.Waiting == nil {
		return nil
	}
	return []Collision{{Cause: CauseSchedule, Outcome: Waits, Clusters: 1, Starts: 1, Message: text.ForSchedule(*s.Schedule).Waiting.Message}}
}

// where returns a message prefix that lists a finding's clusters. It returns "" if the finding affects all of the schedule's clusters.
func (s *start) where(f *finding) string {
	switch named := strings.Join(f.clusters.first, ", "); {
	case f.clusters.total == s.clusters.total:
		return ""
	case f.clusters.total > len(f.clusters.first):
		return fmt.Sprintf("in %s and %d more, ", named, f.clusters.total-len(f.clusters.first))
	default:
		return "in " + named + ", "
	}
}

// what returns the part of the message that gives the outcome and its cause.
func (s *start) what(f *finding) string {
	until := "until " + text.Time(f.until)
	if f.until.Equal(never) {
		until = "with no end in sight"
	} else if f.varies {
		until += " at the latest"
	}
	if f.cause == CauseSchedule {
		return s.behind(f, until)
	}
	why := "the window of the " + f.window + " is closed"
	switch freeze := "freeze " + f.with + " is in effect"; {
	case f.cause == CauseFreeze && f.window != "":
		why = freeze + ", and then " + why
	case f.cause == CauseFreeze:
		why = freeze
	case f.with != "":
		why += ", and then " + freeze
	}
	switch {
	case f.outcome == Skipped:
		return "no run starts: " + why + " " + until
	case f.shares != "":
		why += "; it then takes turns with the run of " + f.shares
	}
	return "the run waits " + until + ": " + why
}

// behind returns the message for a collision with another scheduled run.
func (s *start) behind(f *finding, until string) string {
	other, within := "the run of "+f.with, calendar.Length(s.Spec.Within())
	if f.with == s.Name {
		other = "its previous run"
	}
	switch {
	case f.outcome == First:
		return "it starts first; " + f.with + " is due at the same time, and has to wait"
	case f.outcome == Skipped:
		return "no run starts: " + other + " is still waiting, " + until
	case f.either && f.outcome == Waits:
		return f.with + " is due at the same time; if that comes first, this run is skipped unless that ends within " + within
	case f.either:
		return f.with + " is due at the same time; if that comes first, this run is queued behind it"
	case !f.until.IsZero():
		other += ", which waits " + until
	}
	if f.outcome == Queued {
		return "the run is queued behind " + other
	}
	return "the run waits for " + other + ", and is skipped unless that ends within " + within
}
