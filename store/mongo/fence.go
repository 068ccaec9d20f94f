package mongo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

var (
	// errRefused aborts a transaction because a record is not in the state that the writer expected.
	errRefused = errors.New("refused")
	// errAlreadyApplied explains a refusal: the same write has already been applied.
	errAlreadyApplied = errors.New("already applied")
)

// writeOrExplain runs write(). If that returns errRefused, it calls explain() to find the reason. If explain() returns nil, the
// reason has gone away and the write is retried. explain() never reads older data than write() did, even after a MongoDB failover.
func (s *database) writeOrExplain(ctx context.Context, write func() error, explain func(ctx context.Context) error) error {
	tries := backoff()
	for {
		err := write()
		if !errors.Is(err, errRefused) {
			return err
		}
		if reason := s.linearized(ctx, explain); errors.Is(reason, errAlreadyApplied) {
			return nil
		} else if reason != nil {
			return reason
		}
		if !tries.Wait(ctx) {
			return fmt.Errorf("%w: %w", store.ErrUnavailable, ctx.Err())
		}
	}
}

// linearized runs read() so that the read includes every write acknowledged before the call. It first makes a majority write, which
// proves that the server is the primary. The causally consistent session then reads nothing older than that write.
//
// The linearizable read concern does the same for one document, but waits up to 100 ms for the next flush of the journal.
func (s *database) linearized(ctx context.Context, read func(ctx context.Context) error) error {
	return s.client.UseSession(ctx, func(ctx context.Context) error {
		_, err := s.terms.UpdateOne(ctx, byID(barrierID), bson.D{{Key: "$inc", Value: bson.D{{Key: "reads", Value: 1}}}})
		if err != nil {
			return translate(err)
		}
		return read(ctx)
	})
}

// fencedTime is the minimum time that must remain before the deadline when a fenced write starts after a long wait.
const fencedTime = time.Second

// lockFence waits until no other fenced transaction of this process is under way. It fails if the wait has left too little time
// before the deadline. Without that check, an overloaded store would start only writes that are about to time out.
func (s *Store) lockFence(ctx context.Context) (unlock func(), err error) {
	begin := time.Now()
	select {
	case s.fencing <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: waiting for other fenced writes: %w", store.ErrUnavailable, ctx.Err())
	}
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < min(fencedTime, time.Since(begin)) {
		<-s.fencing
		return nil, fmt.Errorf("%w: other fenced writes took %s", store.ErrUnavailable, time.Since(begin).Round(time.Millisecond))
	}
	return func() { <-s.fencing }, nil
}

// writeUnderTerm runs write() in a transaction that is refused unless the given term is the latest. It only reads the terms record,
// so such writes do not block each other. In exchange, a write may still be applied just after the next term has begun.
func (s *transactor) writeUnderTerm(ctx context.Context, term int64, write func(ctx context.Context) error) error {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	return s.writeOrExplain(ctx, func() error {
		return s.transact(ctx, func(ctx context.Context) error {
			if err := s.requireLatest(ctx, term); err != nil {
				return err
			}
			return write(ctx)
		})
	}, func(ctx context.Context) error { return s.explainFence(ctx, term) })
}

// explainRequest returns why the record of a request was refused, or nil if the request is new. The inDoubt argument is described at
// change.inDoubt.
func (s *database) explainRequest(ctx context.Context, request *record.RequestRecord, inDoubt bool) error {
	if inDoubt && request != nil && request.Audit != nil {
		switch recorded, err := s.isAudited(ctx, request.Audit.ID); {
		case err != nil:
			return err
		case recorded:
			return errAlreadyApplied // an earlier attempt was applied, but its response was lost
		}
	}
	return s.explainRequests(ctx, store.RequestList(request))
}

// fence refuses the transaction unless the given term is the latest. It writes to the terms record, so that the transaction
// conflicts with a concurrent BeginTerm.
func (s *database) fence(ctx context.Context, term int64) error {
	return refuseUnmatched(s.terms.UpdateOne(ctx, bson.D{{Key: "_id", Value: termsID}, {Key: "term", Value: term}},
		bson.D{{Key: "$inc", Value: bson.D{{Key: "fences", Value: 1}}}}))
}

// requireLatest refuses the transaction unless the given term is the latest.
func (s *database) requireLatest(ctx context.Context, term int64) error {
	err := s.terms.FindOne(ctx, bson.D{{Key: "_id", Value: termsID}, {Key: "term", Value: term}}, options.FindOne().SetProjection(byID(1))).Err()
	if errors.Is(err, mongo.ErrNoDocuments) {
		return errRefused
	}
	return err
}

// explainFence returns an error unless the given term is the latest.
func (s *database) explainFence(ctx context.Context, term int64) error {
	doc, err := s.readTerms(ctx)
	switch {
	case err != nil:
		return err
	case doc.Term.Term > term:
		return fmt.Errorf("%w: term %d has begun, but this request belongs to term %d", store.ErrStaleTerm, doc.Term.Term, term)
	case doc.Term.Term < term:
		return fmt.Errorf("%w: the latest term is %d, this is term %d", store.ErrConflict, doc.Term.Term, term)
	}
	return nil
}

// refuseDuplicate turns a duplicate key error into errRefused.
func refuseDuplicate(err error) error {
	if mongo.IsDuplicateKeyError(err) {
		return errRefused
	}
	return err
}

// refuseUnmatched returns errRefused if an update matched no document.
func refuseUnmatched(result *mongo.UpdateResult, err error) error {
	if err == nil && result.MatchedCount == 0 {
		return errRefused
	}
	return err
}
