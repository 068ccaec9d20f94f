package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// errUpgrade ends a term once all replicas support a newer store schema. The records are then migrated while no run advances.
var errUpgrade = errors.New("all replicore processes support a later schema of the primary store: its records will be upgraded before the next term")

// schemaSettled is how long the set of replicas must stay unchanged before the store's schema is upgraded. The delay leaves time
// for a replica to restart, and for an operator to roll back to the previous version.
const schemaSettled = 10 * time.Minute

// stepDownToUpgrade calls stepDown once the store can be upgraded from this schema. It returns when ctx ends.
//
// The upgrade is automatic. If it needed a command, some installations would never run it, and both schemas would stay in use.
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

// commonSchema returns the latest schema that every replica in the election supports.
func (r *Replica) commonSchema() int {
	common := r.schema
	for _, other := range r.candidate.Others() {
		common = min(common, other.Schema)
	}
	return common
}

// upgradeStore migrates the store to the given schema. It retries while the store is unavailable.
func (r *Replica) upgradeStore(ctx context.Context, term int64, schema int) (record.Term, error) {
	r.log.Info("upgrading the primary store; runs wait until that is done, and replicore processes that do not support the new schema cannot use the store any more", "schema", schema, "term", term)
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
