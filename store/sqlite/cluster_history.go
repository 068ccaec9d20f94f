package sqlite

import (
	"context"
	"encoding/json"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// SaveHistory implements store.Store.
func (s *Store) SaveHistory(ctx context.Context, term int64, entries []record.HistoryEntry) error {
	const what = "save the history"
	docs, err := encode(entries)
	if err != nil {
		return s.wrap(what, err)
	}
	var values []any
	for i, e := range entries {
		values = append(values, e.ID, e.Cluster, e.TS.UnixMilli(), e.LastTS.UnixMilli(), docs[i])
	}
	return s.write(ctx, what, func(w *writer) error {
		if err := w.fence(term); err != nil {
			return err
		}
		return w.insertMany("REPLACE INTO cluster_history_data (id, cluster, ts_ms, finish_ms, doc) VALUES ", "", 5, values)
	})
}

// History implements store.Store.
func (s *Store) History(ctx context.Context, query store.HistoryQuery) (entries []record.HistoryEntry, err error) {
	var where conditions
	where.and("(ts_ms, id) < (?, ?) AND ts_ms >= ?", query.Before.Time, query.Before.Key, query.From.UnixMilli())
	where.and("+finish_ms >= ?", query.Since.UnixMilli()) // the unary + keeps SQLite from choosing the index of the expiry
	if query.All {
		where.and("cluster != ''")
	} else {
		where.and("cluster = ?", query.Cluster)
	}
	andOneOf(&where, "cluster", query.Names)
	if len(query.Patterns) > 0 {
		patterns, _ := json.Marshal(query.Patterns) // encoding strings cannot fail
		where.and("EXISTS (SELECT 1 FROM json_each(?) WHERE cluster GLOB value)", string(patterns))
	}
	err = s.read(ctx, "read the history", "SELECT doc FROM cluster_history_data WHERE "+where.String()+" ORDER BY ts_ms DESC, id DESC LIMIT ?",
		append(where.args, query.Limit), appendJSON(&entries))
	return entries, err
}
