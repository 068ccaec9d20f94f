package pg

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// Slot is a logical replication slot.
type Slot struct {
	Name     string
	Lasting  bool // false if the slot is temporary or invalid
	Failover bool // true if standbys may synchronize the slot, from PostgreSQL 17

	Sender      int // the PID of the WAL sender; 0 if no consumer is connected
	Host        string
	Confirmed   int64
	Unconfirmed string // names the changes that the consumer should have confirmed; see Consumers.Mark
}

// LeftBehind names the slots that a hand-over would lose. The function kept() reports whether the successor has a slot.
func LeftBehind(slots []Slot, kept func(Slot) bool) (names []string) {
	for _, s := range slots {
		if s.Lasting && !kept(s) {
			names = append(names, s.Name)
		}
	}
	return names
}

// AddLostSlots adds the caveat for the result of LeftBehind, unless that result is empty.
func AddLostSlots(f *driver.Facts, names []string, remedy string) {
	if len(names) > 0 {
		f.Mark(record.ObstacleLostSlot, reason.New(record.ReasonLostSlot,
			"consumers would miss changes, because the next primary lacks these logical slots: %s", machine.Some(names)).
			Advise("%s", remedy))
	}
}

// retentionQuery is the part of activityQuery that reads a Retention. An invalidated slot holds no WAL. A slot that a standby
// synchronizes from its primary is never active and cannot be dropped, so only the primary reports it.
const retentionQuery = `(SELECT json_build_object(
   'Usual', greatest(pg_size_bytes(current_setting('max_wal_size')), pg_size_bytes(current_setting('wal_keep_size', true)),
    current_setting('wal_keep_segments', true)::int * pg_size_bytes(current_setting('wal_segment_size'))),
   'Inactive', json_agg(json_build_object('Name', slot_name, 'Logical', slot_type = 'logical', 'Oldest', restart_lsn - '0/0') ORDER BY slot_name))
   FROM pg_replication_slots s CROSS JOIN to_jsonb(s) j WHERE NOT active AND NOT temporary AND restart_lsn IS NOT NULL
    AND j->>'wal_status' IS DISTINCT FROM 'lost' AND NOT (pg_is_in_recovery() AND j->>'synced' IS NOT DISTINCT FROM 'true'))`

// Retention says which WAL a server keeps for slots without a consumer.
type Retention struct {
	Usual    int64 // the bytes of WAL that the server may keep without any slot: max_wal_size, or wal_keep_size if that is larger
	Inactive []InactiveSlot
}

// InactiveSlot is a physical or logical slot that holds WAL, and has no consumer connected.
type InactiveSlot struct {
	Name    string
	Logical bool
	Oldest  int64 // the first position that the slot holds
}

// ReportInactiveSlots reports each inactive slot that holds more WAL than the server's settings provide for. A restart of its consumer
// rarely takes that long. The report is no obstacle, because a stop makes nothing worse. The sentence "more" ends the advice, and may
// be empty.
func (a Activity) ReportInactiveSlots(f *driver.Facts, more string) {
	for _, s := range a.Retention.Inactive {
		held := a.Position - s.Oldest
		if held <= a.Retention.Usual {
			continue
		}
		kind, loss := "physical", "A standby that still uses the slot then needs a WAL archive or a new base backup."
		if s.Logical {
			kind, loss = "logical", "Its consumer then loses the changes that it has not read, and has to copy all data again."
		}
		f.NeedsOperator(record.ObstacleRisk, reason.New(record.ReasonInactiveSlot,
			"the %s slot %s has no consumer connected, and holds more than %s of WAL, which can fill the disk", kind, s.Name, powerOfTwoBelow(held)).
			On(s.Name).Advise("Start the slot's consumer. If it is gone for good, run SELECT pg_drop_replication_slot('%s') on this server. %s",
			s.Name, strings.TrimSpace(loss+" "+more)))
	}
}

// powerOfTwoBelow rounds an amount of at least 2 MB down, so that its text changes only when the amount has doubled.
func powerOfTwoBelow(bytes int64) string {
	const mb, gb = 1 << 20, 1 << 30
	rounded := int64(1) << (bits.Len64(uint64(bytes-1)) - 1)
	if rounded < gb {
		return fmt.Sprintf("%d MB", rounded/mb)
	}
	return fmt.Sprintf("%d GB", rounded/gb)
}

// SlotsOnDisk lists the logical slots of a running server without a login. It finds none unless the agent may read the data
// directory. The files show neither the consumers nor their current positions.
func SlotsOnDisk(postmaster int) (slots []Slot) {
	for _, s := range readSlots(postmaster) {
		if s.logical {
			slots = append(slots, s.Slot)
		}
	}
	return slots
}

// SavedSlotsOnDisk is like SlotsOnDisk, and lists the slots that the next start restores.
func SavedSlotsOnDisk(postmaster int) (slots []SavedSlot) {
	for _, s := range readSlots(postmaster) {
		if s.persistent {
			slots = append(slots, SavedSlot{s.Name, s.logical})
		}
	}
	return slots
}

// slotFile is the state file of a physical or logical slot.
type slotFile struct {
	Slot
	logical, persistent bool
}

func readSlots(postmaster int) (slots []slotFile) {
	const maxSlots = 10_000
	view, err := machine.ViewOf(postmaster)
	if err != nil {
		return nil
	}
	folder := machine.WorkingDirectory(postmaster) + "/pg_replslot/"
	names, _ := view.Names(folder, maxSlots)
	for _, name := range names {
		state, _, _ := view.ReadFile(folder + name + "/state")
		if slot, valid := parseSlot(state); valid && filepath.Ext(name) == "" { // NAME.tmp is being created or dropped
			slot.Name = name
			slots = append(slots, slot)
		}
	}
	return slots
}

// parseSlot reads a slot's state file, in the formats of PostgreSQL 12 to 18. It ignores any other content.
func parseSlot(state []byte) (slot slotFile, valid bool) {
	const (
		magic, withFailover, sizeWithFailover = 0x1051CA1, 5, 200
		// These are offsets in the file.
		version, database, persistency, restart, failover = 8, 80, 84, 96, 194
	)
	number := func(offset int) uint32 { return binary.NativeEndian.Uint32(state[offset:]) }
	if len(state) < restart+8 || number(0) != magic || number(version) > withFailover {
		return slot, false
	}
	if number(version) == withFailover {
		if len(state) != sizeWithFailover {
			return slot, false
		}
		slot.Failover = state[failover] != 0
	}
	slot.logical, slot.persistent = number(database) != 0, number(persistency) == 0
	slot.Lasting = slot.persistent && number(restart)|number(restart+4) != 0
	return slot, true
}

// SavedSlot is a physical or logical slot that survives a restart. An invalid slot does too.
type SavedSlot struct {
	Name    string
	Logical bool
}

// SlotSettings are the settings with which a server would start, as far as its slots depend on them.
type SlotSettings struct {
	Version int    // as in server_version_num
	Level   string // wal_level; "" if unknown
	Most    int64  // max_replication_slots; negative if unknown
	// Advise returns a sentence without its period that says how to give a setting a value.
	Advise func(name, value string) string
}

// Slots returns the slots that the next start restores. The result "known" is false if the server was not asked.
func (p *Prediction) Slots() (slots []SavedSlot, known bool) {
	if p.server == nil {
		return nil, false
	}
	return p.server.slots, true
}

// SlotSettings returns the settings in the files. If the files are unknown, a pending change of wal_level still shows, because
// every other level is lower than logical.
func (p *Prediction) SlotSettings() SlotSettings {
	version, _ := strconv.Atoi(p.server.Running("server_version_num"))
	next := SlotSettings{Version: version, Level: p.next["wal_level"], Most: -1}
	next.Advise = func(name, value string) string { return "Set " + name + " to " + value + " in " + p.Place(name) }
	if _, known := p.next["max_replication_slots"]; known {
		next.Most = p.next.number("max_replication_slots")
	}
	if s := p.server.settings["wal_level"]; p.server.noLines != "" && next.Level == "" && s != nil && s.Pending && s.Running == "logical" && s.Source != "command line" {
		next.Level = "replica"
		next.Advise = func(name, value string) string {
			return "Set " + name + " to " + value + " again, and reload the server"
		}
	}
	return next
}

// JudgeSlots adds a harm if PostgreSQL would refuse to start with its slots. Usually only the primary has slots, so the restarts of
// its standbys prove nothing.
func (p *Prediction) JudgeSlots(slots []SavedSlot, next SlotSettings) {
	const raisesLevelItself = 190000 // from this version, a logical slot needs only the level replica
	var all, logical []string
	for _, s := range slots {
		all = append(all, s.Name)
		if s.Logical {
			logical = append(logical, s.Name)
		}
	}
	refuse := func(setting, value, cause string) {
		p.Harm(record.HarmFileError, setting, "PostgreSQL does not start "+cause+".",
			next.Advise(setting, value)+". If nobody needs a slot any more, drop it with pg_drop_replication_slot() instead.")
	}
	switch {
	case len(logical) > 0 && next.Version < raisesLevelItself && (next.Level == "replica" || next.Level == "minimal"):
		refuse("wal_level", "logical", "with a wal_level below logical while it has these logical slots: "+machine.Some(logical))
	case len(all) > 0 && next.Level == "minimal":
		refuse("wal_level", "replica", "with wal_level minimal while it has these slots: "+machine.Some(all))
	}
	if next.Most >= 0 && int64(len(all)) > next.Most {
		refuse("max_replication_slots", strconv.Itoa(len(all)), fmt.Sprintf("with max_replication_slots %d while it has these slots: %s", next.Most, machine.Some(all)))
	}
}
