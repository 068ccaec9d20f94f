package datastore

import (
	"cmp"
	"context"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/retry"
)

// An action shows its progress line after progressDelay, and updates the line every progressInterval. Tests shorten both.
var progressDelay, progressInterval = 3 * time.Second, time.Second

// progress is the one line in which a slow action says what it sees. A goroutine of its own writes the line, because the action may
// be blocked in systemd, a command or the driver.
type progress struct {
	describe atomic.Pointer[func(context.Context) *reason.Reason]
}

// show makes describe() the source of the line, and returns a function that restores the previous source. describe() runs beside the
// action. It should read server.latest, because a status check of its own would delay the action's checks of a hung server.
func (p *progress) show(describe func(context.Context) *reason.Reason) (restore func()) {
	previous := p.describe.Swap(&describe)
	return func() { p.describe.Store(previous) }
}

// say shows a fixed line, and returns a function that restores the previous source.
func (p *progress) say(line string) (restore func()) { return p.tell(reason.Text(line)) }

// tell is like say. The line may be nil.
func (p *progress) tell(line *reason.Reason) (restore func()) {
	return p.show(func(context.Context) *reason.Reason { return line })
}

// number also matches a whole duration such as 1m5s.
var number = regexp.MustCompile(`\d[\w.]*`)

// publish passes each new line to report() until stop() is called. Each line costs the run a commit, so a change of numbers alone,
// such as a lag in a driver's reason, is passed on only once a minute.
func (p *progress) publish(ctx context.Context, report func(error)) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // a cancelled action may still have to finish its hand-over
	var running sync.WaitGroup
	running.Go(func() {
		shown, shownAt := "", time.Now()
		for pause := progressDelay; retry.Sleep(ctx, pause); pause = progressInterval {
			why := reason.Text("")
			if describe := p.describe.Load(); describe != nil {
				why = cmp.Or((*describe)(ctx), why)
			}
			line := why.Error()
			reworded := number.ReplaceAllString(line, "") != number.ReplaceAllString(shown, "")
			if ctx.Err() == nil && (reworded || line != shown && time.Since(shownAt) >= time.Minute) {
				shown, shownAt = line, time.Now()
				report(why)
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// moveRoleWithProgress hands the primary's role over, and describes the server meanwhile. Some datastores restart a primary to demote it.
func (a *attempt) moveRoleWithProgress(ctx context.Context, status *serverStatus) error {
	const line = "the primary is handing its role over"
	const slowHandOver = 30 * time.Second
	old, began := machine.Find(status.PID), time.Now()
	defer a.progress.show(func(ctx context.Context) *reason.Reason {
		if whom := a.stopWaitsFor(ctx, old); !whom.Empty() {
			return reason.Errorf(line+", and its shutdown is waiting for %w", whom)
		}
		switch latest := a.server.latest.Load(); {
		case latest.Status == wire.StatusUnavailable, latest.answers() && latest.HandOverMode == driver.NoHandOverNeeded:
			return reason.Then("the server no longer serves as the primary, and has to rejoin", latest.WhyStatus())
		case !latest.answers() || latest.Status == wire.StatusJoining:
			return reason.Then(line, latest.WhyStatus())
		}
		if time.Since(began) > slowHandOver {
			return reason.Text(line + "; that takes longer than usual, and may still happen")
		}
		return reason.Text(line)
	})()
	err := a.moveRole(ctx, status)
	if err == nil {
		a.server.forgetPrimary()
	}
	return err
}

// stopWaitsFor asks the driver what keeps the old server process from stopping. The result is nil or empty if that is unknown.
func (d *Datastore) stopWaitsFor(ctx context.Context, old machine.Process) (whom *reason.Reason) {
	if old.PID != 0 && !old.Runs() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
	defer cancel()
	_ = d.server.with(func(dr driver.Driver) error {
		whom = dr.Stopping(ctx, old.PID)
		return nil
	})
	return whom
}
