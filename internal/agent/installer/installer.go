// Package installer defines the interface to a machine's package manager, and has the rules that all package managers share.
//
// Commands that change the machine run in a separate systemd service, outside the agent's sandbox. Nothing interrupts that service, so
// an installation survives a cancel, a timeout and a restart of the agent.
package installer

import (
	"context"
	"io"
	"os"
	"os/exec"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/units"
)

// Installer plans and installs upgrades. It keeps edited config files, removes and downgrades no package, and respects held packages.
type Installer interface {
	// Update refreshes the lists of packages. It fails if a source cannot be refreshed, because a stale list would hide updates. With
	// SkipFailedSources it warns of such sources instead, and returns them.
	Update(ctx context.Context) (skipped []string, err error)
	// PlanUpgrade plans the upgrade of the datastore's packages. A package that is listed in the "chosen" map gets that exact version.
	// Any other package gets the newest version that matches the version argument. If that argument is empty, it gets the manager's
	// choice among the versions of its series.
	// Only versions from the manager's own lists reach a command line. Installed packages from the same sources follow, because a
	// patch leaves them out.
	PlanUpgrade(ctx context.Context, packages []string, version string, chosen map[string]string) (Plan, error)
	// PlanPatch plans all available updates, except for the packages of Tool.Kept.
	PlanPatch(ctx context.Context, packages []string, unit string) (Plan, error)
	// CountPatch counts the changes that PlanPatch would plan with the cached lists. It takes no lock, waits for none, and needs no
	// Config.Action. It returns a PartialError if the lists do not show all updates.
	CountPatch(ctx context.Context, packages []string, unit string) (int, error)
	// ListsChanged returns when the cached lists last changed. It starts no program.
	ListsChanged() time.Time
	// Download downloads the packages of a plan, unless they are already in the cache.
	Download(ctx context.Context, plan Plan) error
	// Install carries out a plan, and verifies that each package has its planned version. It returns the changed packages even after an
	// error. Once the installation has started, Install waits for it even if ctx ends, so that the node gets no other work meanwhile.
	Install(ctx context.Context, plan Plan) ([]Change, error)
	// AwaitIdle waits until no installation is running on the machine, whether an earlier attempt or somebody else started it.
	AwaitIdle(ctx context.Context) error
	// Family returns the result of Sources.Family for the given files. It returns nil if the packages cannot be read.
	Family(ctx context.Context, paths ...string) []string
	// Owner returns the installed package that has a file, with its version. Both are empty if there is none.
	Owner(ctx context.Context, path string) (name, version string, err error)
	// Inspect reads the state of the installed packages. Use an Audit, which caches the result.
	Inspect(ctx context.Context) (State, error)
	// LastChange returns when the package database last changed, and whether it is changing now. It starts no program.
	LastChange() (at time.Time, busy bool)
}

// Config is the configuration of an Installer.
type Config struct {
	Systemd *units.Manager
	Dir     string                // holds the log, and the files that a plan refers to
	Run     func(*exec.Cmd) error // runs a command as a child of this process
	// Action is needed by the methods that wait or change the machine.
	Action action
	// SkipFailedSources makes Update skip sources that cannot be refreshed, instead of failing. Plans then ignore those sources.
	SkipFailedSources bool
	// Series is the release series to which an upgrade may move the datastore's packages, or "".
	Series string
	// Beside returns the machine's other servers, whose packages a patch leaves out too. It may be nil.
	Beside func(context.Context) []Server
	// UnfitPlugins returns a file of each plugin with which a version of a package would not start. Its folder has the plugin's name. The
	// function may be nil.
	UnfitPlugins func(name, version string) (paths []string, err error)
}

// Server says from which packages a server comes. Any field may be empty.
type Server struct {
	Packages []string
	Unit     string
	Programs []string // absolute paths
}

// action is the running action on whose behalf the package manager is called. See agent.Call.
type action interface {
	io.Writer
	Wait(why string)
	WarnOf(problem error)
	Outlast(context.Context) (context.Context, context.CancelFunc)
}

// State says what the installed packages need. Each field is a reason, or "".
type State struct{ Unfinished, NeedsReboot string }

// Audit caches an Installer's State until the package database changes.
type Audit struct {
	Installer Installer

	mu      sync.Mutex // no other lock is taken while mu is held
	changed time.Time
	state   State
}

// State returns the previous result while an installation is running, or the packages cannot be read.
func (a *Audit) State(ctx context.Context) State {
	a.mu.Lock()
	defer a.mu.Unlock()
	before, busy := a.Installer.LastChange()
	if busy || before.Equal(a.changed) {
		return a.state
	}
	state, err := a.Installer.Inspect(ctx)
	if after, busy := a.Installer.LastChange(); err == nil && !busy && after.Equal(before) {
		a.changed, a.state = before, state
	}
	return a.state
}

// Modified returns the latest modification time of the given files, or the zero time if none of them exists.
func Modified(paths ...string) (latest time.Time) {
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.ModTime().After(latest) {
			latest = info.ModTime()
		}
	}
	return latest
}
