package replica

import (
	"time"

	"github.com/replicante-io/playbooks/store"
)

// NewOn makes a replica on a store that the test has opened.
func NewOn(config Config, s store.Store) *Replica {
	r := New(config)
	r.open = func() (store.Store, error) { return s, nil }
	return r
}

// StoreElsewhereAfter changes how long the store must have been unavailable before a leader asks the other replicas.
func (r *Replica) StoreElsewhereAfter(after time.Duration) { r.storeElsewhereAfter = after }

// KnowSchema sets the latest store schema that the replica supports. Send on the channel to end the delay before an upgrade.
func (r *Replica) KnowSchema(schema int, settled <-chan time.Time) {
	r.schema, r.schemaSettled = schema, func() <-chan time.Time { return settled }
}

// Others returns the number of other replicas that r knows.
func (r *Replica) Others() int { return len(r.candidate.Others()) }
