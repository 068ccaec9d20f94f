package view

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/controller/agenda"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// maxForecasts limits the number of concurrent forecasts. forecastTime limits the computing time of each forecast.
	maxForecasts = 2
	forecastTime = 4 * time.Second
	// maxSpecs is the maximum number of compiled revisions in the cache.
	maxSpecs = 1000
	// runsAtOnce is the number of runs per query when reading the last run of each schedule.
	runsAtOnce = 500
	// maxOpenRuns is how many of the newest open runs an agenda considers.
	maxOpenRuns = 2000
)

// Forecasts predicts the starts of the schedules that a caller may see.
type Forecasts struct {
	store  store.Store
	rights *auth.Rights
	slots  limit.Slots

	mu    sync.Mutex
	specs map[string]*playbook.Spec // cached by name and revision, because compiling takes milliseconds
}

// NewForecasts returns the forecasts of one replica.
func NewForecasts(s store.Store, rights *auth.Rights) *Forecasts {
	return &Forecasts{store: s, rights: rights, slots: make(limit.Slots, maxForecasts)}
}

// Agenda returns the agenda from now until the given time.
func (f *Forecasts) Agenda(ctx context.Context, until time.Time, zone *time.Location) (a agenda.Agenda, err error) {
	open, _, err := f.store.Runs(ctx, store.RunFilter{States: []record.RunState{record.RunRunning}, For: f.rights.Reader(ctx).For}, store.Page{Limit: maxOpenRuns})
	if err != nil {
		return a, fmt.Errorf("read the open runs for the agenda: %w", err)
	}
	sees := f.rights.Sees(ctx)
	err = f.with(ctx, record.Documents{}, func(ctx context.Context, w *agenda.World) {
		w.Open = slices.DeleteFunc(open, func(run record.Run) bool { return !sees(run.Cluster, run.Playbook.Name) })
		a = agenda.Foresee(ctx, w, until, zone)
	})
	return a, err
}

// Next predicts the collisions for each schedule's next start, assuming that the draft documents have been applied.
func (f *Forecasts) Next(ctx context.Context, draft record.Documents) (next map[string][]agenda.Collision, err error) {
	err = f.with(ctx, draft, func(ctx context.Context, w *agenda.World) { next = agenda.Next(ctx, w) })
	return next, err
}

func (f *Forecasts) with(ctx context.Context, draft record.Documents, foresee func(context.Context, *agenda.World)) error {
	if !f.slots.Take(ctx) {
		return ctx.Err()
	}
	defer f.slots.Leave()
	w, err := f.world(ctx, draft)
	if err != nil {
		return fmt.Errorf("read the documents for the agenda: %w", err)
	}
	type revision struct {
		name   string
		number int64
	}
	read := map[revision]*playbook.Spec{}
	w.Playbook = func(name string, number int64) *playbook.Spec {
		spec, known := read[revision{name, number}]
		if !known && err == nil {
			spec, err = f.spec(ctx, draft, name, number)
			read[revision{name, number}] = spec
		}
		return spec
	}
	limited, cancel := context.WithTimeout(ctx, forecastTime)
	defer cancel()
	foresee(limited, w)
	return err
}

// world reads the inputs of a forecast, except for the playbooks, which are loaded on demand.
func (f *Forecasts) world(ctx context.Context, draft record.Documents) (*agenda.World, error) {
	sees := f.rights.Sees(ctx)
	w := &agenda.World{Now: record.Now(), SeesFreeze: f.rights.SeesFreeze(ctx), Waits: map[string]*record.Wait{}}
	schedules, _, err := store.Schedules(ctx, f.store, store.Page{})
	if err != nil {
		return nil, err
	}
	w.Schedules = slices.DeleteFunc(replaced(schedules, draft.Schedules, func(s *record.Schedule) string { return s.Name }),
		func(s record.Schedule) bool { return !sees(s.Spec.Cluster, s.Spec.Playbook) })
	freezes, _, err := store.Freezes(ctx, f.store, store.Page{})
	if err != nil {
		return nil, err
	}
	for _, freeze := range replaced(freezes, draft.Freezes, func(f *record.Freeze) string { return f.Name }) {
		w.Freezes = append(w.Freezes, choose.NewFreeze(freeze))
	}
	if w.Clusters, err = f.clusters(ctx, draft.Clusters); err != nil {
		return nil, err
	}
	w.Clusters = slices.DeleteFunc(w.Clusters, func(c agenda.Cluster) bool { return !sees(c.Name, "") })
	var last []string
	for i := range w.Schedules {
		if id := w.Schedules[i].LastRunID; id != "" {
			last = append(last, id)
		}
	}
	for ids := range slices.Chunk(last, runsAtOnce) {
		runs, _, err := f.store.Runs(ctx, store.RunFilter{IDs: ids, States: []record.RunState{record.RunPending, record.RunRunning}}, store.Page{Limit: len(ids)})
		if err != nil {
			return nil, err
		}
		for i := range runs {
			w.Waits[runs[i].ID] = runs[i].Waiting
		}
	}
	return w, nil
}

// clusters returns the clusters that have nodes or a document, sorted by name.
func (f *Forecasts) clusters(ctx context.Context, draft []record.Cluster) (sorted []agenda.Cluster, err error) {
	known, err := f.store.Clusters(ctx)
	if err != nil {
		return nil, err
	}
	documents, _, err := store.ClusterDocuments(ctx, f.store, store.Page{})
	if err != nil {
		return nil, err
	}
	all := map[string]agenda.Cluster{}
	for _, c := range known {
		all[c.ClusterID] = agenda.Cluster{Cluster: record.Cluster{Name: c.ClusterID}, HasNodes: c.Nodes > c.Disabled}
	}
	for _, document := range append(documents, draft...) {
		all[document.Name] = agenda.Cluster{Cluster: document, HasNodes: all[document.Name].HasNodes}
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		sorted = append(sorted, all[name])
	}
	return sorted, nil
}

// spec returns the spec of a revision. It returns nil if the revision does not exist or this version cannot read it.
func (f *Forecasts) spec(ctx context.Context, draft record.Documents, name string, number int64) (*playbook.Spec, error) {
	if at := slices.IndexFunc(draft.Playbooks, func(p record.Playbook) bool { return p.Name == name }); at >= 0 && number == 0 {
		return readable(draft.Playbooks[at].Spec), nil
	}
	stored, err := f.store.Playbook(ctx, name, record.RevisionToStart(name, number))
	if errors.Is(err, store.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read playbook %s: %w", name, err)
	}
	key := fmt.Sprint(name, "/", stored.Revision)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.specs == nil || len(f.specs) >= maxSpecs {
		f.specs = map[string]*playbook.Spec{}
	}
	if f.specs[key] == nil {
		f.specs[key] = readable(stored.Spec)
	}
	return f.specs[key], nil
}

func readable(stored record.Document) *playbook.Spec {
	spec, err := playbook.Load(stored)
	if err != nil {
		return nil
	}
	return spec
}

// replaced merges draft documents into stored documents. A draft replaces the stored document with the same name.
func replaced[T any](stored, draft []T, name func(*T) string) []T {
	drafted := map[string]bool{}
	for i := range draft {
		drafted[name(&draft[i])] = true
	}
	return append(slices.DeleteFunc(stored, func(one T) bool { return drafted[name(&one)] }), draft...)
}
