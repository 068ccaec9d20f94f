package mongo

import (
	"context"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

type historyDocument struct {
	ID                  string `bson:"_id"`
	record.HistoryEntry `bson:",inline"`
	FinishTS            time.Time `bson:"finish_ts"`
}

func (s *database) history() *mongo.Collection { return s.db.Collection("cluster_history") }

// SaveHistory implements store.Store.
func (s *transactor) SaveHistory(ctx context.Context, term int64, entries []record.HistoryEntry) error {
	var docs []encodedDocument
	for _, e := range entries {
		raw, err := encode("entry "+e.ID, historyDocument{e.ID, e, e.LastTS})
		if err != nil {
			return fmt.Errorf("save the history: %w", err)
		}
		docs = append(docs, encodedDocument{e.ID, raw})
	}
	if err := s.writeUnderTerm(ctx, term, func(ctx context.Context) error { return s.upsert(ctx, s.history(), docs) }); err != nil {
		return fmt.Errorf("save the history: %w", err)
	}
	return nil
}

// History implements store.Store.
func (s *database) History(ctx context.Context, query store.HistoryQuery) ([]record.HistoryEntry, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	before := time.UnixMilli(query.Before.Time)
	all := bson.A{compared("ts", "$gte", query.From), compared("ts", "$lte", before), compared("last_ts", "$gte", query.Since),
		equal("$or", bson.A{compared("ts", "$lt", before), compared("_id", "$lt", query.Before.Key)})}
	if query.All {
		all = append(all, compared("cluster", "$ne", ""))
	} else {
		all = append(all, equal("cluster", query.Cluster))
	}
	if len(query.Names) > 0 {
		all = append(all, compared("cluster", "$in", query.Names))
	}
	if len(query.Patterns) > 0 {
		all = append(all, equal("cluster", matchesAny(query.Patterns)))
	}
	var entries []record.HistoryEntry
	cursor, err := s.history().Find(ctx, allOf(all), options.Find().SetSort(bson.D{{Key: "ts", Value: -1}, {Key: "_id", Value: -1}}).SetLimit(int64(query.Limit)))
	if err == nil {
		err = cursor.All(ctx, &entries)
	}
	if err != nil {
		return nil, fmt.Errorf("read the history: %w", translate(err))
	}
	return entries, nil
}
