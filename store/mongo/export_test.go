//go:build integration

package mongo

import (
	"context"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
)

// Hold opens a transaction that changes the run and the terms record. It then calls held(), and keeps the transaction open until ctx
// ends.
func (s *Store) Hold(ctx context.Context, term int64, runID string, held func()) error {
	return s.transact(ctx, func(ctx context.Context) error {
		if _, err := s.runs.UpdateOne(ctx, byID(runID), bson.D{{Key: "$inc", Value: bson.D{{Key: "rev", Value: 1}}}}); err != nil {
			return err
		}
		if err := s.fence(ctx, term); err != nil {
			return err
		}
		held()
		<-ctx.Done()
		return ctx.Err()
	})
}

// Monitor observes the commands of a store.
func (c *Config) Monitor(m *event.CommandMonitor) { c.monitor = m }

// Gather holds back small writes. The returned function waits until the given number of writes is queued, and then stores them.
func (s *Store) Gather() (release func(writes int)) {
	s.transactions.Wait()
	s.fencedQueue.draining, s.plainQueue.draining = true, true
	length := func(q *queue) int {
		q.mu.Lock()
		defer q.mu.Unlock()
		return len(q.waiting)
	}
	return func(writes int) {
		for length(&s.fencedQueue)+length(&s.plainQueue) < writes {
			time.Sleep(time.Millisecond)
		}
		s.drain(&s.fencedQueue)
		s.drain(&s.plainQueue)
	}
}
