package notify

import (
	"context"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Store returns a wrapper of the store that adds the hooks' deliveries to each commit. Use it for all writes to runs in this term.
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
		s.n.waits.set(run.ID, runWaitsForPerson(&run))
	}
	return run, nodes, err
}

func (n *Notifier) commit(commit record.Commit, write func(record.Commit) error) error {
	var notified []*queue
	for _, q := range n.queues {
		if delivery, any := q.hook.deliveryOf(&commit, n.waits.has(commit.Run.ID)); any {
			commit.Deliveries = append(commit.Deliveries, delivery)
			notified = append(notified, q)
		}
	}
	if commit.Run.FinishTS == nil {
		n.kept.set(commit.Run.ID, false) // the run is open again, and gets its expiry time when it next finishes
	}
	err := write(commit)
	if err == nil {
		n.waits.set(commit.Run.ID, runWaitsForPerson(&commit.Run))
	}
	for _, q := range notified {
		if err == nil {
			q.wake(commit.Run.ID)
		} else {
			q.wakeLater(commit.Run.ID) // the commit may have been stored despite the error
		}
	}
	return err
}

// deliveryOf returns the hook's delivery for a commit, or false if the hook wants none of the commit's events. The argument waits
// is true if the run was waiting for an operator before the commit.
func (h *hook) deliveryOf(commit *record.Commit, waits bool) (delivery record.Delivery, any bool) {
	if !h.isFor(&commit.Run) {
		return delivery, false
	}
	filter := eventFilter{hook: h, run: &commit.Run, waits: waits}
	for i := range commit.Events {
		e := &commit.Events[i]
		if !filter.wants(e) {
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
