package datastore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/units"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// Tests shorten these timeouts.
var (
	// stopPatience and rebootPatience are how long after its order a stop may still begin, if the agent has lost sight of it.
	stopPatience   = 5 * time.Minute
	rebootPatience = 30 * time.Minute
	// finishPatience is how long an action waits for the driver's Finish. Later looks go on with it.
	finishPatience = time.Minute
)

const (
	// justNow is how long before an action the run may have seen a primary up, and failoverTime how long that primary then stays down.
	justNow      = 5 * time.Second
	failoverTime = time.Minute
	// unrestPatience is how long a stop waits for a primary that is not well, before it tries the hand-over all the same.
	unrestPatience = 30 * time.Second
	// pollInterval is the time between the looks of an action that waits.
	pollInterval = 200 * time.Millisecond
)

// recovered looks at the datastore, after it has finished what an earlier attempt has left, such as half of a hand-over.
func (w *work) recovered(ctx context.Context) (sight, error) {
	seen, _ := w.server.look(ctx) // the sight has the error
	owes, err := w.debts.read()
	if err != nil || !owes.Finish || !seen.answers() || owes.Stop.pending(seen.StartID) {
		return seen, err
	}
	if err := driver.Await(ctx, finishPatience, w.finish); err != nil {
		return seen, fmt.Errorf("an earlier hand-over or start is not finished: %w", err)
	}
	seen, _ = w.server.look(ctx)
	return seen, nil
}

// moveRole hands the role over. Whether that works or not, it undoes what was paused for it, even after a cancel.
func (w *work) moveRole(ctx context.Context) error {
	if err := w.debts.change(func(o *owed) { o.Finish = true }); err != nil {
		return err
	}
	w.call.Say("handing the primary's role over")
	var err error
	if name := w.file.Replace.HandOver; name != "" {
		err = w.call.Command(ctx, name)
	} else {
		err = w.server.with(func(d driver.Driver) error { return d.HandOver(ctx, w.debts) })
	}
	undoing, cancel := w.call.Outlast(ctx)
	defer cancel()
	if err := errors.Join(err, driver.Await(undoing, finishPatience, w.finish)); err != nil {
		return fmt.Errorf("the hand-over has failed, and nothing was stopped: %w", err)
	}
	return w.checkRoleMoved(ctx)
}

// checkRoleMoved waits until the server says that it is no longer the primary. A driver has seen the successor in its role. A command may
// only have stopped the server, so the run is warned if that does not answer again.
func (w *work) checkRoleMoved(ctx context.Context) error {
	down := errors.New("the server is down after the hand-over, so nobody has checked that its role has moved")
	err := driver.Await(ctx, finishPatience, func(ctx context.Context) error {
		switch seen, err := w.server.look(ctx); {
		case err != nil:
			return err
		case seen.Duty != driver.None:
			return errors.New("it is still the primary after the hand-over; nothing was stopped")
		case !seen.answers() && w.file.Replace.HandOver != "":
			return down
		}
		return nil
	})
	if errors.Is(err, down) && ctx.Err() == nil {
		w.call.Warn(down.Error())
		return nil
	}
	return err
}

// refusal returns why this action must not stop a datastore, or nil. A run has asked the same, but earlier, and not every step of it does.
func (w *work) refusal(ctx context.Context, seen *sight) error {
	switch {
	case seen.Unsupported != "":
		return errors.New(seen.Unsupported)
	case seen.Status == wire.StatusUnknown && !w.args.EvenUnknown:
		return fmt.Errorf("nobody knows whether a stop is safe: %s; to go on, give even_unknown", seen.Reason)
	case !w.handsOver(seen) && !w.stopsInPlace(seen):
		return errors.New(noHandOver)
	case seen.Status == wire.StatusUnknown && !seen.hangs && seen.ledAs != driver.None && w.file.Primary == "":
		return fmt.Errorf("it was the primary when it last answered, and may still serve: %s", seen.Reason)
	}
	for _, caveat := range w.setting.fresh(ctx, seen) {
		if caveat.Code == record.CodeUnsupported && slices.Contains(caveat.Actions, w.kind) {
			return errors.New(caveat.Message)
		}
	}
	return nil
}

// leave makes the datastore ready for its stop, and returns the last sight of it. If it fails, later looks undo what it has done.
func (w *work) leave(ctx context.Context) (seen sight, err error) {
	began := time.Now()
	if seen, err = w.recovered(ctx); err != nil {
		return seen, err
	}
	if err := w.refusal(ctx, &seen); err != nil {
		return seen, err
	}
	if err := w.debts.change(func(o *owed) { o.AfterStart = w.file.AfterStart != "" }); err != nil {
		return seen, err
	}
	if name := w.file.BeforeStop; name != "" {
		if seen, err = w.beforeStop(ctx, name, seen.UnsafeToStop != ""); err != nil {
			return seen, err
		}
	}
	_ = driver.Await(ctx, unrestPatience, func(ctx context.Context) error { // a role that it has only just got or lost may not be settled
		if !w.handsOver(&seen) || seen.Status == wire.StatusHealthy && seen.UnsafeToStop == "" {
			return nil
		}
		seen, _ = w.server.look(ctx)
		return errors.New("it is not well")
	})
	if err := cmp.Or(ctx.Err(), w.refusal(ctx, &seen)); err != nil {
		return seen, err
	}
	if w.handsOver(&seen) {
		if err := w.moveRole(ctx); err != nil {
			return seen, err
		}
		seen, _ = w.server.look(ctx)
	}
	if seen.Status == wire.StatusUnavailable && began.Sub(seen.led) < justNow {
		w.call.Say("it has just gone down as the primary; waiting %s for its failover", failoverTime)
		if !retry.Sleep(ctx, failoverTime) {
			return seen, ctx.Err()
		}
		return w.leave(ctx)
	}
	if err := w.debts.change(func(o *owed) { o.Finish = true }); err != nil || !seen.answers() {
		return seen, err
	}
	return seen, w.server.with(func(d driver.Driver) error { return d.Prepare(ctx, w.debts) })
}

// beforeStop runs that action, and returns a sight after it. The action may take long, so it waits out an objection that has come meanwhile.
// If there was one before, the run has overridden it.
func (w *work) beforeStop(ctx context.Context, name string, objected bool) (seen sight, err error) {
	if err := w.call.Command(ctx, name); err != nil {
		return seen, fmt.Errorf("before_stop has failed, and nothing was stopped: %w", err)
	}
	return w.await(ctx, func(seen *sight) (string, error) {
		if objected {
			return "", w.refusal(ctx, seen)
		}
		return seen.UnsafeToStop, w.refusal(ctx, seen)
	})
}

// await looks again and again until check has no reason to wait, or returns an error. It prints the reason, and every ten seconds a new one.
func (w *work) await(ctx context.Context, check func(*sight) (waitsFor string, err error)) (sight, error) {
	said, saidAt := "", time.Time{}
	for {
		seen, _ := w.server.look(ctx) // the sight has the error
		waitsFor, err := check(&seen)
		if waitsFor == "" || err != nil {
			return seen, err
		}
		if waitsFor != said && time.Since(saidAt) > 10*time.Second {
			w.call.Say("waiting: %s", waitsFor)
			said, saidAt = waitsFor, time.Now()
		}
		if !retry.Sleep(ctx, pollInterval) {
			return seen, errors.New(waitsFor)
		}
	}
}

// cycle takes the datastore through one stop and start, which do causes, and returns its sight after that. If the agent has crashed during an
// earlier attempt of the same step, and the datastore has started since, it is not stopped again.
func (w *work) cycle(ctx context.Context, do func(ctx context.Context, before *sight) error) (after sight, err error) {
	if restarted, err := w.restartedBefore(ctx); err != nil {
		return after, err
	} else if restarted {
		w.call.Say("an earlier attempt has restarted it")
		after, _ = w.server.look(ctx)
		return after, w.noteStopSeen()
	}
	before, err := w.leave(ctx)
	if err != nil {
		return after, err
	}
	order := &stop{Step: w.call.Step(), StartID: before.last.startID, Until: time.Now().Add(stopPatience)}
	if err := w.debts.change(func(o *owed) { o.Stop = order }); err != nil {
		return after, err
	}
	if err = do(ctx, &before); err == nil {
		after, err = w.awaitStart(ctx, before.last)
	}
	if ctx.Err() != nil { // systemd goes on with it
		return after, cmp.Or(err, ctx.Err())
	}
	if err = errors.Join(err, w.noteStopSeen()); err != nil {
		return after, err
	}
	failpoint.Point(failpoint.Restarted)
	if before.Duty != driver.CannotHandOver {
		_ = w.finish(ctx) // later looks go on with it, and say why it waits
		return after, nil
	}
	return after, w.awaitPrimary(ctx)
}

func (w *work) forgetStop() error { return w.debts.change(func(o *owed) { o.Stop = nil }) }

// noteStopSeen ends the wait for the last stop. The order is kept, because the agent may still die before this attempt has ended.
func (w *work) noteStopSeen() error {
	return w.debts.change(func(o *owed) {
		seen := *o.Stop
		seen.SeenBy = w.call.ID()
		o.Stop = &seen
	})
}

// continues reports whether a stop, which may be nil, was ordered by an earlier attempt of this step that was cut short.
func (w *work) continues(s *stop) bool {
	return s != nil && s.Step != "" && s.Step == w.call.Step() && (s.SeenBy == "" || w.call.WasLost(s.SeenBy))
}

// restartedBefore reports whether an earlier attempt of this step has ordered a restart that has happened. It waits for one that is under way.
func (w *work) restartedBefore(ctx context.Context) (bool, error) {
	owes, err := w.debts.read()
	if err != nil || !w.continues(owes.Stop) {
		return false, err
	}
	if w.file.Unit != "" && w.file.Replace.Restart == "" {
		if _, err := w.systemd.Await(ctx, w.file.Unit, func(u units.Unit) bool { return !u.Busy }); err != nil {
			return false, err
		}
	}
	const startPatience = 10 * time.Second // a unit may be active before its server answers
	var seen sight
	_ = driver.Await(ctx, startPatience, func(ctx context.Context) error {
		seen, _ = w.server.look(ctx)
		if seen.StartID == "" {
			return errors.New("it does not answer")
		}
		return nil
	})
	return seen.StartID != "" && seen.StartID != owes.Stop.StartID, nil
}

// awaitStart waits until the datastore answers from another start than before. It gives up if its unit has stopped for good.
func (w *work) awaitStart(ctx context.Context, before start) (sight, error) {
	began := time.Now()
	return w.await(ctx, func(seen *sight) (string, error) {
		switch {
		case seen.Unsupported != "":
			return "", errors.New(seen.Unsupported)
		case seen.answers() && seen.last.follows(before, w.server.probe != nil):
			w.call.Say("it has started")
			return "", nil
		case seen.answers() && seen.StartID == before.startID && time.Since(began) > stopPatience:
			return "", fmt.Errorf("the datastore has not restarted within %s", stopPatience)
		case w.file.Unit != "" && w.file.Replace.Restart == "":
			if unit, err := w.systemd.Unit(ctx, w.file.Unit); err == nil && unit.Stopped() {
				return "", unit.NotStarted(w.file.Unit)
			}
		}
		return agent.JoinReasons("the datastore has not started again", seen.Reason), nil
	})
}

// awaitPrimary checks that a primary which was stopped in place is the only one again. It waits for as long as the server recovers.
func (w *work) awaitPrimary(ctx context.Context) error {
	_, err := w.await(ctx, func(seen *sight) (string, error) {
		if seen.Status == wire.StatusJoining {
			return agent.JoinReasons("it is still starting", seen.Reason), nil
		}
		return "", nil
	})
	if err == nil {
		err = driver.Await(ctx, finishPatience, w.finish)
	}
	if err != nil {
		return fmt.Errorf("it has not returned as the only primary: %w", err)
	}
	if seen, _ := w.server.look(ctx); seen.answers() && seen.Duty == driver.None {
		return errors.New("it has not returned as the primary: something else fails over, so remove primary: in_place")
	}
	return nil
}
