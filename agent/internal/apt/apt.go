// Package apt plans and installs upgrades of Debian packages.
//
// Commands that change the machine run in a separate systemd service, outside the agent's sandbox. This package never interrupts
// that service, so apt survives a cancel, a timeout and a restart of the agent. apt keeps existing config files, removes no
// packages, respects held packages, and does not let needrestart restart services.
package apt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/agent/internal/units"
)

// Apt runs apt and dpkg on this machine.
type Apt struct {
	Systemd *units.Manager
	Dir     string                // holds the log, the pin file and the filtered package lists
	Run     func(*exec.Cmd) error // runs a command as a child of this process
	// Action is needed by the methods that wait or change the machine.
	Action action
	// SkipFailedSources makes Update skip sources that cannot be refreshed, instead of failing. Plans then ignore those sources.
	SkipFailedSources bool
}

// action is the running action on whose behalf apt is called. See agent.Call.
type action interface {
	io.Writer
	Wait(why string)
	Warn(message string)
	Outlast(context.Context) (context.Context, context.CancelFunc)
}

var (
	environment = []string{"DEBIAN_FRONTEND=noninteractive", "APT_LISTCHANGES_FRONTEND=none", "UCF_FORCE_CONFFOLD=1", "LC_ALL=C.UTF-8",
		"NEEDRESTART_MODE=l", "NEEDRESTART_SUSPEND=1"}
	safely = []string{"-q", "-y", "--no-remove", "-o", "Dpkg::Use-Pty=0", "-o", "Dpkg::Options::=--force-confdef", "-o", "Dpkg::Options::=--force-confold"}
)

// Download downloads the packages of a plan, unless they are already in apt's cache.
func (a *Apt) Download(ctx context.Context, plan Plan) error {
	if len(plan.Changes) == 0 {
		return nil
	}
	err := a.change(ctx, slices.Concat(safely, []string{"--download-only"}, plan.args)...)
	if errors.As(err, new(*failure)) {
		return fmt.Errorf("apt cannot download the packages: %w. Nothing was installed. Correct the cause, and retry the run", err)
	}
	return err
}

// Install carries out a plan, and verifies with dpkg that each package is configured at its planned version. It returns the changed
// packages even after an error. Once apt has started, Install waits for it even if ctx ends, so that the node gets no other work
// meanwhile.
func (a *Apt) Install(ctx context.Context, plan Plan) ([]Change, error) {
	if len(plan.Changes) == 0 {
		return nil, nil
	}
	before, err := a.soundPackages(ctx)
	if err != nil {
		return nil, err
	}
	err = a.change(ctx, slices.Concat(safely, plan.args)...)
	ctx, cancel := a.Action.Outlast(ctx)
	defer cancel()
	if errors.As(err, new(*failure)) {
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
func checkInstalled(plan Plan, have database) error {
	for _, change := range plan.Changes {
		if now := have[change.Package]; now.version != change.To || !now.configured {
			return fmt.Errorf("apt has reported success, but %s %s is not installed: dpkg has %s. See the action's output and apt's configuration",
				change.Package, change.To, now)
		}
	}
	return nil
}

// changed returns the configured packages whose version has changed.
func changed(before, after database) (changes []Change) {
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if now := after[name]; now.configured && now.version != before[name].version {
			changes = append(changes, Change{name, before[name].version, now.version})
		}
	}
	return changes
}

// ask runs a read-only command, and returns the lines of its output.
func (a *Apt) ask(ctx context.Context, program string, args ...string) ([]string, error) {
	var stdout, stderr bytes.Buffer
	command := exec.CommandContext(ctx, program, args...)
	command.Env, command.Stdout, command.Stderr = append(os.Environ(), environment...), &stdout, &stderr
	if err := a.Run(command); errors.Is(err, exec.ErrNotFound) {
		return nil, withoutApt(err)
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w", program, &failure{err, stdout.String() + stderr.String()})
	}
	return strings.Split(strings.TrimSpace(stdout.String()), "\n"), nil
}

func withoutApt(err error) error {
	return fmt.Errorf("%w; without apt, name commands in datastore.replace", err)
}
