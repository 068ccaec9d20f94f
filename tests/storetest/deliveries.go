package storetest

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// newDelivery returns a delivery of the commit's events to a hook.
func newDelivery(hook string, commit record.Commit) record.Delivery {
	first, last := commit.Events[0], commit.Events[len(commit.Events)-1]
	return record.Delivery{Hook: hook, RunID: commit.Run.ID, Cluster: commit.Run.Cluster, Playbook: commit.Run.Playbook.Name,
		Seq: first.Seq - 1, Until: last.Seq, SinceTS: first.TS}
}

// saveDelivery saves the next revision of a delivery.
func saveDelivery(t *testing.T, s store.Store, term int64, delivery record.Delivery) record.Delivery {
	t.Helper()
	delivery.Rev++
	saved, err := s.SaveDelivery(t.Context(), term, delivery, nil)
	must(t, err)
	return saved
}

func deliveriesFollowTheirEvents(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	term := beginTerm(t, s)
	first := newRun(term, 1)
	first.Deliveries = []record.Delivery{newDelivery("a", first), newDelivery("b", first)}
	must(t, s.Create(ctx, term, first))
	id := first.Run.ID
	read := func(hook string) record.Delivery {
		t.Helper()
		found, err := s.Delivery(ctx, id, hook)
		must(t, err)
		return found
	}
	want := first.Deliveries[0]
	want.Rev = 1
	same(t, "after the creation", read("a"), want)

	next := nextCommit(first.Run)
	addEvents(&next, 3)
	next.Deliveries = []record.Delivery{newDelivery("a", next)}
	must(t, s.Commit(ctx, term, next))
	must(t, s.Commit(ctx, term, next)) // repeating the commit must change nothing
	want.Until = next.Run.Seq
	same(t, "after a commit", read("a"), want)

	// Saving a delivery does not drop the events that were committed in the meantime.
	want.Seq, want.Until, want.Attempts, want.Reason = 2, 2, 7, "no answer"
	saved := saveDelivery(t, s, term, want)
	want.Rev, want.Until = 2, next.Run.Seq
	same(t, "saved", saved, want)
	same(t, "after it was saved", read("a"), want)
	_, err := s.SaveDelivery(ctx, term, want, nil)
	wantError(t, "save the same rev", err, store.ErrConflict)

	// Events whose delivery was given up are kept, and do not block later events.
	want.GiveUp(*startPlus(time.Hour))
	want = saveDelivery(t, s, term, want)
	late := nextCommit(next.Run)
	addEvents(&late, 2)
	late.Deliveries = []record.Delivery{newDelivery("a", late)}
	must(t, s.Commit(ctx, term, late))
	want.Seq, want.Until, want.SinceTS = late.Run.Seq-2, late.Run.Seq, late.Events[0].TS
	same(t, "after something was given up", read("a"), want)
	if want.Undelivered == nil || want.Undelivered.From != 3 || want.Undelivered.To != next.Run.Seq {
		t.Errorf("undelivered are %+v", want.Undelivered)
	}

	want.Retry(*startPlus(2 * time.Hour))
	want.Seq = want.Until
	saveDelivery(t, s, term, want)
	_, err = s.Delivery(ctx, id, "a")
	wantError(t, "read what is delivered", err, store.ErrNotFound)
	want.Rev += 2
	_, err = s.SaveDelivery(ctx, term, want, nil)
	wantError(t, "save what is delivered", err, store.ErrNotFound)
	if read("b").Until != 2 {
		t.Errorf("hook b has to be told %+v", read("b"))
	}

	// Every field survives.
	full := Filled[record.Delivery]()
	full.Hook, full.RunID, full.Rev, full.Seq = "b", id, read("b").Rev, 0
	saved = saveDelivery(t, s, term, full)
	full.Rev, full.Until = full.Rev+1, 2
	same(t, "saved with every field", saved, full)
	same(t, "with every field", read("b"), full)
}

func deliveriesAreFenced(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	earlier := beginTerm(t, s)
	create := newRun(earlier, 0)
	create.Deliveries = []record.Delivery{newDelivery("a", create)}
	must(t, s.Create(ctx, earlier, create))
	delivery, err := s.Delivery(ctx, create.Run.ID, "a")
	must(t, err)
	delivery.Rev++
	term := beginTerm(t, s)
	_, err = s.SaveDelivery(ctx, earlier, delivery, nil)
	wantError(t, "save", err, store.ErrStaleTerm)
	used := record.IdempotencyRecord{Key: "k", Digest: "d"}
	_, err = s.SaveDelivery(ctx, earlier, delivery, request(used))
	wantError(t, "save for a request", err, store.ErrStaleTerm)
	_, err = s.SaveDelivery(ctx, term, delivery, request(used))
	must(t, err)
	delivery.Rev++
	_, err = s.SaveDelivery(ctx, term, delivery, request(used))
	wantError(t, "save under a used key", err, store.ErrExists)
}

func deliveriesArePaged(t *testing.T, backend Backend) {
	s := open(t, backend)
	term := beginTerm(t, s)
	all, ofB := 0, 0
	for i := range 7 {
		create := newRun(term, 0)
		create.Deliveries = []record.Delivery{newDelivery("a", create)}
		if i%2 == 0 {
			create.Deliveries = append(create.Deliveries, newDelivery("b", create))
			ofB++
		}
		all += len(create.Deliveries)
		must(t, s.Create(t.Context(), term, create))
	}
	for _, limit := range []int{0, 1, 3, 11} {
		for hook, want := range map[string]int{"": all, "b": ofB, "c": 0} {
			found := allPages(t, limit, func(page store.Page) ([]record.Delivery, string, error) { return s.Deliveries(t.Context(), hook, page) })
			seen := map[string]bool{}
			for _, d := range found {
				seen[d.RunID+"/"+d.Hook] = hook == "" || d.Hook == hook
			}
			if len(found) != want || len(seen) != want {
				t.Errorf("by %d, hook %q has %d deliveries, %d different ones, and not %d", limit, hook, len(found), len(seen), want)
			}
		}
	}
}
