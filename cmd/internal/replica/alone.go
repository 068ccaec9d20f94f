package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

var (
	errNotAccepted = errors.New("this replicore process cannot take over the primary store")
	// errNotAlone means that another process has become leader on a store that this replica must use exclusively.
	errNotAlone = errors.New("another process has become leader on the same primary store: stop that process, or give each process its own store")
)

// laterTermEvery is how often a replica with Config.Alone checks for a later term.
const laterTermEvery = time.Second

// accept runs the optional store check in Config.Alone.Accept.
func (r *Replica) accept(term record.Term) error {
	if r.config.Alone == nil || r.config.Alone.Accept == nil {
		return nil
	}
	if err := r.config.Alone.Accept(term); err != nil {
		return fmt.Errorf("%w: %s: %w", errNotAccepted, r.config.Store, err)
	}
	return nil
}

// stepDownForLaterTerm calls stepDown once another process has begun a later term. It returns when ctx ends.
func (r *Replica) stepDownForLaterTerm(ctx context.Context, own int64, stepDown context.CancelCauseFunc) {
	if r.config.Alone == nil {
		return
	}
	ticker := time.NewTicker(laterTermEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if term, err := r.store.Term(ctx); err == nil && term.Term > own {
			stepDown(fmt.Errorf("%w: term %d is over, term %d has begun", errNotAlone, own, term.Term))
			return
		}
	}
}

// notAlone wraps a stale-term error in errNotAlone if Config.Alone is set. It returns any other error unchanged.
func (r *Replica) notAlone(err error) error {
	if r.config.Alone != nil && errors.Is(err, store.ErrStaleTerm) {
		return fmt.Errorf("%w: %w", errNotAlone, err)
	}
	return err
}
