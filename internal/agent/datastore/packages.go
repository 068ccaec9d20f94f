package datastore

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/replicante-io/playbooks/internal/agent/installer"
	"github.com/replicante-io/playbooks/internal/agent/installer/apt"
	"github.com/replicante-io/playbooks/internal/agent/installer/dnf"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

func newInstaller(c installer.Config) installer.Installer {
	if dnf.Manages() {
		return dnf.New(c)
	}
	return apt.New(c)
}

// installer returns the machine's installer, with the settings of this attempt.
func (a *attempt) installer() installer.Installer {
	c := a.installing
	c.Action, c.SkipFailedSources, c.Series = a.call, a.args.SkipFailedSources, a.target.Series()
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

func (a *attempt) planUpgrade(ctx context.Context) (installer.Plan, error) {
	return a.installer().PlanUpgrade(ctx, a.file.Packages, a.args.Version, a.args.Versions)
}

// prepareUpgrade downloads the packages for an upgrade while the node stays in service. Its payload says whether there is anything
// to do.
func (a *attempt) prepareUpgrade(ctx context.Context) error {
	if a.file.Replace.Upgrade != "" {
		return a.prepareCommand(ctx)
	} else if a.file.UpgradesImage() {
		return a.prepareImage(ctx)
	}
	plan, payload, err := a.download(ctx, a.planUpgrade)
	if err != nil {
		return err
	}
	status, _ := a.server.check(ctx) // if the check fails, the status is UNKNOWN
	payload["needed"], payload["versions"] = len(plan.Changes) > 0 || a.wrongVersion(plan, &status, &status) != nil, plan.Versions
	if len(a.neighbours()) > 0 {
		payload["neighbours"] = pathsOf(a.changedBy(plan))
	}
	return a.call.SetPayload(payload)
}

// prepareCommand is prepareUpgrade for a replace.upgrade command. Only a server that runs exactly the requested version does not need it.
func (a *attempt) prepareCommand(ctx context.Context) error {
	status, _ := a.server.check(ctx) // if the check fails, the status is UNKNOWN
	now, asked := a.upgradable(&status), a.args.Version
	needed := asked == "" || asked != release.Plain(now.Version) || runsOldProgram(&status)
	if a.kind == record.ActionPrepareSeries {
		needed = !release.Matches(now.Version, asked)
	} else if why := now.CheckMinor(asked); why != nil {
		return reason.Text(why.Cause).Advise("%s", why.Advice)
	}
	return a.call.SetPayload(map[string]any{"needed": needed, "versions": map[string]string{}})
}

// download updates the package lists, makes a plan, and downloads the plan's packages. It returns the plan and a payload that describes it.
func (a *attempt) download(ctx context.Context, makePlan func(context.Context) (installer.Plan, error)) (installer.Plan, map[string]any, error) {
	skipped, err := a.installer().Update(ctx)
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
	return plan, payload, a.installer().Download(ctx, plan)
}

// install installs the packages of a plan. The action's payload lists the changes, even after a failure.
func (a *attempt) install(ctx context.Context, plan installer.Plan) error {
	changes, err := a.installer().Install(ctx, plan)
	return errors.Join(err, a.call.SetPayload(map[string]any{"changes": listed(changes)}))
}

// installByCommand runs a command in place of the installer. The action's payload says so, because the changes are unknown.
func (a *attempt) installByCommand(ctx context.Context, name string) error {
	return errors.Join(a.call.Command(ctx, name), a.call.SetPayload(map[string]any{"by_command": true}))
}

// upgrade installs the datastore's packages. It then restarts the datastore, unless the package scripts have already restarted it.
func (a *attempt) upgrade(ctx context.Context) error {
	if name := a.file.Replace.Upgrade; name != "" {
		return a.upgradeByCommand(ctx, name)
	} else if a.file.UpgradesImage() {
		return a.upgradeImage(ctx)
	}
	plan, err := a.planUpgrade(ctx)
	if err == nil {
		err = a.refuseOtherUpgrades(plan)
	}
	if err != nil {
		return err
	}
	before, _ := a.server.check(ctx)
	todo, _ := a.pending.read()
	leftDown := a.ordered(todo.Stop) && !before.answers() // an earlier attempt has installed the packages, and the server has not come back
	if len(plan.Changes) == 0 && a.wrongVersion(plan, &before, &before) == nil && !a.continues(todo.Stop) && !leftDown {
		a.call.Say("there is nothing to install")
		return a.install(ctx, plan) // there is nothing to install; this call only sets the payload
	}
	// Download again before the server stops, because the cache may have been cleaned since prepare_upgrade.
	if err := a.installer().Download(ctx, plan); err != nil {
		return err
	}
	// If packages are about to change, the server needs another restart even if an earlier attempt has restarted it.
	if len(plan.Changes) > 0 {
		if err := a.pending.change(func(p *pendingWork) { p.Stop, p.Upgrade = nil, plan.Changes }); err != nil {
			return err
		}
	}
	after, err := a.stopAndStart(ctx, func(ctx context.Context, before *serverStatus) error {
		return a.installAndRestart(ctx, before, func() error { return a.install(ctx, plan) })
	})
	if err != nil {
		return err
	}
	a.warnOfUpgraded(a.changedBy(plan))
	return a.checkVersion(plan, &before, &after)
}

// upgradeByCommand runs the replace.upgrade command instead of the installer.
func (a *attempt) upgradeByCommand(ctx context.Context, name string) error {
	var old string // stays empty if an earlier attempt has restarted the server
	after, err := a.stopAndStart(ctx, func(ctx context.Context, before *serverStatus) error {
		old = before.StoreVersion
		return a.installAndRestart(ctx, before, func() error { return a.installByCommand(ctx, name) })
	})
	if err != nil {
		return err
	}
	if asked := a.args.Version; asked != "" && a.upgradable(&after).Version == "" {
		a.call.Warn("the datastore reports no version, so the agent has not checked that it runs " + asked)
	} else if asked == "" && old != "" && old == after.StoreVersion {
		a.call.Warn("action " + name + " has left the datastore at version " + old + ", and the run names no version to check")
	}
	return a.checkVersion(installer.Plan{}, &after, &after)
}

// installAndRestart calls install(), and makes sure that the datastore restarts. The progress line describes the server only if the
// installation has stopped it, because the installer reports its own waits.
func (a *attempt) installAndRestart(ctx context.Context, before *serverStatus, install func() error) error {
	watch := a.watch
	a.progress.show(func(ctx context.Context) *reason.Reason {
		if a.server.latest.Load().Status == before.Status {
			return nil
		}
		return reason.Then("the packages are being installed", watch.describe(ctx))
	})
	if err := install(); err != nil {
		return err
	}
	return a.restartOnce(ctx, before)
}

// restartOnce restarts the datastore after an installation, unless the installation has already restarted it with the new program.
func (a *attempt) restartOnce(ctx context.Context, before *serverStatus) error {
	status, err := a.awaitServer(ctx, func(status *serverStatus) (*reason.Reason, error) {
		if status.StartID != "" && status.StartID == before.last.startID { // a backup may have begun during the installation
			a.progress.tell(a.blockingWork(status))
			return a.blockingWork(status), nil
		}
		a.progress.show(a.watch.describe)
		if status.StartID != "" || !a.server.supervised() {
			return nil, nil
		}
		if state, err := a.supervisor.State(ctx); err != nil || state.Stopped() || before.StartID == "" {
			return nil, nil
		}
		return reason.Text("the packages have restarted the datastore, and it does not answer yet"), nil
	})
	if err != nil || status.StartID != "" && status.StartID != before.last.startID && !runsOldProgram(&status) {
		return err
	}
	// The installation may have replaced files. The old server would mistake a setting of the new version for an error.
	if err := cmp.Or(a.checkInstalled(ctx, &status), a.refuseBadStart(ctx, &status, record.HarmFileError)); err != nil {
		return fmt.Errorf("the packages are installed, but the datastore was not restarted: %w", err)
	}
	// A failover during the installation or the start check may have made this server the primary.
	if latest, _ := a.server.check(ctx); latest.answers() {
		status = latest
	}
	if !a.stopsInPlace(&status) {
		if _, err := a.leave(ctx); err != nil {
			return fmt.Errorf("the packages are installed, but the datastore was not restarted: %w", err)
		}
	}
	a.watchStart(ctx, status.last)
	return a.restartServer(ctx)
}

// checkVersion fails the node if the restarted datastore runs a wrong version. No override accepts that.
func (a *attempt) checkVersion(plan installer.Plan, before, after *serverStatus) error {
	why := a.wrongVersion(plan, before, after)
	if why == nil {
		return nil
	}
	report := *cmp.Or(a.compared, &record.StartReport{})
	report.Harms = append([]record.Harm{{Kind: record.HarmOtherVersion, Setting: "version", Cause: record.AsSentence(why.Error()),
		Advice: "Check what the upgrade has installed, and which program the restart starts."}}, report.Harms...)
	return a.startedBadly(&report)
}

// wrongVersion returns an error unless the datastore runs the version that the run has asked for, and that this attempt or an earlier
// attempt has installed. A plan can have many packages. The datastore's own package is recognized by its name, or by its old version, which
// the datastore reported before the upgrade.
func (a *attempt) wrongVersion(plan installer.Plan, before, after *serverStatus) error {
	now, asked := a.upgradable(after), a.args.Version
	ofServer := a.file.Replace.Upgrade != "" || a.file.UpgradesImage() || a.target.Series() != ""
	for name, version := range plan.Versions {
		ofServer = ofServer || release.OfPackage(name, version).Name() == now.Name() && installer.IsVersion(version, asked)
	}
	switch {
	case runsOldProgram(after):
		return fmt.Errorf("process %d still runs the old program", after.PID)
	case ofServer && now.Lacks(asked), now.OtherSeries(a.target):
		return fmt.Errorf("the run has asked for version %s, but the datastore runs %s", asked, now)
	}
	todo, _ := a.pending.read() // the stop reports a read error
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
		return fmt.Errorf("package %s %s is installed, but the datastore runs version %s: its systemd unit may point to a different binary", wanted.Package, wanted.To, after.StoreVersion)
	}
	return nil
}

func (a *attempt) planPatch(ctx context.Context) (installer.Plan, error) {
	return a.installer().PlanPatch(ctx, a.file.Packages, a.file.Unit)
}

// preparePatch downloads the system updates while the node stays in service. Its payload says whether there are any updates.
func (a *attempt) preparePatch(ctx context.Context) error {
	if a.file.Replace.Patch != "" {
		return a.call.SetPayload(map[string]any{"needed": true})
	}
	plan, payload, err := a.download(ctx, a.planPatch)
	if err == nil && len(runtimesIn(plan)) == 0 { // somebody may have installed the update that an earlier run left
		err = a.saveRuntimeUpdate(nil)
	}
	if err != nil {
		return err
	}
	return a.call.SetPayload(payload)
}

// patch installs the system's updates. The datastore stays in service.
func (a *attempt) patch(ctx context.Context) error {
	if name := a.file.Replace.Patch; name != "" {
		return a.installByCommand(ctx, name)
	}
	plan, err := a.planPatch(ctx)
	if err == nil {
		plan, err = a.withoutRuntime(ctx, plan)
	}
	if err == nil {
		err = a.install(ctx, plan)
	}
	if err == nil {
		a.warnOfOldPrograms(ctx)
	}
	return err
}
