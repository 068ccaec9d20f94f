package dnf

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/installer"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/escape"
)

// rpm's database is in one of these directories.
const oldDir, newDir = "/var/lib/rpm/", "/usr/lib/sysimage/rpm/"

var rpmLocks = []installer.LockFile{{Path: oldDir + ".rpm.lock", Name: "rpm's lock"}, {Path: newDir + ".rpm.lock", Name: "rpm's lock"}}

// installed is one entry of rpm's database.
type installed struct {
	version, arch, source string
	at                    time.Time
}

// database holds the installed packages by name, each with its latest installation last. A package can have several architectures, and
// a kernel has several versions.
type database map[string][]installed

func (d *Dnf) packages(ctx context.Context) (database, error) {
	lines, err := d.Query(ctx, "rpm", "--query", "--all", "--queryformat", "%{NAME} %{EPOCHNUM}:%{VERSION}-%{RELEASE} %{ARCH} %{SOURCERPM} %{INSTALLTIME}\n")
	return readPackages(lines), err
}

var sourceFile = regexp.MustCompile(`^(.+)-[^-]+-[^-]+\.rpm$`)

func readPackages(lines []string) database {
	all := database{}
	for _, line := range lines {
		fields := strings.Fields(line)
		if len(fields) != 5 || fields[0] == "gpg-pubkey" { // rpm stores its keys like packages
			continue
		}
		name := fields[0]
		seconds, _ := strconv.ParseInt(fields[4], 10, 64)
		p := installed{version: strings.TrimPrefix(fields[1], "0:"), arch: fields[2], source: name, at: time.Unix(seconds, 0)}
		if match := sourceFile.FindStringSubmatch(fields[3]); match != nil {
			p.source = match[1]
		}
		all[name] = append(all[name], p)
		slices.SortStableFunc(all[name], func(a, b installed) int { return a.at.Compare(b.at) })
	}
	return all
}

// latest returns the zero value if the package is not installed.
func (all database) latest(name string) (p installed) {
	if entries := all[name]; len(entries) > 0 {
		return entries[len(entries)-1]
	}
	return p
}

func (all database) has(name, version string) bool {
	return slices.ContainsFunc(all[name], func(p installed) bool { return p.version == version })
}

// where returns the sorted names of the matching packages.
func (all database) where(matches func(name string) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return !matches(name) })
}

func (all database) sources() installer.Sources {
	sources := installer.Sources{}
	for name := range all {
		sources[name] = all.latest(name).source
	}
	return sources
}

func (all database) changesSince(before database) (changes []installer.Change) {
	for _, name := range all.where(func(name string) bool { return !before.has(name, all.latest(name).version) }) {
		changes = append(changes, installer.Change{Package: name, From: before.latest(name).version, To: all.latest(name).version})
	}
	return changes
}

// mayHaveDuplicates reports whether a package other than a kernel has several versions.
func (all database) mayHaveDuplicates() bool {
	return len(all.where(func(name string) bool {
		last := all.latest(name)
		return !strings.HasPrefix(name, "kernel") && slices.ContainsFunc(all[name], func(p installed) bool { return p.arch == last.arch && p.version != last.version })
	})) > 0
}

var failedScript = regexp.MustCompile(`(?m)^Error in POST(?:IN|TRANS) scriptlet in rpm package (\S+)`)

// failedScripts returns the packages whose script has failed after their files were installed. rpm counts such a package as installed,
// and dnf reports success.
func failedScripts(printed string) (names []string) {
	for _, match := range failedScript.FindAllStringSubmatch(printed, -1) {
		names = append(names, match[1])
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// unfinished describes an incomplete installation, or returns "". rpm does not remember a failed script, so that comes from the log.
func (d *Dnf) unfinished(ctx context.Context, all database) (what, advice string, err error) {
	printed, err := os.ReadFile(d.Log())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", "", err
	}
	failed, failedAt := failedScripts(string(printed)), installer.Modified(d.Log())
	if names := all.where(func(name string) bool { return slices.Contains(failed, name) && !all.latest(name).at.After(failedAt) }); len(names) > 0 {
		return "the script of " + machine.Some(names) + " has failed", "Run dnf reinstall " + escape.Shell(names...), nil
	}
	if !all.mayHaveDuplicates() {
		return "", "", nil
	}
	// Only dnf knows which packages may have several versions.
	lines, err := d.Query(ctx, "dnf", "--quiet", "--disablerepo=*", "--disableexcludes=all", "repoquery", "--duplicates", "--queryformat", "%{name}")
	if names := all.where(func(name string) bool { return slices.Contains(lines, name) }); len(names) > 0 {
		return "rpm was interrupted, and has two versions of " + machine.Some(names), "Run dnf remove --duplicates", err
	}
	return "", "", err
}

// consistentPackages waits until dnf and rpm are idle, and returns the installed packages. It fails if an installation is incomplete.
func (d *Dnf) consistentPackages(ctx context.Context) (all database, err error) {
	err = d.AwaitConsistent(ctx, func() (unfinished, advice string, err error) {
		if all, err = d.packages(ctx); err != nil {
			return "", "", err
		}
		return d.unfinished(ctx, all)
	})
	return all, err
}

// ownerOf returns the package that owns one of the files, or "".
func (d *Dnf) ownerOf(ctx context.Context, paths ...string) (string, error) {
	lines, err := d.Query(ctx, "rpm", append([]string{"--query", "--queryformat", "owner %{NAME}\n", "--file"}, paths...)...)
	for _, line := range lines {
		if name, found := strings.CutPrefix(line, "owner "); found {
			return name, nil
		}
	}
	if exit := new(exec.ExitError); errors.As(err, &exit) && exit.ExitCode() == len(paths) { // rpm's exit code is the number of files that no package owns
		return "", nil
	}
	return "", cmp.Or(ctx.Err(), err)
}

// Family implements installer.Installer.
func (d *Dnf) Family(ctx context.Context, paths ...string) []string {
	have, err := d.packages(ctx)
	if err != nil {
		return nil
	}
	return have.sources().Family(paths, func(path string) (string, error) { return d.ownerOf(ctx, path) })
}

// Owner implements installer.Installer.
func (d *Dnf) Owner(ctx context.Context, path string) (name, version string, err error) {
	if name, err = d.ownerOf(ctx, path); name == "" {
		return "", "", err
	}
	have, err := d.packages(ctx)
	return name, have.latest(name).version, err
}

// rebootPackages take full effect only after a reboot. rpm packages have no way to ask for one.
var rebootPackages = []string{"dbus", "dbus-broker", "dbus-daemon", "glibc", "kernel", "kernel-core", "kernel-rt", "linux-firmware", "microcode_ctl", "systemd"}

// Inspect implements installer.Installer.
func (d *Dnf) Inspect(ctx context.Context) (state installer.State, err error) {
	all, err := d.packages(ctx)
	if err != nil {
		return state, err
	}
	booted := machine.Booted()
	isDue := func(name string) bool {
		return booted != nil && slices.Contains(rebootPackages, name) && all.latest(name).at.After(*booted)
	}
	if names := all.where(isDue); len(names) > 0 {
		state.NeedsReboot = "these packages were installed after the boot: " + machine.Some(names)
	}
	state.Unfinished, _, err = d.unfinished(ctx, all)
	return state, err
}

// LastChange implements installer.Installer.
func (d *Dnf) LastChange() (time.Time, bool) {
	return installer.Modified(oldDir+"Packages", oldDir+"rpmdb.sqlite", newDir+"rpmdb.sqlite", d.Log()), installer.HeldLock(rpmLocks) != ""
}
