package datastore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// settleTimeout is how long an action waits for a primary to become healthy and safe to stop. Then it tries the hand-over anyway.
const settleTimeout = 30 * time.Second

// describePreparation returns the progress line of the phases that have none of their own.
func (d *Datastore) describePreparation(context.Context) *reason.Reason {
	if status := d.server.latest.Load(); status != nil && status.Status == wire.StatusUnavailable {
		return reason.Text("the server is down, and the agent is checking whether the step may go on")
	}
	return reason.Text("the agent is preparing the server for its stop")
}

// errStartOver is the result of a phase after which the server may have another role, so that all phases must run again.
var errStartOver = errors.New("the server's role may have changed")

// leave prepares the datastore for a stop, and returns its latest status. If leave() fails, later status checks undo the
// preparation.
func (a *attempt) leave(ctx context.Context) (serverStatus, error) {
	for {
		d := stopPreparation{attempt: a}
		if err := d.runPhases(ctx); !errors.Is(err, errStartOver) {
			return d.status, err
		}
	}
}

// stopPreparation is one pass through the phases that prepare the server for a stop.
type stopPreparation struct {
	*attempt
	status     serverStatus // the latest status; it is UNKNOWN if its check has failed
	handedOver bool
}

func (d *stopPreparation) runPhases(ctx context.Context) error {
	defer d.progress.show(d.describePreparation)()
	for _, phase := range []func(context.Context) error{
		d.checkAllowed,
		d.yieldToOtherWork,
		d.refuseStaleLogin,
		d.runBeforeStop,
		d.awaitSettledPrimary,
		d.giveUpRole,
		d.checkNextStart,
		d.checkNotCrashed,
		d.checkNotPromoted,
		d.yieldToOtherWork,
		d.refuseDuringFailover,
		d.prepareDriver,
	} {
		if err := phase(ctx); err != nil {
			return err
		}
	}
	return nil
}

// checkAllowed completes the work of earlier attempts, and then fails if the server must not be stopped.
func (d *stopPreparation) checkAllowed(ctx context.Context) (err error) {
	if d.status, err = d.statusAfterPending(ctx); err != nil {
		return err
	}
	d.decideInPlace(ctx, &d.status)
	return d.refusal(ctx, &d.status)
}

func (d *stopPreparation) yieldToOtherWork(context.Context) error {
	if what := d.blockingWork(&d.status); what != nil {
		return d.postpone(what)
	}
	return nil
}

// runBeforeStop runs the before_stop action. It first records that after_start is pending, because after_start undoes that action.
func (d *stopPreparation) runBeforeStop(ctx context.Context) (err error) {
	name := d.file.BeforeStop
	if err := d.pending.change(func(p *pendingWork) { p.AfterStart = d.file.AfterStart != "" }); err != nil || name == "" {
		return err
	}
	if err := d.refuseBadStart(ctx, &d.status); err != nil {
		return err
	}
	defer d.progress.say("action " + name + " (before_stop) is running")()
	if err := d.call.Command(ctx, name); err != nil {
		if undo := d.file.AfterStart; undo != "" {
			err = fmt.Errorf("%w; the agent undoes it with action %s (after_start), at once if the server is healthy", err, undo)
		}
		return fmt.Errorf("before_stop has failed, and nothing was stopped: %w", err)
	}
	d.status, err = d.awaitSafe(ctx, d.status.Has(driver.Unsafe))
	return err
}

// awaitSettledPrimary gives a server whose role has just changed some time to become ready for its hand-over.
func (d *stopPreparation) awaitSettledPrimary(ctx context.Context) error {
	_ = driver.Await(ctx, settleTimeout, func(ctx context.Context) error {
		if !d.handsOver(&d.status) || d.status.Status == wire.StatusHealthy && !d.status.Has(driver.Unsafe) {
			return nil
		}
		why := d.status.WhyStatus()
		if why.Empty() {
			why = d.status.Why(driver.Unsafe)
		}
		d.progress.tell(reason.Then("the primary is not ready for its hand-over", why))
		d.status, _ = d.server.check(ctx)
		return errors.New("the node is unhealthy or unsafe to stop")
	})
	d.progress.show(d.describePreparation)
	return cmp.Or(ctx.Err(), d.refusal(ctx, &d.status))
}

// giveUpRole hands a primary's role over. It postpones the stop if that brings a new risk of data loss.
func (d *stopPreparation) giveUpRole(ctx context.Context) error {
	if !d.handsOver(&d.status) {
		return nil
	}
	if err := d.moveRoleWithProgress(ctx, &d.status); err != nil {
		return err
	}
	d.handedOver = true
	known := d.status.Has(record.ObstacleDataLoss)
	d.status, _ = d.server.check(ctx)
	if d.status.Has(record.ObstacleDataLoss) && !known { // only the run knows of an override
		return d.postpone(d.status.Why(record.ObstacleDataLoss))
	}
	return nil
}

// checkNextStart fails if the start check predicts a harm that blocks the run.
func (d *stopPreparation) checkNextStart(ctx context.Context) (err error) {
	if d.status, err = d.checkBeforeStop(ctx, d.status); err != nil {
		return err
	}
	if d.status.answers() && d.status.primaryMode != driver.NoHandOverNeeded { // a start check does not report that the server has died
		d.status, _ = d.server.check(ctx)
		return d.refusal(ctx, &d.status)
	}
	return nil
}

func (d *stopPreparation) checkNotCrashed(context.Context) error {
	if d.handedOver {
		return nil
	}
	return d.postponeIfCrashed(&d.status)
}

// checkNotPromoted starts over if a failover has just made this server the primary. It allows no second hand-over in a row.
func (d *stopPreparation) checkNotPromoted(context.Context) error {
	switch {
	case !d.handsOver(&d.status):
		return nil
	case d.handedOver:
		return errStillPrimary
	}
	return errStartOver
}

func (d *stopPreparation) prepareDriver(ctx context.Context) error {
	d.saveHistory() // after a reboot, the next agent has to know in which role the server has stopped
	if err := d.pending.change(func(p *pendingWork) { p.Finish, p.FinishFor = true, d.call.RunID() }); err != nil {
		return err
	}
	if !d.status.answers() {
		return d.pending.Set(driver.NoteUnprepared, "true")
	}
	return d.server.with(func(dr driver.Driver) error { return dr.Prepare(ctx, d.pending) })
}
