//go:build outside

package patroni

import (
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// Patroni copies the permanent slot to the replica, where it is inactive too.
func TestOnlyTheLeaderReportsAnInactiveSlot(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), 4, ", slots: {retired: {type: physical}}, postgresql: {parameters: {min_wal_size: 32MB, max_wal_size: 32MB}}", "", "")
	leader := l.members[0]
	l.grantSQL()
	wait.Until(t, "the replica has the slot", func() bool {
		return l.members[1].sql("SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'retired'") == "1"
	})
	fleet := l.Attach()
	fleet.AwaitHealthy()
	for range 10 { // Patroni sets wal_keep_size to 128 MB
		leader.sql("INSERT INTO written VALUES (0); SELECT pg_switch_wal()")
	}
	fleet.JudgeCauses(drivertest.Cause{Code: record.FindingRestartRisky, Names: []string{"holds much WAL on node pg-1", "physical slot retired"}})
	fleet.Follow(drivertest.Advice{Pattern: `slot (\w+) has no consumer.*edit-config lists it under (\w+), remove it there`,
		Follow: func(_ *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
			leader.configure(`{"` + parts[1] + `": {"` + parts[0] + `": null}}`)
		}}, nil, "doctor")
	fleet.JudgeRepair()
}
