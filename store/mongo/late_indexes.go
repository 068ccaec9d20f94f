package mongo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/replicante-io/playbooks/store"
)

// A late index is one that the store of an earlier version lacks, and that queries can do without. An elected replica calls Init before it
// leads, and building an index of millions of records would keep all runs waiting. So Init builds a late index only for a small collection,
// and Maintain builds it for any other.

const (
	smallCollection = 50_000 // records
	lateIndexRetry  = 10 * time.Second
)

// isLarge reports whether Init leaves the late indexes of a collection to Maintain.
func isLarge(ctx context.Context, collection *mongo.Collection) (bool, error) {
	count, err := collection.EstimatedDocumentCount(ctx)
	if err != nil {
		return false, fmt.Errorf("count the records of %s: %w", collection.Name(), err)
	}
	return count > smallCollection, nil
}

// buildLateIndexes builds the late indexes that are missing. It returns when they exist, or ctx ends.
func (s *Store) buildLateIndexes(ctx context.Context) {
	for {
		err := translate(s.tryLateIndexes(ctx))
		if err == nil || ctx.Err() != nil || errors.Is(err, store.ErrNotFound) { // before Init, which then builds them
			return
		}
		if !errors.Is(err, store.ErrUnavailable) {
			s.log.Warn("cannot build the indexes for the history of runs; its statistics are slower without them", "error", err)
			return
		}
		select {
		case <-time.After(lateIndexRetry):
		case <-ctx.Done():
			return
		}
	}
}

func (s *Store) tryLateIndexes(ctx context.Context) error {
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
			if _, err := want.collection.Indexes().CreateOne(ctx, indexModel(index)); err != nil {
				return fmt.Errorf("create index %s of collection %s: %w", index.name, want.collection.Name(), err)
			}
		}
	}
	return nil
}
