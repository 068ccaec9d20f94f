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
	where := bson.M{"cluster": query.Cluster, "ts": bson.M{"$lte": before}, "last_ts": bson.M{"$gte": query.Since},
		"$or": bson.A{bson.M{"ts": bson.M{"$lt": before}}, bson.M{"_id": bson.M{"$lt": query.Before.Key}}}}
	var entries []record.HistoryEntry
	cursor, err := s.history().Find(ctx, where, options.Find().SetSort(bson.D{{Key: "ts", Value: -1}, {Key: "_id", Value: -1}}).SetLimit(int64(query.Limit)))
	if err == nil {
		err = cursor.All(ctx, &entries)
	}
	if err != nil {
		return nil, fmt.Errorf("read the history: %w", translate(err))
	}
	return entries, nil
}
