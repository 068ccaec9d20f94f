package mysql

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// protectiveSettings are the settings that protect data. A restart must not silently turn them off.
var protectiveSettings = []string{"read_only", "super_read_only", "rpl_semi_sync_source_enabled", "rpl_semi_sync_replica_enabled"}

// savedState is the runtime state that Prepare saves and Finish restores.
// A restart loses this state if it was set with SQL statements and differs from the config file.
type savedState struct {
	StartID string `json:"start_id"`
	// On lists the protective settings that were enabled, such as read_only.
	On []string `json:"on,omitempty"`
	// ReadOnlyMode is the value of read_only. A saved file may lack it.
	ReadOnlyMode string `json:"read_only_mode,omitempty"`
	// Time is the server's clock in Unix seconds.
	Time int64 `json:"time,omitempty"`
	// Primary is true if the server had no source.
	Primary bool `json:"primary,omitempty"`
	// Replicas lists the replicas that were connected to the server.
	Replicas []member `json:"replicas,omitempty"`
	// ReadOnly lists the IDs of the replicas that were known to be read-only.
	ReadOnly []string `json:"read_only,omitempty"`
	// KnownAs maps the IDs of the replicas to the address by which each replica reached the server.
	KnownAs map[string]string `json:"known_as,omitempty"`
	// Filters maps the replication filters that a restart may drop to the hashes of their rules.
	Filters map[string]string `json:"filters,omitempty"`
	// Source is the address of a replica's source.
	Source string `json:"source,omitempty"`
	// Threads lists the replication threads that were running.
	Threads []string `json:"threads,omitempty"`

	fenced bool // true if somebody has made the primary read-only since its start
}

// stateOf returns the state to save, given the replies of the server's connected replicas.
func stateOf(own *server, replicas []reply) savedState {
	was := savedState{StartID: own.startID(), Primary: own.link() == nil, Threads: own.threads(),
		ReadOnlyMode: own.Variables["read_only"], Time: own.number("now"), KnownAs: map[string]string{},
		On: slices.DeleteFunc(slices.Clone(protectiveSettings), func(guard string) bool { return !own.isProtectionOn(guard) })}
	if !was.Primary {
		was.Source = own.sourceAddress()
	}
	for _, r := range replicas {
		was.Replicas = append(was.Replicas, r.member)
		if r.err() == nil && r.Server.isReadOnly() {
			was.ReadOnly = append(was.ReadOnly, r.ID)
		}
		if r.err() == nil && r.Server.follows(own.id()) {
			was.KnownAs[r.ID] = r.Server.sourceAddress()
		}
	}
	return was
}

// valueToRestore returns the value that a protective setting had before the stop, or "" if its current value is at least as strict.
func (was savedState) valueToRestore(guard string, own *server) string {
	value := "ON"
	if guard == "read_only" {
		value = cmp.Or(was.ReadOnlyMode, value)
	}
	if slices.Index(readOnlyModes, own.Variables[guard]) >= slices.Index(readOnlyModes, value) {
		return ""
	}
	return value
}

// stillFollows reports whether a former replica is connected to this server, or would connect to the same address as before.
func (was savedState) stillFollows(r reply, own *server) bool {
	address, known := was.KnownAs[r.ID]
	if !known {
		return r.Server.link()["source_server_id"] == own.id()
	}
	return r.Server.follows(own.id()) || r.Server.mayFollow(own.id()) && r.Server.sourceAddress() == address
}

// finishPlan says what Finish has to do.
type finishPlan int

const (
	doNothing          finishPlan = iota
	verifyPromotion               // a replica has started without a source
	restoreWrites                 // re-enable the protective settings, and make the primary writable
	restoreReplication            // re-enable the protective settings, and start the replication threads that were running
)

// plan compares the saved state with the server's current state.
func (was savedState) plan(own *server) finishPlan {
	switch {
	case own.startID() == was.StartID: // the restart has not happened
		return doNothing
	case was.Source != "" && own.link() == nil:
		return verifyPromotion
	case was.Primary != (own.link() == nil): // an operator or another tool has changed the server's role
		return doNothing
	case was.Primary && !slices.Contains(was.On, "read_only"):
		return restoreWrites
	}
	return restoreReplication
}

// planThreads returns the replication threads to stop, and the threads to start afterwards.
func (was savedState) planThreads(own *server) (stop, start []string) {
	running := own.threads()
	// The I/O thread reads rpl_semi_sync_replica_enabled only when it starts, so the thread may need a restart.
	if slices.Contains(was.On, "rpl_semi_sync_replica_enabled") && !own.is("rpl_semi_sync_replica_status") &&
		slices.Contains(running, receiver) && slices.Contains(was.Threads, receiver) {
		stop = []string{receiver}
		running = slices.DeleteFunc(running, func(thread string) bool { return thread == receiver })
	}
	return stop, slices.DeleteFunc(slices.Clone(was.Threads), func(thread string) bool { return slices.Contains(running, thread) })
}

// judgePromotion judges a replica that has started without a source. The replica was either promoted, or has lost its settings. The
// result is an error if the old source is still writable and does not replicate from this server. If the case is unclear, the result
// is a warning.
func judgePromotion(own *server, source reply) (warning, err error) {
	switch answered := source.err() == nil; {
	case source.Server != nil && !answered:
		return nil, reason.Errorf("it has started without its source %s, where %w", reason.Named(source.Address), source.err())
	case answered && source.Server.follows(own.id()):
		return nil, nil
	case answered && !source.Server.isReadOnly() && own.isReadOnly(): // the status has the advice, and the repair may need another restart
		return nil, driver.Harmless(reason.New(record.ReasonNoSource, "its replication cannot be restored, and %s is still writable", reason.Named(source.Address)))
	case answered && !source.Server.isReadOnly():
		return nil, reason.New(record.ReasonNoSource, "it was a replica of %s, which is still writable, but this server restarted with no replication source", reason.Named(source.Address)).
			Advise("make one of the two a replica of the other")
	}
	return reason.Errorf("it was a replica of %s, and has started without a source", reason.Named(source.Address)).
		Advise("unless it was promoted, make it a replica again"), nil
}

// checkStillPrimary returns an error if a former replica may have been promoted during the primary's restart. The primary may already
// be writable, because of its config file or an operator's decision. In that case only a second writable server is an error.
func (was savedState) checkStillPrimary(own *server, connected []member, formerReplicas []reply) error {
	var doubt error
	for _, r := range formerReplicas {
		switch {
		case r.Refused: // the replica is down
		case r.Server != nil && r.Server.checkValues() != nil:
			doubt = reason.Errorf("on its replica %s, %w", r.as(r.blame), r.Server.checkValues())
		case r.err() != nil && r.isAmong(connected): // the replica has reconnected
		case r.err() != nil:
			doubt = reason.Errorf("its replica %s has not reconnected, and cannot be queried (%w)", r.as(r.blame), r.err())
		case !r.Server.isReadOnly() && (slices.Contains(was.ReadOnly, r.ID) || !was.stillFollows(r, own)):
			return reason.New(record.ReasonSecondPrimary, "its replica %s has become writable", r.as(reason.Named)).
				Advise("make one of the two a read-only replica of the other")
		case !was.stillFollows(r, own):
			doubt = reason.New(record.ReasonSecondPrimary, "its replica %s no longer replicates from this server", r.as(reason.Named))
		}
	}
	if doubt != nil && own.isReadOnly() {
		return reason.Errorf("it stays read-only, because %w", doubt).
			Advise("if no other server is the primary, run SET GLOBAL read_only = OFF")
	}
	return nil
}
