package store

import (
	"cmp"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// CompareQueued orders runs by their position in a cluster's queue: by queued_ts, then by id. If a run has no queued_ts, its
// created_ts is used.
func CompareQueued(a, b record.Run) int {
	return cmp.Or(queuedTS(&a).Compare(queuedTS(&b)), cmp.Compare(a.ID, b.ID))
}

func queuedTS(run *record.Run) time.Time {
	if run.QueuedTS != nil {
		return *run.QueuedTS
	}
	return run.CreatedTS
}
