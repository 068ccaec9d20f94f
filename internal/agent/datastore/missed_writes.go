package datastore

import (
	"context"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// AcceptMissedWrites makes the driver forget that its server lacks writes, and the agent that the server is a stranger. It returns once
// that is on disk, and reports whether the server had such a reason.
func (d *Datastore) AcceptMissedWrites(ctx context.Context) (accepted bool, err error) {
	status, err := d.server.check(ctx)
	if !slices.ContainsFunc(status.Reasons, record.NodeReason.EndsByAcceptance) {
		return false, err
	}
	d.server.forgetMembership()
	_ = d.server.with(func(dr driver.Driver) error {
		if keeper, keeps := dr.(driver.GapKeeper); keeps {
			keeper.AcceptMissedWrites()
		}
		return nil
	})
	if status, err = d.server.check(ctx); err != nil {
		return false, err
	}
	d.log.Warn("a person has accepted the server as it is")
	return true, d.pending.remember(status.Memory, status.history)
}
