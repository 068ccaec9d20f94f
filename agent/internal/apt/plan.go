package apt

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Plan describes the package changes that apt would make.
type Plan struct {
	Changes []Change
	// Versions maps each of the datastore's packages to its version after the upgrade.
	Versions map[string]string
	args     []string
}

// Change describes the version change of one package.
type Change struct{ Package, From, To string } // From is "" for a new package

func (c Change) String() string {
	if c.From == "" {
		return c.Package + " " + c.To
	}
	return c.Package + " " + c.From + " -> " + c.To
}

// planOptions returns the options that a simulation and its installation share. apt would take the agent's sandbox for a chroot, where it
// ignores the phasing of updates, so the simulation would list packages that the installation leaves out.
func (a *Apt) planOptions() []string {
	return append(a.listOptions(), "-o", "Dir::Bin::ischroot=/bin/false")
}

// PlanUpgrade plans the upgrade of the datastore's packages. A package that is listed in the "chosen" map gets that exact version.
// Any other package gets the newest version that matches the version argument, or apt's candidate if that argument is empty. Only
// versions from apt's own lists are passed to apt. Installed packages from the same sources follow, because a patch leaves them out.
func (a *Apt) PlanUpgrade(ctx context.Context, packages []string, version string, chosen map[string]string) (Plan, error) {
	have, err := a.soundPackages(ctx)
	if err != nil {
		return Plan{}, err
	}
	plan := Plan{Versions: map[string]string{}, args: append(a.planOptions(), "--only-upgrade", "install")}
	differs := false
	for _, name := range packages {
		now, known := have[name]
		if !known {
			return Plan{}, fmt.Errorf("package %s is not installed; correct datastore.packages", name)
		}
		target, err := a.target(ctx, name, now.version, version, chosen[name])
		plan.Versions[name] = target
		switch {
		case err != nil:
			return Plan{}, err
		case target == now.version:
			continue
		case now.held:
			return Plan{}, fmt.Errorf("package %s is held at %s; to get %s, run apt-mark unhold %[1]s", name, now.version, target)
		}
		plan.args, differs = append(plan.args, name+"="+target), true
	}
	if version != "" && !slices.ContainsFunc(slices.Collect(maps.Values(plan.Versions)), func(v string) bool { return IsVersion(v, version) }) {
		return Plan{}, fmt.Errorf("apt has no version %s of %s", version, strings.Join(packages, " or "))
	}
	siblings, err := a.siblings(ctx, have, plan.Versions)
	if err != nil {
		return Plan{}, err
	}
	plan.args = append(plan.args, siblings...)
	if !differs && len(siblings) == 0 {
		return plan, nil
	}
	return plan, a.simulate(ctx, &plan, packages)
}

// ownerOf returns the package that owns a systemd unit, or "".
func (a *Apt) ownerOf(ctx context.Context, unit string) (string, error) {
	if template, _, instance := strings.Cut(unit, "@"); instance {
		unit = template + "@.service"
	}
	if unit == "" {
		return "", nil
	}
	return a.search(ctx, "*/systemd/system/"+unit)
}

// PlanPatch plans all available updates, except for the datastore's packages, packages built from the same sources, and Replicante's
// packages. The package that owns the datastore's unit counts as a datastore package, because its scripts would restart the unit.
func (a *Apt) PlanPatch(ctx context.Context, packages []string, unit string) (Plan, error) {
	have, err := a.soundPackages(ctx)
	if err != nil {
		return Plan{}, err
	}
	var kept []string
	for _, name := range packages {
		if _, known := have[name]; !known {
			return Plan{}, fmt.Errorf("package %s is not installed; correct datastore.packages", name)
		}
	}
	if owner, err := a.ownerOf(ctx, unit); err != nil {
		return Plan{}, err
	} else if have[owner].source != "" {
		packages = append(slices.Clone(packages), owner)
	}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		if strings.HasPrefix(name, "replicante-") || slices.ContainsFunc(packages, func(own string) bool { return have[own].source == have[name].source }) {
			kept = append(kept, name)
		}
	}
	pins, err := a.pin(kept, have)
	if err != nil {
		return Plan{}, fmt.Errorf("write the pins of apt: %w", err)
	}
	plan := Plan{args: append(a.planOptions(), "-o", "Dir::Etc::Preferences="+pins, "--with-new-pkgs", "upgrade")}
	if err := a.simulate(ctx, &plan, []string{"base-files"}); err != nil { // a new release series of base-files would mean a new OS release
		return Plan{}, err
	}
	if at := slices.IndexFunc(plan.Changes, func(c Change) bool { return slices.Contains(kept, c.Package) }); at >= 0 {
		return Plan{}, fmt.Errorf("apt would install %s, which a patch has to leave out", plan.Changes[at])
	}
	return plan, nil
}

// pin writes an apt preferences file that keeps packages at their current versions, and returns its path. Unlike apt-mark hold, it
// has no lasting effect after a crash. The file is used instead of /etc/apt/preferences, so it includes that file's contents.
func (a *Apt) pin(kept []string, have database) (string, error) {
	own, err := os.ReadFile("/etc/apt/preferences")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	var pins strings.Builder
	for _, name := range kept {
		fmt.Fprintf(&pins, "Package: %s\nPin: version %s\nPin-Priority: 1001\n\n", name, have[name].version)
	}
	file := filepath.Join(a.Dir, "apt.pins")
	return file, os.WriteFile(file, append([]byte(pins.String()), own...), 0o600)
}

var simulated = regexp.MustCompile(`^(Inst|Remv|Purg) ([^ :]+)\S*(?: \[(\S+)\])?(?: \((\S+))?`)

// simulate fills in the changes of a plan. It refuses removals and downgrades. The packages in keepSeries must also stay in their
// release series, such as 7.0.
func (a *Apt) simulate(ctx context.Context, plan *Plan, keepSeries []string) error {
	lines, err := a.ask(ctx, "apt-get", append([]string{"--simulate"}, plan.args...)...)
	if err != nil {
		return err
	}
	for _, line := range lines {
		match := simulated.FindStringSubmatch(line)
		if match == nil {
			continue
		}
		change := Change{match[2], match[3], match[4]}
		if match[1] != "Inst" {
			return fmt.Errorf("apt would remove %s; nothing was installed", change.Package)
		}
		plan.Changes = append(plan.Changes, change)
		if change.From == "" {
			continue
		}
		if _, err := a.ask(ctx, "dpkg", "--compare-versions", change.To, "ge", change.From); errors.As(err, new(*exec.ExitError)) {
			return fmt.Errorf("%s is a downgrade; nothing was installed", change)
		} else if err != nil {
			return err
		}
		if slices.Contains(keepSeries, change.Package) && !sameSeries(change) {
			return fmt.Errorf("%s is another release series, which needs its own procedure; nothing was installed", change)
		}
	}
	return nil
}

// Family finds the packages that own the given files. It returns all installed packages built from the same sources, except
// libraries. The result is nil if dpkg fails, and empty if no package owns the files.
func (a *Apt) Family(ctx context.Context, paths ...string) []string {
	have, err := a.packages(ctx)
	if err != nil {
		return nil
	}
	family := []string{}
	for _, path := range slices.DeleteFunc(paths, func(path string) bool { return !filepath.IsAbs(path) }) {
		name, err := a.search(ctx, path)
		if err != nil {
			return nil
		}
		owner, known := have[name]
		for name, other := range have {
			if known && other.source == owner.source && !strings.HasPrefix(name, "lib") {
				family = append(family, name)
			}
		}
	}
	slices.Sort(family)
	return slices.Compact(family)
}
