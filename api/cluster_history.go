package api

import (
	"context"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/text"
)

// maxEarlierRuns is how many runs from before a period are read, to find those that lasted into the period.
const maxEarlierRuns = 100

// readHistory returns a page of a cluster's history, newest first: its stored entries, the gaps of the control plane, and its runs. The
// filter gives the cluster, the period and the caller's bindings. The function sees() matches the playbooks that the caller may read.
func readHistory(ctx context.Context, from store.Store, filter store.RunFilter, sees func(playbook string) bool, page store.Page) ([]record.HistoryEntry, string, error) {
	before, continued, err := store.ParseCursor(store.HistoryList, page.Cursor)
	switch {
	case err != nil:
		return nil, "", err
	case continued:
	case filter.Until.IsZero():
		before = store.HistoryEnd
	default:
		before.Time = filter.Until.UnixMilli()
	}
	query := store.HistoryQuery{Since: filter.Since, Before: before, Limit: page.Limit + 1}
	all, err := runsInHistory(ctx, from, filter, sees, query)
	if err != nil {
		return nil, "", err
	}
	for _, query.Cluster = range []string{filter.Cluster, record.AllClusters} {
		stored, err := from.History(ctx, query)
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
	all, next := store.Trim(all, page.Limit, store.HistoryPosition)
	return all, next, nil
}

func runsInHistory(ctx context.Context, from store.Store, filter store.RunFilter, sees func(string) bool, query store.HistoryQuery) (found []record.HistoryEntry, _ error) {
	filter.Since, filter.Until = time.Time{}, time.UnixMilli(query.Before.Time+1)
	now, earlier := record.Now(), 0
	for page := (store.Page{Limit: maxEarlierRuns}); ; {
		runs, next, err := from.Runs(ctx, filter, page)
		for i := range runs {
			e := text.RunInHistory(&runs[i], now)
			if e.TS.Before(query.Since) {
				earlier++
			}
			if sees(runs[i].Playbook.Name) && runs[i].Campaign == nil && !e.LastTS.Before(query.Since) && store.HistoryPosition(&e).Compare(query.Before) < 0 {
				found = append(found, e)
			}
		}
		if err != nil || next == "" || len(found) >= query.Limit || earlier >= maxEarlierRuns {
			return found, err
		}
		page.Cursor = next
	}
}
