package installer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// Plan describes the changes that an installation would make.
type Plan struct {
	Changes []Change
	// Versions maps each of the datastore's packages to its version after the upgrade.
	Versions map[string]string
	// Args are the package manager's arguments.
	Args []string
}

// Change describes the version change of one package.
type Change struct{ Package, From, To string } // From is "" for a new package

func (c Change) String() string {
	if c.From == "" {
		return c.Package + " " + c.To
	}
	return c.Package + " " + c.From + " -> " + c.To
}

// RefuseDowngrade returns the error for a change that is a downgrade.
func (c Change) RefuseDowngrade() error {
	return fmt.Errorf("%s is a downgrade; nothing was installed", c)
}

// RefuseRemoval returns the error for a plan that removes a package.
func (t *Tool) RefuseRemoval(name string) error {
	return fmt.Errorf("%s would remove %s; nothing was installed", t.Name, name)
}

// CheckChosen returns an error if this node cannot get the version that another node has chosen. That version may be empty.
func (t *Tool) CheckChosen(name, chosen string, available []string) error {
	if chosen != "" && !slices.Contains(available, chosen) {
		return reason.Errorf("this node's %s has no version %s of %s, which the run installs on the other nodes", t.Name, chosen, name).
			Advise("check its sources")
	}
	return nil
}

// WarnOfSibling warns of a package that cannot follow the datastore to its new version.
func (t *Tool) WarnOfSibling(name, version string) {
	t.Action.WarnOf(reason.Errorf("%s has no version %s of %s, which is built from the datastore's source", t.Name, version, name).
		Advise("to upgrade it, add it to datastore.packages"))
}

// SayOfOtherSeries tells the action's log that an upgrade leaves out a version of another series.
func (t *Tool) SayOfOtherSeries(name, version string) {
	fmt.Fprintf(t.Action, "%s offers %s %s, but this upgrade stays within the installed series\n", t.Name, name, version)
}

// CheckUpgrade refuses a plan that lacks the requested version, moves one of the packages to another release series than Config.Series,
// or leaves an outdated plugin behind. The function ownerOf() returns the package that has a file, or "".
func (t *Tool) CheckUpgrade(plan Plan, packages []string, version string, ownerOf func(string) (string, error)) error {
	if version != "" && !slices.ContainsFunc(packages, func(name string) bool { return IsVersion(plan.Versions[name], version) }) {
		return fmt.Errorf("%s has no version %s of %s", t.Name, version, strings.Join(packages, " or "))
	}
	for _, change := range plan.Changes {
		if slices.Contains(packages, change.Package) && !change.InSeries() && !IsVersion(change.To, t.Series) {
			return reason.Of(otherSeries(change)).Advise("for another series, see docs/tasks/upgrade-series.md")
		}
	}
	for _, change := range plan.Changes {
		if err := t.checkPlugins(plan, change, ownerOf); err != nil {
			return err
		}
	}
	return nil
}

// checkPlugins refuses a change that would leave the server with a plugin for another version. A package replaces only the plugins that
// it contains.
func (t *Tool) checkPlugins(plan Plan, change Change, ownerOf func(string) (string, error)) error {
	if t.UnfitPlugins == nil {
		return nil
	}
	paths, err := t.UnfitPlugins(change.Package, change.To)
	if err != nil {
		return fmt.Errorf("list the plugins of %s: %w", change.Package, err)
	}
	var outdated []string
	for _, path := range paths {
		owner, err := ownerOf(path)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(plan.Changes, func(c Change) bool { return c.Package == owner }) {
			outdated = append(outdated, filepath.Base(filepath.Dir(path)))
		}
	}
	if len(outdated) > 0 {
		return fmt.Errorf("the server would not start after %s, because these added plugins fit only another version: %s. Nothing was installed. "+
			"Name an action in datastore.replace.upgrade that installs the package, and then removes and installs each of these plugins", change, machine.Some(outdated))
	}
	return nil
}

// CheckPatch refuses a plan that changes a kept package, or would install another release of the operating system. The argument
// "system" names the package whose version is that release.
func (t *Tool) CheckPatch(plan Plan, kept []string, system string) error {
	for _, change := range plan.Changes {
		if change.Package == system && !change.keepsSystem() {
			return otherSeries(change)
		}
		if slices.Contains(kept, change.Package) {
			return fmt.Errorf("%s would install %s, which must not be part of a patch", t.Name, change)
		}
	}
	return nil
}

func otherSeries(c Change) error {
	return fmt.Errorf("%s changes the release series, which needs a dedicated upgrade procedure; nothing was installed", c)
}

// Sources maps each installed package to the source package from which it was built.
type Sources map[string]string

// CheckInstalled returns an error unless all of the datastore's packages are installed.
func (s Sources) CheckInstalled(packages []string) error {
	for _, name := range packages {
		if _, installed := s[name]; !installed {
			return reason.Errorf("package %s is not installed", name).Advise("correct datastore.packages")
		}
	}
	return nil
}

// related returns the packages that share a source with one of the given packages, including those packages. The result is sorted.
func (s Sources) related(packages []string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(name string) bool {
		return !slices.ContainsFunc(packages, func(own string) bool { return own == name || s[own] != "" && s[own] == s[name] })
	})
}

// Siblings returns the other packages that share a source with a package in the "versions" map, each with that package's version.
func (s Sources) Siblings(versions map[string]string) map[string]string {
	siblings := map[string]string{}
	for _, own := range slices.Sorted(maps.Keys(versions)) {
		for _, name := range s.related([]string{own}) {
			if versions[name] == "" {
				siblings[name] = versions[own]
			}
		}
	}
	return siblings
}

// Kept returns the packages that a patch leaves out: those of the datastore and of the machine's other servers, packages built from the
// same sources, and Replicante's packages. The package that owns a server's unit counts too, because its scripts would restart the unit.
// The functions get the name of a unit file and a path, and return "" if no package has that file.
func (t *Tool) Kept(ctx context.Context, s Sources, own Server, ownerOfUnit, ownerOf func(string) (string, error)) ([]string, error) {
	if err := s.CheckInstalled(own.Packages); err != nil {
		return nil, err
	}
	servers := []Server{own}
	if t.Beside != nil {
		servers = append(servers, t.Beside(ctx)...)
	}
	var names []string
	var err error
	add := func(name string, failed error) { names, err = append(names, name), cmp.Or(err, failed) }
	for _, server := range servers {
		names = append(names, server.Packages...)
		if template, _, instance := strings.Cut(server.Unit, "@"); instance {
			add(ownerOfUnit(template + "@.service"))
		} else if server.Unit != "" {
			add(ownerOfUnit(server.Unit))
		}
		for _, path := range server.Programs {
			if filepath.IsAbs(path) {
				add(ownerOf(path))
			}
		}
	}
	kept := s.related(names)
	for name := range s {
		if strings.HasPrefix(name, "replicante-") {
			kept = append(kept, name)
		}
	}
	slices.Sort(kept)
	return slices.Compact(kept), err
}

// Family finds the packages that own the given files. It returns all installed packages built from the same sources, except
// libraries. The result is nil if ownerOf() fails, and empty if no package owns the files.
func (s Sources) Family(paths []string, ownerOf func(string) (string, error)) []string {
	var owners []string
	for _, path := range slices.DeleteFunc(paths, func(path string) bool { return !filepath.IsAbs(path) }) {
		owner, err := ownerOf(path)
		if err != nil {
			return nil
		}
		owners = append(owners, owner)
	}
	return append([]string{}, slices.DeleteFunc(s.related(owners), func(name string) bool { return strings.HasPrefix(name, "lib") })...)
}
