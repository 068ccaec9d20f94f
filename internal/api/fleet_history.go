package api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/api/recap"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// A page of the fleet's history is made from a window: the newest entries and ended runs of all clusters before the cursor. The entries
// that the window's clusters have before and after it complete its lines. The work thus depends on the size of the page, but neither on
// the number of clusters nor on the length of the history.

const (
	// largeWindow is the number of entries in a second window, if the first has begun too few lines. After a zone's failure, the newest
	// thousands of entries only end what has begun earlier.
	largeWindow = 8000
	// maxAround limits the entries that are read on each side of a window.
	maxAround = 4000
	// maxNamedRuns limits the runs that are read only because an entry names them.
	maxNamedRuns = 1000
)

type fleetLinesInput struct {
	HistoryInput
	Past bool `query:"past" doc:"Leave out what still lasts."`
}

func (r *fleetRoutes) fleetLines(ctx context.Context, in *fleetLinesInput) (*listOutput[record.HistoryLine], error) {
	reader, err := r.historyReader(ctx, &clusterHistoryInput{HistoryInput: in.HistoryInput})
	if err != nil {
		return list[record.HistoryLine](nil, "", err)
	}
	h := &fleetHistory{historyReader: reader, clusters: r.clusters}
	var lasting []record.HistoryLine
	if in.Cursor == "" && !in.Past {
		if lasting, err = h.lasting(ctx); err != nil {
			return nil, err
		}
	}
	past, next, err := h.past(ctx, in.Limit)
	return list(append(lasting, past...), next, err)
}

// fleetQuery selects the stored entries of the clusters that the caller may see, and those of the control plane.
func (h *historyReader) fleetQuery(since time.Time, before store.Position, limit int) store.HistoryQuery {
	query := store.HistoryQuery{All: true, Since: since, Before: before, Limit: limit}
	if !since.IsZero() {
		query.From = since.Add(-lookBack)
	}
	for i := range h.filter.For {
		query.Patterns = append(query.Patterns, h.filter.For[i].Clusters...)
	}
	return query
}

// fleetHistory makes the lines of all clusters for one request.
type fleetHistory struct {
	*historyReader
	clusters *view.Clusters
}

// lasting returns the problems, the worst cluster first, and then the open runs and holds.
func (h *fleetHistory) lasting(ctx context.Context) (lines []record.HistoryLine, _ error) {
	troubled, err := h.clusters.Troubled(ctx)
	if err != nil {
		return nil, err
	}
	open, err := h.openRuns(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range troubled {
		problems, _ := h.linesOf(c, nil)
		lines = append(lines, problems...)
	}
	for _, e := range open {
		run, _ := h.linesOf(&record.Condition{Cluster: e.Cluster}, []record.HistoryEntry{e})
		lines = append(lines, run...)
	}
	return slices.DeleteFunc(lines, func(l record.HistoryLine) bool { return recap.LinePosition(&l).Compare(h.before) >= 0 }), nil
}

// linesOf returns the lines of one cluster, as its own history has them.
func (h *fleetHistory) linesOf(c *record.Condition, entries []record.HistoryEntry) (lasting, past []record.HistoryLine) {
	for i, e := range entries {
		if e.Explanation == nil {
			entries[i] = text.ForHistory(e)
		}
	}
	lasting, past = (&recap.History{Entries: entries, Runs: h.runs, Condition: text.ForCondition(*c, h.now), Now: h.now}).Lines()
	for _, lines := range [][]record.HistoryLine{lasting, past} {
		for i := range lines {
			lines[i].Cluster = c.Cluster
		}
	}
	return lasting, past
}

// past returns a page of the lines that do not last.
func (h *fleetHistory) past(ctx context.Context, limit int) (lines []record.HistoryLine, next string, _ error) {
	const entriesPerLine, spareEntries = 4, 100
	ended := h.filter
	ended.States = slices.DeleteFunc(slices.Clone(record.RunStates), func(s record.RunState) bool { return !s.Final() })
	runs, err := h.runEntries(ctx, ended, store.HistoryQuery{Since: h.filter.Since, Before: h.before, Limit: limit + 1})
	if err != nil {
		return nil, "", err
	}
	for _, size := range []int{entriesPerLine*limit + spareEntries, largeWindow} {
		w, err := h.readWindow(ctx, size, runs, limit)
		if err == nil {
			lines, err = h.linesIn(ctx, w)
		}
		if err != nil {
			return nil, "", err
		}
		next = w.next
		if next == "" || len(lines) > limit/4 {
			break
		}
	}
	slices.SortFunc(lines, func(a, b record.HistoryLine) int { return h.position(&b).Compare(h.position(&a)) })
	lines, trimmed := store.Trim(lines, limit, h.position)
	slices.SortFunc(lines, func(a, b record.HistoryLine) int { return recap.LinePosition(&b).Compare(recap.LinePosition(&a)) })
	return lines, cmp.Or(trimmed, next), nil
}

// position decides on which page a line is. It is that of the line's first entry in the period, because no window has an earlier one.
func (h *fleetHistory) position(l *record.HistoryLine) store.Position {
	for i := range l.Entries {
		if p := store.HistoryPosition(&l.Entries[i]); p.Compare(recap.LinePosition(l)) >= 0 && !l.Entries[i].LastTS.Before(h.filter.Since) {
			return p
		}
	}
	return recap.LinePosition(l)
}

// window has all entries and ended runs of the period, from the page's beginning back to its last entry.
type window struct {
	entries []record.HistoryEntry // newest first
	next    string                // empty if the window reaches the beginning of the period
}

// readWindow returns a window with at most size entries, of which at most maxRuns are runs. The runs must be sorted, newest first.
func (h *fleetHistory) readWindow(ctx context.Context, size int, runs []record.HistoryEntry, maxRuns int) (window, error) {
	entries, err := h.store.History(ctx, h.fleetQuery(h.filter.Since, h.before, size+1))
	entries = append(entries, runs...)
	slices.SortFunc(entries, func(a, b record.HistoryEntry) int {
		return store.HistoryPosition(&b).Compare(store.HistoryPosition(&a))
	})
	if len(runs) > maxRuns {
		size = min(size, slices.IndexFunc(entries, func(e record.HistoryEntry) bool { return e.ID == runs[maxRuns].ID }))
	}
	entries, next := store.Trim(entries, size, store.HistoryPosition)
	return window{entries, next}, err
}

// linesIn returns the lines whose positions are in a window, in any order.
func (h *fleetHistory) linesIn(ctx context.Context, w window) (lines []record.HistoryLine, _ error) {
	byCluster := map[string][]record.HistoryEntry{}
	for _, e := range w.entries {
		if !h.hides(e) {
			byCluster[e.Cluster] = append(byCluster[e.Cluster], e)
		}
	}
	if len(byCluster) == 0 {
		return nil, nil
	}
	clusters, last := slices.Sorted(maps.Keys(byCluster)), &w.entries[len(w.entries)-1]
	around, err := h.entriesAround(ctx, clusters, w)
	if err != nil {
		return nil, err
	}
	runs, err := h.namedRuns(ctx, slices.Concat(w.entries, around), last.TS)
	if err != nil {
		return nil, err
	}
	for _, e := range slices.Concat(around, runs) {
		byCluster[e.Cluster] = append(byCluster[e.Cluster], e)
	}
	conditions, err := h.clusters.Conditions.OfEach(ctx, slices.DeleteFunc(slices.Clone(clusters), func(id string) bool { return id == record.AllClusters }))
	if err != nil {
		return nil, err
	}
	for _, id := range clusters {
		_, past := h.linesOf(cmp.Or(conditions[id], &record.Condition{Cluster: id}), byCluster[id])
		lines = append(lines, slices.DeleteFunc(past, func(l record.HistoryLine) bool {
			at := h.position(&l)
			return l.LastTS.Before(h.filter.Since) || at.Compare(h.before) >= 0 || w.next != "" && at.Compare(store.HistoryPosition(last)) < 0
		})...)
	}
	return lines, nil
}

// entriesAround returns the stored entries in which the problems of a window may begin or end. If the later entries are too many, it
// returns those of the next hour, or none.
func (h *fleetHistory) entriesAround(ctx context.Context, clusters []string, w window) ([]record.HistoryEntry, error) {
	last := &w.entries[len(w.entries)-1]
	from, before := last.TS.Add(-lookBack), store.HistoryPosition(last)
	if last.TS.Before(h.filter.Since) { // the window lacks the entries after it that have ended before the period
		from, before = h.filter.Since.Add(-lookBack), store.Position{Time: h.filter.Since.UnixMilli()}
	}
	earlier, err := h.store.History(ctx, store.HistoryQuery{All: true, Names: clusters, From: from, Before: before, Limit: maxAround})
	if err != nil || h.before == store.HistoryEnd {
		return earlier, err
	}
	for _, length := range []time.Duration{lookBack, time.Hour} {
		later, err := h.store.History(ctx, store.HistoryQuery{All: true, Names: clusters, From: time.UnixMilli(h.before.Time),
			Before: store.Position{Time: h.before.Time + length.Milliseconds()}, Limit: maxAround})
		if len(later) < maxAround {
			return append(earlier, later...), err
		}
	}
	return earlier, nil
}

// namedRuns returns the entries of the runs whose changes may reach into a window that goes back to a time.
func (h *fleetHistory) namedRuns(ctx context.Context, entries []record.HistoryEntry, from time.Time) (found []record.HistoryEntry, _ error) {
	const margin = time.Minute // a node can become unhealthy just after the change that causes it
	var unread []string
	named := map[string]bool{"": true}
	for i := range entries {
		e := &entries[i]
		if named[e.RunID] || e.LastTS.Before(from.Add(-margin)) {
			continue
		}
		named[e.RunID] = true
		if run := h.runs[e.RunID]; run != nil {
			found = append(found, text.RunInHistory(run, h.now))
		} else if len(unread) < maxNamedRuns {
			unread = append(unread, e.RunID)
		}
	}
	if len(unread) == 0 {
		return found, nil
	}
	runs, _, err := h.store.Runs(ctx, store.RunFilter{IDs: unread}, store.Page{})
	for i := range runs {
		if h.lists(&runs[i]) {
			found, h.runs[runs[i].ID] = append(found, text.RunInHistory(&runs[i], h.now)), &runs[i]
		}
	}
	return found, err
}
