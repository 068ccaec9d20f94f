package pg

import (
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

func TestTheReportOfAnInactiveSlotChangesOnlyWhenItsWALHasDoubled(t *testing.T) {
	const start, gb = 5 << 30, 1 << 30
	for held, want := range map[int64]string{-1: "", gb: "", gb + 1: "slot old…more than 1 GB", 2 * gb: "more than 1 GB", 2*gb + 1: "more than 2 GB", 100 * gb: "more than 64 GB"} {
		var f driver.Facts
		Activity{Position: start + held, Retention: Retention{Usual: gb, Inactive: []InactiveSlot{{Name: "old", Oldest: start}}}}.ReportInactiveSlots(&f, "")
		recorded.Lasting(t, f, want)
		if len(f.Obstacles) > 0 {
			t.Errorf("want nothing in the way of a run; got %v", f.Obstacles)
		}
	}
}
