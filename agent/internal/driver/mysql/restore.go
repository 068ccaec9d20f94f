package mysql

import (
	"fmt"
	"slices"
)

// guards are the settings that protect data. A restart must not silently turn them off.
var guards = []string{"read_only", "super_read_only", "rpl_semi_sync_source_enabled", "rpl_semi_sync_replica_enabled"}

// savedState is the runtime state that Prepare saves and Finish restores.
// A restart loses this state if it was set with SQL statements and differs from the config file.
type savedState struct {
	StartID string `json:"start_id"`
	// On lists the protective settings that were enabled, such as read_only.
	On []string `json:"on,omitempty"`
	// Primary is true if the server had no source.
	Primary bool `json:"primary,omitempty"`
	// Replicas lists the replicas that were connected to the primary.
	Replicas []member `json:"replicas,omitempty"`
	// ReadOnly lists the IDs of the replicas that were known to be read-only.
	ReadOnly []string `json:"read_only,omitempty"`
	// Source is the address of a replica's source.
	Source string `json:"source,omitempty"`
	// Threads lists the replication threads that were running.
	Threads []string `json:"threads,omitempty"`
}

// stateOf returns the state to save. For a primary, pass the replies of its connected replicas.
func stateOf(own *server, replicas []reply) savedState {
	was := savedState{StartID: own.startID(), Primary: own.link() == nil, Threads: own.threads(),
		On: slices.DeleteFunc(slices.Clone(guards), func(guard string) bool { return !own.is(guard) })}
	if !was.Primary {
		was.Source = own.sourceAddress()
	}
	for _, r := range replicas {
		was.Replicas = append(was.Replicas, r.member)
		if r.err() == nil && r.Server.is("read_only") {
			was.ReadOnly = append(was.ReadOnly, r.ID)
		}
	}
	return was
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
func judgePromotion(own *server, source reply) (warning string, err error) {
	switch answered := source.err() == nil; {
	case answered && source.Server.follows(own.id()):
		return "", nil
	case answered && !source.Server.is("read_only"):
		return "", fmt.Errorf("it was a replica of %s, which is still writable, and has started without a source; make one of the two a replica of the other",
			source.Address)
	}
	return fmt.Sprintf("it was a replica of %s, and has started without a source; unless it was promoted, make it a replica again", source.Address), nil
}

// checkStillPrimary returns an error if a former replica may have been promoted during the primary's restart. The primary may already
// be writable, because of its config file or an operator's decision. In that case only a second writable server is an error.
func (was savedState) checkStillPrimary(own *server, connected []member, formerReplicas []reply) error {
	var doubt error
	for _, r := range formerReplicas {
		switch {
		case r.Refused: // the replica is down
		case r.err() != nil && slices.ContainsFunc(connected, func(m member) bool { return m.ID == r.ID }): // the replica has reconnected
		case r.err() != nil:
			doubt = fmt.Errorf("its replica %s has not connected again, and cannot be asked (%w)", r, r.err())
		case !r.Server.is("read_only") && (slices.Contains(was.ReadOnly, r.ID) || !r.Server.follows(own.id())):
			return fmt.Errorf("its replica %s has become writable; make one of the two a read-only replica of the other", r)
		case !r.Server.follows(own.id()):
			doubt = fmt.Errorf("its replica %s no longer follows it", r)
		}
	}
	if doubt != nil && own.is("read_only") {
		return fmt.Errorf("it stays read-only, because %w; if no other server is the primary, run SET GLOBAL read_only = OFF", doubt)
	}
	return nil
}
