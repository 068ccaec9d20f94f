package storetest

import (
	"errors"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/wait"
)

func stampedRunExpires(t *testing.T, backend Backend) {
	s := openDatabase(t, backend(t), time.Second)
	ctx := t.Context()
	term := beginTerm(t, s)
	withKey := func(key string) record.Run {
		commit := newRun(term, 20)
		commit.Requests = requests(record.IdempotencyRecord{Key: key, Digest: "d", RunID: commit.Run.ID})
		commit.Deliveries = []record.Delivery{newDelivery("hook", commit)}
		must(t, s.Create(ctx, term, commit))
		return commit.Run
	}
	unfinished, unstamped, stamped, reopened := withKey("unfinished"), withKey("unstamped"), withKey("stamped"), withKey("reopened")
	unsettled, settled := withKey("unsettled"), withKey("settled")
	must(t, s.SaveNodes(ctx, term, []record.Node{{NodeID: "n", ClusterID: "c"}}))
	apply(t, s, revision("p", "1"))
	must(t, store.ForgetNode(ctx, s, term, record.NodeKey{Cluster: "c", Node: "n"}, nil, request(record.IdempotencyRecord{Key: "no run", Digest: "d"})))

	// One run gets an end time in the future, so that it cannot expire before the test reopens it. The other runs ended long ago.
	reopened = finish(t, s, term, reopened, record.Now().Add(time.Minute))
	must(t, s.StampFinished(ctx, term, reopened.ID))
	again := nextCommit(reopened)
	again.Fence = true
	again.Run.EndTS, again.Run.FinishTS = nil, nil
	must(t, s.Commit(ctx, term, again))
	// Two runs ended long ago with an unsettled action. One run's action settles now, which starts that run's retention period.
	unsettled = endUnsettled(t, s, term, unsettled, record.Now().Add(-2*time.Minute))
	settled = settle(t, s, term, endUnsettled(t, s, term, settled, record.Now().Add(-2*time.Minute)), record.Now().Add(time.Minute))
	unstamped = finish(t, s, term, unstamped, record.Now().Add(-2*time.Minute))
	stamped = finish(t, s, term, stamped, record.Now().Add(-time.Minute))
	must(t, s.StampFinished(ctx, term, stamped.ID))

	past := record.Now().Add(-time.Minute)
	must(t, s.SaveHistory(ctx, term, []record.HistoryEntry{{ID: "over", TS: past, LastTS: past}, {ID: "lasts", TS: past, LastTS: past.Add(time.Hour)}}))
	wait.Until(t, "only the older entry of the history expires", func() bool {
		left, err := s.History(ctx, store.HistoryQuery{Before: store.Position{Time: time.Now().UnixMilli()}, Limit: 2})
		return err == nil && len(left) == 1 && left[0].ID == "lasts"
	})

	gone := func(err error) bool {
		if err != nil && !errors.Is(err, store.ErrNotFound) {
			t.Fatal(err)
		}
		return err != nil
	}
	wait.Until(t, "the stamped run expires", func() bool {
		_, err := s.Run(ctx, stamped.ID)
		_, nodeErr := s.RunNode(ctx, stamped.ID, nodeName(19))
		_, eventErr := s.Events(ctx, stamped.ID, 0, 0)
		_, keyErr := s.IdempotencyRecord(ctx, "stamped", "d")
		_, deliveryErr := s.Delivery(ctx, stamped.ID, "hook")
		_, otherErr := s.IdempotencyRecord(ctx, "no run", "d")
		return gone(err) && gone(nodeErr) && gone(eventErr) && gone(keyErr) && gone(deliveryErr) && gone(otherErr)
	})
	// A new run with the same ID does not inherit any records from the expired run.
	remains := newRun(term, 0)
	remains.Run.ID = stamped.ID
	for i := range remains.Events {
		remains.Events[i].RunID = stamped.ID
	}
	wait.Until(t, "all records of the run expire", func() bool {
		err := s.Create(ctx, term, remains)
		if err == nil {
			_, nodes, events := readAll(t, s, stamped.ID)
			if len(nodes) != 0 || len(events) != 2 {
				t.Errorf("%d nodes and %d events of the expired run are left", len(nodes), len(events)-2)
			}
		}
		return err == nil
	})
	for _, run := range []record.Run{unfinished, unstamped, reopened, unsettled, settled} {
		_, nodes, events := readAll(t, s, run.ID)
		if len(nodes) != 20 || int64(len(events)) != run.Seq {
			t.Errorf("run %s has %d nodes and %d of %d events", run.ID, len(nodes), len(events), run.Seq)
		}
		_, err := s.Delivery(ctx, run.ID, "hook")
		must(t, err)
	}
	for _, key := range []string{"unfinished", "unstamped", "reopened", "unsettled", "settled"} {
		_, err := s.IdempotencyRecord(ctx, key, "d")
		must(t, err)
	}
	_, err := s.Playbook(ctx, "p", 0)
	must(t, err)

	unsettled = settle(t, s, term, unsettled, record.Now().Add(-time.Minute))
	wait.Until(t, "the run expires once it is settled", func() bool {
		_, err := s.Run(ctx, unsettled.ID)
		return gone(err)
	})
}

// settle finishes a run that ended with an unsettled action.
func settle(t *testing.T, s store.Store, term int64, run record.Run, when time.Time) record.Run {
	t.Helper()
	commit := nextCommit(run)
	commit.Run.Unsettled, commit.Run.FinishTS = 0, &when
	addEvents(&commit, 1)
	must(t, s.Commit(t.Context(), term, commit))
	must(t, s.StampFinished(t.Context(), term, run.ID))
	return commit.Run
}
