package mongo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/store"
)

// stampLimit is the maximum number of documents that StampFinished updates in one transaction.
const stampLimit = 1000

// sharedStamps is the size limit for small runs, counted as nodes plus events. StampFinished handles a small run in a single shared
// transaction.
const sharedStamps = 256

// markStamped is the update that StampFinished applies to a run once all the run's records have a finish_ts.
var markStamped = bson.D{
	{Key: "$set", Value: bson.D{{Key: "stamped", Value: true}, {Key: "open", Value: false}}},
	{Key: "$unset", Value: bson.D{{Key: "stamps", Value: ""}}},
}

// StampFinished implements store.Store. Each of its transactions also writes to the run, so that no finish_ts can be set after a
// commit has reopened the run.
func (s *Store) StampFinished(ctx context.Context, term int64, runID string) error {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	// A refusal means that the run has changed, so read it again.
	err := s.writeOrExplain(ctx, func() error { return s.stamp(ctx, term, runID) }, func(context.Context) error { return nil })
	if err != nil {
		return fmt.Errorf("set the finish time of run %s: %w", runID, err)
	}
	return nil
}

func (s *Store) stamp(ctx context.Context, term int64, runID string) error {
	stored, err := s.runVersion(ctx, runID)
	switch {
	case err != nil:
		return err
	case stored.Term > term:
		return staleTerm(stored, term)
	case stored.FinishTS == nil:
		return fmt.Errorf("%w: it is not finished", store.ErrConflict)
	}
	unchanged := bson.D{{Key: "_id", Value: runID}, {Key: "rev", Value: stored.Rev}, {Key: "term", Value: stored.Term}, {Key: "finish_ts", Value: *stored.FinishTS}}
	if stored.records() > sharedStamps {
		return s.stampInSteps(ctx, runID, unchanged, *stored.FinishTS)
	}
	return s.write(ctx, &change{runID: runID, term: term, shared: true, documents: documents{
		runs: updateOne(unchanged, markStamped), stamps: []runStamp{{runID, *stored.FinishTS}},
	}})
}

// runStamp is the finish_ts for all records of a run.
type runStamp struct {
	runID  string
	finish time.Time
}

// stampRecords sets finish_ts on all records of the given small runs, inside a transaction.
func (s *database) stampRecords(ctx context.Context, stamps []runStamp) error {
	updates := map[*mongo.Collection][]mongo.WriteModel{}
	for _, stamp := range stamps {
		for _, records := range s.recordsOf(stamp.runID) {
			updates[records.collection] = append(updates[records.collection], mongo.NewUpdateManyModel().
				SetFilter(bson.D{records.ofRun, withoutFinishTS}).SetUpdate(bson.D{{Key: "$set", Value: bson.D{{Key: "finish_ts", Value: stamp.finish}}}}))
		}
	}
	for collection, models := range updates {
		if _, err := collection.BulkWrite(ctx, models); err != nil {
			return fmt.Errorf("set the finish time in collection %s: %w", collection.Name(), err)
		}
	}
	return nil
}

// stampInSteps sets finish_ts on the records of a large run, in several transactions. It stops if the run no longer matches the
// given filter.
func (s *transactor) stampInSteps(ctx context.Context, runID string, unchanged bson.D, finish time.Time) error {
	for _, records := range s.recordsOf(runID) {
		ids, err := unstamped(ctx, records.collection, records.ofRun)
		if err != nil {
			return translate(err)
		}
		for step := range slices.Chunk(ids, stampLimit) {
			err := s.transact(ctx, func(ctx context.Context) error {
				if err := refuseUnmatched(s.runs.UpdateOne(ctx, unchanged, bson.D{{Key: "$inc", Value: bson.D{{Key: "stamps", Value: 1}}}})); err != nil {
					return err
				}
				return stamp(ctx, records.collection, step, finish)
			})
			if err != nil {
				return err
			}
		}
	}
	return s.transact(ctx, func(ctx context.Context) error {
		for _, records := range s.recordsOf(runID) { // the reads above may have missed some records
			if err := records.collection.FindOne(ctx, bson.D{records.ofRun, withoutFinishTS}).Err(); err == nil {
				return errRefused
			} else if !errors.Is(err, mongo.ErrNoDocuments) {
				return err
			}
		}
		return refuseUnmatched(s.runs.UpdateOne(ctx, unchanged, markStamped))
	})
}

// unstamped lists the ids of documents without a finish_ts.
func unstamped(ctx context.Context, collection *mongo.Collection, ofRun bson.E) ([]string, error) {
	docs, err := findAll[struct {
		ID string `bson:"_id"`
	}](ctx, collection, bson.D{ofRun, withoutFinishTS}, options.Find().SetProjection(byID(1)).SetSort(byID(1)))
	ids := make([]string, len(docs))
	for i, doc := range docs {
		ids[i] = doc.ID
	}
	return ids, err
}

func stamp(ctx context.Context, collection *mongo.Collection, ids []string, finish time.Time) error {
	_, err := collection.UpdateMany(ctx, bson.D{{Key: "_id", Value: bson.D{{Key: "$in", Value: ids}}}, withoutFinishTS},
		bson.D{{Key: "$set", Value: bson.D{{Key: "finish_ts", Value: finish}}}})
	return err
}

// removeStamps undoes StampFinished, in the transaction that reopens a run.
func (s *database) removeStamps(ctx context.Context, runID string) error {
	for _, records := range s.recordsOf(runID) {
		_, err := records.collection.UpdateMany(ctx, bson.D{records.ofRun, {Key: "finish_ts", Value: bson.D{{Key: "$ne", Value: nil}}}},
			bson.D{{Key: "$unset", Value: bson.D{{Key: "finish_ts", Value: ""}}}})
		if err != nil {
			return fmt.Errorf("remove finish_ts: %w", err)
		}
	}
	return nil
}

// withoutFinishTS selects documents without a finish_ts.
var withoutFinishTS = bson.E{Key: "finish_ts", Value: nil}

// runRecords are the records of a run in one collection.
type runRecords struct {
	collection *mongo.Collection
	ofRun      bson.E // the filter for the run's records
}

// recordsOf returns the collections and filters that cover all records of a run.
func (s *database) recordsOf(runID string) []runRecords {
	return []runRecords{
		{s.agents, belongsTo(runID, "")},
		{s.events, belongsTo(runID, "")},
		{s.deliveries, belongsTo(runID, "")},
		{s.keys, bson.E{Key: "run_id", Value: runID}},
	}
}
