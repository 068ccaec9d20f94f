package dnf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/installer"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/release"
)

// These options show the versions that the plugin versionlock or the option excludepkgs hide. ignoringHolds respects that option in a
// source's own file, where it often decides which of two sources provides a package.
var (
	ignoringHolds    = []string{"--disableexcludes=main", "--disableplugin=versionlock"}
	ignoringExcludes = []string{"--disableexcludes=all", "--disableplugin=versionlock"}
)

// planner answers questions about one state of the lists and of the installed packages.
type planner struct {
	*Dnf
	have    database
	options []string
}

func (d *Dnf) newPlanner(ctx context.Context) (p planner, err error) {
	p.Dnf = d
	if p.have, err = d.consistentPackages(ctx); err == nil {
		p.options, err = d.planOptions()
	}
	return p, err
}

// PlanUpgrade implements installer.Installer.
func (d *Dnf) PlanUpgrade(ctx context.Context, packages []string, version string, chosen map[string]string) (plan installer.Plan, err error) {
	p, err := d.newPlanner(ctx)
	if err := cmp.Or(err, p.have.sources().CheckInstalled(packages)); err != nil {
		return plan, err
	}
	if plan.Versions, err = p.targets(ctx, packages, version, chosen); err != nil {
		return plan, err
	}
	specs, err := p.siblings(ctx, plan.Versions)
	for _, name := range packages {
		if !p.have.has(name, plan.Versions[name]) {
			specs = append(specs, name+"-"+plan.Versions[name])
		}
	}
	if err == nil && len(specs) > 0 {
		err = p.complete(ctx, &plan, append([]string{"install"}, specs...))
	}
	for _, name := range packages {
		if target := plan.Versions[name]; printedError(err, "filtered out by exclude filtering for argument: "+name+"-"+target) {
			return plan, reason.Errorf("package %s is held at %s", name, p.have.latest(name).version).
				Advise("to get %s, remove it from dnf's versionlock, or from exclude or excludepkgs in dnf.conf or a source's file", target)
		}
	}
	return plan, cmp.Or(err, d.CheckUpgrade(plan, packages, version, func(path string) (string, error) { return d.ownerOf(ctx, path) }))
}

// targets returns the version that each package has after the upgrade. If no source offers either the installed version or another one to
// install, the package's own source may exclude it. Such a package gets the excluded version, so that the plan reports it as held.
func (p planner) targets(ctx context.Context, packages []string, version string, chosen map[string]string) (map[string]string, error) {
	targets, available, err := p.targetsWith(ctx, ignoringHolds, packages, version, chosen)
	hidden := slices.DeleteFunc(slices.Clone(packages), func(name string) bool {
		return slices.Contains(available[name], targets[name]) || slices.Contains(available[name], p.have.latest(name).version)
	})
	if err == nil && len(hidden) > 0 {
		var excluded map[string]string
		var versions map[string][]string
		excluded, versions, err = p.targetsWith(ctx, ignoringExcludes, hidden, version, chosen)
		maps.Copy(targets, excluded)
		maps.Copy(available, versions)
	}
	for _, name := range packages {
		err = cmp.Or(err, p.CheckChosen(name, chosen[name], append(available[name], p.have.latest(name).version)))
	}
	return targets, err
}

// targetsWith returns the targets and the available versions, as dnf sees them with some further options.
func (p planner) targetsWith(ctx context.Context, options, packages []string, version string, chosen map[string]string) (map[string]string, map[string][]string, error) {
	p.options = slices.Concat(p.options, options)
	available, err := p.query(ctx, packages...)
	if err != nil {
		return nil, nil, err
	}
	newest := map[string]string{}
	if open := slices.DeleteFunc(slices.Clone(packages), func(name string) bool { return chosen[name] != "" }); len(open) > 0 && version == "" {
		newest, err = p.newestInSeries(ctx, available, open)
	} else if len(open) > 0 {
		newest, err = p.newestMatching(ctx, available, func(_, v string) bool { return installer.IsVersion(v, version) })
	}
	targets := map[string]string{}
	for _, name := range packages {
		targets[name] = cmp.Or(chosen[name], newest[name], p.have.latest(name).version)
	}
	return targets, available, err
}

// newestInSeries returns dnf's choice for each package, unless that is of another series. It then returns the newest update in the
// installed series, if there is one.
func (p planner) newestInSeries(ctx context.Context, available map[string][]string, packages []string) (map[string]string, error) {
	inSeries := func(name, v string) bool {
		return installer.Change{Package: name, From: p.have.latest(name).version, To: v}.InSeries()
	}
	newest, err := p.updates(ctx, append([]string{"--best", "upgrade"}, packages...))
	bound := map[string][]string{}
	for _, name := range packages {
		if v := newest[name]; !inSeries(name, v) {
			p.SayOfOtherSeries(name, v)
			bound[name] = available[name]
			delete(newest, name)
		}
	}
	if err != nil {
		return nil, err
	}
	within, err := p.newestMatching(ctx, bound, func(name, v string) bool {
		return inSeries(name, v) && !release.Older(v, p.have.latest(name).version)
	})
	maps.Copy(newest, within)
	return newest, err
}

// newestMatching lets dnf compare the available versions that match.
func (p planner) newestMatching(ctx context.Context, available map[string][]string, matches func(name, version string) bool) (map[string]string, error) {
	var specs []string
	for name, versions := range available {
		for _, v := range versions {
			if matches(name, v) {
				specs = append(specs, name+"-"+v)
			}
		}
	}
	if len(specs) == 0 {
		return nil, nil
	}
	found, err := p.query(ctx, append(specs, "--latest-limit=1")...)
	newest := map[string]string{}
	for name, versions := range found {
		newest[name] = versions[0]
	}
	return newest, err
}

// siblings returns NAME-VERSION for the other installed packages that are built from the same sources as the given packages, and can
// be upgraded to the same versions. Held packages stay as they are.
func (p planner) siblings(ctx context.Context, versions map[string]string) (specs []string, err error) {
	siblings := p.have.sources().Siblings(versions)
	maps.DeleteFunc(siblings, p.have.has)
	if len(siblings) == 0 {
		return nil, nil
	}
	names := slices.Sorted(maps.Keys(siblings))
	updates, err := p.updates(ctx, []string{"--nobest", "upgrade"})
	if err != nil {
		return nil, err
	}
	available, err := p.query(ctx, slices.Concat(ignoringHolds, names)...)
	for _, name := range names {
		switch {
		case err != nil || updates[name] == "":
		case slices.Contains(available[name], siblings[name]):
			specs = append(specs, name+"-"+siblings[name])
		default:
			p.WarnOfSibling(name, siblings[name])
		}
	}
	return specs, err
}

// query returns the versions that the sources have for the installed architectures, by package.
func (p planner) query(ctx context.Context, args ...string) (map[string][]string, error) {
	lines, err := p.Query(ctx, "dnf", slices.Concat(p.options, []string{"--quiet", "repoquery", "--queryformat", "%{name} %{arch} %{evr}"}, args)...)
	versions := map[string][]string{}
	for _, line := range lines {
		if fields := strings.Fields(line); len(fields) == 3 && (fields[1] == "noarch" || fields[1] == p.have.latest(fields[0]).arch) {
			versions[fields[0]] = append(versions[fields[0]], strings.TrimPrefix(fields[2], "0:"))
		}
	}
	return versions, err
}

// PlanPatch implements installer.Installer. Like apt, it leaves out an update that needs a newer version of a kept package, or
// that would remove another package.
func (d *Dnf) PlanPatch(ctx context.Context, packages []string, unit string) (plan installer.Plan, err error) {
	p, err := d.newPlanner(ctx)
	if err != nil {
		return plan, err
	}
	return p.planPatch(ctx, packages, unit)
}

func (p planner) planPatch(ctx context.Context, packages []string, unit string) (plan installer.Plan, err error) {
	kept, err := p.Kept(ctx, p.have.sources(), installer.Server{Packages: packages, Unit: unit}, func(file string) (string, error) {
		return p.ownerOf(ctx, "/usr/lib/systemd/system/"+file, "/etc/systemd/system/"+file)
	}, func(path string) (string, error) { return p.ownerOf(ctx, path) })
	if err != nil {
		return plan, err
	}
	system, err := p.ownerOf(ctx, "/etc/os-release")
	if err != nil {
		return plan, err
	}
	args := []string{"--nobest", "upgrade"}
	for _, name := range kept {
		args = append(args, "--exclude="+name)
	}
	for {
		err = p.complete(ctx, &plan, args)
		removal, removes := errors.AsType[*removalError](err)
		if !removes {
			return plan, cmp.Or(err, p.CheckPatch(plan, kept, system))
		}
		if args, err = p.excludeObsoleters(ctx, removal, args); err != nil {
			return plan, err
		}
	}
}

// removalError refuses a simulation that removes a package.
type removalError struct {
	error
	name  string
	steps []step
}

// excludeObsoleters adds arguments that leave out the packages which replace an installed one. The option obsoletes=0 does not cover
// the update of an installed package. If no such package is left, excludeObsoleters returns the refusal.
func (p planner) excludeObsoleters(ctx context.Context, removal *removalError, args []string) ([]string, error) {
	names, err := p.Query(ctx, "dnf", slices.Concat(p.options, []string{"--quiet", "repoquery", "--queryformat", "%{name}", "--whatobsoletes", removal.name})...)
	names = slices.DeleteFunc(names, func(name string) bool {
		return slices.Contains(args, "--exclude="+name) || !slices.ContainsFunc(removal.steps, func(s step) bool { return s.name == name })
	})
	if err != nil || len(names) == 0 {
		return nil, cmp.Or(err, error(removal))
	}
	for _, name := range names {
		args = append(args, "--exclude="+name)
		if p.Action != nil { // nil while the agent only counts the pending updates
			p.Action.WarnOf(reason.Errorf("the update of %s is left out, because it would remove %s", name, removal.name).
				Advise("to accept that, install it by hand"))
		}
	}
	return args, nil
}

// step is one line of a simulation, such as "---> Package redis.x86_64 7.0.15-1 will be an upgrade". Unlike dnf's table, these lines
// are never wrapped.
type step struct{ name, version, fate string }

var stepLine = regexp.MustCompile(`^---> Package (\S+)\.\w+ (?:0:)?(\S+) will be (.+)$`)

func readSteps(lines []string) (steps []step) {
	for _, line := range lines {
		if match := stepLine.FindStringSubmatch(line); match != nil {
			steps = append(steps, step{match[1], match[2], match[3]})
		}
	}
	return steps
}

func (p planner) simulate(ctx context.Context, args []string) ([]step, error) {
	lines, err := p.Query(ctx, "dnf", slices.Concat([]string{"--verbose", "--assumeno"}, p.options, args)...)
	steps := readSteps(lines)
	switch {
	case !printedError(err, aborted):
		return steps, err
	case len(steps) == 0:
		return nil, reason.Errorf("dnf has something to install, but the agent cannot read its plan").
			Advise("name commands in datastore.replace")
	}
	return steps, nil
}

func printedError(err error, ending string) bool {
	failure, failed := errors.AsType[*installer.Failure](err)
	return failed && slices.ContainsFunc(failure.Errors, func(line string) bool { return strings.HasSuffix(line, ending) })
}

// updates returns the versions to which a command would upgrade packages.
func (p planner) updates(ctx context.Context, args []string) (map[string]string, error) {
	steps, err := p.simulate(ctx, args)
	versions := map[string]string{}
	for _, s := range steps {
		if s.fate == "an upgrade" {
			versions[s.name] = s.version
		}
	}
	return versions, err
}

// complete fills in the arguments and the changes of a plan.
func (p planner) complete(ctx context.Context, plan *installer.Plan, args []string) error {
	steps, err := p.simulate(ctx, args)
	if err == nil {
		plan.Args = slices.Concat(p.options, args)
		plan.Changes, err = p.changes(steps)
	}
	return err
}

// changes refuses removals and downgrades. It allows dnf to remove the oldest kernel when it installs a new one.
func (p planner) changes(steps []step) (changes []installer.Change, err error) {
	for _, s := range steps {
		change := installer.Change{Package: s.name, From: p.have.latest(s.name).version, To: s.version}
		switch s.fate {
		case "upgraded", "downgraded": // these lines have the old version
		case "installed", "an upgrade", "obsoleting":
			if !slices.Contains(changes, change) {
				changes = append(changes, change)
			}
		case "a downgrade":
			return nil, change.RefuseDowngrade()
		case "erased", "obsoleted":
			if !slices.ContainsFunc(steps, func(other step) bool {
				return other.name == s.name && (other.fate == "installed" || other.fate == "an upgrade")
			}) {
				return nil, &removalError{p.RefuseRemoval(s.name), s.name, steps}
			}
		default:
			return nil, fmt.Errorf("dnf says that %s will be %.32q, which the agent does not understand; nothing was installed", s.name, s.fate)
		}
	}
	return changes, nil
}
