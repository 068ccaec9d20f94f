package mysql

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

func TestWritesAndOtherWorkAreJudgedByTwoStatusChecks(t *testing.T) {
	const waiters, acknowledged = "rpl_semi_sync_source_wait_sessions", "rpl_semi_sync_source_yes_tx"
	visible := func(a *answers) { a.Activity.Visible = true }
	shows := func(sign string) changes {
		return changes{visible, func(a *answers) { a.Activity.Connections = map[string]int64{sign: 7} }}
	}
	becomes := func(name string) changes { return changes{func(a *answers) { *a = load(t, "mysql", name) }} }
	nonPrimary, paused := setOwn("wsrep_cluster_status", "non-Primary"), changes{setOwn("wsrep_flow_control_active", "true")}
	for _, row := range []struct {
		name, recording string
		first, then     changes // the edits before the first status check, and the further edits before the second
		writes, work    string
	}{
		{"healthy", "mysql/primary", changes{visible}, nil, "up:", ""},
		{"idle, without rights", "mysql/primary", nil, nil, "", ""},
		{"busy, without rights", "mysql/primary", nil, changes{func(a *answers) { a.LogEnd.Offset++ }}, "up:", ""},
		{"read-only", "mysql/primary", changes{setOwn("read_only", "ON")}, nil, "down: …read-only…lost", ""},
		{"read lock", "mysql/primary", shows(signReadLock), nil, "down: …connection 7…KILL 7…spoils", "lock: connection 7"},
		{"blocked write", "mariadb/primary", shows(signBlocked), nil, "down: …global read lock", "lock: writes are waiting"},
		{"backup lock", "mysql/primary", shows(signBackupLock), nil, "up:", "backup: connection 7"},
		{"dump between two tables", "mysql/primary", shows(signDumpPaused), nil, "up:", "backup: connection 7"},
		{"no acknowledgement", "mysql/primary", changes{visible, setOwn(waiters, "1")}, nil, "down: …semi-synchronous…lose", ""},
		{"slow acknowledgements", "mysql/primary", changes{visible, setOwn(waiters, "9")}, changes{setOwn(acknowledged, "999")}, "up:", ""},
		{"a commit has just begun to wait", "mysql/primary", changes{visible}, changes{setOwn(waiters, "1")}, "up:", ""},

		{"locked replica", "mysql/replica", shows(signReadLock), nil, "", "lock: connection 7"},
		{"replica of a busy primary", "mysql/replica", nil, changes{func(a *answers) { a.Hops[0].LogEnd.Offset++ }}, "up:", ""},
		{"replica of a stalled primary", "mysql/replica", changes{setSource(waiters, "1")}, nil, "down: …semi-synchronous", ""},
		{"replica of a read-only replica", "mysql/chain", nil, nil, "", ""},
		{"the primary dies", "mysql/replica", nil, becomes("primary-down"), "down: …3301 is down", ""},
		{"the dead source may be a replica", "mysql/primary-down", nil, nil, "", ""},
		{"cut off from the primary", "mysql/replica", nil, append(becomes("primary-down"), func(a *answers) { a.Sources[0].Refused = false }), "", ""},

		{"synced", "galera/synced", nil, nil, "up:", ""},
		{"desynced", "galera/desynced", nil, nil, "", "backup: the node was desynced"},
		{"the others have a primary component", "galera/synced", changes{nonPrimary}, nil, "", ""},
		{"no primary component", "galera/synced", changes{nonPrimary, func(a *answers) { a.Nodes = []reply{{Refused: true}} }}, nil, "down: …loses writes", ""},
		{"paused by flow control", "galera/synced", paused, nil, "down: …flow control", ""},
		{"throttled by flow control", "galera/synced", paused, changes{setOwn("wsrep_last_committed", "999")}, "up:", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			var h history
			judge(load(t, ".", row.recording, row.first...), testOptions, &h, testTime)
			f := judge(load(t, ".", row.recording, append(row.first, row.then...)...), testOptions, &h, testTime.Add(5*time.Second))
			recorded.WritesAndWork(t, f, row.writes, row.work)
		})
	}
}
