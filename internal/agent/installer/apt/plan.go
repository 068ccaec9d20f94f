package apt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/installer"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/escape"
)

// planOptions returns the options that a simulation and its installation share. apt would take the agent's sandbox for a chroot, where it
// ignores the phasing of updates, so the simulation would list packages that the installation leaves out.
func (a *Apt) planOptions() []string {
	return append(a.listOptions(), "-o", "Dir::Bin::ischroot=/bin/false")
}

// PlanUpgrade implements installer.Installer.
func (a *Apt) PlanUpgrade(ctx context.Context, packages []string, version string, chosen map[string]string) (installer.Plan, error) {
	have, err := a.consistentPackages(ctx)
	if err := cmp.Or(err, have.sources().CheckInstalled(packages)); err != nil {
		return installer.Plan{}, err
	}
	plan := installer.Plan{Versions: map[string]string{}, Args: append(a.planOptions(), "--only-upgrade", "install")}
	differs := false
	for _, name := range packages {
		now := have[name]
		target, err := a.target(ctx, name, now.version, version, chosen[name])
		plan.Versions[name] = target
		switch {
		case err != nil:
			return installer.Plan{}, err
		case target == now.version:
			continue
		case now.held:
			return installer.Plan{}, reason.Errorf("package %s is held at %s", name, now.version).Advise("to get %s, run apt-mark unhold %s", target, escape.Shell(name))
		}
		plan.Args, differs = append(plan.Args, name+"="+target), true
	}
	siblings, err := a.siblings(ctx, have, plan.Versions)
	if err != nil {
		return installer.Plan{}, err
	}
	plan.Args = append(plan.Args, siblings...)
	if differs || len(siblings) > 0 {
		err = a.simulate(ctx, &plan)
	}
	return plan, cmp.Or(err, a.CheckUpgrade(plan, packages, version, func(path string) (string, error) { return a.search(ctx, path) }))
}

// PlanPatch implements installer.Installer.
func (a *Apt) PlanPatch(ctx context.Context, packages []string, unit string) (installer.Plan, error) {
	have, err := a.consistentPackages(ctx)
	if err != nil {
		return installer.Plan{}, err
	}
	return a.planPatch(ctx, have, packages, unit, "apt.pins")
}

// CountPatch implements installer.Installer. It uses its own file of pins, because an action may be using the other.
func (a *Apt) CountPatch(ctx context.Context, packages []string, unit string) (int, error) {
	have, err := a.packages(ctx)
	if err := cmp.Or(err, a.checkCached(ctx)); err != nil {
		return 0, err
	}
	plan, err := a.planPatch(ctx, have, packages, unit, "apt-count.pins", readOnly...)
	return len(plan.Changes), err
}

// readOnly keeps a simulation from writing apt's caches. A simulation never takes a lock.
var readOnly = []string{"-o", "Dir::Cache::pkgcache=", "-o", "Dir::Cache::srcpkgcache=", "-o", "Dir::Log::Planner="}

func (a *Apt) planPatch(ctx context.Context, have database, packages []string, unit, pinFile string, options ...string) (installer.Plan, error) {
	kept, err := a.Kept(ctx, have.sources(), installer.Server{Packages: packages, Unit: unit},
		func(file string) (string, error) { return a.search(ctx, "*/systemd/system/"+file) }, func(path string) (string, error) { return a.search(ctx, path) })
	if err != nil {
		return installer.Plan{}, err
	}
	pins, err := a.pin(pinFile, kept, have)
	if err != nil {
		return installer.Plan{}, fmt.Errorf("write the apt pin file: %w", err)
	}
	plan := installer.Plan{Args: slices.Concat(a.planOptions(), options, []string{"-o", "Dir::Etc::Preferences=" + pins, "--with-new-pkgs", "upgrade"})}
	if err := a.simulate(ctx, &plan); err != nil {
		return installer.Plan{}, err
	}
	return plan, a.CheckPatch(plan, kept, "base-files")
}

// pin writes an apt preferences file that keeps packages at their current versions, and returns its path. Unlike apt-mark hold, it
// has no lasting effect after a crash. The file is used instead of /etc/apt/preferences, so it includes that file's contents.
func (a *Apt) pin(fileName string, kept []string, have database) (string, error) {
	own, err := os.ReadFile("/etc/apt/preferences")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	var pins strings.Builder
	for _, name := range kept {
		fmt.Fprintf(&pins, "Package: %s\nPin: version %s\nPin-Priority: 1001\n\n", name, have[name].version)
	}
	file := filepath.Join(a.Dir, fileName)
	return file, os.WriteFile(file, append([]byte(pins.String()), own...), 0o600)
}

var simulated = regexp.MustCompile(`^(Inst|Remv|Purg) ([^ :]+)\S*(?: \[(\S+)\])?(?: \((\S+))?`)

// simulate fills in the changes of a plan. It refuses removals and downgrades.
func (a *Apt) simulate(ctx context.Context, plan *installer.Plan) error {
	lines, err := a.Query(ctx, "apt-get", append([]string{"--simulate"}, plan.Args...)...)
	if err != nil {
		return err
	}
	for _, line := range lines {
		match := simulated.FindStringSubmatch(line)
		if match == nil {
			continue
		}
		change := installer.Change{Package: match[2], From: match[3], To: match[4]}
		if match[1] != "Inst" {
			return a.RefuseRemoval(change.Package)
		}
		plan.Changes = append(plan.Changes, change)
		if change.From == "" {
			continue
		}
		if _, err := a.Query(ctx, "dpkg", "--compare-versions", change.To, "ge", change.From); errors.As(err, new(*exec.ExitError)) {
			return change.RefuseDowngrade()
		} else if err != nil {
			return err
		}
	}
	return nil
}

// Family implements installer.Installer.
func (a *Apt) Family(ctx context.Context, paths ...string) []string {
	have, err := a.packages(ctx)
	if err != nil {
		return nil
	}
	return have.sources().Family(paths, func(path string) (string, error) { return a.search(ctx, path) })
}

// Owner implements installer.Installer.
func (a *Apt) Owner(ctx context.Context, path string) (name, version string, err error) {
	if name, err = a.search(ctx, path); name == "" {
		return "", "", err
	}
	have, err := a.packages(ctx)
	return name, have[name].version, err
}
