// Package dnf is the installer for rpm packages. It supports dnf 4.
package dnf

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/installer"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/escape"
)

// Dnf implements installer.Installer.
type Dnf struct{ installer.Tool }

// Manages reports whether dnf is this machine's package manager. Debian has dnf too, but only to build images of other systems.
func Manages() bool {
	_, missing := exec.LookPath("dnf")
	_, notDebian := os.Stat("/etc/debian_version")
	return missing == nil && notDebian != nil
}

// New returns an installer that runs dnf and rpm.
func New(c installer.Config) *Dnf {
	return &Dnf{installer.Tool{Config: c, Name: "dnf", Program: "dnf", Environment: []string{"LC_ALL=C.UTF-8"}, LockTaken: " already locked by ",
		HeldLock: heldLock, ErrorLines: errorLines}}
}

// Without these options, dnf would skip a source or a package silently, and replace or remove packages.
var strictOptions = []string{"--setopt=skip_if_unavailable=0", "--setopt=*.skip_if_unavailable=0", "--setopt=strict=1", "--setopt=obsoletes=0", "--noautoremove"}

// Nothing may kill a dnf that changes the machine, so it must not wait for a lock without limit.
var changeOptions = []string{"--assumeyes", "--setopt=exit_on_lock=1"}

var failedSource = regexp.MustCompile(`(?m)^Error: Failed to download metadata for repo '([\w.:-]+)'`)

// Update implements installer.Installer. dnf stops at the first source that fails, so skipping takes one more try for each such source.
func (d *Dnf) Update(ctx context.Context) (skipped []string, err error) {
	if program, _ := exec.LookPath(d.Program); isDnf5(program) {
		return nil, reason.Errorf("this machine has dnf 5, and the agent knows only dnf 4").Advise("name commands in datastore.replace")
	}
	have, err := d.consistentPackages(ctx) // the next command replaces the log, which may record a failed script
	if err != nil {
		return nil, err
	}
	if locked := have.lockedRelease(releaseFile); locked != nil {
		d.Action.WarnOf(locked)
	}
	for {
		printed, err := d.Change(ctx, slices.Concat(changeOptions, strictOptions, without(skipped), []string{"--refresh", "makecache"})...)
		if err == nil {
			break
		}
		switch source := failedSource.FindStringSubmatch(printed); {
		case !installer.Failed(err):
			return nil, err
		case source == nil || slices.Contains(skipped, source[1]):
			return nil, d.RefreshFailed(err, nil)
		case !d.SkipFailedSources:
			return nil, d.RefreshFailed(err, errorLines(printed))
		default:
			skipped = append(skipped, source[1])
		}
	}
	if len(skipped) > 0 {
		d.WarnOfSkipped(skipped)
	}
	return skipped, os.WriteFile(d.skippedFile(), []byte(strings.Join(skipped, "\n")), 0o600)
}

// releaseFile overrides the release whose repositories dnf reads. By default, that is the installed release.
const releaseFile = "/etc/dnf/vars/releasever"

var amazonRelease = regexp.MustCompile(`^(\d{4}\.\d+\.\d{8})-.*\.amzn\d{4}`)

// lockedRelease says why the system's repositories can have no updates, or returns nil. Amazon Linux never changes the repositories of a
// release, and publishes its updates as a new release.
func (all database) lockedRelease(file string) error {
	installed := amazonRelease.FindStringSubmatch(all.latest("system-release").version)
	text, _ := os.ReadFile(file) // the file is missing by default
	if chosen := strings.TrimSpace(string(text)); installed == nil || chosen != "" && chosen != installed[1] {
		return nil
	}
	return reason.Errorf("this Amazon Linux is locked to its installed release %s, so dnf sees no updates of the system", installed[1]).
		Advise("to get them, write a newer release, or latest, into %s", file)
}

func isDnf5(program string) bool {
	target, _ := filepath.EvalSymlinks(program) // a missing program is reported when it is run
	return filepath.Base(target) == "dnf5"
}

// skippedFile returns the file that lists the sources which the last Update has skipped.
func (d *Dnf) skippedFile() string { return filepath.Join(d.Dir, "dnf.skipped") }

func without(sources []string) (options []string) {
	for _, source := range sources {
		options = append(options, "--disablerepo="+source)
	}
	return options
}

// planOptions returns the options that a simulation and its installation share. The lists must not expire between the two.
func (d *Dnf) planOptions() ([]string, error) {
	options := slices.Concat(strictOptions, []string{"--setopt=metadata_expire=-1", "--setopt=*.metadata_expire=-1"})
	skipped, err := os.ReadFile(d.skippedFile())
	if !d.SkipFailedSources || errors.Is(err, fs.ErrNotExist) {
		return options, nil
	}
	return slices.Concat(options, without(strings.Fields(string(skipped)))), err
}

// Download implements installer.Installer.
func (d *Dnf) Download(ctx context.Context, plan installer.Plan) error {
	return d.Fetch(ctx, plan, append(slices.Clone(changeOptions), "--downloadonly")...)
}

// Install implements installer.Installer.
func (d *Dnf) Install(ctx context.Context, plan installer.Plan) ([]installer.Change, error) {
	if len(plan.Changes) == 0 {
		return nil, nil
	}
	before, err := d.consistentPackages(ctx)
	if err == nil {
		err = d.saveEdited(ctx, plan.Changes)
	}
	if err != nil {
		return nil, err
	}
	printed, err := d.Change(ctx, slices.Concat(changeOptions, plan.Args)...)
	ctx, cancel := d.Action.Outlast(ctx)
	defer cancel()
	if names := failedScripts(printed); err == nil && len(names) > 0 {
		err = fmt.Errorf("dnf cannot install the packages: the script of %s has failed. Correct the cause, run dnf reinstall %s on the node, and retry the run",
			machine.Some(names), escape.Shell(names...))
	} else if installer.Failed(err) {
		err = fmt.Errorf("dnf cannot install the packages: %w. Correct the cause, and retry the run", err)
	}
	after, unreadable := d.packages(ctx)
	if unreadable != nil {
		return nil, errors.Join(err, unreadable)
	}
	for _, change := range plan.Changes {
		if err == nil && !after.has(change.Package, change.To) {
			err = fmt.Errorf("dnf has reported success, but %s %s is not installed. See the action's output and dnf's configuration", change.Package, change.To)
		}
	}
	return after.changesSince(before), err
}

// aborted is how dnf ends a simulation that has found something to do.
const aborted = "Operation aborted."

var errorLine = regexp.MustCompile(`^(Error:? \S|error: |Config error|Public key|\[FAILED\]|All matches| Problem|  - |  Cannot download|.* more space|Operation aborted)`)

func errorLines(printed string) []string {
	return slices.DeleteFunc(strings.Split(printed, "\n"), func(line string) bool { return !errorLine.MatchString(line) })
}

// heldLock also reads dnf's own locks, which are files with a process ID.
func heldLock() string {
	for _, file := range []string{"/var/lib/dnf/rpmdb_lock.pid", "/var/cache/dnf/download_lock.pid", "/var/cache/dnf/metadata_lock.pid"} {
		text, _ := os.ReadFile(file) // a free lock has no file
		if pid, _ := strconv.Atoi(strings.TrimSpace(string(text))); pid > 0 && machine.Find(pid).Runs() {
			return fmt.Sprintf("process %d (%s) holds dnf's lock", pid, machine.Name(pid))
		}
	}
	return installer.HeldLock(rpmLocks)
}
