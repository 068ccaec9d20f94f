package store

import (
	"fmt"

	"github.com/replicante-io/playbooks/record"
)

// What every store decides in the same way about deliveries.

// CommittedDelivery is a delivery after a commit that has committed. stored is the record before, nil if there is none.
func CommittedDelivery(stored *record.Delivery, committed record.Delivery) record.Delivery {
	if stored == nil {
		committed.Rev = 1
		return committed
	}
	next := *stored
	if !next.Pending() { // the time of what was given up has ended; the new events have their own
		next.Seq, next.SinceTS = committed.Seq, committed.SinceTS
	}
	next.Until = max(next.Until, committed.Until)
	return next
}

// SavedDelivery is a delivery after saved was saved in the place of stored. keep is false if nothing is left of it.
func SavedDelivery(stored, saved record.Delivery) (next record.Delivery, keep bool, err error) {
	if stored.Rev != saved.Rev-1 {
		return stored, true, fmt.Errorf("it has rev %d, not %d: %w", stored.Rev, saved.Rev-1, ErrConflict)
	}
	saved.Until = stored.Until
	return saved, saved.Pending() || saved.Undelivered != nil, nil
}
