package storetest

import (
	"context"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Runs pages through runs, newest first.
func (m *Memory) Runs(ctx context.Context, filter store.RunFilter, page store.Page) ([]record.Run, string, error) {
	return m.readRuns(ctx, "runs", filter, page)
}

// RunSummaries pages through the summaries of runs, newest first.
func (m *Memory) RunSummaries(ctx context.Context, filter store.RunFilter, page store.Page) ([]record.RunSummary, string, error) {
	filter.Scan = 0
	runs, next, err := m.readRuns(ctx, store.SummariesList, filter, page)
	summaries := make([]record.RunSummary, len(runs))
	for i := range runs {
		summaries[i] = runs[i].Summary()
	}
	return summaries, next, err
}

func (m *Memory) readRuns(ctx context.Context, list string, filter store.RunFilter, page store.Page) (found []record.Run, next string, err error) {
	after, continued, err := store.ParseCursor(list, page.Cursor)
	if err != nil {
		return nil, "", err
	}
	err = m.locked(ctx, func() error {
		indexed := store.RunFilter{Cluster: filter.Cluster, Playbook: filter.Playbook, Since: filter.Since, Until: filter.Until}
		for _, kept := range m.runs {
			created := kept.run.CreatedTS.UnixMilli()
			if indexed.Matches(&kept.run) && (!continued || created < after.Time || created == after.Time && kept.run.ID < after.Key) {
				found = append(found, kept.run)
			}
		}
		slices.SortFunc(found, func(a, b record.Run) int { return older(b, a) })
		scanned, rest := store.Trim(found, filter.Scan, func(run *record.Run) store.Position {
			return store.Position{List: list, Time: run.CreatedTS.UnixMilli()}
		})
		if rest != "" {
			oldest := scanned[len(scanned)-1].CreatedTS
			found = slices.DeleteFunc(found, func(run record.Run) bool { return run.CreatedTS.Before(oldest) })
		}
		found = slices.DeleteFunc(found, func(run record.Run) bool {
			return !filter.Matches(&run) || len(filter.For) > 0 && !isFor(filter.For, &run)
		})
		found, next = store.Trim(found, page.Limit, func(run *record.Run) store.Position {
			return store.Position{List: list, Time: run.CreatedTS.UnixMilli(), Key: run.ID}
		})
		if next == "" {
			next = rest
		}
		for i := range found {
			found[i] = head(found[i])
		}
		return nil
	})
	return found, next, err
}

// NodeFailures reads the first failures of a run's nodes.
func (m *Memory) NodeFailures(ctx context.Context, runID string, limit int) ([]record.NodeFailure, error) {
	var failures []record.NodeFailure
	err := m.locked(ctx, func() error {
		run, ok := m.runs[runID]
		if !ok {
			return nil
		}
		for _, name := range slices.Sorted(maps.Keys(run.nodes)) {
			node := run.nodes[name]
			if failure, failed := node.FirstFailure(); failed && len(failures) < limit {
				failures = append(failures, clone(failure))
			}
		}
		return nil
	})
	return failures, err
}

// NodeInRuns reads the records of one node in some runs.
func (m *Memory) NodeInRuns(ctx context.Context, node string, runIDs []string) ([]record.RunNode, error) {
	var found []record.RunNode
	err := m.locked(ctx, func() error {
		for _, runID := range runIDs {
			if run, ok := m.runs[runID]; ok {
				if kept, ok := run.nodes[node]; ok {
					found = append(found, clone(kept))
				}
			}
		}
		return nil
	})
	return found, err
}

// SaveHistory implements store.Store.
func (m *Memory) SaveHistory(ctx context.Context, term int64, entries []record.HistoryEntry) error {
	entries = clone(entries)
	return m.write(ctx, "SaveHistory", func() error {
		if err := m.fence(term); err != nil {
			return err
		}
		for _, e := range entries {
			m.history[e.ID] = e
		}
		return nil
	})
}

// History implements store.Store.
func (m *Memory) History(ctx context.Context, query store.HistoryQuery) (found []record.HistoryEntry, err error) {
	err = m.locked(ctx, func() error {
		for _, e := range m.history {
			selected := (query.All && e.Cluster != "" || !query.All && e.Cluster == query.Cluster) && (len(query.Names) == 0 || slices.Contains(query.Names, e.Cluster)) &&
				(len(query.Patterns) == 0 || isFor([]record.Binding{{Clusters: query.Patterns, Playbooks: []string{"*"}}}, &record.Run{Cluster: e.Cluster}))
			if selected && !e.TS.Before(query.From) && !e.LastTS.Before(query.Since) && store.HistoryPosition(&e).Compare(query.Before) < 0 {
				found = append(found, clone(e))
			}
		}
		return nil
	})
	slices.SortFunc(found, func(a, b record.HistoryEntry) int {
		return store.HistoryPosition(&b).Compare(store.HistoryPosition(&a))
	})
	return found[:min(len(found), query.Limit)], err
}
