package datastore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/service"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

// An upgrade to another release series is an ordinary upgrade (see packages.go), between a check of the step and a check of its result.

// CheckSeries says whether the server can be part of an upgrade between two release series. It changes nothing.
func (d *Datastore) CheckSeries(ctx context.Context, from, to string) record.SeriesCheck {
	var status serverStatus
	if last := d.server.latest.Load(); last != nil && last.Status == wire.StatusUnknown { // a server that hangs would outlast the request
		status = *last
	} else {
		status, _ = d.server.check(ctx) // if the check fails, the status is UNKNOWN
	}
	if err := d.checkStep(ctx, &status, from, to); err != nil {
		return record.SeriesCheck{Refusal: new(reason.Of(err).Value().Parts())}
	}
	if now := d.upgradable(&status); now.OtherSeries(now.At(to)) {
		return record.SeriesCheck{NoReturn: now.NoReturn()}
	}
	return record.SeriesCheck{}
}

// upgradable is like running, but also knows a router, whose agent has the driver service.
func (d *Datastore) upgradable(status *serverStatus) release.Release {
	if d.kind.Name != service.Kind.Name {
		return d.running(status)
	}
	program := machine.Name(status.PID)
	product := kindWith(func(k driver.Kind) bool { return slices.Contains(k.Routers, program) })
	if product.Name == "" {
		return d.running(status)
	}
	return d.router.get(machine.StartID(status.PID), func() (release.Release, error) {
		texts, err := needs.RunningVersionTexts(status.PID)
		return product.ReleaseIn(texts), err
	})
}

// checkStep returns why the server must not be part of an upgrade between two series, or nil.
func (d *Datastore) checkStep(ctx context.Context, status *serverStatus, from, to string) error {
	now := d.upgradable(status)
	if !status.answers() && (now.NoReturn() != "" || d.kind.Name == service.Kind.Name) {
		return reason.Errorf("%w, so the agent cannot check the step", noAnswer(status)).Advise("repair the node, or disable it")
	}
	if why := now.CheckStep(from, to); why != nil {
		return reason.Text(why.Cause).Advise("%s", why.Advice)
	}
	next := now.At(to)
	if !now.OtherSeries(next) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
	defer cancel()
	err := d.startsAs(ctx, status, next)
	if _, certain := errors.AsType[*driver.WontStartError](err); certain {
		return reason.Errorf("%s would not start, because %w", next.SeriesName(), err)
	} else if err != nil {
		return reason.Errorf("the agent cannot tell whether %s would start: %w", next.SeriesName(), err).Advise("or else %s", release.ByHold)
	}
	return d.server.with(func(dr driver.Driver) error {
		if upgrader, knows := dr.(driver.Upgrader); knows {
			return upgrader.CheckUpgrade(ctx, status.Facts, next)
		}
		return nil
	})
}

// beginSeries checks the step, and remembers its target for the run. A server that has gone down since its check cannot be asked again.
func (a *attempt) beginSeries(ctx context.Context) (status serverStatus, err error) {
	status, _ = a.server.check(ctx) // if the check fails, the status is UNKNOWN
	todo, err := a.pending.read()
	if err != nil {
		return status, err
	}
	checked := &checkedStep{a.call.RunID(), a.upgradable(&status).At(a.args.Version)}
	if known := todo.Series; !status.answers() && known != nil && known.RunID == checked.RunID && known.Target.Version == a.args.Version {
		a.target = known.Target
		return status, nil
	}
	if err := a.checkStep(ctx, &status, a.args.From, a.args.Version); err != nil {
		return status, err
	}
	a.target = checked.Target
	return status, a.pending.change(func(p *pendingWork) { p.Series = checked })
}

// checkedStep records that a run's step to another series has passed checkStep.
type checkedStep struct {
	RunID  string          `json:"run_id"`
	Target release.Release `json:"target"`
}

// prepareSeries checks the step, and downloads the packages. Its payload is that of prepareUpgrade.
func (a *attempt) prepareSeries(ctx context.Context) error {
	if _, err := a.beginSeries(ctx); err != nil {
		return err
	}
	return a.prepareUpgrade(ctx)
}

func (a *attempt) upgradeSeries(ctx context.Context) error {
	if _, err := a.beginSeries(ctx); err != nil {
		return err
	}
	return a.upgrade(ctx)
}

// checkInstalled returns an error if the action changes the series, and the next start is known not to run its target. A user's command
// may have installed anything.
func (a *attempt) checkInstalled(ctx context.Context, status *serverStatus) error {
	if a.target.Series() == "" || !status.answers() {
		return nil
	}
	predicted := a.predictAll(ctx, status, false, nil)
	next := release.Release{Product: cmp.Or(predicted.NextProduct, a.target.Product), Version: predicted.NextVersion}
	if next.OtherSeries(a.target) && next.OtherSeries(a.running(status)) {
		return fmt.Errorf("its next start would run %s, and not %s", next, a.target.SeriesName())
	}
	return nil
}
