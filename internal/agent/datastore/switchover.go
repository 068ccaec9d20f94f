package datastore

import (
	"context"
	"errors"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// A switchover is a hand-over that no stop follows. So a primary that could stop in place is refused, and the role must not come back.

// switchoverLimits returns nil unless the server is a primary.
func (d *Datastore) switchoverLimits(status *serverStatus) *record.Switchover {
	switch refused := d.refusedMove.Load(); {
	case status.Role != record.RolePrimary && status.HandOverMode == driver.NoHandOverNeeded:
		return nil
	case status.HandOverMode == driver.Alone:
		return &record.Switchover{Impossible: "the primary has no replica"}
	case status.HandOverMode == driver.NoHandOverNeeded:
		return &record.Switchover{Impossible: "this datastore elects a new primary only when the old one stops"}
	case !d.handsOver(status) && status.Has(driver.NoSuccessor):
		return &record.Switchover{Impossible: "the primary has no successor: " + status.Cause(driver.NoSuccessor)}
	case d.movesItself(status):
		return &record.Switchover{Restarts: d.kind.FenceRestarts}
	case refused != nil:
		return &record.Switchover{Impossible: refused.Error()}
	case !d.handsOver(status) && d.kind.Moves:
		return &record.Switchover{Impossible: "the agents do not move this primary's role; run repliagent hand-over set-up on each member, or name an action in datastore.replace.hand_over"}
	case !d.handsOver(status):
		return &record.Switchover{Impossible: "the driver cannot promote a replica; name an action in datastore.replace.hand_over"}
	case d.file.Replace.HandOver != "":
		return &record.Switchover{NoChoice: "the action in datastore.replace.hand_over chooses the new primary; leave out the param to"}
	}
	return new(status.Switchover)
}

// switchOver does nothing if the role has moved already, for example in an earlier attempt. The run checks where the role has gone.
func (a *attempt) switchOver(ctx context.Context, status *serverStatus) error {
	switch limits := a.switchoverLimits(status); {
	case !status.answers():
		return reason.Then("the server does not answer", status.WhyStatus())
	case limits == nil:
		a.call.Say("there is no role to hand over")
	case a.args.To != "" && a.args.To == status.MemberID:
		a.call.Say("it is the primary already")
	case limits.Refusal(a.args.To) != "":
		return errors.New("the primary's role cannot move as requested: " + limits.Refusal(a.args.To))
	default:
		return a.moveRoleWithProgress(ctx, status)
	}
	return nil
}
