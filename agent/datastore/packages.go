package datastore

import (
	"context"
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
	plan, err := w.download(ctx, w.planUpgrade)
	if err != nil {
		return err
	}
	seen, _ := w.server.look(ctx) // the sight has the error
	return w.call.SetPayload(map[string]any{"needed": len(plan.Changes) > 0 || runsOldProgram(&seen), "versions": plan.Versions, "changes": listed(plan.Changes)})
}

// download makes a plan from fresh lists of packages, and downloads what it needs.
func (w *work) download(ctx context.Context, makePlan func(context.Context) (apt.Plan, error)) (apt.Plan, error) {
	lasting, cancel := w.untilClosing(ctx)
	defer cancel()
	if err := w.apt.Update(lasting, w.call); err != nil {
		return apt.Plan{}, err
	}
	plan, err := makePlan(ctx)
	if err != nil || len(plan.Changes) == 0 {
		return plan, err
	}
	return plan, w.apt.Download(lasting, w.call, plan)
}

// install waits for the end of apt, even after a cancel: the node must get no other work meanwhile.
func (w *work) install(ctx context.Context, plan apt.Plan) error {
	if len(plan.Changes) == 0 {
		return nil
	}
	lasting, cancel := w.untilClosing(ctx)
	defer cancel()
	if err := w.apt.Install(lasting, w.call, plan); err != nil {
		return err
	}
	return w.call.SetPayload(map[string]any{"changes": listed(plan.Changes)})
}

// upgrade installs the datastore's packages. It restarts the datastore unless their scripts have done that.
func (w *work) upgrade(ctx context.Context) error {
	if name := w.file.Replace.Upgrade; name != "" {
		_, err := w.cycle(ctx, func(ctx context.Context, before *sight) error {
			if err := w.call.Command(ctx, name); err != nil {
				return err
			}
			return w.restartOnce(ctx, before)
		})
		return err
	}
	if err := w.apt.AwaitIdle(ctx, w.call); err != nil {
		return err
	}
	plan, err := w.planUpgrade(ctx)
	if err != nil {
		return err
	}
	before, _ := w.server.look(ctx)
	if owes, _ := w.debts.read(); len(plan.Changes) == 0 && !runsOldProgram(&before) && !w.continues(owes.Stop) {
		w.call.Say("there is nothing to install")
		return nil
	}
	if len(plan.Changes) > 0 { // whatever an earlier attempt has restarted, it was not these packages
		if err := w.forgetStop(); err != nil {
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
	return checkVersion(plan, &before, &after)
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
	if err != nil || seen.StartID != "" && seen.StartID != before.StartID && !runsOldProgram(&seen) {
		return err
	}
	if !w.stopsInPlace(&seen) { // an installation takes long, and a failover may have made it the primary
		if _, err := w.leave(ctx); err != nil {
			return fmt.Errorf("the packages are installed, but it was not restarted: %w", err)
		}
	}
	return w.restartServer(ctx)
}

// checkVersion checks that the datastore runs what has been installed. Its own package is the one whose version it reported before.
func checkVersion(plan apt.Plan, before, after *sight) error {
	if runsOldProgram(after) {
		return fmt.Errorf("process %d still runs the old program", after.PID)
	}
	var wanted *apt.Change
	for _, change := range plan.Changes {
		if plan.Versions[change.Package] == "" || !apt.IsVersion(change.From, before.StoreVersion) {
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
	plan, err := w.download(ctx, w.planPatch)
	if err != nil {
		return err
	}
	return w.call.SetPayload(map[string]any{"needed": len(plan.Changes) > 0, "changes": listed(plan.Changes)})
}

// patch installs the system's updates. The datastore goes on serving.
func (w *work) patch(ctx context.Context) error {
	if name := w.file.Replace.Patch; name != "" {
		return w.call.Command(ctx, name)
	}
	if err := w.apt.AwaitIdle(ctx, w.call); err != nil {
		return err
	}
	plan, err := w.planPatch(ctx)
	if err != nil {
		return err
	}
	return w.install(ctx, plan)
}
