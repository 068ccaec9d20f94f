package agenda

import (
	"container/heap"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/campaign"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// World is the input of a forecast: the stored records that the caller may read.
type World struct {
	// Open lists the runs in progress.
	Open      []record.Run
	Now       time.Time
	Schedules []record.Schedule
	Clusters  []Cluster // sorted by name
	// Freezes holds all freezes. A freeze that applies to none of Clusters is listed only if SeesFreeze returns true.
	Freezes    choose.Freezes
	SeesFreeze func(*record.Freeze) bool
	// Playbook returns a revision, or the latest revision for 0. It returns nil if the playbook is missing or unreadable.
	Playbook func(name string, revision int64) *playbook.Spec
	// Waits holds the current wait of each schedule's last run, by run id.
	Waits map[string]*record.Wait
}

// Cluster is a cluster with its document, if it has one.
type Cluster struct {
	record.Cluster
	HasNodes bool // whether the cluster has any enabled node
}

// names summarizes a set of clusters by its size and its first few names.
type names struct {
	first []string
	total int
}

func (n *names) add(name string) { n.join(names{[]string{name}, 1}) }

func (n *names) join(more names) {
	n.total += more.total
	if len(n.first) < maxNamed || more.first[0] < n.first[maxNamed-1] {
		n.first = slices.Concat(n.first, more.first)
		slices.Sort(n.first)
		n.first = n.first[:min(len(n.first), maxNamed)]
	}
}

// sharedWindows is a set of windows, with the clusters that use exactly that set.
type sharedWindows struct {
	document *playbook.Cluster // contains only the windows
	clusters names
}

// class is a group of clusters with the same windows, freezes and schedules. The forecast evaluates each class only once.
type class struct {
	rules    *rules
	clusters names
	queue    []place // the runs that are still waiting at the forecast's current time
}

// target is a playbook that a schedule starts in a group of equivalent clusters.
type target struct {
	class    *class
	playbook string
	spec     *playbook.Spec
	later    bool // true if the playbook starts in a later campaign stage, at an unknown time
}

// mode is how a schedule starts its playbook.
type mode int

const (
	single  mode = iota // the playbook runs in one cluster
	spreads             // the playbook runs in all its clusters at once, through an implicit campaign
	staged              // the playbook is itself a campaign
)

// schedule holds a schedule's state during a forecast.
type schedule struct {
	*record.Schedule
	mode     mode
	spec     *playbook.Spec
	times    calendar.Times
	next     time.Time
	targets  []target
	clusters names
	// waitsUntil is the earliest time at which the schedule's last run can begin its work.
	waitsUntil time.Time
}

// forecast goes through the due times of all schedules.
type forecast struct {
	*World
	schedules []*schedule
	due       dueFirst
	windows   map[string]*sharedWindows
	frozen    []names // for each freeze, the clusters to which it applies
	steps     int
}

// maxMatches limits how many times a forecast matches a schedule or a campaign stage against a cluster.
const maxMatches = 1_000_000

func newForecast(w *World) *forecast {
	f := &forecast{World: w, windows: map[string]*sharedWindows{}, frozen: make([]names, len(w.Freezes))}
	all := &fleet{byName: map[string]*Cluster{}}
	for i := range w.Clusters {
		all.add(&w.Clusters[i])
	}
	type use struct {
		schedule *schedule
		target
	}
	uses, keys := map[string][]use{}, map[string][]byte{} // by cluster
	matches := 0
	for i := range w.Schedules {
		s := f.addSchedule(&w.Schedules[i])
		if s == nil {
			continue
		}
		if s.mode != single {
			matches += len(all.names) * max(1, len(s.spec.Stages))
		}
		if matches > maxMatches {
			f.steps = maxSteps + 1 // the forecast gives up at the first due time
			continue
		}
		if s.mode == single && all.byName[s.Spec.Cluster] == nil { // the cluster's nodes may join before the schedule is due
			all.add(&Cluster{Cluster: record.Cluster{Name: s.Spec.Cluster}})
		}
		f.eachTarget(s, all, func(cluster string, t target) {
			// If several stages target the same cluster, record only the first stage.
			if known := uses[cluster]; len(known) == 0 || known[len(known)-1].schedule != s {
				s.clusters.add(cluster)
				uses[cluster], keys[cluster] = append(known, use{s, t}), fmt.Append(keys[cluster], s.Name, " ", t.playbook, t.later, ",")
			}
		})
	}
	classes, known := map[string]*class{}, map[string]*rules{}
	for _, name := range all.names {
		r := f.rulesOf(all.byName[name], known)
		key := fmt.Sprintf("%p%s", r, keys[name])
		if classes[key] == nil {
			classes[key] = &class{rules: r}
			for _, u := range uses[name] {
				u.class = classes[key]
				u.schedule.targets = append(u.schedule.targets, u.target)
			}
		}
		classes[key].clusters.add(name)
	}
	for _, s := range f.schedules {
		s.addWaitingRun(w.Waits[s.LastRunID])
	}
	heap.Init(&f.due)
	return f
}

// addSchedule adds a schedule to the forecast. It returns nil if the schedule is suspended or invalid.
func (f *forecast) addSchedule(stored *record.Schedule) *schedule {
	times, err := playbook.TimesOf(&stored.Spec)
	if err != nil || stored.Spec.Suspended {
		return nil
	}
	s := &schedule{Schedule: stored, times: times, spec: f.playbook(stored.Spec.Playbook, stored.Spec.Revision)}
	if s.spec.IsCampaign() {
		s.mode = staged
	} else if len(s.Spec.Selector) > 0 || record.IsPattern(s.Spec.Cluster) {
		s.mode = spreads
	}
	if next, hasNext := times.Next(latest(f.Now, s.SinceTS)); hasNext {
		s.next, f.due = next, append(f.due, s)
	}
	f.schedules = append(f.schedules, s)
	return s
}

// playbook returns a playbook's spec. It returns an empty spec for a missing playbook, which may still be applied before it is due.
func (f *forecast) playbook(name string, revision int64) *playbook.Spec {
	if spec := f.Playbook(name, revision); spec != nil {
		return spec
	}
	return &playbook.Spec{}
}

// eachTarget calls found() for each cluster in which a schedule starts a playbook.
func (f *forecast) eachTarget(s *schedule, all *fleet, found func(cluster string, t target)) {
	if s.mode == single {
		found(s.Spec.Cluster, target{playbook: s.Spec.Playbook, spec: s.spec})
		return
	}
	create := &record.Commit{Run: record.Run{Cluster: s.Spec.Cluster, CreatedTS: f.Now, Campaign: &record.Campaign{Selector: s.Spec.Selector}}}
	if s.mode == spreads {
		for _, name := range all.names {
			if all.HasNodes(name) && campaign.Covers(&create.Run, all, name) {
				found(name, target{playbook: s.Spec.Playbook, spec: s.spec})
			}
		}
		return
	}
	create.Run.Params, _ = s.spec.BindParams(s.Spec.Params) // the params were validated when the schedule was applied
	// The plan stops at a stage whose clusters the caller may not see. Ignore that error, because the earlier stages are still valid.
	plan, _ := campaign.Create(create, s.spec.WithParams(create.Run.Params), all)
	for i, stage := range plan.Stages {
		spec := f.playbook(stage.Playbook, 0)
		for _, cluster := range stage.Clusters {
			found(cluster.Cluster, target{playbook: stage.Playbook, spec: spec, later: i > 0})
		}
	}
}

// rulesOf returns a cluster's rules, and records which windows and freezes apply to the cluster. Clusters with equal rules get the
// same object.
func (f *forecast) rulesOf(c *Cluster, known map[string]*rules) *rules {
	var of choose.Rules
	key := ""
	if written := c.Spec["windows"]; written != nil {
		key = fmt.Sprint(written)
		if f.windows[key] == nil {
			document, _ := playbook.LoadCluster(record.Cluster{Spec: record.Document{"windows": written}}) // invalid windows count as none
			f.windows[key] = &sharedWindows{document: document}
		}
		f.windows[key].clusters.add(c.Name)
		of.Document = f.windows[key].document
	}
	for i := range f.Freezes {
		if freeze := &f.Freezes[i]; freeze.IsFor(c.Name, c.Labels) {
			f.frozen[i].add(c.Name)
			of.Freezes, key = append(of.Freezes, *freeze), key+" "+freeze.Name
		}
	}
	if known[key] == nil {
		known[key] = &rules{Rules: of, openings: map[[2]*playbook.Spec]opening{}}
	}
	return known[key]
}

// fleet is a campaign.Fleet in which no cluster is ever blocked.
type fleet struct {
	names  []string
	byName map[string]*Cluster
}

func (f *fleet) add(c *Cluster) { f.names, f.byName[c.Name] = append(f.names, c.Name), c }

func (f *fleet) Clusters() []string                          { return slices.Sorted(slices.Values(f.names)) }
func (f *fleet) Labels(cluster string) map[string]string     { return f.byName[cluster].Labels }
func (f *fleet) HasNodes(cluster string) bool                { return f.byName[cluster].HasNodes }
func (*fleet) Hold(string, campaign.Start) *record.Wait      { return nil }
func (*fleet) WouldWait(string, campaign.Start) *record.Wait { return nil }
func (*fleet) Unwell(string) []campaign.Unwell               { return nil }

// dueFirst is a heap of schedules, ordered by next due time and then by name.
type dueFirst []*schedule

func (d dueFirst) Len() int      { return len(d) }
func (d dueFirst) Swap(i, j int) { d[i], d[j] = d[j], d[i] }
func (d *dueFirst) Push(s any)   { *d = append(*d, s.(*schedule)) }

func (d dueFirst) Less(i, j int) bool {
	if !d[i].next.Equal(d[j].next) {
		return d[i].next.Before(d[j].next)
	}
	return d[i].Name < d[j].Name
}

func (d *dueFirst) Pop() any {
	last := (*d)[len(*d)-1]
	*d = (*d)[:len(*d)-1]
	return last
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
