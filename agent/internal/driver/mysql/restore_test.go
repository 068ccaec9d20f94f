package mysql

import (
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/agent/internal/driver/recorded"
)

func TestARestartedServerGetsItsStateBack(t *testing.T) {
	readOnly := setOwn("read_only", "ON")
	for _, row := range []struct {
		name, before, after string
		changes             changes // edits to both recordings
		plan                finishPlan
		stop, start         []string
	}{
		{"primary", "primary", "primary", nil, restoreWrites, nil, nil},
		{"a read-only primary stays read-only", "primary", "primary", changes{readOnly}, restoreReplication, nil, nil},
		{"demoted primary", "primary", "replica", nil, doNothing, nil, nil},
		{"replica without its source", "replica", "primary", nil, verifyPromotion, nil, nil},
		{"replication has started automatically", "replica", "replica", nil, restoreReplication, nil, nil},
		{"replication has not started", "replica", "stopped", nil, restoreReplication, nil, []string{receiver, applier}},
		{"stopped replication stays stopped", "stopped", "stopped", nil, restoreReplication, nil, nil},
		{"replication has started asynchronously", "replica", "replica", changes{setOwn("rpl_semi_sync_replica_status", "OFF")},
			restoreReplication, []string{receiver}, []string{receiver}},
	} {
		runBoth(t, row.name, func(t *testing.T, folder string) {
			before, after := load(t, folder, row.before, row.changes...).Own, load(t, folder, row.after, row.changes...).Own
			was := stateOf(before, nil)
			if plan := was.plan(before); plan != doNothing {
				t.Errorf("want nothing to do before the restart; got plan %d", plan)
			}
			was.StartID = "an earlier start"
			if plan := was.plan(after); plan != row.plan {
				t.Errorf("want plan %d; got %d", row.plan, plan)
			}
			stop, start := was.planThreads(after)
			if row.plan == restoreReplication && (!slices.Equal(stop, row.stop) || !slices.Equal(start, row.start)) {
				t.Errorf("want to stop %v and start %v; got %v and %v", row.stop, row.start, stop, start)
			}
		})
	}
}

// This test reuses a replica's recording. The recorded source acts as the restarted primary, and the other recorded replica acts as
// that primary's former replica.
func TestAPrimaryStaysReadOnlyIfAReplicaMayHaveBeenPromoted(t *testing.T) {
	writable := setSibling("read_only", "OFF")
	hangs := func(a *answers) { a.Siblings[0].Server, a.Siblings[0].Error = nil, "timeout" }
	disconnected := func(a *answers) { a.Connected = nil }
	for _, row := range []struct {
		name          string
		before, after changes
		err           string
	}{
		{"the replica still follows", nil, nil, ""},
		{"the replica is down", nil, changes{disconnected, hangs, func(a *answers) { a.Siblings[0].Refused = true }}, ""},
		{"the replica has reconnected, and does not answer", nil, changes{hangs}, ""},
		{"the replica is unreachable", nil, changes{disconnected, hangs}, "stays read-only…timeout"},
		{"the replica is detached", nil, changes{detachSibling}, "stays read-only…no longer follows"},
		{"the replica has become writable", nil, changes{writable}, "3303 has become writable"},
		{"the replica was always writable", changes{writable}, changes{writable}, ""},
		{"a writable replica is detached", changes{writable}, changes{writable, detachSibling}, "has become writable"},
		{"an operator has made the primary writable", nil, changes{detachSibling, setSource("read_only", "OFF")}, ""},
		{"both are writable", nil, changes{writable, setSource("read_only", "OFF")}, "has become writable"},
	} {
		runBoth(t, row.name, func(t *testing.T, folder string) {
			before := load(t, folder, "replica", row.before...)
			after := load(t, folder, "replica", append(changes{setSource("read_only", "ON")}, row.after...)...)
			was := stateOf(before.Sources[0].Server, before.Siblings)
			recorded.Error(t, was.checkStillPrimary(after.Sources[0].Server, after.Connected, after.Siblings), row.err)
		})
	}
}

func TestAPromotionIsConfirmedByTheOldSource(t *testing.T) {
	for _, row := range []struct {
		name, recording string
		changes         changes
		warning, err    string
	}{
		{"the source is still writable", "replica", nil, "", "still writable"},
		{"the source is read-only", "replica", changes{setSource("read_only", "ON")}, "unless it was promoted", ""},
		{"the source is down", "primary-down", nil, "unless it was promoted", ""},
		{"the source follows it", "replica", changes{func(a *answers) { a.Sources[0].Server.Links = []fields{{"source_server_id": "2"}} }}, "", ""},
	} {
		runBoth(t, row.name, func(t *testing.T, folder string) {
			a := load(t, folder, row.recording, row.changes...)
			warning, err := judgePromotion(a.Own, a.Sources[0])
			recorded.Text(t, "the warning", warning, row.warning)
			recorded.Error(t, err, row.err)
		})
	}
}
