package datastore

import (
	"context"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// reasons returns all reasons that the node reports, given its obstacles.
func (s *serverStatus) reasons(obstacles []record.NodeReason) []record.NodeReason {
	all := slices.Concat(s.Reasons, obstacles, s.Lasting)
	if s.Writes.Is(record.WritesDown) && s.NoWrites.Kind != "" {
		all = append(all, s.NoWrites)
	}
	return all
}

// obstacles returns all reasons not to stop the node. They have only the kinds of package record.
func (d *Datastore) obstacles(ctx context.Context, status *serverStatus) []record.NodeReason {
	unsafe := slices.Concat(status.All(driver.Unsafe), status.All(warmingUp))
	if !d.stopsInPlace(status) { // a stop before the hand-over could lose data
		unsafe = append(unsafe, status.All(driver.Loss)...)
	}
	for i := range unsafe {
		unsafe[i].Obstacle = record.ObstacleUnsafe
	}
	return slices.Concat(unsafe, status.OtherWork(), d.caveats(ctx, status))
}

// noHandOver returns why a primary may not stop, with the ways to allow that.
func (d *Datastore) noHandOver() *reason.Reason {
	advice := "if the cluster has no automatic failover, set primary: in_place in the agent's configuration, or else name an action in replace.hand_over"
	if d.kind.Moves {
		advice = "if the cluster has no automatic failover, run repliagent hand-over set-up on each member, or set primary: in_place in the agent's configuration; " +
			"otherwise name an action in replace.hand_over"
	}
	if d.kind.Pauses != "" {
		advice += ". With " + d.kind.Pauses + ", in_place works too"
	}
	return reason.New(record.ReasonNoHandOver, "it is a primary with replicas, and cannot hand its role over").Advise("%s", advice)
}

// caveats returns the known consequences of stopping the node, such as downtime or data loss. A run checks them before the stop.
func (d *Datastore) caveats(ctx context.Context, status *serverStatus) []record.NodeReason {
	f := driver.Facts{Obstacles: slices.Concat(d.machineCheck.caveats(ctx, status), status.Caveats())}
	for _, unmet := range d.predictions.caveats(status) {
		if !d.machineCheck.covers(unmet) {
			f.Add(unmet)
		}
	}
	notAllowed := func(cause string) *reason.Reason {
		return reason.New(record.ReasonNoHandOver, "%s", cause).On("allow").Advise("add hand_over to datastore.allow")
	}
	f.Mark(record.ObstacleUnsupported, status.Why(driver.Unsupported), append([]string{record.ActionHandOver, record.ActionPatch}, record.StopActions...)...)
	f.Mark(record.ObstacleSharedMachine, d.ofOtherSeries(), record.ActionUpgradeSeries)
	if d.file.BeforeStop+d.file.AfterStart != "" && !d.allows(record.ActionLeave) {
		f.Mark(record.ObstacleRisk, notAllowed("a hold runs neither before_stop nor after_start"), record.ActionLeave)
	}
	downtime, offline := status.Why(driver.Downtime), status.Why(driver.Offline)
	switch refused := d.refusedMove.Load(); {
	case d.handsOver(status) && !d.allows(record.ActionHandOver):
		f.Mark(record.ObstacleKeepsRole, notAllowed("it is the primary, and its agent is not allowed to hand the role over"), record.ActionLeave)
	case d.handsOver(status):
	case !d.stopsInPlace(status):
		f.Mark(record.ObstacleNoHandOver, reason.Join([]error{status.Why(driver.NoSuccessor), d.noHandOver()}, "; "), record.StopActions...)
		return f.Obstacles
	case status.HandOverMode == driver.Alone:
		downtime, offline = nil, reason.Join([]error{offline, downtime}, "; ")
		if offline.Empty() {
			offline = reason.New(record.ReasonNoSpare, "no other member can become the primary")
		}
	case status.HandOverMode == driver.CannotHandOver && refused != nil:
		downtime = reason.New(record.ReasonNoHandOver, "this primary stops in place, so writes fail until it is back; its hand-over is refused: %w", refused)
	case status.HandOverMode == driver.CannotHandOver && downtime.Empty():
		downtime = reason.New(record.ReasonNoHandOver, "this primary stops without a hand-over, so writes fail until it is back")
	}
	if d.stopsInPlace(status) {
		f.Mark(record.ObstacleDataLoss, status.Why(driver.Loss))
	}
	f.Mark(record.ObstacleOffline, offline, record.StopActions...)
	f.Mark(record.ObstacleDowntime, downtime, record.StopActions...)
	return f.Obstacles
}
