package mongo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/store"
)

// A late index is an optional index that is missing if an earlier version created the store. A newly elected replica calls Init
// before it leads, so building an index there would delay all runs. Init therefore builds a late index only if the collection is
// empty. Otherwise Maintain builds it in the background.

const lateIndexRetry = 10 * time.Second

// hasRecords reports whether a collection is non-empty. If so, Maintain builds the collection's optional indexes in the background,
// instead of Init.
func hasRecords(ctx context.Context, collection *mongo.Collection) (bool, error) {
	err := collection.FindOne(ctx, bson.D{}, options.FindOne().SetProjection(bson.D{{Key: "_id", Value: 1}})).Err()
	if err != nil && !errors.Is(err, mongo.ErrNoDocuments) {
		return false, fmt.Errorf("look for records in %s: %w", collection.Name(), err)
	}
	return err == nil, nil
}

// buildLateIndexes builds the missing optional indexes. It blocks until they exist or ctx ends.
func (s *database) buildLateIndexes(ctx context.Context) {
	for {
		err := translate(s.tryLateIndexes(ctx))
		// ErrNotFound means that Init has not run yet. Init will then build the indexes.
		if err == nil || ctx.Err() != nil || errors.Is(err, store.ErrNotFound) {
			return
		}
		if !errors.Is(err, store.ErrUnavailable) {
			s.log.Warn("cannot build the optional indexes; the statistics of runs and the history of all clusters are slower without them", "error", err)
			return
		}
		if !retry.Sleep(ctx, lateIndexRetry) {
			return
		}
	}
}

func (s *database) tryLateIndexes(ctx context.Context) error {
	doc, err := s.readTerms(ctx)
	if err != nil {
		return err
	}
	for _, want := range s.schema(doc.Term) {
		for _, index := range want.indexes {
			if !index.late {
				continue
			}
			have, err := listIndexes(ctx, want.collection)
			if err != nil {
				return err
			}
			if d, _ := compareIndex(want.collection, index, have); d.missing == nil {
				continue
			}
			s.log.Info("building an index; runs continue meanwhile", "collection", want.collection.Name(), "index", index.name)
			if err := createIndexes(ctx, want.collection, indexModel(index)); err != nil {
				return fmt.Errorf("create index %s of collection %s: %w", index.name, want.collection.Name(), err)
			}
		}
	}
	return nil
}
