package datastore

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// An action does not wait for other work, or for a hand-over to become possible. It ends with record.CodePostponed, and the node's
// facts show the reason. The run waits on those facts, where an operator can pause, cancel or override it at once.

// postpone returns the error of an action that has to wait. The error is an ordinary failure if the action has changed the node already.
func (a *attempt) postpone(why error) error {
	if a.underWay {
		return reason.Errorf("%s%s", failedPrefix, why)
	}
	return agent.Coded(record.CodePostponed, reason.Errorf("%s", why))
}

// postponeIfCrashed postpones the stop of a primary that has gone down since the run's last status check. Only the run knows the other
// copies and the overrides, which decide whether it may start again.
func (a *attempt) postponeIfCrashed(status *serverStatus) error {
	todo, _ := a.pending.read() // the next change reports an error
	down := status.Status == wire.StatusUnavailable || status.hangs
	if !a.call.SeenUp() || !down || status.primaryMode == driver.NoHandOverNeeded || a.ordered(todo.Stop) {
		return nil
	}
	return agent.Coded(record.CodePostponed, reason.Text("this primary has just gone down"))
}

// exitTryLater is EX_TEMPFAIL of sysexits.h. With this status, a replace.restart command says that it has stopped nothing yet.
const exitTryLater = 75

// postponeIfDeclined postpones a restart if its command has asked for that, and the server still runs. It returns any other error
// unchanged. No fact says when the command will be ready, so its exit status tells the run to pause between its tries.
func (a *attempt) postponeIfDeclined(ctx context.Context, before *serverStatus, err error) error {
	if exit, exited := errors.AsType[*agent.ExitError](err); !exited || exit.Status != exitTryLater {
		return err
	}
	if now, _ := a.server.check(ctx); !now.answers() || now.last != before.last {
		return err
	}
	why := cmp.Or(a.call.LastError(), "action "+a.file.Replace.Restart+" has asked to try again later")
	return &agent.CodedError{Code: record.CodePostponed, Message: why, ExitCode: new(exitTryLater)}
}

// refuseWithoutHandOver returns the error for a primary that may neither hand its role over nor stop in place.
func (a *attempt) refuseWithoutHandOver(status *serverStatus) error {
	if !status.Has(driver.NoSuccessor) {
		return a.noHandOver()
	}
	a.blockage.set(status.Why(driver.NoSuccessor), time.Now())
	return a.postpone(status.Why(driver.NoSuccessor))
}

// blockingWork names the other work that the stop has to wait for, or returns nil.
func (a *attempt) blockingWork(status *serverStatus) *reason.Reason {
	if len(status.OtherWork()) == 0 || a.args.IgnoreOtherWork {
		return nil
	}
	return workName(status.OtherWork()[0])
}

// workName returns other work without its advice, which the run's wait shows.
func workName(work record.NodeReason) *reason.Reason {
	work.Advice = ""
	return reason.Wrap(work)
}

// blockage says why the last hand-over could not begin.
type blockage struct {
	why   error // nil once a hand-over could begin
	since time.Time
	// delay is the backoff before the next try. It doubles with each consecutive try, because CheckHandOver cannot detect every refusal.
	delay time.Duration
}

func (b *blockage) set(why error, now time.Time) {
	const longestDelay = time.Minute
	if now.Sub(b.since) > 2*longestDelay {
		b.delay = 0
	}
	b.why, b.since, b.delay = why, now, min(max(2*b.delay, time.Second/2), longestDelay)
}

// handOverBlocked returns why a hand-over still cannot begin, or nil. It asks the driver only after a hand-over could not begin, so
// that ordinary status checks stay cheap.
func (d *Datastore) handOverBlocked(ctx context.Context, status *serverStatus) *reason.Reason {
	const forgetAfter = 2 * time.Hour // longer than a run waits by default
	if !d.acting.TryLock() {
		return nil
	}
	defer d.acting.Unlock()
	b := &d.blockage
	switch age := time.Since(b.since); {
	case b.why == nil:
	case age <= forgetAfter && status.Has(driver.NoSuccessor) && !d.handsOver(status) && !d.stopsInPlace(status):
		b.why = status.Why(driver.NoSuccessor)
	case age > forgetAfter || status.answers() && !d.handsOver(status):
		*b = blockage{}
	case !status.answers():
		return nil
	case age >= b.delay:
		b.why = d.checkHandOver(ctx)
	}
	if b.why == nil {
		return nil
	}
	return reason.From(record.ReasonHandOverRefused, b.why)
}

func (d *Datastore) checkHandOver(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
	defer cancel()
	if d.member != nil {
		return d.checkMove(ctx)
	}
	return d.server.with(func(dr driver.Driver) error {
		if checker, checks := dr.(driver.Switcher); checks {
			if err := checker.CheckHandOver(ctx); !driver.IsStranding(err) { // no waiting ends that, so let the next attempt fail
				return err
			}
		}
		return nil
	})
}
