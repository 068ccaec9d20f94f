package mongo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// termsID is the _id of the terms record.
	termsID = "terms"
	// barrierID is the _id of the document that linearized() writes to. It is in the terms collection, and no transaction changes
	// it.
	barrierID = "barrier"
	// leadersKept is the number of recent leaders whose sessions are listed in the terms record.
	leadersKept = 4
	// beginTermTimeout limits one attempt to begin a term. Each attempt first kills the sessions that could block it.
	beginTermTimeout = time.Second
)

// Term implements store.Store.
func (s *database) Term(ctx context.Context) (record.Term, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	var doc termDocument
	err := s.linearized(ctx, func(ctx context.Context) (err error) {
		doc, err = s.readTerms(ctx)
		return err
	})
	if err != nil {
		return record.Term{}, fmt.Errorf("read the terms record: %w", err)
	}
	return doc.Term, nil
}

// Ping implements store.Store. Unlike Term, it does not write, so it does not prove that the server is still the primary.
func (s *database) Ping(ctx context.Context) error {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	if _, err := s.readTerms(ctx); err != nil {
		return fmt.Errorf("read the terms record: %w", err)
	}
	return nil
}

// readTerms reads the terms record with majority read concern. It fails if the store has a newer schema, or is an unfinished copy.
func (s *database) readTerms(ctx context.Context) (termDocument, error) {
	var doc termDocument
	err := s.terms.FindOne(ctx, byID(termsID)).Decode(&doc)
	switch known := s.config.Schema(); {
	case err != nil:
	case doc.Schema == unfinishedSchema:
		err = ErrUnfinishedCopy
	case doc.Schema > known:
		err = store.NewerSchema(doc.Schema, known)
	}
	return doc, translate(err)
}

// BeginTerm implements store.Store. It kills the server sessions of earlier leaders, which ends their transactions. It records this
// leader's session ids before any transaction uses them.
func (s *transactor) BeginTerm(ctx context.Context, floor int64) (record.Term, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	own, err := newSessions(s.client)
	if err != nil {
		return record.Term{}, fmt.Errorf("begin a term: %w", err)
	}
	tries := backoff()
	for {
		term, earlier, err := s.beginTerm(ctx, floor, own.ids)
		if err == nil {
			s.mu.Lock()
			s.retired, s.sessions, s.earlier = append(s.retired, s.sessions), own, earlier
			s.mu.Unlock()
			return term, nil
		}
		if ctx.Err() != nil || !errors.Is(err, store.ErrUnavailable) && !errors.Is(err, store.ErrConflict) || !tries.Wait(ctx) {
			return record.Term{}, fmt.Errorf("begin a term: %w", err)
		}
	}
}

// beginTerm makes one attempt to begin a term. It also returns the sessions of earlier leaders.
func (s *database) beginTerm(ctx context.Context, floor int64, own []sessionID) (record.Term, []sessionID, error) {
	doc, err := s.readTerms(ctx)
	if err != nil {
		return record.Term{}, nil, err
	}
	next, err := store.NextTerm(doc.Term, floor)
	if err != nil {
		return record.Term{}, nil, err
	}
	var earlier []sessionID
	for _, leader := range doc.Leaders {
		earlier = append(earlier, leader.Sessions...)
	}
	s.killEarlier(ctx, earlier)

	term := doc.Term
	term.Term, term.Upgrading = next, term.Upgrading || doc.Format < store.Format
	leaders := append(doc.Leaders, leaderSessions{Term: term.Term, Sessions: own})
	leaders = leaders[max(0, len(leaders)-leadersKept):]
	step, cancel := context.WithTimeout(ctx, beginTermTimeout)
	defer cancel()
	// If an earlier leader's open transaction has changed the terms record, this update blocks until that transaction ends.
	result, err := s.terms.UpdateOne(step, bson.D{{Key: "_id", Value: termsID}, {Key: "term", Value: doc.Term.Term}},
		bson.D{{Key: "$set", Value: bson.D{{Key: "term", Value: term.Term}, {Key: "leaders", Value: leaders}}}})
	if err != nil {
		return record.Term{}, nil, translate(err)
	}
	if result.MatchedCount == 0 {
		return record.Term{}, nil, fmt.Errorf("%w: another replicore process began a term at the same time", store.ErrConflict)
	}
	// Kill the sessions again: until the update above, an earlier leader could still start a transaction and pass the term check.
	s.killEarlier(ctx, earlier)
	return term, earlier, nil
}

// killEarlier kills the sessions of earlier leaders. If MongoDB refuses, their transactions end by themselves after
// transactionLifetimeLimitSeconds (60).
func (s *database) killEarlier(ctx context.Context, sessions []sessionID) {
	step, cancel := context.WithTimeout(ctx, beginTermTimeout)
	defer cancel()
	if err := s.killSessions(step, sessions); err != nil {
		s.log.Warn("cannot kill the sessions of an earlier leader; their open transactions may block this leader for a minute: let all replicore processes use the same MongoDB user, or grant it killAnySession", "error", err)
	}
}
