package mysql

import (
	"context"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// A replica without log_slave_updates leaves what it applies out of its own binary log. Its replicas then show two running threads and no
// lag, and get none of the primary's writes.

// relaysNothing reports whether the server is such a replica.
func (s *server) relaysNothing() bool {
	return s.link() != nil && s.Variables["log_replica_updates"] == "OFF"
}

func (s *server) relaySetting() string { return s.choose("log_slave_updates", "log_replica_updates") }

// nextRelay says whether a replica that relays nothing to its own replicas would do so after a restart.
type nextRelay string

const (
	relayStaysOff nextRelay = "" // also for any other server
	relayTurnsOn  nextRelay = "on"
	relayUnknown  nextRelay = "unknown"
)

// askNextRelay reads the options of a replica that relays nothing, provided that it has replicas.
func (m *mysql) askNextRelay(ctx context.Context, own *server) nextRelay {
	if !own.relaysNothing() || own.Variables["replica_connections"] == "0" {
		return relayStaysOff
	}
	// The server keeps listing a replica that has changed its source, until it next tries to send to it.
	replicas, _ := own.replicas(ctx) // after an error, the next status check asks again
	if !slices.ContainsFunc(m.askReplicas(ctx, replicas), func(r reply) bool { return r.err() != nil || r.Server.follows(own.id()) }) {
		return relayStaysOff
	}
	pid, _ := m.config.Listener(m.config.Address) // without a PID, findProcess tries the unit
	_, p, err := m.findProcess(ctx, pid)
	if err != nil {
		return relayUnknown
	}
	return readNextRelay(p, own)
}

func readNextRelay(p process, own *server) nextRelay {
	on, hasID := !own.isMaria(), false // the default
	err := readOptions(p, p.optionGroups(own.isMaria(), driver.Release(own.version())), func(name string, o option) error {
		name = newWords.Replace(name)
		switch {
		case name == "server_id":
			hasID = true
		case name == "log_replica_updates":
			on, _ = o.flagValue()
		case strings.Contains(name, "log_replica_u"): // an abbreviation, or a prefix such as "skip"
			return o.unclear()
		}
		return nil
	})
	switch {
	case err != nil || !hasID: // without the server_id, the agent has probably missed a file
		return relayUnknown
	case on:
		return relayTurnsOn
	}
	return relayStaysOff
}

// judgeRelay judges whether the primary's writes pass each server of a chain, which begins with this server.
//
// The replicas below such a server use up the limit of unhealthy nodes, and so would block the restart that mends the chain. That is why the
// server is unhealthy itself as soon as its restart may help.
func judgeRelay(a answers, chain []*server, f *driver.Facts) {
	for i, source := range chain[1:] {
		if source.relaysNothing() {
			f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNotRelayed, "it gets none of the primary's writes, because its source %s has %s off",
				reason.Named(chain[i].sourceAddress()), source.relaySetting()).
				Advise("turn that on in the source's option file, and restart the source; then load a new copy into this replica, because the missed writes never arrive"))
			f.Shards[0].Lag = nil
			break
		}
	}
	why := reason.New(record.ReasonNotRelayed, "its replicas get none of the primary's writes, because it runs with %s off", a.Own.relaySetting()).On("own")
	switch a.NextRelay {
	case relayTurnsOn:
		f.RestartCures = f.Status == wire.StatusHealthy
		f.Degrade(wire.StatusUnhealthy, why.Advise("restart it, and then load a new copy into its replicas"))
	case relayUnknown:
		f.Degrade(wire.StatusUnhealthy, why.Advise("turn that on in its option file, and restart it; then load a new copy into its replicas"))
	}
}
