package datastore

import (
	"context"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/entries"
	"github.com/replicante-io/playbooks/internal/agent/installer"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// This file says what the built-in actions do to the other nodes of the machine. A run holds those that the agent names, and passes their
// names in the argument held. An action affects no other, unless that argument is missing because the run overrides shared_machine.

// neighbours returns the entries that can be read. The node's caveats report an error.
func (d *Datastore) neighbours() []entries.Entry {
	all, _ := d.machineCheck.neighbours()
	return all
}

// Affects returns the actions, besides a reboot, that may stop or change a neighbour. It returns nil on a nil Datastore.
func (d *Datastore) Affects(e entries.Entry) (actions []string) {
	if d == nil {
		return nil
	}
	own := d.file.Replace
	if own.Upgrade != "" && !own.OwnServerOnly || own.Upgrade == "" && !d.file.UpgradesImage() && d.changes(d.file.Packages, e) {
		actions = append(actions, record.ActionUpgrade, record.ActionUpgradeSeries)
	}
	if own.Patch != "" && !own.OwnServerOnly {
		actions = append(actions, record.ActionPatch)
	}
	if e.Container != "" && d.pending.peek().Runtime != nil {
		actions = append(actions, record.ActionRestart)
	}
	return slices.DeleteFunc(actions, func(kind string) bool { return !d.allows(kind) })
}

// changes reports whether an upgrade of packages of this node's datastore replaces a neighbour's program. If its file lists no packages,
// the same kind of server is assumed to come from the same ones.
func (d *Datastore) changes(packages []string, e entries.Entry) bool {
	if e.Container != "" || e.Driver == "" || len(packages) == 0 {
		return false
	}
	theirs, _ := kindNamed(e.Driver) // an unknown driver has no programs
	alike := e.Driver == d.kind.Name || slices.Contains(theirs.Programs, d.kind.Manages) || slices.Contains(d.kind.Programs, theirs.Manages)
	return len(e.Packages) == 0 && alike || slices.ContainsFunc(packages, func(name string) bool { return slices.Contains(e.Packages, name) })
}

// changedBy returns the neighbours whose programs an upgrade replaces.
func (d *Datastore) changedBy(plan installer.Plan) []entries.Entry {
	var packages []string
	for _, change := range plan.Changes {
		packages = append(packages, change.Package)
	}
	return slices.DeleteFunc(d.neighbours(), func(e entries.Entry) bool { return !d.changes(packages, e) })
}

func (d *Datastore) inContainers() []entries.Entry {
	return slices.DeleteFunc(d.neighbours(), func(e entries.Entry) bool { return e.Container == "" })
}

func pathsOf(all []entries.Entry) []string {
	paths := []string{}
	for _, e := range all {
		paths = append(paths, e.Key().Path())
	}
	return paths
}

// notHeld returns those of the neighbours that this attempt must not affect, as a list for a message.
func (a *attempt) notHeld(paths []string) string {
	return strings.Join(slices.DeleteFunc(paths, func(path string) bool { return a.args.Held == nil || slices.Contains(*a.args.Held, path) }), ", ")
}

// postponeUnlessHeld lets the run repeat its holds if it has missed a neighbour, such as one that has only just joined.
func (a *attempt) postponeUnlessHeld(paths []string) error {
	if missed := a.notHeld(paths); missed != "" {
		return a.postpone(reason.Errorf("the run does not hold %s, which this step would stop too", missed))
	}
	return nil
}

// refuseOtherUpgrades fails if an upgrade would change a neighbour that it must leave alone.
func (a *attempt) refuseOtherUpgrades(plan installer.Plan) error {
	changed := pathsOf(a.changedBy(plan))
	if a.target.Series() != "" && a.args.Held != nil && len(changed) > 0 {
		return reason.Errorf("the upgrade would also move %s to another release series; nothing was installed", strings.Join(changed, ", "))
	}
	if missed := a.notHeld(changed); missed != "" {
		return reason.Errorf("the upgrade would also change the packages of %s, which the run does not hold; nothing was installed", missed).Advise("start a new run")
	}
	return nil
}

// ofOtherSeries refuses the upgrade to another series if a neighbour would get it too. Nobody has checked that step for its data.
func (d *Datastore) ofOtherSeries() (why *reason.Reason) {
	if d.file.Replace.Upgrade != "" || d.file.UpgradesImage() || !d.allows(record.ActionUpgradeSeries) {
		return nil
	}
	shared := slices.DeleteFunc(d.neighbours(), func(e entries.Entry) bool { return !d.changes(d.file.Packages, e) })
	if len(shared) == 0 {
		return nil
	}
	return reason.New(record.ReasonSharedMachine, "its packages are also those of %s, which would get the other release series unchecked", machine.Some(pathsOf(shared))).
		On("series").Advise("check that step for each server of the machine, and install it inside repliagent hold --machine")
}

// stopContainers stops the neighbours' containers in order, because their engine would give them only seconds. See stopped.go.
func (a *attempt) stopContainers(ctx context.Context, forReboot bool) error {
	for _, e := range a.inContainers() {
		if err := a.stopRecorded(ctx, a.host.Open(refOf(&e)), a.processOf(ctx, e), forReboot); err != nil {
			return reason.Errorf("stop the container of %s: %w", e.Key().Path(), err)
		}
	}
	return nil
}

// processOf returns the PID of a neighbour's server, or 0. A stop needs it if the container's first process passes no signal on.
func (d *Datastore) processOf(ctx context.Context, e entries.Entry) int {
	if pid, err := d.host.Listener(e.Address); err == nil {
		return pid
	}
	for _, o := range d.machineCheck.otherServers(ctx, d.lastStatus()) {
		if o.node != nil && o.node.Key() == e.Key() {
			return o.pid
		}
	}
	return 0
}

// startContainers undoes stopContainers, because this node's server may need a neighbour for its start. The run waits for their health.
func (a *attempt) startContainers(ctx context.Context) {
	for _, e := range a.inContainers() {
		by := a.host.Open(refOf(&e))
		if slices.ContainsFunc(a.pending.peek().Stopped, func(s stopped) bool { return s.Ref == by.Ref() }) {
			if err := a.startRecorded(ctx, by); err != nil {
				a.call.WarnOf(reason.Errorf("the container of %s has not started again: %w", e.Key().Path(), err))
			}
		}
	}
}

// keptBeside returns the other servers whose packages a patch leaves out. A process counts only if it is the main one of a service, so
// no other user of the machine can keep a package from its updates.
func (d *Datastore) keptBeside(ctx context.Context) (kept []installer.Server) {
	for _, e := range d.neighbours() {
		if e.Container == "" {
			kept = append(kept, installer.Server{Packages: e.Packages, Unit: e.Unit})
		}
	}
	for _, o := range d.machineCheck.otherServers(ctx, d.lastStatus()) {
		server := installer.Server{Unit: d.machineCheck.unitOf(ctx, o.pid)}
		if server.Unit == "" {
			continue
		}
		for _, pid := range append(o.managed, o.pid) {
			if program, _ := machine.Program(pid); machine.Script(pid) == "" { // an interpreter is part of the system
				server.Programs = append(server.Programs, program)
			}
		}
		kept = append(kept, server)
	}
	return kept
}

func (d *Datastore) lastStatus() *serverStatus {
	if status := d.server.latest.Load(); status != nil {
		return status
	}
	return &serverStatus{}
}

// warnOfOldPrograms names the neighbours in other clusters that run files which a patch has replaced, unless a reboot is due. The run
// restarts only the nodes of its own cluster.
func (a *attempt) warnOfOldPrograms(ctx context.Context) {
	if len(a.neighbours()) == 0 || new(machine.Watch).Status(0).NeedsReboot+a.packages.State(ctx).NeedsReboot != "" {
		return
	}
	for _, o := range a.machineCheck.otherServers(ctx, a.lastStatus()) {
		outdated := slices.ContainsFunc(append(o.managed, o.pid), func(pid int) bool {
			files, _ := machine.Replaced(pid) // a process that has just ended needs no restart
			return len(files) > 0
		})
		if outdated && o.node != nil && o.node.Cluster != a.cluster {
			a.call.WarnOf(reason.Errorf("a neighbour in cluster %s still runs files that the patch has replaced", o.node.Cluster).
				Advise("run replictl run start builtin.restart -c %s -p only_needed=true", o.node.Cluster))
		}
	}
}

// warnOfUpgraded names the other clusters to which an upgrade has brought a new version.
func (a *attempt) warnOfUpgraded(changed []entries.Entry) {
	for _, e := range changed {
		if e.Cluster != a.cluster {
			a.call.WarnOf(reason.Errorf("the upgrade has also changed the packages of a neighbour in cluster %s. Its start with them was not predicted, "+
				"and that cluster may now run mixed versions", e.Cluster).Advise("run replictl run start builtin.upgrade -c %s", e.Cluster))
		}
	}
}
