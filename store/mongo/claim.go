package mongo

import (
	"context"
	"errors"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
)

// killEvery is the number of failed attempts after which Claim kills the sessions of earlier leaders again.
const killEvery = 4

// Claim implements store.Store.
func (s *transactor) Claim(ctx context.Context, term int64, runID string) (record.Run, []record.RunNode, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	var run record.Run
	var nodes []record.RunNode
	err := s.writeOrExplain(ctx, func() (err error) {
		run, nodes, err = s.claim(ctx, term, runID)
		return err
	}, s.explainTerm(term, runID))
	if err != nil {
		return record.Run{}, nil, fmt.Errorf("claim run %s: %w", runID, err)
	}
	return run, nodes, nil
}

// upTo returns a filter that matches the run unless a later term has claimed it.
func upTo(term int64, runID string) bson.D {
	return bson.D{{Key: "_id", Value: runID}, {Key: "term", Value: bson.D{{Key: "$lte", Value: term}}}}
}

// explainTerm returns a function that explains why the upTo filter did not match the run. That function returns nil if the filter
// matches now.
func (s *database) explainTerm(term int64, runID string) func(ctx context.Context) error {
	return func(ctx context.Context) error {
		stored, err := s.runVersion(ctx, runID)
		if err == nil && stored.Term > term {
			err = staleTerm(stored, term)
		}
		return err
	}
}

// SetWaiting implements store.Store.
func (s *transactor) SetWaiting(ctx context.Context, term int64, runID string, wait record.Wait) error {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	if err := s.setWaiting(ctx, term, runID, wait); err != nil {
		return fmt.Errorf("record what run %s waits for: %w", runID, err)
	}
	return nil
}

func (s *transactor) setWaiting(ctx context.Context, term int64, runID string, wait record.Wait) error {
	raw, err := encode("what run "+runID+" waits for", wait)
	if err != nil {
		return err
	}
	return s.writeOrExplain(ctx, func() error {
		return s.transact(ctx, func(ctx context.Context) error {
			return refuseUnmatched(s.runs.UpdateOne(ctx, upTo(term, runID), bson.D{{Key: "$set", Value: bson.D{{Key: "waiting", Value: raw}}}}))
		})
	}, s.explainTerm(term, runID))
}

func (s *transactor) claim(ctx context.Context, term int64, runID string) (record.Run, []record.RunNode, error) {
	var run record.Run
	var nodes []record.RunNode
	err := s.transactWhile(ctx, func(ctx context.Context) error {
		var doc runDocument
		err := s.runs.FindOneAndUpdate(ctx, upTo(term, runID),
			bson.D{{Key: "$set", Value: bson.D{{Key: "term", Value: term}}}, {Key: "$inc", Value: bson.D{{Key: "rev", Value: 1}}}},
			options.FindOneAndUpdate().SetReturnDocument(options.After)).Decode(&doc)
		if errors.Is(err, mongo.ErrNoDocuments) {
			return errRefused
		}
		if err != nil {
			return err
		}
		run = doc.Run
		nodes, err = findAll[record.RunNode](ctx, s.agents, bson.D{belongsTo(runID, "")}, options.Find().SetSort(byID(1)))
		return err
	}, func(attempts int) bool {
		if attempts%killEvery == 0 { // an earlier leader's transaction may be blocking the claim
			s.mu.Lock()
			earlier := s.earlier
			s.mu.Unlock()
			s.killEarlier(ctx, earlier)
		}
		return true
	})
	return run, nodes, err
}
