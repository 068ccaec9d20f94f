package notify

import (
	"context"
	"errors"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// keepUndelivered is the minimum time that undelivered events are kept, so that an operator can fix the hook and resend them.
const keepUndelivered = 24 * time.Hour

// StampFinished sets the expiry time of a finished run. If the store's TTL is so short that the run could expire during retries,
// the expiry time is set only after the hooks have received the run's events.
func (s notingStore) StampFinished(ctx context.Context, term int64, runID string) error {
	if ttl := s.n.term.FinishedTTL(); ttl == 0 || ttl >= GiveUpAfter+keepUndelivered {
		return s.Store.StampFinished(ctx, term, runID)
	}
	s.n.kept.set(runID, true)
	return s.n.release(ctx, runID)
}

// release lets a run in n.kept expire once no hook needs its events any more. It is called again after each delivery attempt.
func (n *Notifier) release(ctx context.Context, runID string) error {
	if !n.kept.has(runID) {
		return nil
	}
	for _, q := range n.queues {
		switch d, err := n.store.Delivery(ctx, runID, q.hook.Name); {
		case errors.Is(err, store.ErrNotFound):
		case err != nil:
			return err
		case d.Pending() || n.mayBeRetried(&d):
			return nil
		}
	}
	err := n.store.StampFinished(ctx, n.term.Term, runID)
	if !errors.Is(err, store.ErrUnavailable) {
		n.kept.set(runID, false)
	}
	return err
}

func (n *Notifier) mayBeRetried(d *record.Delivery) bool {
	return d.Undelivered != nil && n.clock.Now().Sub(d.Undelivered.GiveUpTS) < keepUndelivered
}
