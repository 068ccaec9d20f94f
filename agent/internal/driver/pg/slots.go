package pg

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/machine"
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
func AddLostSlots(f *driver.Facts, names []string, cure string) {
	if len(names) > 0 {
		f.AddCaveat(record.CodeLostSlot, "consumers would miss changes, because the next primary lacks these logical slots: %s; %s", machine.Some(names), cure)
	}
}

// SlotsOnDisk lists the logical slots of a running server without a login. It finds none unless the agent may read the data
// directory. The files show neither the consumers nor their current positions.
func SlotsOnDisk(postmaster int) (slots []Slot) {
	folder := fmt.Sprintf("/proc/%d/cwd/pg_replslot/", postmaster)
	entries, _ := os.ReadDir(folder)
	for _, entry := range entries {
		state, _, _ := machine.ReadFile(folder + entry.Name() + "/state")
		if slot, logical := parseSlot(state); logical && filepath.Ext(entry.Name()) == "" { // NAME.tmp is being created or dropped
			slot.Name = entry.Name()
			slots = append(slots, slot)
		}
	}
	return slots
}

// parseSlot reads a slot's state file, in the formats of PostgreSQL 12 to 18. It ignores any other content.
func parseSlot(state []byte) (slot Slot, logical bool) {
	const (
		magic, withFailover, sizeWithFailover = 0x1051CA1, 5, 200
		// These are offsets in the file.
		version, database, persistency, restart, failover = 8, 80, 84, 96, 194
	)
	number := func(offset int) uint32 { return binary.NativeEndian.Uint32(state[offset:]) }
	if len(state) < restart+8 || number(0) != magic || number(version) > withFailover || number(database) == 0 {
		return slot, false
	}
	if number(version) == withFailover {
		if len(state) != sizeWithFailover {
			return slot, false
		}
		slot.Failover = state[failover] != 0
	}
	slot.Lasting = number(persistency) == 0 && number(restart)|number(restart+4) != 0
	return slot, true
}
