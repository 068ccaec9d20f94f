package mongo

import (
	"context"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/replicante-io/playbooks/record"
)

// change holds the writes of one store call, which are applied atomically. Its documents are encoded once and reused for retries.
type change struct {
	documents
	more func(ctx context.Context) error // optional extra statements, run before the node records are written

	runID  string // empty if the change does not concern a run
	term   int64
	fenced bool // if true, the change is refused unless its term is the latest
	shared bool // true if the change may share a transaction with other changes
	// inDoubt is true once an attempt has reached its commit. A later attempt may then be refused because the change is already stored.
	inDoubt bool
}

// documents holds the writes of one or more changes, grouped so that each collection needs only one command.
type documents struct {
	newRuns, newNodes, events []any
	runs                      []mongo.WriteModel // updates of run records; the transaction is refused if an update matches no record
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

// transactChanges stores changes in one transaction. They must all have the same term and the same "fenced" flag. The again()
// callback decides whether to retry, as in transactWhile.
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
	// For a table write, check the term first, so that a stale leader is refused before the table's rules run. For a run, check the
	// term last. The write may be large, and checking the term blocks a new leader until the transaction ends.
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

// writeRuns inserts new runs and updates existing runs. It returns errRefused if a new run already exists, or if an existing run is
// not in the expected state.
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
