package replica

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"
	"weak"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/replicante-io/playbooks/internal/builtin"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// maxMeasuredPlaybooks and maxMeasuredSteps limit the number of time series. A playbook has at most 5 series, plus one for
	// each step.
	maxMeasuredPlaybooks = 200
	maxMeasuredSteps     = 5
	// maxKnownPlaybooks is the maximum number of playbooks whose statistics are read from the store.
	maxKnownPlaybooks = 2000
	// statsMaxAge is how long statistics are cached if no run ends. They still need a refresh, because old runs expire.
	statsMaxAge = 15 * time.Minute
	// A scrape starts no new read after statsBudget, and cancels a running read after statsTimeout. The next scrape reads the rest.
	statsBudget  = 500 * time.Millisecond
	statsTimeout = 3 * time.Second
)

var (
	playbookRunsDesc = prometheus.NewDesc("replicante_playbook_last_runs",
		"The last 50 runs of a playbook that have ended, by their final state. Leader only.", []string{"playbook", "state"}, nil)
	playbookFailedDesc = prometheus.NewDesc("replicante_playbook_failed_ratio",
		"The fraction of a playbook's recent runs that failed, from 0 to 1. Leader only.", []string{"playbook"}, nil)
	playbookUsualDesc = prometheus.NewDesc("replicante_playbook_usual_duration_seconds",
		"The median duration of a playbook's recent DONE runs. Leader only.", []string{"playbook"}, nil)
	playbookStepsDesc = prometheus.NewDesc("replicante_playbook_step_failed_runs",
		"Recent runs of a playbook in which a node failed at this step, for the 5 steps that fail most. Leader only.", []string{"playbook", "stage", "step"}, nil)
	playbooksLeftOutDesc = prometheus.NewDesc("replicante_playbooks_left_out",
		"Playbooks that have no metrics because 200 others ran more recently. Leader only.", nil, nil)
)

// playbookMetrics exports the statistics of playbooks. The statistics come from the store, so a new leader reports the same
// figures. They are cached, and a scrape refreshes only the stale entries.
type playbookMetrics struct {
	// source returns the store and the term. It returns false while the replica does not lead.
	source func() (store.Store, *leading, bool)
	// unavailable reports whether the store is known to be unavailable.
	unavailable func() bool

	// Locks are taken in this order: scraping, mu. A commit takes only mu, so it never waits for a read.
	scraping sync.Mutex            // guards the fields below
	term     weak.Pointer[leading] // a weak pointer, so that an ended term can be garbage collected
	listed   time.Time             // when the playbooks were last listed
	known    map[string]*measuredPlaybook

	mu      sync.Mutex
	changed map[string]bool
}

type measuredPlaybook struct {
	stats record.PlaybookStats // without Runs and Nodes
	last  time.Time            // when the playbook's newest run was created; zero without runs
	read  time.Time            // when stats was read; zero forces a refresh
}

// runChanged notes that a run of a playbook has ended, or was retried.
func (m *playbookMetrics) runChanged(playbook string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.changed == nil {
		m.changed = map[string]bool{}
	}
	if len(m.changed) < maxKnownPlaybooks {
		m.changed[playbook] = true
	}
}

func (m *playbookMetrics) Describe(descs chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{playbookRunsDesc, playbookFailedDesc, playbookUsualDesc, playbookStepsDesc, playbooksLeftOutDesc} {
		descs <- desc
	}
}

func (m *playbookMetrics) Collect(out chan<- prometheus.Metric) {
	s, term, leads := m.source()
	if !leads {
		return
	}
	m.scraping.Lock()
	defer m.scraping.Unlock()
	if m.term != weak.Make(term) { // the cache is from an earlier term
		m.term, m.listed, m.known = weak.Make(term), time.Time{}, map[string]*measuredPlaybook{}
	}
	if !m.unavailable() {
		// If the refresh fails, the metrics keep their previous values, and replicante_store_errors_total counts the failure.
		_ = m.refresh(s)
	}
	ran := slices.DeleteFunc(slices.Collect(maps.Values(m.known)), func(p *measuredPlaybook) bool { return p.last.IsZero() })
	slices.SortFunc(ran, func(a, b *measuredPlaybook) int {
		return cmp.Or(b.last.Compare(a.last), cmp.Compare(a.stats.Playbook, b.stats.Playbook))
	})
	gauge := func(desc *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
	}
	gauge(playbooksLeftOutDesc, float64(max(0, len(ran)-maxMeasuredPlaybooks)))
	for _, p := range ran[:min(len(ran), maxMeasuredPlaybooks)] {
		stats := &p.stats
		for state, n := range map[record.RunState]int{record.RunDone: stats.Done, record.RunFailed: stats.Failed, record.RunCancelled: stats.Cancelled} {
			gauge(playbookRunsDesc, float64(n), stats.Playbook, string(state))
		}
		gauge(playbookFailedDesc, stats.FailedShare, stats.Playbook)
		if stats.Usual != nil {
			gauge(playbookUsualDesc, float64(stats.Usual.MedianMS)/1000, stats.Playbook)
		}
		for _, step := range stats.Steps {
			gauge(playbookStepsDesc, float64(step.Runs), stats.Playbook, step.Stage, step.Step)
		}
	}
}

// refresh reloads changed or stale statistics, oldest first, until statsBudget is used up.
func (m *playbookMetrics) refresh(s store.Store) error {
	begun := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), statsTimeout)
	defer cancel()
	m.mu.Lock()
	changed := m.changed
	m.changed = nil
	m.mu.Unlock()
	for name := range changed {
		if p := m.add(name); p != nil {
			p.read = time.Time{}
		}
	}
	if time.Since(m.listed) > statsMaxAge {
		if err := m.list(ctx, s); err != nil {
			return err
		}
	}
	due := slices.DeleteFunc(slices.Collect(maps.Values(m.known)), func(p *measuredPlaybook) bool { return time.Since(p.read) <= statsMaxAge })
	slices.SortFunc(due, func(a, b *measuredPlaybook) int { return a.read.Compare(b.read) })
	for _, p := range due {
		stats, err := store.PlaybookStats(ctx, s, store.StatsQuery{Playbook: p.stats.Playbook, Limit: store.StatsRuns})
		if err != nil {
			p.read = time.Now().Add(-statsMaxAge) // retry this playbook after the others
			return err
		}
		p.set(stats)
		if time.Since(begun) > statsBudget {
			break
		}
	}
	return nil
}

// list adds all stored playbooks to m.known. It adds a built-in playbook only if that playbook has runs.
func (m *playbookMetrics) list(ctx context.Context, s store.Store) error {
	for _, p := range builtin.All() {
		if stats, err := store.PlaybookStats(ctx, s, store.StatsQuery{Playbook: p.Name, Limit: 1}); err != nil {
			return err
		} else if len(stats.Runs) > 0 {
			m.add(p.Name)
		}
	}
	for page := (store.Page{Limit: 100}); ; {
		playbooks, next, err := s.Playbooks(ctx, page)
		if err != nil {
			return err
		}
		for i := range playbooks {
			m.add(playbooks[i].Name)
		}
		page.Cursor = next
		if next == "" || len(m.known) >= maxKnownPlaybooks {
			m.listed = time.Now()
			return nil
		}
	}
}

// add returns a playbook's entry in m.known, creating it if necessary. It returns nil if there is no room for a new entry.
func (m *playbookMetrics) add(name string) *measuredPlaybook {
	if m.known[name] == nil && len(m.known) < maxKnownPlaybooks {
		m.known[name] = &measuredPlaybook{stats: record.PlaybookStats{Playbook: name}}
	}
	return m.known[name]
}

// set keeps the parts of new statistics that the metrics need.
func (p *measuredPlaybook) set(stats record.PlaybookStats) {
	p.read, p.last = time.Now(), time.Time{}
	if len(stats.Runs) > 0 {
		p.last = stats.Runs[0].CreatedTS
	}
	var steps []record.FailingStep
	for _, step := range stats.Steps[:min(len(stats.Steps), maxMeasuredSteps)] {
		if step.Step == "" {
			step.Step = "(" + step.Code + ")" // the parentheses avoid a clash with real step names
		}
		steps = append(steps, record.FailingStep{Stage: step.Stage, Step: step.Step, Runs: step.Runs})
	}
	stats.Runs, stats.Nodes, stats.Steps = nil, nil, steps
	p.stats = stats
}

// leadingStore implements playbookMetrics.source.
func (r *Replica) leadingStore() (store.Store, *leading, bool) {
	term := r.leading.Load()
	if _, leads := r.controller(); !leads || term == nil {
		return nil, nil, false
	}
	return r.store, term, true
}
