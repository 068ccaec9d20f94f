package mongo

import (
	"context"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/replicante-io/playbooks/record"
)

// change is what one call of the store writes, all or nothing. Its documents are encoded once, for all attempts.
type change struct {
	documents
	more func(ctx context.Context) error // further statements, before the node records; may be nil

	runID  string // "" if it is about no run
	term   int64
	fenced bool // it is refused unless term is the latest
	shared bool // it may share a transaction
	// inDoubt is true once an attempt has reached its commit. A later attempt may then be refused because the change is already stored.
	inDoubt bool
}

// documents are the parts of changes that can be written with one command for each collection.
type documents struct {
	newRuns, newNodes, events []any
	runs                      []mongo.WriteModel // each must match its run
	nodes                     []encodedDocument
	requests                  encodedRequests
	deliveries                []record.Delivery
	stamps                    []runStamp
}

func (d *documents) add(other *documents) {
	d.newRuns, d.newNodes, d.events = append(d.newRuns, other.newRuns...), append(d.newNodes, other.newNodes...), append(d.events, other.events...)
	d.runs, d.nodes = append(d.runs, other.runs...), append(d.nodes, other.nodes...)
	d.requests.keys, d.requests.audit = append(d.requests.keys, other.requests.keys...), append(d.requests.audit, other.requests.audit...)
	d.deliveries, d.stamps = append(d.deliveries, other.deliveries...), append(d.stamps, other.stamps...)
}

// transactChanges stores changes of one term in one transaction. All are fenced, or none. See transactWhile for again.
func (s *Store) transactChanges(ctx context.Context, changes []*change, again func(attempts int) bool) error {
	if changes[0].fenced {
		unlock, err := s.lockFence(ctx)
		if err != nil {
			return err
		}
		defer unlock()
	}
	return s.transactWhile(ctx, func(ctx context.Context) error {
		if err := s.writeChanges(ctx, changes); err != nil {
			return err
		}
		for _, c := range changes {
			c.inDoubt = true
		}
		return nil
	}, again)
}

func (s *database) writeChanges(ctx context.Context, changes []*change) error {
	// The rules of tables must not judge the write of a stale term, so their fence comes first. A run may be large: its fence comes
	// last, and blocks the next term only briefly.
	first := changes[0]
	early := first.runID == ""
	if first.fenced && early {
		if err := s.fence(ctx, first.term); err != nil {
			return err
		}
	}
	var all documents
	for _, c := range changes {
		all.add(&c.documents)
	}
	if err := s.writeRuns(ctx, &all); err != nil {
		return err
	}
	for _, c := range changes {
		if c.more == nil {
			continue
		}
		if err := c.more(ctx); err != nil {
			return err
		}
	}
	if err := s.writeRecords(ctx, &all); err != nil || !first.fenced || early {
		return err
	}
	return s.fence(ctx, first.term)
}

// writeRuns refuses the transaction if a new run exists, or another run is not as its writer expects.
func (s *database) writeRuns(ctx context.Context, d *documents) error {
	if err := insert(ctx, s.runs, d.newRuns); err != nil || len(d.runs) == 0 {
		return refuseDuplicate(err)
	}
	result, err := s.runs.BulkWrite(ctx, d.runs)
	if err != nil {
		return fmt.Errorf("the run: %w", err)
	}
	if result.MatchedCount != int64(len(d.runs)) {
		return errRefused
	}
	return nil
}

// writeRecords writes everything but the runs.
func (s *database) writeRecords(ctx context.Context, d *documents) error {
	if err := s.insertRequests(ctx, d.requests); err != nil {
		return err
	}
	if err := insert(ctx, s.agents, d.newNodes); err != nil {
		return err
	}
	if err := s.upsert(ctx, s.agents, d.nodes); err != nil {
		return fmt.Errorf("node records: %w", err)
	}
	if err := insert(ctx, s.events, d.events); err != nil {
		return err
	}
	if err := s.commitDeliveries(ctx, d.deliveries); err != nil {
		return fmt.Errorf("deliveries: %w", err)
	}
	return s.stampRecords(ctx, d.stamps)
}

func insert(ctx context.Context, collection *mongo.Collection, docs []any) error {
	if len(docs) == 0 {
		return nil
	}
	if _, err := collection.InsertMany(ctx, docs); err != nil {
		return fmt.Errorf("%s: %w", collection.Name(), err)
	}
	return nil
}
