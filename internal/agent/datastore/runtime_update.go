package datastore

import (
	"context"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/installer"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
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
	// Neighbour is set if only that node's server is in a container.
	Neighbour string `json:"neighbour,omitempty"`
}

// reason says why the server needs a restart. It returns "" for nil.
func (u *runtimeUpdate) reason() string {
	if u == nil {
		return ""
	}
	stops := "the server's container"
	if u.Neighbour != "" {
		stops = "the container of " + u.Neighbour
	}
	return "the update of " + strings.Join(u.Packages, ", ") + " can stop " + stops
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

func (a *attempt) saveRuntimeUpdate(update *runtimeUpdate) error {
	return a.pending.change(func(p *pendingWork) { p.Runtime = update })
}

// withoutRuntime returns the part of a patch that cannot stop the server or a neighbour. A server whose process is unknown may be in a container too.
func (a *attempt) withoutRuntime(ctx context.Context, plan installer.Plan) (installer.Plan, error) {
	update := &runtimeUpdate{RunID: a.call.RunID(), Packages: runtimesIn(plan), SkipFailedSources: a.args.SkipFailedSources}
	if len(update.Packages) == 0 {
		return plan, nil
	}
	status, _ := a.server.check(ctx) // if the check fails, the status is UNKNOWN
	outside := machine.Find(status.PID).Runs() && !machine.InContainer(status.PID)
	if outside {
		update.Neighbour = machine.Some(pathsOf(a.inContainers()))
	}
	switch {
	case outside && update.Neighbour == "":
		return plan, a.saveRuntimeUpdate(nil)
	case !a.file.Allows("restart"):
		a.call.WarnOf(reason.Errorf("%s, so the patch has left it out", update.reason()).Advise("add restart to datastore.allow"))
	default:
		a.call.Say("%s, so it is left for the restart", update.reason())
		if err := a.saveRuntimeUpdate(update); err != nil {
			return plan, err
		}
	}
	return a.installer().PlanPatch(ctx, slices.Concat(a.file.Packages, update.Packages), a.file.Unit)
}

// restartWithRuntime installs what a patch has left out, and makes sure that the server restarts once.
func (a *attempt) restartWithRuntime(ctx context.Context, update *runtimeUpdate) error {
	a.args.SkipFailedSources = update.SkipFailedSources
	if err := a.postponeUnlessHeld(pathsOf(a.inContainers())); err != nil {
		return err
	}
	before, _ := a.server.check(ctx) // if the check fails, the status is UNKNOWN
	plan, err := a.planPatch(ctx)
	if err != nil {
		return err
	}
	if err := a.installer().Download(ctx, plan); err != nil {
		return err
	}
	if len(plan.Changes) > 0 { // a restart by an earlier attempt does not count
		if err := a.forgetStop(); err != nil {
			return err
		}
		if _, err := a.awaitSafe(ctx, before.Has(driver.Unsafe)); err != nil { // the download may have waited for minutes
			return err
		}
	}
	if _, err := a.stopAndStart(ctx, func(ctx context.Context, before *serverStatus) error {
		return a.installAndRestart(ctx, before, func() error {
			if err := a.stopRecorded(ctx, a.supervisor, before.PID, false); err != nil { // the engine would give the server only seconds
				return err
			}
			defer a.startContainers(ctx)
			if err := a.stopContainers(ctx, false); err != nil {
				return err
			}
			return a.install(ctx, plan)
		})
	}); err != nil {
		return err
	}
	return a.saveRuntimeUpdate(nil)
}
