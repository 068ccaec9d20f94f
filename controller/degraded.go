package controller

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/run"
	"github.com/replicante-io/playbooks/record"
)

// The methods in this file read from memory, so they also work while the store is unavailable.

// CommittedRun returns the last committed state of a run that this leader is advancing. If the run is waiting for the store, the
// second result is true and r.Waiting contains the reason.
func (c *Controller) CommittedRun(runID string) (r record.Run, waiting, ok bool) {
	owner := c.owner(runID)
	if owner == nil {
		return record.Run{}, false, false
	}
	r, waiting = c.committed(owner)
	return r, waiting, true
}

// CommittedNodes returns the last committed node records of a run that this leader is advancing, sorted by name.
func (c *Controller) CommittedNodes(runID string) ([]record.RunNode, bool) {
	owner := c.owner(runID)
	if owner == nil {
		return nil, false
	}
	return owner.Nodes(), true
}

// CommittedRuns returns this leader's unfinished runs, newest first. It omits the specs of their playbooks.
func (c *Controller) CommittedRuns() []record.Run {
	t, err := c.current()
	if err != nil {
		return nil
	}
	var runs []record.Run
	for _, owner := range t.runners.All() {
		if r, _ := c.committed(owner); r.FinishTS == nil {
			r.Playbook.Spec = nil
			runs = append(runs, r)
		}
	}
	slices.SortFunc(runs, func(a, b record.Run) int {
		return cmp.Or(b.CreatedTS.Compare(a.CreatedTS), cmp.Compare(b.ID, a.ID))
	})
	return runs
}

// owner returns the runner of a run. It returns nil if the run has none, or if this controller does not lead.
func (c *Controller) owner(runID string) *run.Runner {
	t, err := c.current()
	if err != nil {
		return nil
	}
	r, _ := t.runners.Get(runID)
	return r
}

func (c *Controller) committed(owner *run.Runner) (record.Run, bool) {
	r := owner.Committed()
	since, reason := owner.Delayed()
	if since.IsZero() && c.config.StoreUnavailable != nil {
		since, reason = c.config.StoreUnavailable()
	}
	if since.IsZero() {
		return r, false
	}
	if !r.State.Final() {
		r.Waiting = StoreWait(since, reason)
	}
	return r, true
}

// StoreWait returns the wait reason of a run that waits for the primary store.
func StoreWait(since time.Time, reason error) *record.Wait {
	wait := &record.Wait{For: record.WaitStore, Since: record.Time(since)}
	if reason != nil {
		wait.Data = record.Document{"error": reason.Error()}
	}
	return wait
}
