package postgresql

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

func TestTheStateOfItsSlotExplainsWhyAStandbyDoesNotStream(t *testing.T) {
	name := strings.Repeat("s", 63) // the longest name must fit into the advice
	sound, lost := map[string]bool{name: false}, map[string]bool{name: true}
	walGone := func(a *answers) { a.OldestWAL = a.Own.Flushed + 1 }
	for _, row := range []struct {
		name        string
		slots       map[string]bool
		change      func(*answers)
		key, reason string
	}{
		{"a sound slot", sound, nil, "not_replicating", "does not stream"},
		{"a missing slot", nil, nil, "no_slot", "lacks the slot…run SELECT pg_create_physical"},
		{"a missing slot during a delay", nil, func(a *answers) { a.Own.Waits = waitsForDelay }, "no_slot", "lacks the slot"},
		{"a missing slot, and no WAL", nil, walGone, "log_gone", "lacks its slot…run SELECT pg_create_physical…base backup"},
		{"a missing slot, and errant writes", nil, func(a *answers) { a.Own.Replayed = a.Chain[0].Flushed + 1 }, "errant_writes", "pg_rewind"},
		{"a lost slot", lost, nil, "no_slot", "invalidated…pg_drop_replication_slot…pg_create_physical"},
		{"a lost slot, and no WAL", lost, walGone, "log_gone", "invalidated…pg_drop_replication_slot…base backup"},
		{"a lost slot, and an archive", lost, func(a *answers) { a.Own.Restores, a.Chain[0].Major = true, 17 }, "not_replicating", "does not stream"},
		{"a lost slot, and an archive in version 18", lost, func(a *answers) { a.Own.Restores, a.Chain[0].Major = true, 18 }, "no_slot", "invalidated"},
	} {
		t.Run(row.name, func(t *testing.T) {
			a := load(t, "standby")
			a.Own.Receiver, a.Own.Settings["primary_slot_name"], a.Chain[0].SlotIsLost = nil, name, row.slots
			if row.change != nil {
				row.change(a)
			}
			f := firstFacts(a)
			recorded.Want{Status: wire.StatusUnhealthy, Reason: row.reason}.Check(t, f)
			recorded.Values(t, f.Reasons, row.key+"(127.0.0.1:7001)")
		})
	}
}
