package postgresql

import (
	"fmt"

	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// slotIsLost is true in SQL if the row p of pg_replication_slots is an invalidated slot. While a standby streams from such a slot, its
// status is "unreserved". A valid slot has that status only if its safe_wal_size is used up. Version 12 has neither column.
const slotIsLost = `(to_jsonb(p) @> '{"wal_status": "lost"}'
   OR to_jsonb(p) @> '{"wal_status": "unreserved"}' AND coalesce((to_jsonb(p)->>'safe_wal_size')::bigint > 0, true))`

// namedSlot is the slot that a standby names in primary_slot_name, as its upstream server has it.
type namedSlot struct {
	standby, upstream *server
	name              string // empty if the standby names no slot
	missing, lost     bool   // lost is true if the upstream server has invalidated the slot
}

func slotOf(standby, upstream *server) namedSlot {
	name := standby.Settings["primary_slot_name"]
	lost, exists := upstream.SlotIsLost[name]
	return namedSlot{standby: standby, upstream: upstream, name: name, missing: name != "" && !exists, lost: lost}
}

// preventsStreaming reports whether a standby that does not stream needs a person to repair its slot. Before version 18, a server
// still streams from an invalidated slot, so a standby may catch up by itself from an archive, or after its delay.
func (s namedSlot) preventsStreaming() bool {
	const refusesLostSlots = 18
	mayCatchUp := s.upstream.Major < refusesLostSlots && (s.standby.Restores || s.standby.Waits == waitsForDelay)
	return s.missing || s.lost && !mayCatchUp
}

// repair returns the statement that gives the upstream server a sound slot. The new slot reserves WAL at once.
func (s namedSlot) repair() string {
	create := fmt.Sprintf("pg_create_physical_replication_slot('%s', true)", s.name)
	if s.lost {
		return fmt.Sprintf("SELECT pg_drop_replication_slot('%s'), %s", s.name, create)
	}
	return "SELECT " + create
}

// fault explains a slot that prevents streaming, if the standby's WAL may still exist.
func (s namedSlot) fault() *reason.Reason {
	upstream := reason.Named(s.upstream.Address)
	if s.lost {
		return reason.New(record.ReasonNoSlot, "it cannot stream, because %s has invalidated its slot %s", upstream, s.name).On(s.name).
			Advise("run %s on that server; if the WAL that it needs is gone too, it also needs an archive or a new base backup", s.repair())
	}
	return reason.New(record.ReasonNoSlot, "it cannot stream, because %s lacks the slot %s that primary_slot_name names", upstream, s.name).On(s.name).
		Advise("run %s on that server", s.repair())
}

// walGone explains a standby whose next WAL the upstream server has removed. A new slot alone does not cure that.
func (s namedSlot) walGone() *reason.Reason {
	const cure = "give it a restore_command if you have an archive, or else a new base backup"
	gone := func(more string) *reason.Reason {
		return reason.New(record.ReasonLogGone, "it cannot stream, because %s no longer has the WAL that it needs%s", reason.Named(s.upstream.Address), more)
	}
	switch {
	case s.lost:
		return gone(", and has invalidated its slot "+s.name).Advise("run %s on that server, and %s", s.repair(), cure)
	case s.missing:
		return gone(", and lacks its slot "+s.name).Advise("run %s on that server, and %s", s.repair(), cure)
	}
	return gone("").Advise(cure)
}

// risk returns nil unless the standby streams from an invalidated slot, as versions 16 and 17 allow.
func (s namedSlot) risk() *reason.Reason {
	if !s.lost || s.standby.Receiver == nil {
		return nil
	}
	return reason.New(record.ReasonMayNotCatchUp, "%s has invalidated its slot %s, which therefore keeps no WAL during a stop", reason.Named(s.upstream.Address), s.name).
		On(s.name).Advise("while the standby is stopped, run %s on that server", s.repair())
}
