package mysql

import (
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// siblings remembers the other replicas of this server's source.
type siblings struct {
	source string // the server_id of the source
	byID   map[string]sibling
}

type sibling struct {
	member
	received     time.Time // the time at which this replica was last seen receiving the source's log
	acknowledged time.Time // the same time as "received" if the replica was semi-synchronous then; otherwise zero
}

// recent returns a copy without the siblings that have been gone for too long. The copy is empty if the source has changed.
func (s siblings) recent(source string, now time.Time) siblings {
	kept := siblings{source, map[string]sibling{}}
	for id, known := range s.byID {
		if s.source == source && now.Sub(known.received) <= replicaMemoryTTL {
			kept.byID[id] = known
		}
	}
	return kept
}

// expected returns the connected siblings together with the remembered siblings, sorted by ID.
func (s siblings) expected(connected []member) []member {
	connected = slices.Clone(connected)
	for _, known := range s.byID {
		if !known.isAmong(connected) {
			connected = append(connected, known.member)
		}
	}
	slices.SortFunc(connected, byID)
	return connected
}

// note records the reply of another replica of the same source. The result "healthy" is true if that replica can replace this server
// now. The result "missed" is true if it could do so recently, but no longer can.
func (s siblings) note(r reply, semiSync bool, now time.Time) (healthy, missed bool) {
	known := s.byID[r.ID]
	switch {
	case r.err() != nil:
	case !r.Server.mayFollow(s.source):
		delete(s.byID, r.ID)
		return false, false
	case r.Server.link().is("replica_io_running"):
		known = sibling{member: r.member, received: now}
		if r.Server.is("rpl_semi_sync_replica_status") {
			known.acknowledged = known.received
		}
		s.byID[r.ID] = known
		return !semiSync || !known.acknowledged.IsZero(), false
	}
	return false, !known.received.IsZero() && (!semiSync || !known.acknowledged.IsZero())
}

// acknowledges reports whether the replica currently acknowledges the commits of a semi-synchronous source.
func acknowledges(replica, source *server) bool {
	return source.is("rpl_semi_sync_source_enabled") && replica.is("rpl_semi_sync_replica_status") && replica.link().is("replica_io_running")
}

// mayBeNeeded reports whether the source may depend on this replica. A Galera source never does.
// An unhealthy replica matters only if it still acknowledges commits.
func mayBeNeeded(replica, source *server, healthy bool) bool {
	return !source.isClustered() && (healthy || acknowledges(replica, source))
}

// judgeSpare checks that the source has enough other healthy replicas while this replica is down.
func judgeSpare(a answers, source *server, h *history, now time.Time, f *driver.Facts) {
	if a.ConnectedError != "" {
		f.Mark(driver.Unsafe, reason.New(record.ReasonMembersUnknown, "the driver cannot list the source's other replicas: %s", a.ConnectedError))
		return
	}
	for _, sibling := range a.Connected {
		f.Members = append(f.Members, record.Member(sibling))
	}
	semiSync := acknowledges(a.Own, source)
	h.siblings = h.siblings.recent(source.id(), now)
	var healthy int64
	var missed, silent []*reason.Reason
	for _, r := range a.Siblings {
		name := r.as(r.blame)
		if r.Server != nil && r.Server.checkValues() != nil {
			name = reason.Errorf("%w (%w)", name, r.Server.checkValues())
		}
		switch isHealthy, isMissed := h.siblings.note(r, semiSync, now); {
		case isHealthy:
			healthy++
		case isMissed:
			missed = append(missed, name)
		case r.err() != nil:
			silent = append(silent, name)
		}
	}
	if !semiSync {
		if healthy == 0 && len(missed) > 0 {
			f.Mark(driver.Unsafe, reason.New(record.ReasonLastCopy, "this node is the last healthy replica; waiting for %w", reason.Join(missed, ", ")).Lacking(1))
		}
		return
	}
	// If the source counts more semi-synchronous replicas than the driver has found, assume that the count includes the replicas
	// that did not respond.
	if source.number("rpl_semi_sync_source_clients")-1 > healthy {
		missed = append(missed, silent...)
	}
	needed := max(1, source.number("rpl_semi_sync_source_wait_for_replica_count"))
	switch {
	case healthy >= needed:
	case healthy+int64(len(missed)) >= needed:
		f.Mark(driver.Unsafe, reason.New(record.ReasonNeededForWrites, "the primary needs this replica to acknowledge semi-synchronous commits; waiting for replica %w",
			reason.Join(missed, ", ")).Lacking(int(needed-healthy)))
	default:
		f.Mark(driver.Downtime, reason.New(record.ReasonNoSpare, "the primary needs this replica to acknowledge semi-synchronous commits; without it, %s",
			source.withoutAcknowledgement()))
	}
}

// withoutAcknowledgement says what a semi-synchronous source does if too few replicas are connected.
func (s *server) withoutAcknowledgement() string {
	const forever = time.Hour
	timeout := s.number("rpl_semi_sync_source_timeout") // in milliseconds; a value that overflows is read as the largest int64
	switch {
	case !s.is("rpl_semi_sync_source_wait_no_replica"):
		return "replication silently becomes asynchronous"
	case timeout >= forever.Milliseconds():
		return "commits block until it is back"
	}
	return fmt.Sprintf("commits block for %s, and then replication silently becomes asynchronous", time.Duration(timeout)*time.Millisecond)
}
