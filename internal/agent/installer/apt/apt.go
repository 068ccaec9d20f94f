// Package apt is the installer for Debian packages. It does not let needrestart restart services.
package apt

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/installer"
)

// Apt implements installer.Installer.
type Apt struct{ installer.Tool }

// New returns an installer that runs apt and dpkg.
func New(c installer.Config) *Apt {
	return &Apt{installer.Tool{Config: c, Name: "apt", Program: "apt-get", Environment: environment, LockTaken: "E: Could not get lock",
		HeldLock: func() string { return installer.HeldLock(locks) }, ErrorLines: errorLines}}
}

var (
	environment = []string{"DEBIAN_FRONTEND=noninteractive", "APT_LISTCHANGES_FRONTEND=none", "UCF_FORCE_CONFFOLD=1", "LC_ALL=C.UTF-8",
		"NEEDRESTART_MODE=l", "NEEDRESTART_SUSPEND=1"}
	safely = []string{"-q", "-y", "--no-remove", "-o", "Dpkg::Use-Pty=0", "-o", "Dpkg::Options::=--force-confdef", "-o", "Dpkg::Options::=--force-confold"}
)

// Download implements installer.Installer.
func (a *Apt) Download(ctx context.Context, plan installer.Plan) error {
	return a.Fetch(ctx, plan, append(slices.Clone(safely), "--download-only")...)
}

// Install implements installer.Installer. A package counts as installed only if dpkg has configured it.
func (a *Apt) Install(ctx context.Context, plan installer.Plan) ([]installer.Change, error) {
	if len(plan.Changes) == 0 {
		return nil, nil
	}
	before, err := a.consistentPackages(ctx)
	if err != nil {
		return nil, err
	}
	_, err = a.Change(ctx, slices.Concat(safely, plan.Args)...)
	ctx, cancel := a.Action.Outlast(ctx)
	defer cancel()
	if installer.Failed(err) {
		err = fmt.Errorf("apt cannot install the packages: %w. Correct the cause, run dpkg --configure -a on the node, and retry the run", err)
	}
	after, unreadable := a.packages(ctx)
	if unreadable != nil {
		return nil, errors.Join(err, unreadable)
	}
	if err == nil {
		err = checkInstalled(plan, after)
	}
	return changed(before, after), err
}

// checkInstalled returns an error unless each package of a plan is configured and has its planned version.
func checkInstalled(plan installer.Plan, have database) error {
	for _, change := range plan.Changes {
		if now := have[change.Package]; now.version != change.To || !now.configured {
			return fmt.Errorf("apt has reported success, but %s %s is not installed: dpkg has %s. See the action's output and apt's configuration",
				change.Package, change.To, now)
		}
	}
	return nil
}

// changed returns the configured packages whose version has changed.
func changed(before, after database) (changes []installer.Change) {
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if now := after[name]; now.configured && now.version != before[name].version {
			changes = append(changes, installer.Change{Package: name, From: before[name].version, To: now.version})
		}
	}
	return changes
}

// errorLines returns the errors that apt and dpkg have printed. dpkg gives the reason on the line after its error.
func errorLines(printed string) (found []string) {
	lines := strings.Split(printed, "\n")
	for i, line := range lines {
		switch {
		case strings.HasPrefix(line, "dpkg: error") && strings.HasSuffix(line, ":") && i+1 < len(lines):
			found = append(found, line+lines[i+1])
		case strings.HasPrefix(line, "E: "), strings.HasPrefix(line, "dpkg: error"), strings.HasPrefix(line, "dpkg-query: "), strings.Contains(line, " Depends: "):
			found = append(found, line)
		}
	}
	return found
}
