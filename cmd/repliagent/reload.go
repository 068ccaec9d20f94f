package main

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/cmd/internal/node"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/agent/health"
	"github.com/replicante-io/playbooks/internal/config"
)

// reloader reloads the actions, secrets, probe and readings of a running agent. It is not safe for concurrent use.
type reloader struct {
	load    func() (config.Agent, error)
	started config.Agent // the config at startup, which still applies to keys that cannot be reloaded
	node    *node.Node
	store   *datastore.Datastore // nil if no datastore is configured
	reaper  *agent.Reaper
	log     hclog.Logger
}

// reload applies the current config files completely or not at all. It returns the new log settings.
func (r *reloader) reload() (_ config.Log, err error) {
	defer func() { r.node.SetReloadFailed(err != nil) }()
	c, err := r.load()
	if err != nil {
		return config.Log{}, err
	}
	restart, err := r.started.ReloadAs(&c)
	if err != nil {
		return config.Log{}, err
	}
	prepareProcess(c, r.log)
	setup := setupOf(c, r.reaper)
	probe := setup.Probe
	if err := r.node.Reload(withReadings(withDatastore(setup, r.started.Datastore, r.store), c, r.reaper)); err != nil {
		return config.Log{}, err
	}
	if r.store != nil && probe != nil {
		r.store.ReplaceProbe(probe)
	}
	r.log.Info("actions, secrets and probe were read again", "actions", strings.Join(slices.Sorted(maps.Keys(c.Actions)), " "))
	if len(restart) > 0 {
		r.log.Warn("changed keys take effect only after a restart of the agent", "keys", strings.Join(restart, " "))
	}
	return c.Log, nil
}

// prepareProcess logs the config's warnings, and disables core dumps if the agent may hold secrets. It runs at startup and at
// each reload.
func prepareProcess(c config.Agent, log hclog.Logger) {
	for _, note := range c.Notes {
		log.Warn(note)
	}
	if len(c.Secrets) > 0 || c.Datastore != nil || c.Health != nil {
		if err := forbidCoreDumps(); err != nil {
			log.Warn("a core dump of the agent may contain secrets", "error", err)
		}
	}
}

// setupOf returns the actions, secrets and probe of a configuration, ignoring its datastore.
func setupOf(c config.Agent, reaper *agent.Reaper) agent.Setup {
	var secrets readers
	defer secrets.hide()
	setup := agent.Setup{Actions: map[string]agent.Command{}, Secrets: secrets.all(c.Secrets)}
	for name, command := range c.Actions {
		setup.Actions[name] = agent.Command(command)
	}
	if c.Probe != nil {
		probe := agent.ProbeCommand{Command: c.Probe.Command, Timeout: c.Probe.Timeout, Env: c.Probe.Env, Secrets: map[string]func() (string, error){}, Reaper: reaper}
		for variable, name := range c.Probe.Secrets {
			probe.Secrets[variable] = setup.Secrets[name]
		}
		setup.Probe, setup.ProbeInterval, setup.ProbeTimeout = probe.Probe, c.Probe.Interval, c.Probe.Timeout
	} else if c.ReadingsReport() {
		setup.Probe, setup.ProbeInterval, setup.ProbeTimeout = healthOf(c, reaper).Probe, c.Health.Interval, c.Health.Timeout
	}
	return setup
}

// withDatastore makes the datastore the source of the node's facts. If store is nil, it returns the setup unchanged.
func withDatastore(setup agent.Setup, file *config.Datastore, store *datastore.Datastore) agent.Setup {
	if store != nil {
		setup.Probe, setup.ProbeInterval, setup.ProbeTimeout = store.Probe, cmp.Or(setup.ProbeInterval, file.Interval), setup.ProbeTimeout+store.ProbeTimeout()
	}
	return setup
}

// withReadings adds the health readings to the facts from the driver or probe. It changes nothing if there are no readings, or if
// the readings are already the source of the facts.
func withReadings(setup agent.Setup, c config.Agent, reaper *agent.Reaper) agent.Setup {
	if c.Health != nil && !c.ReadingsReport() {
		setup.Probe, setup.ProbeTimeout = healthOf(c, reaper).Beside(setup.Probe), setup.ProbeTimeout+c.Health.Timeout
		setup.ProbeInterval = min(setup.ProbeInterval, cmp.Or(c.Health.Interval, setup.ProbeInterval))
	}
	return setup
}

// healthOf creates the readings of c.Health, which must not be nil. All configured secrets are redacted from their output.
func healthOf(c config.Agent, reaper *agent.Reaper) *health.Health {
	var secrets readers
	defer secrets.hide()
	all := secrets.all(c.Secrets)
	maps.Copy(all, secrets.all(c.Health.Passwords()))
	if c.Datastore != nil {
		for key, read := range secrets.all(c.Datastore.Passwords()) {
			all["/datastore/"+key] = read
		}
	}
	return health.New(health.Config{File: *c.Health, Secrets: all, Reaper: reaper})
}
