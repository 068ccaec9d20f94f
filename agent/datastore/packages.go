package datastore

import (
	"context"
	"errors"
	"fmt"

	"github.com/replicante-io/playbooks/agent/internal/apt"
	"github.com/replicante-io/playbooks/agent/internal/machine"
)

// maxListed bounds the changes in a payload.
const maxListed = 200

func listed(changes []apt.Change) []string {
	texts := []string{}
	for _, change := range changes[:min(len(changes), maxListed)] {
		texts = append(texts, change.String())
	}
	return texts
}

// runsOldProgram reports whether the datastore's program has been replaced since it started.
func runsOldProgram(seen *sight) bool {
	_, replaced := machine.Program(seen.PID)
	return replaced
}

func (w *work) planUpgrade(ctx context.Context) (apt.Plan, error) {
	return w.apt.PlanUpgrade(ctx, w.file.Packages, w.args.Version, w.args.Versions)
}

// prepareUpgrade downloads what an upgrade needs, while the node serves. Its payload says whether there is anything to do.
func (w *work) prepareUpgrade(ctx context.Context) error {
	if w.file.Replace.Upgrade != "" {
		return w.call.SetPayload(map[string]any{"needed": true, "versions": map[string]string{}})
	}
	plan, payload, err := w.download(ctx, w.planUpgrade)
	if err != nil {
		return err
	}
	seen, _ := w.server.look(ctx) // the sight has the error
	payload["needed"], payload["versions"] = len(plan.Changes) > 0 || w.checkVersion(plan, &seen, &seen) != nil, plan.Versions
	return w.call.SetPayload(payload)
}

// download makes a plan from fresh lists of packages, and downloads what it needs. It returns the plan, and the payload that describes it.
func (w *work) download(ctx context.Context, makePlan func(context.Context) (apt.Plan, error)) (apt.Plan, map[string]any, error) {
	skipped, err := w.apt.Update(ctx)
	if err != nil {
		return apt.Plan{}, nil, err
	}
	plan, err := makePlan(ctx)
	if err != nil {
		return plan, nil, err
	}
	payload := map[string]any{"needed": len(plan.Changes) > 0, "changes": listed(plan.Changes)}
	if len(skipped) > 0 {
		payload["skipped_sources"] = skipped
	}
	return plan, payload, w.apt.Download(ctx, plan)
}

// install carries a plan out. Its payload lists what has changed, also after a failure.
func (w *work) install(ctx context.Context, plan apt.Plan) error {
	changes, err := w.apt.Install(ctx, plan)
	return errors.Join(err, w.call.SetPayload(map[string]any{"changes": listed(changes)}))
}

// upgrade installs the datastore's packages. It restarts the datastore unless their scripts have done that.
func (w *work) upgrade(ctx context.Context) error {
	if name := w.file.Replace.Upgrade; name != "" {
		return w.upgradeByCommand(ctx, name)
	}
	plan, err := w.planUpgrade(ctx)
	if err != nil {
		return err
	}
	before, _ := w.server.look(ctx)
	if owes, _ := w.debts.read(); len(plan.Changes) == 0 && w.checkVersion(plan, &before, &before) == nil && !w.continues(owes.Stop) {
		w.call.Say("there is nothing to install")
		return w.install(ctx, plan) // for its payload
	}
	if err := w.apt.Download(ctx, plan); err != nil { // somebody may have cleaned apt's cache since prepare_upgrade, and the node still serves
		return err
	}
	if len(plan.Changes) > 0 { // whatever an earlier attempt has restarted, it was not these packages
		if err := w.debts.change(func(o *owed) { o.Stop, o.Upgrade = nil, plan.Changes }); err != nil {
			return err
		}
	}
	after, err := w.cycle(ctx, func(ctx context.Context, before *sight) error {
		if err := w.install(ctx, plan); err != nil {
			return err
		}
		return w.restartOnce(ctx, before)
	})
	if err != nil {
		return err
	}
	return w.checkVersion(plan, &before, &after)
}

// upgradeByCommand runs the command that replaces apt. Only the command knows what its version means, so another one is no failure.
func (w *work) upgradeByCommand(ctx context.Context, name string) error {
	after, err := w.cycle(ctx, func(ctx context.Context, before *sight) error {
		if err := w.call.Command(ctx, name); err != nil {
			return err
		}
		return w.restartOnce(ctx, before)
	})
	if err != nil {
		return err
	}
	if asked, runs := w.args.Version, after.StoreVersion; asked != "" && runs != "" && !apt.IsVersion(runs, asked) && !apt.IsVersion(asked, runs) {
		w.call.Warn("the run has asked for version " + asked + ", but the datastore reports " + runs)
	}
	return w.checkVersion(apt.Plan{}, &after, &after)
}

// restartOnce restarts the datastore after an installation, unless that has restarted it with the new program.
func (w *work) restartOnce(ctx context.Context, before *sight) error {
	seen, err := w.await(ctx, func(seen *sight) (string, error) {
		if seen.StartID != "" || w.file.Unit == "" {
			return "", nil
		}
		if unit, err := w.systemd.Unit(ctx, w.file.Unit); err != nil || unit.Stopped() || before.StartID == "" {
			return "", nil
		}
		return "the packages have restarted the datastore, and it does not answer yet", nil
	})
	if err != nil || seen.StartID != "" && seen.StartID != before.last.startID && !runsOldProgram(&seen) {
		return err
	}
	if !w.stopsInPlace(&seen) { // an installation takes long, and a failover may have made it the primary
		if _, err := w.leave(ctx); err != nil {
			return fmt.Errorf("the packages are installed, but it was not restarted: %w", err)
		}
	}
	return w.restartServer(ctx)
}

// checkVersion checks that the datastore runs the versions of a plan, which this attempt or an earlier one has installed. Its own package is the
// one whose version it reported before.
func (w *work) checkVersion(plan apt.Plan, before, after *sight) error {
	if runsOldProgram(after) {
		return fmt.Errorf("process %d still runs the old program", after.PID)
	}
	owes, err := w.debts.read()
	if err != nil {
		return err
	}
	var wanted *apt.Change
	for _, change := range owes.Upgrade {
		if plan.Versions[change.Package] != change.To || !apt.IsVersion(change.From, before.StoreVersion) {
			continue
		}
		if after.StoreVersion == "" || apt.IsVersion(change.To, after.StoreVersion) {
			return nil
		}
		wanted = &change
	}
	if wanted != nil {
		return fmt.Errorf("%s %s is installed, but the datastore runs version %s: its unit may start another program", wanted.Package, wanted.To, after.StoreVersion)
	}
	return nil
}

func (w *work) planPatch(ctx context.Context) (apt.Plan, error) {
	return w.apt.PlanPatch(ctx, w.file.Packages, w.file.Unit)
}

// preparePatch downloads the system's updates, while the node serves. Its payload says whether there are any.
func (w *work) preparePatch(ctx context.Context) error {
	if w.file.Replace.Patch != "" {
		return w.call.SetPayload(map[string]any{"needed": true})
	}
	_, payload, err := w.download(ctx, w.planPatch)
	if err != nil {
		return err
	}
	return w.call.SetPayload(payload)
}

// patch installs the system's updates. The datastore goes on serving.
func (w *work) patch(ctx context.Context) error {
	if name := w.file.Replace.Patch; name != "" {
		return w.call.Command(ctx, name)
	}
	plan, err := w.planPatch(ctx)
	if err != nil {
		return err
	}
	return w.install(ctx, plan)
}
