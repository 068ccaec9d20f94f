package mysql

import (
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// Finish restores what commands have set, but only after a stop that the agent has made. After a crash, the server has what its files say.

// acceptPassiveStart is the value of datastore.accept for a server that waits after a crash until somebody gives it its role.
const acceptPassiveStart = "passive_start"

// revision returns driver.Facts.Revision. It covers the state that commands set.
func (s *server) revision() string {
	state := []any{s.isReadOnly(), s.is(superReadOnly), s.is(semiSyncSource), s.is(semiSyncReplica), s.threads(), s.is(groupAtStart)}
	for _, name := range filterNames {
		state = append(state, s.filter(name))
	}
	return driver.Private(fmt.Sprint(state...)).Hash
}

// skipsReplication returns the option that keeps the server from starting its replication, or "".
func (n *nextStart) skipsReplication() string {
	for _, name := range []string{"skip_slave_start", "skip_replica_start"} {
		o, set := n.options.values[name]
		if value, saved := n.persisted[name]; saved {
			o, set = option{value: value}, true
		}
		if on, _ := o.flagValue(); set && on {
			return name
		}
	}
	return ""
}

// unattendedFaults returns the state that a start without the agent would lose. None of it refuses a stop.
func (n *nextStart) unattendedFaults(f driver.Facts, accepted []string) (faults []needs.Fault) {
	own, skip := n.own, n.skipsReplication()
	if own.isGalera() || n.options.err != nil || n.options.values["init_file"].value != "" {
		return nil
	}
	warn := func(setting, cause, advice string) {
		faults = append(faults, needs.Fault{Place: n.at(setting), Proven: true, Cause: cause, Advice: advice})
	}
	if skip == "" && slices.ContainsFunc(f.Reasons, func(r record.NodeReason) bool { return r.Key == record.ReasonReplicationStopped }) {
		warn("skip_slave_start", "its replication is stopped, and any start would resume it",
			"to keep it stopped, set skip_slave_start; if you have promoted the server, run RESET REPLICA ALL")
	}
	if slices.Contains(accepted, acceptPassiveStart) {
		return faults
	}
	const afterCrash, orAccept = "after a crash, ", "; if you intend that, add " + acceptPassiveStart + " to datastore.accept"
	if own.isGroup() {
		if n.startsOff(groupAtStart) {
			warn(groupAtStart, "it would not join its group by itself, so a run lets it join after stopping it, and nobody does after a crash",
				"run SET PERSIST "+groupAtStart+" = ON"+orAccept)
		}
		return faults
	}
	for _, name := range []string{superReadOnly, readOnly} {
		if _, exists := n.variables[name]; exists && own.link() == nil && !own.isReadOnly() && n.startsWith(name) {
			warn(name, afterCrash+"it would start read-only because of "+n.source(name)+", although it takes writes now", "turn "+name+" off there"+orAccept)
			break
		}
	}
	if skip != "" && len(own.threads()) > 0 {
		warn(skip, afterCrash+"its replication would stay stopped because of "+n.source(skip), "remove that option"+orAccept)
	}
	role := semiSyncSource
	if own.link() != nil {
		role = semiSyncReplica
	}
	if name := own.spelled(role); own.is(role) && n.variables[name].origin != fromStart && n.startsOff(name) {
		warn(name, afterCrash+"it would start without "+name+", which only a command has turned on", "set it in an option file"+orAccept)
	}
	return faults
}

// source names a setting, and what gives it its next value.
func (n *nextStart) source(name string) string {
	if _, saved := n.persisted[name]; saved {
		return name + " (saved by SET PERSIST)"
	}
	return n.at(name).String()
}
