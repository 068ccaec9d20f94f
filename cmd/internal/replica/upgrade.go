package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// errUpgrade ends a term once all replicas know a later schema than the store has. The records are then changed while no run continues.
var errUpgrade = errors.New("all replicas know a later schema of the primary store: its records are changed before the next term")

// schemaSettled is how long the same replicas must have known a later schema before the store gets it. It leaves time for a replica to
// restart, and for an upgrade to be undone.
const schemaSettled = 10 * time.Minute

// stepDownToUpgrade calls stepDown once the store can be upgraded from this schema. It returns when ctx ends.
//
// The leader does this by itself: an installation that waited for a command would keep two schemas alive forever.
func (r *Replica) stepDownToUpgrade(ctx context.Context, schema int, stepDown context.CancelCauseFunc) {
	if r.schema <= schema {
		return
	}
	for {
		select {
		case <-r.candidate.Changed():
		case <-r.schemaSettled():
			if r.commonSchema() > schema {
				stepDown(errUpgrade)
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// commonSchema returns the latest schema that every replica in the election knows.
func (r *Replica) commonSchema() int {
	common := r.schema
	for _, other := range r.candidate.Others() {
		common = min(common, max(other.Schema, 1)) // the first versions do not announce it
	}
	return common
}

// upgradeStore takes the store to a schema, trying again while it does not answer.
func (r *Replica) upgradeStore(ctx context.Context, term int64, schema int) (record.Term, error) {
	r.log.Info("upgrading the primary store; runs wait until that is done, and replicas that do not know its schema cannot use it any more", "schema", schema, "term", term)
	begun := time.Now()
	backoff := store.Backoff()
	for {
		upgraded, err := r.store.Upgrade(ctx, term, schema)
		if err == nil {
			r.log.Info("the primary store is upgraded", "schema", schema, "took", time.Since(begun).Round(time.Millisecond).String())
			return upgraded, nil
		}
		err = fmt.Errorf("upgrade the primary store to schema %d: %w", schema, err)
		if !errors.Is(err, store.ErrUnavailable) || !backoff.Wait(ctx) {
			return record.Term{}, err
		}
		r.cannotLead(err)
	}
}
