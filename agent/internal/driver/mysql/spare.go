package mysql

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// siblings remembers the other replicas of this server's source.
type siblings struct {
	source string // its server_id
	byID   map[string]sibling
}

type sibling struct {
	member
	received     time.Time // when it was last seen to receive the source's log
	acknowledged time.Time // and to do so semi-synchronously
}

// expected returns the siblings that are connected, and those that have been lately.
func (s *siblings) expected(source string, connected []member) []member {
	if s.source != source || s.byID == nil {
		s.source, s.byID = source, map[string]sibling{}
	}
	maps.DeleteFunc(s.byID, func(_ string, known sibling) bool { return time.Since(known.received) > remember })
	for id, known := range s.byID {
		if !slices.ContainsFunc(connected, func(r member) bool { return r.ID == id }) {
			connected = append(connected, known.member)
		}
	}
	slices.SortFunc(connected, byID)
	return connected
}

// note remembers an answer. It reports whether that sibling can stand in for this server now, or else whether it could lately.
func (s *siblings) note(a answer, semiSync bool) (well, missed bool) {
	known := s.byID[a.ID]
	switch {
	case a.err != nil:
	case !a.server.follows(s.source):
		delete(s.byID, a.ID)
		return false, false
	case a.server.link.is("replica_io_running"):
		known = sibling{member: a.member, received: time.Now()}
		if a.server.is("rpl_semi_sync_replica_status") {
			known.acknowledged = known.received
		}
		s.byID[a.ID] = known
		return !semiSync || !known.acknowledged.IsZero(), false
	}
	return false, !known.received.IsZero() && (!semiSync || !known.acknowledged.IsZero())
}

// judgeSpare judges whether a source can spare this replica. It asks the other replicas, because the source still counts one that hangs.
func (m *mysql) judgeSpare(ctx context.Context, own, source *server, f *driver.Facts) {
	semiSync := source.is("rpl_semi_sync_source_enabled") && own.is("rpl_semi_sync_replica_status") && own.link.is("replica_io_running")
	if source.isGalera() || !semiSync && f.Status != wire.StatusHealthy {
		return
	}
	connected, err := source.replicas(ctx)
	if err != nil {
		f.MarkUnsafe("the other replicas of its source cannot be listed: %s", err)
		return
	}
	connected = slices.DeleteFunc(connected, func(r member) bool { return r.ID == own.id() })
	for _, sibling := range connected {
		f.Members = append(f.Members, record.Member(sibling))
	}
	var well int64
	var missed, silent []string
	for _, a := range m.ask(ctx, m.siblings.expected(source.id(), connected)) {
		switch isWell, isMissed := m.siblings.note(a, semiSync); {
		case isWell:
			well++
		case isMissed:
			missed = append(missed, a.String())
		case a.err != nil:
			silent = append(silent, a.String())
		}
	}
	if !semiSync {
		if well == 0 && len(missed) > 0 {
			f.MarkUnsafe("it is the last replica that is well; waiting for %s", strings.Join(missed, ", "))
		}
		return
	}
	if source.number("rpl_semi_sync_source_clients")-1 > well { // some that acknowledge have never answered
		missed = append(missed, silent...)
	}
	needed := max(1, source.number("rpl_semi_sync_source_wait_for_replica_count"))
	switch {
	case well >= needed:
	case well+int64(len(missed)) >= needed:
		f.MarkUnsafe("its primary needs it to acknowledge commits; waiting for replica %s", strings.Join(missed, ", "))
	default:
		f.Downtime = "its primary needs it to acknowledge commits; without it, " + source.withoutAcknowledgement()
	}
}

// withoutAcknowledgement says what a semi-synchronous source does if too few replicas are connected.
func (s *server) withoutAcknowledgement() string {
	const forEver = time.Hour
	timeout := s.number("rpl_semi_sync_source_timeout") // in ms; beyond the range of an int64 it is the largest one
	switch {
	case !s.is("rpl_semi_sync_source_wait_no_replica"):
		return "replication silently becomes asynchronous"
	case timeout >= forEver.Milliseconds():
		return "commits block until it is back"
	}
	return fmt.Sprintf("commits block for %s, and then replication silently becomes asynchronous", time.Duration(timeout)*time.Millisecond)
}
