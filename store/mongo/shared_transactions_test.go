//go:build integration

package mongo_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/event"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
)

// together makes n writes that all wait for the same transaction, and returns their errors.
func together(s *mongo.Store, n int, write func(i int) error) []error {
	release, errs := s.Gather(), make([]error, n)
	var writers sync.WaitGroup
	for i := range n {
		writers.Go(func() { errs[i] = write(i) })
	}
	release(n)
	writers.Wait()
	return errs
}

func TestSmallRunsAreCreatedChangedAndStampedInSharedTransactions(t *testing.T) {
	var transactions atomic.Int64
	config, ctx := newDatabase(t).config(time.Hour), soon(t)
	config.Monitor(&event.CommandMonitor{Started: func(_ context.Context, e *event.CommandStartedEvent) {
		if e.CommandName == "commitTransaction" {
			transactions.Add(1)
		}
	}})
	s, err := mongo.Open(config)
	must(t, err)
	defer s.Close()
	must(t, s.Init(ctx))
	term, err := s.BeginTerm(ctx, 0)
	must(t, err)
	must(t, s.Create(ctx, term.Term, newRun(1))) // the first transaction may have to wait for the new collections
	runs := make([]record.Commit, 20)
	for step, write := range []func(i int) error{
		func(i int) error {
			runs[i] = newRun(3)
			return s.Create(ctx, term.Term, runs[i])
		},
		func(i int) error {
			end := next(runs[i].Run)
			end.Nodes, end.Run.State, end.Run.FinishTS = runs[i].Nodes, record.RunDone, new(record.Now())
			return s.Commit(ctx, term.Term, end)
		},
		func(i int) error { return s.StampFinished(ctx, term.Term, runs[i].Run.ID) },
	} {
		transactions.Store(0)
		must(t, errors.Join(together(s, len(runs), write)...))
		if count := transactions.Load(); count != 1 {
			t.Errorf("step %d took %d transactions", step, count)
		}
	}
	for _, run := range runs {
		if node, err := s.RunNode(ctx, run.Run.ID, run.Nodes[2].Node); err != nil || node.FinishTS == nil {
			t.Errorf("a node record is not stamped: %+v, %v", node, err)
		}
	}
}

func TestARefusedWriteDoesNotFailThoseThatShareItsTransaction(t *testing.T) {
	s, ctx := newDatabase(t).open(t), soon(t)
	earlier, err := s.BeginTerm(ctx, 0)
	must(t, err)
	term, err := s.BeginTerm(ctx, 0)
	must(t, err)
	a, b, fresh := newRun(1), newRun(1), newRun(1)
	must(t, errors.Join(s.Create(ctx, term.Term, a), s.Create(ctx, term.Term, b)))
	writes := []struct {
		call   func(context.Context, int64, record.Commit) error
		term   int64
		commit record.Commit
		want   error
		events int // the number of events that the run has afterwards
	}{
		{s.Create, term.Term, fresh, nil, 1},
		{s.Create, term.Term, b, store.ErrExists, 1},
		{s.Create, earlier.Term, newRun(1), store.ErrStaleTerm, 0},
		{s.Commit, term.Term, next(a.Run), nil, 2},
		{s.Commit, term.Term, next(next(b.Run).Run), store.ErrConflict, 1},
	}
	errs := together(s, len(writes), func(i int) error { return writes[i].call(ctx, writes[i].term, writes[i].commit) })
	for i, w := range writes {
		if events, _ := s.Events(ctx, w.commit.Run.ID, 0, 0); !errors.Is(errs[i], w.want) || len(events) != w.events {
			t.Errorf("write %d: %v and %d events, want %v and %d", i, errs[i], len(events), w.want, w.events)
		}
	}
}
