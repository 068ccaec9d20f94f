package datastore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/advice"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/record"
)

// reportObstacles sets the fields that carry the obstacles to the control plane. record.Node.Obstacles reads them back.
func reportObstacles(info *agent.Info, obstacles []record.Obstacle) {
	var unsafe string
	var work []record.OtherWork
	var caveats []record.Caveat
	for _, o := range obstacles {
		switch o.Kind {
		case record.ObstacleUnsafe:
			unsafe = agent.JoinReasons(unsafe, o.Cause)
		case record.ObstacleWork:
			work = append(work, record.OtherWork{Kind: o.Work, What: o.Cause, Since: o.Since, Advice: o.Advice})
		default:
			caveats = append(caveats, asCaveat(o))
		}
	}
	if len(work) > 0 { // see record.Node.Objection
		unsafe = cmp.Or(unsafe, work[0].What)
	}
	info.UnsafeToStop, info.Upkeep.OtherWork, info.Upkeep.Caveats = unsafe, work, caveats
}

func asCaveat(o record.Obstacle) record.Caveat {
	caveat := record.Caveat{Code: string(o.Kind), Message: o.Cause, Actions: o.Actions}
	if o.Kind == record.ObstacleOffline {
		caveat.Code, caveat.Offline = record.CodeDowntime, true
	}
	return caveat
}

// obstacles returns all reasons not to stop the node. They have only the kinds of package record.
func (d *Datastore) obstacles(ctx context.Context, status *serverStatus) []record.Obstacle {
	unsafe := slices.Concat(status.All(driver.Unsafe), status.All(warmingUp))
	if !d.stopsInPlace(status) { // a stop before the hand-over could lose data
		unsafe = append(unsafe, status.All(driver.Loss)...)
	}
	for i := range unsafe {
		unsafe[i].Kind = record.ObstacleUnsafe
	}
	return slices.Concat(unsafe, status.OtherWork(), d.caveats(ctx, status))
}

var errNoHandOver = fmt.Errorf("it is a primary with replicas, and cannot hand its role over; %w",
	advice.New("if the cluster has no automatic failover, set primary: in_place in the agent's configuration, or else name an action in replace.hand_over"))

var errAllowHandOver = advice.New("add hand_over to datastore.allow")

// caveats returns the known consequences of stopping the node, such as downtime or data loss. A run checks them before the stop.
func (d *Datastore) caveats(ctx context.Context, status *serverStatus) []record.Obstacle {
	caveats := slices.Concat(d.machineCheck.caveats(ctx, status), status.Caveats())
	status.NoteAdvice(errNoHandOver, errAllowHandOver)
	add := func(kind record.ObstacleKind, cause string, actions ...string) {
		if cause != "" {
			caveats = append(caveats, record.Obstacle{Kind: kind, Cause: cause, Actions: actions})
		}
	}
	add(record.ObstacleUnsupported, status.Cause(driver.Unsupported), append([]string{record.ActionHandOver, record.ActionPatch}, record.StopActions...)...)
	if d.file.BeforeStop+d.file.AfterStart != "" && !d.allows(record.ActionLeave) {
		add(record.ObstacleRisk, "a hold runs neither before_stop nor after_start; "+errAllowHandOver.Error(), record.ActionLeave)
	}
	downtime, offline := status.Cause(driver.Downtime), status.Cause(driver.Offline)
	switch {
	case d.handsOver(status) && !d.allows(record.ActionHandOver):
		add(record.ObstacleKeepsRole, "it is the primary, and its agent is not allowed to hand the role over; "+errAllowHandOver.Error(), record.ActionLeave)
	case d.handsOver(status):
	case !d.stopsInPlace(status):
		add(record.ObstacleNoHandOver, agent.JoinReasons(status.Cause(driver.NoSuccessor), errNoHandOver.Error()), record.StopActions...)
		return caveats
	case status.HandOverMode == driver.Alone:
		downtime, offline = "", cmp.Or(agent.JoinReasons(offline, downtime), "no other member can become the primary")
	case status.HandOverMode == driver.CannotHandOver:
		downtime = cmp.Or(downtime, "this primary stops without a hand-over, so writes fail until it is back")
	}
	if d.stopsInPlace(status) {
		add(record.ObstacleDataLoss, status.Cause(driver.Loss))
	}
	add(record.ObstacleOffline, offline, record.StopActions...)
	add(record.ObstacleDowntime, downtime, record.StopActions...)
	return caveats
}
