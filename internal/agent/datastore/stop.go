package datastore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// Tests shorten these timeouts.
var (
	// stopTimeout and rebootTimeout limit how long the agent waits for an ordered restart or reboot to happen.
	stopTimeout   = 5 * time.Minute
	rebootTimeout = 30 * time.Minute
	// finishTimeout is how long an action retries the driver's Finish. After that, status checks take over the retries.
	finishTimeout = time.Minute
)

// pollInterval is the longest time between status checks while an action waits.
const pollInterval = 200 * time.Millisecond

// statusAfterPending completes the work that an earlier attempt left pending, such as an interrupted hand-over. It returns the resulting
// status once the agent can judge a stop. Work that the driver marks as harmless stays pending, together with its notes.
func (a *attempt) statusAfterPending(ctx context.Context) (serverStatus, error) {
	if err := a.awaitOpenMove(ctx, a.kind != record.ActionHandOver); err != nil {
		return serverStatus{}, err
	}
	status, err := a.finishEarlier(ctx)
	if err != nil || !status.Has(warmingUp) {
		return status, err
	}
	return a.awaitWarmUp(ctx)
}

func (a *attempt) finishEarlier(ctx context.Context) (serverStatus, error) {
	status, _ := a.server.check(ctx) // if the check fails, the status is UNKNOWN
	todo, err := a.pending.read()
	if err != nil || !todo.Finish || !status.answers() || todo.Stop.pending(status.StartID) {
		return status, err
	}
	defer a.progress.say("an earlier hand-over or start is not finished")()
	err = driver.Await(ctx, finishTimeout, func(ctx context.Context) error {
		if err := a.finish(ctx); !driver.IsHarmless(err) {
			return err
		}
		return nil
	})
	if err != nil {
		return status, fmt.Errorf("an earlier hand-over or start is not finished: %w", err)
	}
	status, _ = a.server.check(ctx)
	return status, nil
}

// refusal returns why this action must not stop the datastore, or nil. The run checks the same conditions, but on older facts and
// not before every step.
func (a *attempt) refusal(ctx context.Context, status *serverStatus) error {
	switch {
	case status.Has(driver.Unsupported):
		return status.Why(driver.Unsupported)
	case !a.handsOver(status) && !a.stopsInPlace(status):
		return a.refuseWithoutHandOver(status)
	case status.Status == wire.StatusUnknown && !status.hangs && status.primaryMode != driver.NoHandOverNeeded && !a.mayStopInPlace():
		return fmt.Errorf("it was the primary when it last answered, and may still be serving clients: %w", status.WhyStatus())
	case status.Status == wire.StatusUnknown && !a.args.EvenUnknown: // comes last, because even_unknown lifts none of the refusals above
		return reason.Errorf("the agent cannot tell whether the node is safe to stop: %s", status.WhyStatus()).
			Advise("to stop it anyway, set even_unknown")
	}
	for _, caveat := range a.machineCheck.fresh(ctx, status) {
		if caveat.Obstacle == record.ObstacleUnsupported && slices.Contains(caveat.Actions, a.kind) {
			return reason.Wrap(caveat)
		}
	}
	return nil
}

// awaitSafe is called after a slow step, such as a download. If the server has become unsafe to stop meanwhile, awaitSafe waits until
// it is safe again. The argument wasUnsafe is true if the server was already unsafe to stop. In that case the run has overridden the
// check, so awaitSafe does not wait.
func (a *attempt) awaitSafe(ctx context.Context, wasUnsafe bool) (serverStatus, error) {
	defer a.progress.show(func(context.Context) *reason.Reason { return a.server.latest.Load().Why(driver.Unsafe) })()
	return a.await(ctx, func(status *serverStatus) (*reason.Reason, error) {
		if wasUnsafe {
			return nil, a.refusal(ctx, status)
		}
		return status.Why(driver.Unsafe), a.refusal(ctx, status)
	})
}

// await polls the status until check() returns an error or an empty wait reason. If ctx ends first, the wait reason is the error.
// It polls more often at first, because clients may be waiting for the driver to make a restarted primary writable.
func (a *attempt) await(ctx context.Context, check func(*serverStatus) (waitsFor *reason.Reason, err error)) (serverStatus, error) {
	for began := time.Now(); ; {
		status, _ := a.server.check(ctx) // if the check fails, the status is UNKNOWN
		waitsFor, err := check(&status)
		if waitsFor.Empty() || err != nil {
			return status, err
		}
		if !retry.Sleep(ctx, min(max(time.Since(began)/20, pollInterval/10), pollInterval)) {
			return status, waitsFor
		}
	}
}

// stopAndStart prepares the datastore for a stop, calls do() to restart it, and returns the status after the start. It skips the restart if
// the agent crashed during an earlier attempt of the same step, and the datastore has restarted since.
func (a *attempt) stopAndStart(ctx context.Context, do func(ctx context.Context, before *serverStatus) error) (after serverStatus, err error) {
	if restarted, err := a.restartedBefore(ctx); err != nil {
		return after, err
	} else if restarted {
		a.call.Say("an earlier attempt already restarted the datastore")
		after, _ = a.server.check(ctx)
		if err := a.noteStopSeen(); err != nil {
			return after, err
		}
		return after, a.checkStart(ctx)
	}
	before, err := a.leave(ctx)
	if err != nil {
		return after, err
	}
	a.underWay = true
	a.watchStart(ctx, before.last)
	order := &stop{Step: a.call.Step(), StartID: before.last.startID, Until: time.Now().Add(stopTimeout)}
	if err := a.pending.change(func(p *pendingWork) { p.Stop = order }); err != nil {
		return after, err
	}
	if err = do(ctx, &before); err == nil {
		after, err = a.awaitStart(ctx, before.last)
	}
	if ctx.Err() != nil { // the supervisor continues the restart, so the stop stays pending
		return after, cmp.Or(err, ctx.Err())
	}
	if err = errors.Join(err, a.noteStopSeen()); err != nil {
		return after, err
	}
	failpoint.Point(failpoint.Restarted)
	if before.HandOverMode != driver.CannotHandOver {
		_ = a.finish(ctx) // after a failure, later status checks retry and report the error
	} else if err := a.awaitPrimary(ctx); err != nil {
		return after, err
	}
	return after, a.checkStart(ctx)
}

func (a *attempt) forgetStop() error { return a.pending.change(func(p *pendingWork) { p.Stop = nil }) }

// noteStopSeen records that this attempt has seen the outcome of the stop, so the stop is no longer pending. The record of the stop
// is kept, because the agent may still crash before this attempt ends.
func (a *attempt) noteStopSeen() error {
	return a.pending.change(func(p *pendingWork) {
		updated := *p.Stop
		updated.SeenBy = a.call.ID()
		p.Stop = &updated
	})
}

// ordered reports whether an attempt of this step has ordered the stop s. It returns false for nil.
func (a *attempt) ordered(s *stop) bool { return s != nil && s.Step != "" && s.Step == a.call.Step() }

// continues reports whether an earlier, interrupted attempt of this step ordered the stop s. It returns false for nil.
func (a *attempt) continues(s *stop) bool {
	return a.ordered(s) && (s.SeenBy == "" || a.call.WasLost(s.SeenBy))
}

// restartedBefore reports whether an earlier attempt of this step has already restarted the server. If that restart is still in
// progress, restartedBefore waits for it.
func (a *attempt) restartedBefore(ctx context.Context) (bool, error) {
	todo, err := a.pending.read()
	if err != nil || !a.continues(todo.Stop) {
		return false, err
	}
	a.progress.say("an earlier attempt has ordered the restart; checking whether the server has restarted")
	for a.restartsDirectly() {
		state, err := a.supervisor.State(ctx)
		if err == nil && !state.Busy {
			break
		}
		if !retry.Sleep(ctx, pollInterval) {
			return false, errors.Join(fmt.Errorf("%s is still %s", a.supervisor, state.Text), err)
		}
	}
	const startTimeout = 10 * time.Second // a unit may be active before its server answers
	var status serverStatus
	_ = driver.Await(ctx, startTimeout, func(ctx context.Context) error {
		status, _ = a.server.check(ctx)
		if status.StartID == "" {
			return errors.New("it does not answer")
		}
		return nil
	})
	return status.StartID != "" && status.StartID != todo.Stop.StartID, nil
}

// awaitStart waits until the datastore answers and reports that it has restarted.
func (a *attempt) awaitStart(ctx context.Context, before start) (serverStatus, error) {
	began := time.Now()
	return a.awaitServer(ctx, func(status *serverStatus) (*reason.Reason, error) {
		switch {
		case status.Has(driver.Unsupported):
			return nil, status.Why(driver.Unsupported)
		case status.answers() && status.last.restartedSince(before, a.server.probe != nil):
			a.call.Say("it has started")
			return nil, nil
		case status.answers() && status.StartID == before.startID && time.Since(began) > stopTimeout:
			return nil, fmt.Errorf("the datastore has not restarted within %s", stopTimeout)
		}
		return reason.Then("the datastore has not started again", a.server.log.reason(ctx, status)), nil
	})
}

// awaitPrimary checks that a primary that was restarted in place has come back as the only primary. It waits while the server recovers
// or is down, and that time does not count towards finishTimeout.
func (a *attempt) awaitPrimary(ctx context.Context) error {
	const unconfirmed = "the node has restarted, but is not confirmed as the only primary: %w"
	startingAt := time.Now() // when the server was last seen starting or down
	if _, err := a.awaitServer(ctx, func(status *serverStatus) (*reason.Reason, error) {
		switch {
		case status.Status == wire.StatusJoining:
			startingAt = time.Now()
			return reason.Errorf(unconfirmed, reason.Then("it is still starting", status.WhyStatus())), nil
		case status.absent():
			startingAt = time.Now()
			return reason.Errorf(unconfirmed, reason.Then("it has gone down again", status.WhyStatus())), nil
		}
		overdue := time.Since(startingAt) > finishTimeout
		switch err := a.finish(ctx); {
		case err == nil:
			return nil, nil
		case overdue:
			return nil, fmt.Errorf(unconfirmed, err)
		default:
			return reason.Errorf(unconfirmed, err), nil
		}
	}); err != nil {
		return err
	}
	if status, _ := a.server.check(ctx); status.answers() && status.HandOverMode == driver.NoHandOverNeeded {
		return errors.New("the node is no longer the primary after its restart: another tool does automatic failover, so remove primary: in_place")
	}
	return nil
}
