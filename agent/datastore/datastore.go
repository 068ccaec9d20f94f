// Package datastore gives an agent its probe and its built-in actions, from a driver and the machine.
//
// Its rules are the same for all drivers. A primary is stopped only after its hand-over, or if the file allows it in place. Whatever has to
// follow a stop is written to the disk before that stop, and the node is not HEALTHY until it is done.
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

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/apt"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/units"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/spelling"
)

// Config says what the datastore is.
type Config struct {
	File config.Datastore
	// Secret returns what reads a secret of the file, or nil for nil.
	Secret func(*config.Secret) func() (string, error)
	// Probe replaces the facts of the driver service. It may be nil.
	Probe func(context.Context) (agent.Info, error)
	// AskUnit makes Probe count only while File.Unit, if there is one, is active.
	AskUnit bool
	DataDir string
	Reaper  *agent.Reaper
	Log     hclog.Logger
}

// Datastore is the datastore of one node.
type Datastore struct {
	file    config.Datastore
	kind    driver.Kind
	log     hclog.Logger
	systemd *units.Manager
	apt     *apt.Apt
	dpkg    *apt.Audit
	server  *server
	setting *setting
	debts   *debts
	probe   atomic.Pointer[func(context.Context) (agent.Info, error)] // see Config.Probe

	// acting is held by a built-in action that may make debts, and by a look that pays them. It is taken before all other locks.
	acting sync.Mutex
	// failure is that of the last after_start, or nil.
	failure atomic.Pointer[failure]
}

type failure struct {
	at  time.Time
	err error
}

// New checks a configuration against its driver. It connects to nothing, and writes nothing.
func New(c Config) (*Datastore, error) {
	kind, err := kindOf(&c.File)
	if err != nil {
		return nil, err
	}
	d := &Datastore{file: c.File, kind: kind, log: c.Log, systemd: &units.Manager{}, debts: newDebts(c.DataDir)}
	d.apt = &apt.Apt{Systemd: d.systemd, Dir: c.DataDir, Run: c.Reaper.RunCommand}
	d.dpkg = &apt.Audit{Apt: d.apt}
	d.setting = &setting{file: &d.file, systemd: d.systemd}
	if c.Probe != nil {
		d.ReplaceProbe(c.Probe)
		c.Probe = func(ctx context.Context) (agent.Info, error) { return (*d.probe.Load())(ctx) }
	}
	if d.server, err = newServer(c, kind, d.systemd); err != nil {
		return nil, fmt.Errorf("datastore: driver %s: %w", kind.Name, err)
	}
	return d, nil
}

// kindOf returns the driver of a file, if the file has what that needs.
func kindOf(file *config.Datastore) (driver.Kind, error) {
	var names []string
	for _, kind := range kinds {
		names = append(names, kind.Name)
	}
	at := slices.Index(names, file.Driver)
	if at < 0 {
		hint := ""
		if meant := spelling.Nearest(file.Driver, names); meant != "" {
			hint = "; did you mean " + meant + "?"
		}
		return driver.Kind{}, fmt.Errorf("datastore.driver: must be one of %s, not %q%s", strings.Join(names, ", "), file.Driver, hint)
	}
	kind := kinds[at]
	var problems []error
	if kind.Address != "" && file.Address == "" {
		problems = append(problems, fmt.Errorf("datastore.address: is required; write for example address: %s", kind.Address))
	}
	if file.Sentinel != nil && kind.Name != "redis" {
		problems = append(problems, errors.New("datastore.sentinel: is only for the driver redis"))
	}
	for _, name := range slices.Sorted(maps.Keys(file.Options)) {
		if !slices.Contains(kind.Options, name) {
			problems = append(problems, fmt.Errorf("datastore.options: the driver %s has no option %q; it has %q", kind.Name, name, kind.Options))
		}
	}
	switch {
	case file.Unit != "":
	case file.Allows("restart", "upgrade") && file.Replace.Restart == "" && !kind.Restarts:
		problems = append(problems, errors.New("datastore.allow: the agent does not know how to restart; set datastore.unit, or replace.restart to the name of an action"))
	case file.Allows("reboot") && file.Replace.Reboot == "":
		problems = append(problems, errors.New("datastore.allow: reboot needs to know that the server starts at boot; set datastore.unit, or replace.reboot"))
	}
	return kind, errors.Join(problems...)
}

// ReplaceProbe replaces Config.Probe from the next look on. It has no effect if that was nil.
func (d *Datastore) ReplaceProbe(probe func(context.Context) (agent.Info, error)) {
	d.probe.Store(&probe)
}

// ProbeTimeout is at most how long Probe takes: a look, a payment of debts, and another look.
func (d *Datastore) ProbeTimeout() time.Duration { return 3 * d.file.Timeout }

// Close closes all connections. D may be nil.
func (d *Datastore) Close() {
	if d != nil {
		d.server.close()
		d.systemd.Close()
	}
}
