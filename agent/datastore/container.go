package datastore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/agent/internal/advice"
	"github.com/replicante-io/playbooks/agent/internal/installer"
	"github.com/replicante-io/playbooks/agent/internal/machine"
)

// An update of a container runtime can restart its containers, but a run does not treat the action patch as a stop. So patch leaves the
// runtime out, and the node reports that it needs a restart. The same run's restart installs the runtime, after the hand-over and
// under all the rules for a stop.

// runtimePackages are the packages of container runtimes.
var runtimePackages = []string{"docker", "docker.io", "docker-ce", "docker-ee", "moby-engine", "containerd", "containerd.io", "moby-containerd",
	"podman", "cri-o", "lxc", "lxd", "incus", "incus-base"}

// runtimeUpdate records the packages that a patch has left for the restart.
type runtimeUpdate struct {
	RunID             string   `json:"run_id"`
	Packages          []string `json:"packages"`
	SkipFailedSources bool     `json:"skip_failed_sources,omitempty"`
}

// reason says why the server needs a restart. It returns "" for nil.
func (u *runtimeUpdate) reason() string {
	if u == nil {
		return ""
	}
	return "the update of " + strings.Join(u.Packages, ", ") + " can stop the server's container"
}

// runtimesIn returns the container runtimes that a plan updates.
func runtimesIn(plan installer.Plan) (packages []string) {
	for _, change := range plan.Changes {
		if change.From != "" && slices.Contains(runtimePackages, change.Package) {
			packages = append(packages, change.Package)
		}
	}
	return packages
}

func (w *work) saveRuntimeUpdate(update *runtimeUpdate) error {
	return w.pending.change(func(p *pendingWork) { p.Runtime = update })
}

// withoutRuntime returns the part of a patch that cannot stop the server. A server whose process is unknown may be in a container too.
func (w *work) withoutRuntime(ctx context.Context, plan installer.Plan) (installer.Plan, error) {
	update := &runtimeUpdate{w.call.RunID(), runtimesIn(plan), w.args.SkipFailedSources}
	if len(update.Packages) == 0 {
		return plan, nil
	}
	switch status, _ := w.server.check(ctx); {
	case machine.Find(status.PID).Runs() && !machine.InContainer(status.PID):
		return plan, w.saveRuntimeUpdate(nil)
	case !w.file.Allows("restart"):
		w.call.WarnOf(fmt.Errorf("%s, so the patch has left it out; %w", update.reason(), advice.New("add restart to datastore.allow")))
	default:
		w.call.Say("%s, so it is left for the restart", update.reason())
		if err := w.saveRuntimeUpdate(update); err != nil {
			return plan, err
		}
	}
	return w.installer().PlanPatch(ctx, slices.Concat(w.file.Packages, update.Packages), w.file.Unit)
}

// restartWithRuntime installs what a patch has left out, and sees to it that the server restarts once.
func (w *work) restartWithRuntime(ctx context.Context, update *runtimeUpdate) error {
	w.args.SkipFailedSources = update.SkipFailedSources
	before, _ := w.server.check(ctx) // if the check fails, the status is UNKNOWN
	plan, err := w.planPatch(ctx)
	if err != nil {
		return err
	}
	if err := w.installer().Download(ctx, plan); err != nil {
		return err
	}
	if len(plan.Changes) > 0 { // a restart by an earlier attempt does not count
		if err := w.forgetStop(); err != nil {
			return err
		}
		if _, err := w.awaitSafe(ctx, before.UnsafeToStop() != ""); err != nil { // the download may have waited for minutes
			return err
		}
	}
	if _, err := w.cycle(ctx, func(ctx context.Context, before *serverStatus) error {
		return w.installAndRestart(ctx, before, func() error { return w.install(ctx, plan) })
	}); err != nil {
		return err
	}
	return w.saveRuntimeUpdate(nil)
}
