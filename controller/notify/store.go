package notify

import (
	"context"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Store is the store for whoever writes runs in the term: each commit stores what hooks have to be told of it.
func (n *Notifier) Store() store.Store {
	if len(n.queues) == 0 {
		return n.store
	}
	return notingStore{n.store, n}
}

type notingStore struct {
	store.Store
	n *Notifier
}

func (s notingStore) Create(ctx context.Context, term int64, create record.Commit) error {
	return s.n.commit(create, func(create record.Commit) error { return s.Store.Create(ctx, term, create) })
}

func (s notingStore) Commit(ctx context.Context, term int64, commit record.Commit) error {
	return s.n.commit(commit, func(commit record.Commit) error { return s.Store.Commit(ctx, term, commit) })
}

func (s notingStore) Claim(ctx context.Context, term int64, runID string) (record.Run, []record.RunNode, error) {
	run, nodes, err := s.Store.Claim(ctx, term, runID)
	if err == nil {
		s.n.waits.set(run.ID, standsStill(&run))
	}
	return run, nodes, err
}

func (n *Notifier) commit(commit record.Commit, write func(record.Commit) error) error {
	var told []*queue
	for _, q := range n.queues {
		if delivery, any := q.hook.deliveryOf(&commit, n.waits.has(commit.Run.ID)); any {
			commit.Deliveries = append(commit.Deliveries, delivery)
			told = append(told, q)
		}
	}
	if commit.Run.FinishTS == nil {
		n.kept.set(commit.Run.ID, false) // it goes on, and is stamped when it has finished again
	}
	err := write(commit)
	if err == nil {
		n.waits.set(commit.Run.ID, standsStill(&commit.Run))
	}
	for _, q := range told {
		if err == nil {
			q.wake(commit.Run.ID)
		} else {
			q.wakeLater(commit.Run.ID) // it may be stored all the same
		}
	}
	return err
}

// deliveryOf is what the hook has to be told of a commit, if that is anything. waits is whether the run waited for a person before it.
func (h *hook) deliveryOf(commit *record.Commit, waits bool) (delivery record.Delivery, any bool) {
	if !h.isFor(&commit.Run) {
		return delivery, false
	}
	sieve := sieve{hook: h, run: &commit.Run, waits: waits}
	for i := range commit.Events {
		e := &commit.Events[i]
		if !sieve.wants(e) {
			continue
		}
		if !any {
			any = true
			delivery = record.Delivery{Hook: h.Name, RunID: commit.Run.ID, Cluster: commit.Run.Cluster, Playbook: commit.Run.Playbook.Name,
				Seq: e.Seq - 1, SinceTS: e.TS}
		}
		delivery.Until = e.Seq
	}
	return delivery, any
}
