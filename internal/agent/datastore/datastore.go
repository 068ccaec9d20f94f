// Package datastore implements the agent's probe and built-in actions on top of a driver, a supervisor, and apt or dnf.
//
// Two rules hold for all drivers. First, a primary is stopped only after a hand-over, unless the config file allows stopping it in
// place. Second, the work that must follow a stop is saved to disk before the stop, and the node is not HEALTHY until that work
// is done.
package datastore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/entries"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/installer"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/agent/supervisor/host"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// Config is the configuration of a Datastore.
type Config struct {
	File config.Datastore
	// Secret returns a function that reads a secret named in the config file. It returns nil for a nil secret.
	Secret func(*config.Secret) func() (string, error)
	// Probe, if not nil, supplies the node's facts in place of the generic driver "service".
	Probe func(context.Context) (agent.Info, error)
	// AskUnit makes each status check query systemd first, and call Probe only if File.Unit is active. It has no effect without a unit.
	AskUnit bool
	// RestartCommand is the command of the action in File.Replace.Restart, or nil.
	RestartCommand []string
	// Entries has the entries of the machine's nodes, among which this one has the key Node. It may be empty.
	Entries entries.Dir
	Node    record.NodeKey
	// DataDir may be empty if only Try and Inspect are called.
	DataDir string
	Reaper  *agent.Reaper
	Log     hclog.Logger
	// Borrowed adds to the login in File. It is nil unless repliagent inspect has got no login.
	Borrowed *Borrowed
}

// Datastore is the datastore of one node.
type Datastore struct {
	file         config.Datastore
	cluster      string
	kind         driver.Kind
	log          hclog.Logger
	host         *host.Host
	supervisor   supervisor.Supervisor // the one in the agent's file
	reaper       *agent.Reaper
	installing   installer.Config // lacks the settings of an action
	packages     *installer.Audit
	updates      *installer.Counter // nil unless the agent itself may patch the system
	server       *server
	machineCheck *machineCheck
	pending      *pendingFile
	probe        atomic.Pointer[func(context.Context) (agent.Info, error)] // see Config.Probe

	agent  runningAgent     // nil outside a running agent
	member *handover.Member // nil unless the file has primary: hand_over
	// refusedMove is set while the primary stops in place, because its hand-over is refused.
	refusedMove atomic.Pointer[handover.Problem]

	// acting is the lock for pending work. A built-in action holds it while it may add work, and a status check holds it while it
	// completes work. Take it before all other locks.
	acting      sync.Mutex
	blockage    blockage       // guarded by acting
	lastStopped stoppedProcess // guarded by acting
	lastStart   lastStart      // guarded by acting
	// failure is set if the last attempt of after_start failed.
	failure atomic.Pointer[failure]

	// These are true once that check of the next start has worked. See slow_check.go.
	driverChecks, machineChecks atomic.Bool

	predictions predictionCache
	installed   releaseCache  // the release of the next start
	router      releaseCache  // the release that a router runs
	probed      chan struct{} // wakes KeepFresh after a status check
	actions     atomic.Uint64 // counts the starts and the ends of built-in actions, so it is odd while one runs
}

type failure struct {
	at  time.Time
	err error
}

// New validates the configuration for its driver, and returns a Datastore. It opens no connection and writes no file.
func New(c Config) (*Datastore, error) {
	kind, err := kindOf(&c.File)
	if err != nil {
		return nil, err
	}
	d := &Datastore{file: c.File, cluster: c.Node.Cluster, kind: kind, log: c.Log, reaper: c.Reaper, host: host.New(&c.File, c.RestartCommand, c.Reaper), pending: newPendingFile(c.DataDir)}
	d.supervisor, d.probed = d.host.Named, make(chan struct{}, 1)
	d.installing = installer.Config{Systemd: d.host.Systemd, Dir: c.DataDir, Run: c.Reaper.RunCommand, Beside: d.keptBeside, UnfitPlugins: unfitPlugins}
	d.packages = &installer.Audit{Installer: newInstaller(d.installing)}
	if c.File.Allows("patch") && c.File.Replace.Patch == "" {
		d.updates = &installer.Counter{Installer: d.packages.Installer, Packages: c.File.Packages, Unit: c.File.Unit, Log: c.Log}
	}
	d.machineCheck = &machineCheck{file: &d.file, supervisor: d.supervisor, host: d.host, neighbours: func() ([]entries.Entry, error) { return c.Entries.Beside(c.Node) }}
	if c.Probe != nil {
		d.ReplaceProbe(c.Probe)
		c.Probe = func(ctx context.Context) (agent.Info, error) { return (*d.probe.Load())(ctx) }
	}
	if d.server, err = newServer(c, kind, d.host, d.pending, driver.Config{HandOver: d.handOverConfig(c), Fenced: d.fenced, Post: d.post}); err != nil {
		return nil, fmt.Errorf("datastore: driver %s: %w", kind.Name, err)
	}
	if c.File.Primary.Has(config.PrimaryHandOver) {
		d.member = d.newMember(c)
	}
	d.predictions.edits.keep(d.pending.peek().History.Edits.restored())
	return d, nil
}

// kindOf returns the driver that the config file names, and validates the file for that driver.
func kindOf(file *config.Datastore) (driver.Kind, error) {
	kind, err := kindNamed(file.Driver)
	if err != nil {
		return kind, err
	}
	var problems []error
	if kind.Address != "" && file.Address == "" {
		problems = append(problems, fmt.Errorf("datastore.address: is required; write for example address: %s", kind.Address))
	}
	keys := slices.Collect(maps.Keys(file.DriverKeys()))
	for _, other := range kinds {
		for _, section := range other.Sections {
			inSection := func(key string) bool { return strings.HasPrefix(key, section+".") }
			if other.Name != kind.Name && slices.ContainsFunc(keys, inSection) {
				problems = append(problems, fmt.Errorf("datastore.%s: is only for the driver %s", section, other.Name))
			}
		}
	}
	if file.Primary.Has(config.PrimaryHandOver) && !kind.Moves {
		movers := strings.Join(driverNames(func(k driver.Kind) bool { return k.Moves }), " and ")
		problems = append(problems, fmt.Errorf("datastore.primary: hand_over is only for the drivers %s, and not for %s", movers, kind.Name))
	}
	for _, name := range slices.Sorted(maps.Keys(file.Options)) {
		if !slices.Contains(kind.Options, name) {
			problems = append(problems, fmt.Errorf("datastore.options: the driver %s has no option %q; it has %q", kind.Name, name, kind.Options))
		}
	}
	switch {
	case file.Supervised():
	case file.Restarts() && file.Replace.Restart == "" && !kind.Restarts:
		problems = append(problems, errors.New("datastore.allow: the agent has no way to restart the datastore; set datastore.unit or datastore.container, or replace.restart to the name of an action"))
	case file.Allows("reboot") && file.Replace.Reboot == "" && !file.Accepts(config.AcceptManualStart):
		problems = append(problems, errors.New("datastore.allow: before a reboot, the agent must verify that the server starts at boot; set datastore.unit or datastore.container, or replace.reboot"))
	}
	return kind, errors.Join(problems...)
}

// ReplaceProbe replaces Config.Probe, starting with the next status check. It has no effect if Config.Probe was nil.
func (d *Datastore) ReplaceProbe(probe func(context.Context) (agent.Info, error)) {
	d.probe.Store(&probe)
}

// ProbeTimeout returns the longest time that Probe can take. Probe may check the status, complete pending work, and check again.
func (d *Datastore) ProbeTimeout() time.Duration { return 3 * d.file.Timeout }

// Close closes all connections. It does nothing on a nil Datastore.
func (d *Datastore) Close() {
	if d != nil {
		d.server.close()
		d.host.Close()
	}
}
