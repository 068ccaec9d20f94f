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

// KnowSchema changes which schema of the store the replica knows. A value on settled says that the others have known theirs long enough.
func (r *Replica) KnowSchema(schema int, settled <-chan time.Time) {
	r.schema, r.schemaSettled = schema, func() <-chan time.Time { return settled }
}

// Others is how many other replicas it knows.
func (r *Replica) Others() int { return len(r.candidate.Others()) }
