package datastore

import (
	"context"
	"errors"
	"fmt"

	"github.com/replicante-io/playbooks/agent/internal/installer"
	"github.com/replicante-io/playbooks/agent/internal/installer/apt"
	"github.com/replicante-io/playbooks/agent/internal/installer/dnf"
	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/record"
)

func newInstaller(c installer.Config) installer.Installer {
	if dnf.Manages() {
		return dnf.New(c)
	}
	return apt.New(c)
}

// installer returns the machine's installer, with the settings of this attempt.
func (w *work) installer() installer.Installer {
	c := w.installing
	c.Action, c.SkipFailedSources = w.call, w.args.SkipFailedSources
	return newInstaller(c)
}

// CountUpdates keeps the number of pending updates current until ctx ends. It returns at once if the agent does not count them, or if
// the Datastore is nil.
func (d *Datastore) CountUpdates(ctx context.Context) {
	if d != nil && d.updates != nil {
		d.updates.Run(ctx)
	}
}

// maxListed is the maximum number of package changes that an action's payload lists.
const maxListed = 200

func listed(changes []installer.Change) []string {
	texts := []string{}
	for _, change := range changes[:min(len(changes), maxListed)] {
		texts = append(texts, change.String())
	}
	return texts
}

// runsOldProgram reports whether the datastore's program has been replaced since it started.
func runsOldProgram(status *serverStatus) bool {
	_, replaced := machine.Program(status.PID)
	return replaced
}

func (w *work) planUpgrade(ctx context.Context) (installer.Plan, error) {
	return w.installer().PlanUpgrade(ctx, w.file.Packages, w.args.Version, w.args.Versions)
}

// prepareUpgrade downloads the packages for an upgrade while the node stays in service. Its payload says whether there is anything
// to do.
func (w *work) prepareUpgrade(ctx context.Context) error {
	if w.file.Replace.Upgrade != "" {
		return w.call.SetPayload(map[string]any{"needed": true, "versions": map[string]string{}})
	}
	plan, payload, err := w.download(ctx, w.planUpgrade)
	if err != nil {
		return err
	}
	status, _ := w.server.check(ctx) // if the check fails, the status is UNKNOWN
	payload["needed"], payload["versions"] = len(plan.Changes) > 0 || w.checkVersion(plan, &status, &status) != nil, plan.Versions
	return w.call.SetPayload(payload)
}

// download updates the package lists, makes a plan, and downloads the plan's packages. It returns the plan and a payload that describes it.
func (w *work) download(ctx context.Context, makePlan func(context.Context) (installer.Plan, error)) (installer.Plan, map[string]any, error) {
	skipped, err := w.installer().Update(ctx)
	if err != nil {
		return installer.Plan{}, nil, err
	}
	plan, err := makePlan(ctx)
	if err != nil {
		return plan, nil, err
	}
	payload := map[string]any{"needed": len(plan.Changes) > 0, "changes": listed(plan.Changes)}
	if len(skipped) > 0 {
		payload["skipped_sources"] = skipped
	}
	return plan, payload, w.installer().Download(ctx, plan)
}

// install installs the packages of a plan. The action's payload lists the changes, even after a failure.
func (w *work) install(ctx context.Context, plan installer.Plan) error {
	changes, err := w.installer().Install(ctx, plan)
	return errors.Join(err, w.call.SetPayload(map[string]any{"changes": listed(changes)}))
}

// upgrade installs the datastore's packages. It then restarts the datastore, unless the package scripts have already restarted it.
func (w *work) upgrade(ctx context.Context) error {
	if name := w.file.Replace.Upgrade; name != "" {
		return w.upgradeByCommand(ctx, name)
	}
	plan, err := w.planUpgrade(ctx)
	if err != nil {
		return err
	}
	before, _ := w.server.check(ctx)
	if todo, _ := w.pending.read(); len(plan.Changes) == 0 && w.checkVersion(plan, &before, &before) == nil && !w.continues(todo.Stop) {
		w.call.Say("there is nothing to install")
		return w.install(ctx, plan) // there is nothing to install; this call only sets the payload
	}
	// Download again before the server stops, because the cache may have been cleaned since prepare_upgrade.
	if err := w.installer().Download(ctx, plan); err != nil {
		return err
	}
	// If packages are about to change, the server needs another restart even if an earlier attempt has restarted it.
	if len(plan.Changes) > 0 {
		if err := w.pending.change(func(p *pendingWork) { p.Stop, p.Upgrade = nil, plan.Changes }); err != nil {
			return err
		}
	}
	after, err := w.cycle(ctx, func(ctx context.Context, before *serverStatus) error {
		return w.installAndRestart(ctx, before, func() error { return w.install(ctx, plan) })
	})
	if err != nil {
		return err
	}
	return w.checkVersion(plan, &before, &after)
}

// upgradeByCommand runs the replace.upgrade command instead of the installer. Only that command knows what the requested version means. So if
// the datastore then reports a different version, the action only warns.
func (w *work) upgradeByCommand(ctx context.Context, name string) error {
	after, err := w.cycle(ctx, func(ctx context.Context, before *serverStatus) error {
		return w.installAndRestart(ctx, before, func() error { return w.call.Command(ctx, name) })
	})
	if err != nil {
		return err
	}
	if asked, runs := w.args.Version, after.StoreVersion; asked != "" && runs != "" && !installer.IsVersion(runs, asked) && !installer.IsVersion(asked, runs) {
		w.call.Warn("the run has asked for version " + asked + ", but the datastore reports " + runs)
	}
	return w.checkVersion(installer.Plan{}, &after, &after)
}

// installAndRestart calls install(), and sees to it that the datastore restarts. The progress line describes the server only if the
// installation has stopped it, because the installer reports its own waits.
func (w *work) installAndRestart(ctx context.Context, before *serverStatus, install func() error) error {
	watch := w.watch
	w.progress.show(func(ctx context.Context) string {
		if w.server.latest.Load().Status == before.Status {
			return ""
		}
		return "the packages are being installed; " + watch.describe(ctx)
	})
	if err := install(); err != nil {
		return err
	}
	return w.restartOnce(ctx, before)
}

// restartOnce restarts the datastore after an installation, unless the installation has already restarted it with the new program.
func (w *work) restartOnce(ctx context.Context, before *serverStatus) error {
	status, err := w.awaitServer(ctx, func(status *serverStatus) (string, error) {
		if status.StartID != "" && status.StartID == before.last.startID { // a backup may have begun during the installation
			w.progress.say(w.workInTheWay(status))
			return w.workInTheWay(status), nil
		}
		w.progress.show(w.watch.describe)
		if status.StartID != "" || w.file.Unit == "" {
			return "", nil
		}
		if unit, err := w.systemd.Unit(ctx, w.file.Unit); err != nil || unit.Stopped() || before.StartID == "" {
			return "", nil
		}
		return "the packages have restarted the datastore, and it does not answer yet", nil
	})
	if err != nil || status.StartID != "" && status.StartID != before.last.startID && !runsOldProgram(&status) {
		return err
	}
	// The installation may have replaced files. The old server would mistake a setting of the new version for an error.
	if err := w.refuseBadStart(ctx, &status, record.HarmFileError); err != nil {
		return fmt.Errorf("the packages are installed, but the datastore was not restarted: %w", err)
	}
	// A failover during the installation or the start check may have made this server the primary.
	if latest, _ := w.server.check(ctx); latest.answers() {
		status = latest
	}
	if !w.stopsInPlace(&status) {
		if _, err := w.leave(ctx); err != nil {
			return fmt.Errorf("the packages are installed, but the datastore was not restarted: %w", err)
		}
	}
	w.watchStart(ctx, status.last)
	return w.restartServer(ctx)
}

// checkVersion checks that the datastore runs the version that this attempt or an earlier attempt installed. A plan can have many
// packages. The datastore's own package is recognized by its old version, which the datastore reported before the upgrade.
func (w *work) checkVersion(plan installer.Plan, before, after *serverStatus) error {
	if runsOldProgram(after) {
		return fmt.Errorf("process %d still runs the old program", after.PID)
	}
	todo, err := w.pending.read()
	if err != nil {
		return err
	}
	var wanted *installer.Change
	for _, change := range todo.Upgrade {
		if plan.Versions[change.Package] != change.To || !installer.IsVersion(change.From, before.StoreVersion) {
			continue
		}
		if after.StoreVersion == "" || installer.IsVersion(change.To, after.StoreVersion) {
			return nil
		}
		wanted = &change
	}
	if wanted != nil {
		return fmt.Errorf("%s %s is installed, but the datastore runs version %s: its systemd unit may point to a different binary", wanted.Package, wanted.To, after.StoreVersion)
	}
	return nil
}

func (w *work) planPatch(ctx context.Context) (installer.Plan, error) {
	return w.installer().PlanPatch(ctx, w.file.Packages, w.file.Unit)
}

// preparePatch downloads the system updates while the node stays in service. Its payload says whether there are any updates.
func (w *work) preparePatch(ctx context.Context) error {
	if w.file.Replace.Patch != "" {
		return w.call.SetPayload(map[string]any{"needed": true})
	}
	plan, payload, err := w.download(ctx, w.planPatch)
	if err == nil && len(runtimesIn(plan)) == 0 { // somebody may have installed the update that an earlier run left
		err = w.saveRuntimeUpdate(nil)
	}
	if err != nil {
		return err
	}
	return w.call.SetPayload(payload)
}

// patch installs the system's updates. The datastore stays in service.
func (w *work) patch(ctx context.Context) error {
	if name := w.file.Replace.Patch; name != "" {
		return w.call.Command(ctx, name)
	}
	plan, err := w.planPatch(ctx)
	if err == nil {
		plan, err = w.withoutRuntime(ctx, plan)
	}
	if err != nil {
		return err
	}
	return w.install(ctx, plan)
}
