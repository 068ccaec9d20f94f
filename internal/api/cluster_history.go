package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/api/recap"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// maxEarlierRuns is how many runs from before a period are read, to find those that lasted into the period.
const maxEarlierRuns = 100

// maxOpenRuns is how many open runs are listed however old they are.
const maxOpenRuns = 1000

// lookBack is how long before a period the beginning of a problem is looked for, if the problem has lasted into the period.
const lookBack = 24 * time.Hour

// historyReader reads the history of one cluster, or of all clusters, for one request.
type historyReader struct {
	store  store.Store
	filter store.RunFilter                     // the cluster, the period and the caller's bindings
	sees   func(cluster, playbook string) bool // matches what the caller may read
	before store.Position                      // where the page begins
	now    time.Time
	runs   map[string]*record.Run // the runs for which entries were made
}

func (r *fleetRoutes) historyReader(ctx context.Context, in *clusterHistoryInput) (*historyReader, error) {
	filter, err := (&runsInput{Cluster: in.Cluster, Since: in.Since, Until: in.Until}).filter(record.Now())
	if err != nil {
		return nil, err
	}
	if in.Cluster != "" {
		if err := r.checkHasHistory(ctx, in.Cluster); err != nil {
			return nil, err
		}
	}
	before, continued, err := store.ParseCursor(store.HistoryList, in.Cursor)
	switch {
	case err != nil:
		return nil, err
	case continued:
	case filter.Until.IsZero():
		before = store.HistoryEnd
	default:
		before.Time = filter.Until.UnixMilli()
	}
	filter.For = r.rights.Reader(ctx).For
	return &historyReader{store: r.Store, filter: filter, sees: r.rights.Sees(ctx), before: before, now: record.Now(), runs: map[string]*record.Run{}}, nil
}

func (r *fleetRoutes) history(ctx context.Context, in *clusterHistoryInput) (*listOutput[record.HistoryEntry], error) {
	h, err := r.historyReader(ctx, in)
	if err != nil {
		return list[record.HistoryEntry](nil, "", err)
	}
	return list(h.entries(ctx, h.filter.Since, h.before, in.Limit))
}

func (r *fleetRoutes) historyLines(ctx context.Context, in *clusterHistoryInput) (*listOutput[record.HistoryLine], error) {
	h, err := r.historyReader(ctx, in)
	if err != nil {
		return list[record.HistoryLine](nil, "", err)
	}
	condition, err := r.clusters.Conditions.Explained(ctx, in.Cluster)
	if err != nil {
		return nil, err
	}
	return list(h.lines(ctx, condition, in.page()))
}

// lines returns a page of lines. The first page also has all that still lasts.
func (h *historyReader) lines(ctx context.Context, condition *record.Condition, page store.Page) ([]record.HistoryLine, string, error) {
	const entriesPerLine, spareEntries = 4, 100
	since := h.filter.Since
	if !since.IsZero() {
		since = since.Add(-lookBack)
	}
	entries, unread, err := h.entries(ctx, since, h.before, entriesPerLine*page.Limit+spareEntries)
	if err != nil {
		return nil, "", err
	}
	later, err := h.laterEntries(ctx)
	if err != nil {
		return nil, "", err
	}
	openRuns, err := h.openRuns(ctx)
	if err != nil {
		return nil, "", err
	}
	lasting, past := (&recap.History{Entries: slices.Concat(entries, later, openRuns), Runs: h.runs, Condition: condition, Now: h.now}).Lines()
	outside := func(l record.HistoryLine) bool {
		return l.LastTS.Before(h.filter.Since) || recap.LinePosition(&l).Compare(h.before) >= 0 || l.Lasts && page.Cursor != ""
	}
	past, next := store.Trim(slices.DeleteFunc(past, outside), page.Limit, recap.LinePosition)
	return append(slices.DeleteFunc(lasting, outside), past...), cmp.Or(next, unread), nil
}

// openRuns returns the entries of the runs and holds that have not ended.
func (h *historyReader) openRuns(ctx context.Context) ([]record.HistoryEntry, error) {
	open := h.filter
	open.States = slices.DeleteFunc(slices.Clone(record.RunStates), record.RunState.Final)
	return h.runEntries(ctx, open, store.HistoryQuery{Before: store.HistoryEnd, Limit: maxOpenRuns})
}

// laterEntries returns the entries after the page, in which its problems may end. If they are too many, it returns those of the next hour,
// or none.
func (h *historyReader) laterEntries(ctx context.Context) ([]record.HistoryEntry, error) {
	const most = 1000
	if h.before == store.HistoryEnd {
		return nil, nil
	}
	for _, end := range []store.Position{store.HistoryEnd, {Time: h.before.Time + time.Hour.Milliseconds()}} {
		later, unread, err := h.entries(ctx, time.UnixMilli(h.before.Time), end, most)
		if unread == "" {
			return slices.DeleteFunc(later, func(e record.HistoryEntry) bool { return store.HistoryPosition(&e).Compare(h.before) < 0 }), err
		}
	}
	return nil, nil
}

// entries returns a page of entries, newest first: the cluster's stored entries, the gaps of the control plane, and the runs.
func (h *historyReader) entries(ctx context.Context, since time.Time, before store.Position, limit int) ([]record.HistoryEntry, string, error) {
	query := store.HistoryQuery{Since: since, Before: before, Limit: limit + 1}
	all, err := h.runEntries(ctx, h.filter, query)
	if err != nil {
		return nil, "", err
	}
	clusters := []string{h.filter.Cluster, record.AllClusters}
	if h.filter.Cluster == "" {
		query, clusters = h.fleetQuery(since, before, limit+1), clusters[:1]
	}
	for _, query.Cluster = range clusters {
		stored, err := h.store.History(ctx, query)
		if err != nil {
			return nil, "", err
		}
		for _, e := range stored {
			all = append(all, text.ForHistory(e))
		}
	}
	slices.SortFunc(all, func(a, b record.HistoryEntry) int {
		return store.HistoryPosition(&b).Compare(store.HistoryPosition(&a))
	})
	all, next := store.Trim(all, limit, store.HistoryPosition)
	return slices.DeleteFunc(all, h.hides), next, nil
}

// hides reports whether an entry is about a cluster that the caller may not see. The store's filter is not exact.
func (h *historyReader) hides(e record.HistoryEntry) bool {
	return e.Cluster != record.AllClusters && !h.sees(e.Cluster, "")
}

// lists reports whether a run belongs in the caller's history. A campaign does not, because each of its clusters has a run.
func (h *historyReader) lists(run *record.Run) bool {
	return run.Campaign == nil && h.sees(run.Cluster, run.Playbook.Name)
}

func (h *historyReader) runEntries(ctx context.Context, filter store.RunFilter, query store.HistoryQuery) (found []record.HistoryEntry, _ error) {
	filter.Since, filter.Until = time.Time{}, time.UnixMilli(query.Before.Time+1)
	earlier := 0
	for page := (store.Page{Limit: maxEarlierRuns}); ; {
		runs, next, err := h.store.Runs(ctx, filter, page)
		for i := range runs {
			e := text.RunInHistory(&runs[i], h.now)
			if e.TS.Before(query.Since) {
				earlier++
			}
			if h.lists(&runs[i]) && !e.LastTS.Before(query.Since) && store.HistoryPosition(&e).Compare(query.Before) < 0 {
				found, h.runs[e.ID] = append(found, e), &runs[i]
			}
		}
		if err != nil || next == "" || len(found) >= query.Limit || earlier >= maxEarlierRuns {
			return found, err
		}
		page.Cursor = next
	}
}
