package datastore

import (
	"context"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// AcceptMissedWrites makes the driver forget that its server lacks writes, and returns once that is on disk. It reports whether the
// server had that reason.
func (d *Datastore) AcceptMissedWrites(ctx context.Context) (accepted bool, err error) {
	status, err := d.server.check(ctx)
	if !slices.ContainsFunc(status.Reasons, func(r record.NodeReason) bool { return r.Key == record.ReasonMissedWrites }) {
		return false, err
	}
	_ = d.server.with(func(dr driver.Driver) error {
		if keeper, keeps := dr.(driver.GapKeeper); keeps {
			keeper.AcceptMissedWrites()
		}
		return nil
	})
	if status, err = d.server.check(ctx); err != nil {
		return false, err
	}
	d.log.Warn("a person has accepted that the server lacks writes")
	return true, d.pending.remember(status.Memory, status.history)
}
