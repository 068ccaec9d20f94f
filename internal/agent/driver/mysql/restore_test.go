package mysql

import (
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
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
		{"a fenced primary stays read-only", "primary", "primary", changes{setOwn("read_only", "NO_LOCK_NO_ADMIN")}, restoreReplication, nil, nil},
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
	connecting, neverConnected := setSiblingLink("replica_io_running", "Connecting"), setSiblingLink("source_server_id", "0")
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
		{"the replica has restarted too", nil, changes{connecting, neverConnected}, ""},
		{"the replica is connecting to another server", nil, changes{connecting, neverConnected, setSiblingLink("source_port", "9")}, "no longer replicates"},
		{"the replica has another source, and the old ID", nil, changes{connecting, setSiblingLink("source_port", "9")}, "no longer replicates"},
		{"the replica has become stricter", nil, changes{setSibling("read_only", "NO_LOCK")}, ""},
		{"the replica has an unknown value", nil, changes{setSibling("read_only", "NEW")}, `stays read-only…"NEW"`},
		{"the replica is detached", nil, changes{detachSibling}, "stays read-only…no longer replicates"},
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
		{"the source follows it", "replica", changes{func(a *answers) { a.Sources[0].Server.Links = a.Own.Links }, setLink("source_server_id", "2")}, "", ""},
		{"the source has not connected to anybody", "replica", changes{func(a *answers) { a.Sources[0].Server.Links = a.Own.Links },
			setLink("source_server_id", "0"), setLink("replica_io_running", "Connecting")}, "", "still writable"},
		{"the source has an unknown value", "replica", changes{setSource("read_only", "NEW")}, "", `read_only is "NEW"`},
	} {
		runBoth(t, row.name, func(t *testing.T, folder string) {
			a := load(t, folder, row.recording, row.changes...)
			warning, err := judgePromotion(a.Own, a.Sources[0])
			recorded.Error(t, warning, row.warning)
			recorded.Error(t, err, row.err)
		})
	}
}

func TestReadOnlyGetsItsValueBackUnlessItIsStricter(t *testing.T) {
	for _, row := range []struct{ before, after, want string }{
		{"ON", "OFF", "ON"}, {"NO_LOCK", "OFF", "NO_LOCK"}, {"NO_LOCK_NO_ADMIN", "ON", "NO_LOCK_NO_ADMIN"}, {"ON", "ON", ""}, {"ON", "NO_LOCK", ""},
		{"", "OFF", "ON"}, // the notes of an older agent
	} {
		was := stateOf(load(t, "mariadb", "primary", setOwn("read_only", row.before)).Own, nil)
		if got := was.valueToRestore("read_only", load(t, "mariadb", "primary", setOwn("read_only", row.after)).Own); got != row.want {
			t.Errorf("%+v: got %q", row, got)
		}
	}
}

func TestOnlyAReceiverThatHasGivenUpIsStarted(t *testing.T) {
	const last = "This was attempt 10/10"
	for _, row := range []struct {
		name, lastError string
		changes         changes
		start           bool
		problem         string
	}{
		{"gave up", last, nil, true, ""},
		{"gave up on an older 8.0", "retry-time: 60 retries: 10", nil, true, ""},
		{"stopped by hand", "This was attempt 1/10", nil, false, "somebody has stopped it"},
		{"MariaDB", "retry-time: 60  maximum-retries: 10", nil, false, "has given up"},
		{"still trying", last, changes{setSiblingLink("replica_io_running", "Connecting")}, false, ""},
		{"has another source", last, changes{setSiblingLink("source_port", "9")}, false, ""},
		{"failed otherwise", "", changes{setSiblingLink("last_io_errno", "13114")}, false, ""},
		{"silent after a short stop", "", changes{setSibling("server_id", "9")}, false, ""},
		{"silent after a long stop", "", changes{setSibling("server_id", "9"), setSource("now", "4000000000")}, false, "cannot be queried"},
	} {
		before := load(t, "mysql", "replica")
		after := load(t, "mysql", "replica", append(changes{setSiblingLink("replica_io_running", "No"), setSiblingLink("last_io_errno", "2003"),
			setSiblingLink("source_retry_count", "10"), setSiblingLink("last_io_error", row.lastError)}, row.changes...)...)
		start, problem := stateOf(before.Sources[0].Server, before.Siblings).judgeReceiver(after.Sources[0].Server, nil, after.Siblings[0])
		recorded.Text(t, row.name, problem, row.problem)
		if start != row.start {
			t.Errorf("%s: want start %t", row.name, row.start)
		}
	}
}

func TestReplicationIsNotStartedWithoutItsFilter(t *testing.T) {
	const name = "replicate_do_db"
	byCommand, byFile := []fields{{"name": name, "by_command": "1"}}, []fields{{"name": name, "by_command": "0"}}
	for _, row := range []struct {
		origins                   []fields
		recording, rules, problem string
		blocks                    bool
	}{
		{byCommand, "stopped", "", name + "…not started", true},
		{nil, "stopped", "a", name, true},
		{byCommand, "replica", "", name + "…check the replica's data", false},
		{byCommand, "stopped", "b,a", "", false},
		{byFile, "stopped", "", "", false},
	} {
		before := load(t, "mysql", "replica", setLink(name, "a,b")).Own
		was := stateOf(before, nil)
		was.Filters = before.filters(row.origins).filtersFrom(fromSQL, fromUnknown)
		blocks, problem := was.judgeFilters(load(t, "mysql", row.recording, setLink(name, row.rules)).Own)
		recorded.Error(t, problem, row.problem)
		if blocks != row.blocks {
			t.Errorf("%+v: got blocks %t", row, blocks)
		}
	}
}
