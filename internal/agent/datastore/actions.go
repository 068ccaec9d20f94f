package datastore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

// Builtins returns the built-in actions that the config file allows.
func (d *Datastore) Builtins() map[string]agent.Builtin {
	builtins := map[string]agent.Builtin{}
	for kind, action := range map[string]struct {
		effect record.Effect
		run    func(*attempt, context.Context) error
	}{
		record.ActionHandOver:       {record.EffectNone, (*attempt).handOver},
		record.ActionLeave:          {record.EffectStop, (*attempt).leaveForHold},
		record.ActionRejoin:         {record.EffectNone, (*attempt).rejoin},
		record.ActionRestart:        {record.EffectRestart, (*attempt).restart},
		record.ActionReboot:         {record.EffectReboot, (*attempt).reboot},
		record.ActionPrepareUpgrade: {record.EffectNone, (*attempt).prepareUpgrade},
		record.ActionUpgrade:        {record.EffectRestart, (*attempt).upgrade},
		record.ActionPrepareSeries:  {record.EffectNone, (*attempt).prepareSeries},
		record.ActionUpgradeSeries:  {record.EffectRestart, (*attempt).upgradeSeries},
		record.ActionPreparePatch:   {record.EffectNone, (*attempt).preparePatch},
		record.ActionPatch:          {record.EffectNone, (*attempt).patch},
	} {
		if d.allows(kind) {
			builtins[kind] = agent.Builtin{Effect: action.effect, Commands: d.commandsOf(kind), Run: d.asBuiltin(kind, action.run)}
		}
	}
	// The checks change nothing, so they need no entry in datastore.allow.
	builtins[record.ActionCheckStart] = agent.Builtin{Effect: record.EffectNone, Run: d.asBuiltin(record.ActionCheckStart, (*attempt).checkOwnStart)}
	if !d.allows(record.ActionLeave) {
		builtins[record.ActionLeave] = agent.Builtin{Effect: record.EffectStop, Run: d.asBuiltin(record.ActionLeave, (*attempt).checkOwnStop)}
	}
	if d.file.AfterStart != "" {
		builtins[record.ActionAfterStart] = agent.Builtin{Effect: record.EffectNone, Commands: []string{d.file.AfterStart}, Run: d.afterStart}
	}
	return builtins
}

// allows reports whether the config file allows a built-in action. Allowing any stop also allows the hand-over.
func (d *Datastore) allows(kind string) bool {
	word := record.AllowedBy[kind]
	return d.file.Allows(word) || word == record.AllowedBy[record.ActionHandOver] && d.file.Stops()
}

// commandsOf returns the names of the user-defined actions that a built-in action may run.
func (d *Datastore) commandsOf(kind string) []string {
	replace := d.file.Replace
	stop := []string{replace.HandOver, d.file.BeforeStop, d.file.AfterStart}
	switch kind {
	case record.ActionHandOver:
		return []string{replace.HandOver}
	case record.ActionLeave:
		return stop
	case record.ActionRestart:
		return append(stop, replace.Restart)
	case record.ActionUpgrade, record.ActionUpgradeSeries:
		return append(stop, replace.Restart, replace.Upgrade)
	case record.ActionReboot:
		return append(stop, replace.Reboot)
	case record.ActionPatch:
		return []string{replace.Patch}
	}
	return nil
}

// attempt is one execution of a built-in action.
type attempt struct {
	*Datastore
	call *agent.Call
	kind string
	args struct {
		EvenUnknown       bool              `json:"even_unknown"`
		Version           string            `json:"version"`
		From              string            `json:"from"`
		Versions          map[string]string `json:"versions"`
		SkipFailedSources bool              `json:"skip_failed_sources"`
		StartCheck        record.StartCheck `json:"start_check"`
		InPlace           bool              `json:"in_place"`
		Switchover        bool              `json:"switchover"`
		To                string            `json:"to"`
		IgnoreOtherWork   bool              `json:"ignore_other_work"`
		OverrideDataLoss  bool              `json:"override_data_loss"`
		RunRetries        int               `json:"run_retries"`
		Held              *[]string         `json:"held"` // see neighbours.go

		Unpredicted []record.UnpredictedChange `json:"unpredicted"` // the unpredicted changes that other nodes had after their restarts
		Announced   []record.SettingChange     `json:"announced"`   // what the run has announced for this node
	}
	inPlace    bool // true if a primary skips its hand-over; see decideInPlace
	unprepared bool // true if the stop is not built in, and so gets no Prepare
	underWay   bool // true once the action has gone too far to be postponed
	progress   progress
	target     release.Release     // the zero value unless the action changes the release series
	image      *imageUpgrade       // nil unless the action moves the server to another image
	covered    driver.Settings     // what the last start check has predicted; see driver.Prediction
	foreseen   foresight           // likewise
	compared   *record.StartReport // nil until checkStart has passed
	watch      *startWatch         // nil until the action restarts the server or waits for its start
}

func (a *attempt) argumentNames() (names []string) {
	for field := range reflect.TypeOf(a.args).Fields() {
		names = append(names, field.Tag.Get("json"))
	}
	slices.Sort(names)
	return names
}

func (d *Datastore) asBuiltin(kind string, run func(*attempt, context.Context) error) func(context.Context, *agent.Call) error {
	return func(ctx context.Context, call *agent.Call) error {
		a := &attempt{Datastore: d, call: call, kind: kind}
		if args := call.Args(); len(args) > 0 {
			decoder := json.NewDecoder(bytes.NewReader(args))
			decoder.DisallowUnknownFields()
			if err := decoder.Decode(&a.args); err != nil {
				return fmt.Errorf("the action accepts only the arguments %s: %w", strings.Join(a.argumentNames(), ", "), err)
			}
		}
		if !slices.Contains([]record.StartCheck{"", record.RefuseAll, record.RefuseDataLoss, record.WarnOnly}, a.args.StartCheck) {
			return fmt.Errorf("the argument start_check must be refuse, refuse_data_loss or warn, not %q", a.args.StartCheck)
		}
		if a.args.InPlace && kind != record.ActionRestart {
			return errors.New("only the action restart takes the argument in_place")
		}
		if a.args.From != "" && kind != record.ActionPrepareSeries && kind != record.ActionUpgradeSeries {
			return errors.New("only the actions prepare_upgrade_series and upgrade_series take the argument from")
		}
		if a.args.Switchover && kind != record.ActionHandOver || a.args.To != "" && !a.args.Switchover {
			return errors.New("only the action hand_over takes the argument switchover, and the argument to requires it")
		}
		d.acting.Lock()
		defer d.acting.Unlock()
		d.actions.Add(1)
		defer d.actions.Add(1)
		defer a.progress.publish(ctx, call.WaitFor)()
		began := time.Now()
		err := run(a, ctx)
		a.keepWatching()
		if err == nil && !a.closing() {
			a.passOnWarnings(began)
		}
		return err
	}
}

// afterStart runs the after_start action if it is pending. It does nothing until the datastore is healthy, no matter who calls it.
func (d *Datastore) afterStart(ctx context.Context, call *agent.Call) error {
	const timeout = 10 * time.Minute
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	status, _ := d.server.check(ctx) // if the check fails, the status is UNKNOWN
	todo, err := d.pending.read()
	if err != nil || !todo.AfterStart || todo.Finish || todo.Stop.pending(status.StartID) || !status.rejoined() {
		return err
	}
	if err = call.Command(ctx, d.file.AfterStart); err == nil {
		err = d.pending.change(func(p *pendingWork) { p.AfterStart = false })
	}
	if err != nil {
		why := err
		if printed := call.LastError(); printed != "" { // the control plane leaves quoted text as it is
			why = fmt.Errorf(`%w; it printed "%s"`, err, printed)
		}
		d.failure.Store(&failure{time.Now(), why})
		return err
	}
	d.failure.Store(nil)
	return nil
}

// handOver makes another member the primary. It does nothing if this server is not a primary or may stop in place.
func (a *attempt) handOver(ctx context.Context) error {
	status, err := a.statusAfterPending(ctx)
	switch {
	case err != nil:
		return err
	case status.Has(driver.Unsupported):
		return status.Why(driver.Unsupported)
	case status.Status == wire.StatusUnknown:
		return fmt.Errorf("the agent cannot tell whether this node is the primary: %w", status.WhyStatus())
	case a.args.Switchover:
		return a.switchOver(ctx, &status)
	case a.handsOver(&status):
		return a.moveRoleWithProgress(ctx, &status)
	case !a.stopsInPlace(&status):
		return a.refuseWithoutHandOver(&status)
	}
	a.call.Say("there is no role to hand over")
	return nil
}

// leaveForHold prepares the datastore for a hold, in which a person or another tool stops it. The post-stop work is deferred until
// the rejoin action, because the holder may stop the datastore more than once.
func (a *attempt) leaveForHold(ctx context.Context) error {
	if _, err := a.leave(ctx); err != nil {
		return err
	}
	return a.pending.change(func(p *pendingWork) {
		p.Stop = &stop{Held: true, RunID: a.call.RunID(), Until: time.Now().Add(record.MaxHoldFor)}
	})
}

// rejoin ends a hold, so that later status checks complete the post-stop work. It marks that work as pending again, because the
// agent may have lost the file that leaveForHold wrote.
func (a *attempt) rejoin(ctx context.Context) error {
	a.reportHeldStart(ctx)
	return a.pending.change(func(p *pendingWork) {
		p.Finish, p.FinishFor, p.AfterStart = true, a.call.RunID(), a.file.AfterStart != ""
		if p.Stop != nil && p.Stop.Held {
			p.Stop = nil
		}
	})
}

func (a *attempt) restart(ctx context.Context) error {
	switch todo, _ := a.pending.read(); { // stopAndStart() reports a read error
	case todo.Runtime == nil:
	case todo.Runtime.RunID == a.call.RunID() && a.allows(record.ActionPatch):
		return a.restartWithRuntime(ctx, todo.Runtime)
	default:
		a.call.WarnOf(reason.Errorf("%s, so an earlier patch has left it out", todo.Runtime.reason()).Advise("run builtin.patch to install it"))
		if err := a.saveRuntimeUpdate(nil); err != nil {
			return err
		}
	}
	_, err := a.stopAndStart(ctx, func(ctx context.Context, before *serverStatus) error {
		return a.postponeIfDeclined(ctx, before, a.restartServer(ctx))
	})
	return err
}

// restartServer restarts the datastore. Call watchStart first.
func (a *attempt) restartServer(ctx context.Context) error { return a.restartBy(ctx, a.orderRestart) }

// restartBy calls order(), and explains its failure.
func (a *attempt) restartBy(ctx context.Context, order func(context.Context) error) error {
	a.watch.ordering.Store(true)
	err := order(ctx)
	a.watch.ordering.Store(false)
	if err == nil || ctx.Err() != nil {
		return err
	}
	if _, notStarted := errors.AsType[*supervisor.NotStartedError](err); notStarted {
		return a.serverDown(ctx, reason.Of(err))
	}
	status, _ := a.server.check(ctx) // if the check fails, the status is UNKNOWN
	switch {
	case status.answers() && a.Datastore.kind.Manager: // it reports only that the start has failed, and tries again
		return a.withLog(ctx, reason.Of(err))
	case status.answers():
		return err
	case a.watch.observe(ctx, &status).nothingRuns():
		return a.serverDown(ctx, reason.Join([]error{err, status.WhyStatus()}, "; "))
	}
	return a.withLog(ctx, reason.Errorf("%w; %w", err, status.WhyStatus()))
}

// restartsDirectly reports whether the supervisor is known to run the server. That is not checked if a command restarts the server.
func (d *Datastore) restartsDirectly() bool {
	traits := d.supervisor.Traits()
	return traits.Restarts && !traits.Indirect
}

// orderRestart restarts the datastore through the replace.restart command, the driver or the supervisor, in that order of preference.
func (a *attempt) orderRestart(ctx context.Context) error {
	if a.supervisor.Traits().Indirect {
		return a.supervisor.Restart(ctx, supervisor.Order{Action: a.call})
	}
	status, _ := a.server.check(ctx) // if the check fails, the status is UNKNOWN
	return a.server.with(func(d driver.Driver) error {
		if restarter, ok := d.(driver.Restarter); ok && (status.answers() || !a.restartsDirectly()) {
			a.call.Say("asking %s for a restart", a.file.Address)
			if a.inPlace {
				return restarter.RestartInPlace(ctx)
			}
			return restarter.Restart(ctx)
		}
		if !a.supervisor.Traits().Stops {
			return a.supervisor.Restart(ctx, supervisor.Order{Action: a.call, PID: status.PID})
		}
		if err := a.stopRecorded(ctx, a.supervisor, status.PID, false); err != nil {
			return err
		}
		return a.startRecorded(ctx, a.supervisor)
	})
}
