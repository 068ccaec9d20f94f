package store

import (
	"fmt"

	"github.com/replicante-io/playbooks/record"
)

// All Store implementations share the rules in this file. A delivery tracks the events of a run that have not been sent to a hook.

// CommittedDelivery merges a delivery from a commit into the stored delivery, and returns the record to write. The argument "stored"
// is nil if there is no record yet.
func CommittedDelivery(stored *record.Delivery, committed record.Delivery) record.Delivery {
	if stored == nil {
		committed.Rev = 1
		return committed
	}
	next := *stored
	if !next.Pending() { // the earlier events were abandoned, so start afresh with the new events
		next.Seq, next.SinceTS = committed.Seq, committed.SinceTS
	}
	next.Until = max(next.Until, committed.Until)
	return next
}

// SavedDelivery returns the record to write when a caller saves a new version of a stored delivery. The result "keep" is false if
// the delivery has no pending or undelivered events, and should be deleted.
func SavedDelivery(stored, saved record.Delivery) (next record.Delivery, keep bool, err error) {
	if stored.Rev != saved.Rev-1 {
		return stored, true, fmt.Errorf("it has rev %d, not %d: %w", stored.Rev, saved.Rev-1, ErrConflict)
	}
	saved.Until = stored.Until
	return saved, saved.Pending() || saved.Undelivered != nil, nil
}
