package mysql

import (
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

// TestRecordAnswers makes the recordings. Server N has server_id N and port 330N.
// With replication, server 1 is a semi-synchronous primary, and servers 2 and 3 are its read-only replicas.

type want = recorded.Want

const unhealthy = wire.StatusUnhealthy

var (
	testOptions = options{maxLag: time.Second}
	testTime    = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
)

// changes are edits to a recording.
type changes []func(*answers)

func load(t *testing.T, folder, name string, edits ...func(*answers)) answers {
	t.Helper()
	a := recorded.Load[answers](t, folder+"/"+name)
	for _, edit := range edits {
		edit(&a)
	}
	return a
}

func setOwn(name, value string) func(*answers) {
	return func(a *answers) { a.Own.Variables[name] = value }
}

func setLink(name, value string) func(*answers) {
	return func(a *answers) { a.Own.link()[name] = value }
}

func setHop(name, value string) func(*answers) {
	return func(a *answers) { a.Hops[0].Link[name] = value }
}

func setSource(name, value string) func(*answers) {
	return func(a *answers) { a.Sources[0].Server.Variables[name] = value }
}

func setSibling(name, value string) func(*answers) {
	return func(a *answers) { a.Siblings[0].Server.Variables[name] = value }
}

func setSiblingLink(name, value string) func(*answers) {
	return func(a *answers) { a.Siblings[0].Server.link()[name] = value }
}

func detachSibling(a *answers) { a.Siblings[0].Server.Links = nil }

func noReplicas(a *answers) { a.Replicas = nil }

var asynchronous = setSource("rpl_semi_sync_source_enabled", "OFF")

// runBoth runs a subtest with the recordings of MariaDB, and another with the recordings of MySQL.
func runBoth(t *testing.T, name string, test func(t *testing.T, folder string)) {
	for _, folder := range []string{"mariadb", "mysql"} {
		t.Run(folder+"/"+name, func(t *testing.T) { test(t, folder) })
	}
}

func TestAServerIsJudgedByItsReplication(t *testing.T) {
	semiSyncOff, applying := setOwn("rpl_semi_sync_source_enabled", "OFF"), setHop("sql_remaining_delay", "")
	for _, row := range []struct {
		name, recording string
		changes         changes
		want            want
	}{
		{"healthy primary", "primary", nil, want{Role: "PRIMARY", HandOverMode: driver.CannotHandOver}},
		{"read-only primary", "primary", changes{setOwn("read_only", "ON")}, want{HandOverMode: driver.CannotHandOver, Status: unhealthy, Reason: "read-only"}},
		{"fenced primary", "primary", changes{setOwn("read_only", "NO_LOCK")}, want{HandOverMode: driver.CannotHandOver, Status: unhealthy, Reason: "read-only"}},
		{"never had replicas", "primary", changes{noReplicas, semiSyncOff, setOwn("replica_connections", "0")}, want{HandOverMode: driver.Alone}},
		{"had replicas", "primary", changes{noReplicas, semiSyncOff, setOwn("replica_connections", "1")}, want{HandOverMode: driver.CannotHandOver}},
		{"expects replicas", "primary", changes{noReplicas, setOwn("replica_connections", "0")}, want{HandOverMode: driver.CannotHandOver}},

		{"healthy replica", "replica", nil, want{Role: "SECONDARY"}},
		{"lagging replica", "lagging", nil, want{Status: unhealthy, Reason: "behind its primary"}},
		{"stopped replication", "stopped", nil, want{Status: unhealthy, Reason: "is stopped", UnsafeToStop: "replication was stopped"}},
		{"the primary is down", "primary-down", nil,
			want{Status: unhealthy, Reason: "not connected…3301 cannot be queried", UnsafeToStop: "writes that no other server has"}},
		{"stopped applier", "replica", changes{setLink("replica_sql_running", "No")},
			want{Status: unhealthy, Reason: "is stopped", UnsafeToStop: "replication was stopped"}},
		{"failed applier", "replica", changes{setLink("replica_sql_running", "No"), setLink("last_sql_errno", "1062")},
			want{Status: unhealthy, Reason: "failed with error 1062"}},
		{"connecting", "replica", changes{setLink("replica_io_running", "Connecting")}, want{Status: unhealthy, Reason: "not connected"}},
		{"refused login", "replica", changes{setLink("replica_io_running", "Connecting"), setLink("last_io_errno", "1045")},
			want{Status: unhealthy, Reason: "error 1045…refuses the replication login"}},
		{"temporary tables", "replica", changes{setOwn("replica_open_temp_tables", "1")}, want{UnsafeToStop: "temporary tables"}},
		{"the wrong source answers", "replica", changes{setSource("server_id", "9")},
			want{Status: unhealthy, Reason: "server_id 9", UnsafeToStop: "cannot be queried"}},
		{"ahead of its source", "replica", changes{func(a *answers) { a.Hops[0].LogEnd.Offset-- }}, want{Status: unhealthy, Reason: "beyond the end"}},
		{"failed measurement", "replica", changes{func(a *answers) { a.Hops[0] = hop{Error: "timeout"} }}, want{Status: unhealthy, Reason: "measured: timeout"}},
		{"unknown lag", "lagging", changes{func(a *answers) { a.Hops[0].Lag = nil }}, want{Status: unhealthy, Reason: "behind"}},
		{"end of a chain", "chain", nil, want{}},
		{"its source lags", "chain", changes{func(a *answers) { a.Hops[1].Behind = "5s behind" }}, want{Status: unhealthy, Reason: "3302…5s behind"}},
		{"its source has stopped replicating", "chain", changes{func(a *answers) { a.Sources[0].Server.link()["replica_io_running"] = "No" }},
			want{Status: unhealthy, Reason: "3302…is stopped"}},
		{"delayed by an hour", "delayed", nil, want{}},
		{"delayed, at the limit", "delayed", changes{applying, setHop("seconds_behind_source", "3601")}, want{}},
		{"delayed, over the limit", "delayed", changes{applying, setHop("seconds_behind_source", "3602")}, want{Status: unhealthy, Reason: "delay is 1h"}},
		{"delayed, of unknown age", "delayed", changes{applying, setHop("seconds_behind_source", "")}, want{Status: unhealthy, Reason: "the age of the transaction"}},
		{"delayed, and receives nothing", "delayed", changes{func(a *answers) { a.Hops[0].Behind = "5s behind" }}, want{Status: unhealthy, Reason: "5s behind"}},

		{"only replica", "replica", changes{detachSibling}, want{Downtime: "commits block until it is back"}},
		{"only replica, lagging", "lagging", changes{detachSibling}, want{Status: unhealthy, Reason: "behind", Downtime: "commits block"}},
		{"only replica, short timeout", "replica", changes{detachSibling, setSource("rpl_semi_sync_source_timeout", "10000")}, want{Downtime: "block for 10s"}},
		{"only replica, no waiting", "replica", changes{detachSibling, setSource("rpl_semi_sync_source_wait_no_replica", "OFF")},
			want{Downtime: "without it, replication silently"}},
		{"only replica, asynchronous", "replica", changes{detachSibling, asynchronous}, want{}},
		{"the sibling is asynchronous", "replica", changes{setSibling("rpl_semi_sync_replica_status", "OFF")}, want{Downtime: "commits block"}},
		{"both replicas must acknowledge", "replica", changes{setSource("rpl_semi_sync_source_wait_for_replica_count", "2")}, want{Downtime: "commits block"}},
		{"the source still counts a dead sibling", "sibling-down", changes{setSource("rpl_semi_sync_source_clients", "2")}, want{UnsafeToStop: "waiting…3303"}},
		{"a sibling has an unknown value", "replica", changes{setSiblingLink("replica_io_running", "NEW")}, want{UnsafeToStop: "waiting…3303…NEW"}},
		{"the wrong sibling answers", "replica", changes{setSibling("server_id", "9")}, want{UnsafeToStop: "waiting…3303"}},
		{"siblings cannot be listed", "replica", changes{func(a *answers) { a.ConnectedError = "denied" }}, want{UnsafeToStop: "other replicas: denied"}},

		{"old MariaDB", "primary", changes{setOwn("version", "10.5.8-MariaDB")}, want{Unsupported: "has version 10.5.8"}},
		{"old MySQL as the source", "replica", changes{setSource("version", "8.0.21")}, want{Unsupported: "its source…has version 8.0.21"}},
		{"an old group", "primary", changes{setOwn(groupName, "g"), setOwn("version", "8.0.28")}, want{Unsupported: "8.0.29 for Group Replication"}},
		{"two sources", "replica", changes{func(a *answers) { a.Own.Links = slices.Repeat(a.Own.Links, 2) }}, want{Unsupported: "2 sources"}},
		{"ring", "chain", changes{setOwn("server_id", "1")}, want{Unsupported: "form a loop"}},
	} {
		runBoth(t, row.name, func(t *testing.T, folder string) {
			row.want.Check(t, judge(load(t, folder, row.recording, row.changes...), testOptions, new(history), testTime))
		})
	}
}

func TestAChainHasALimitedLength(t *testing.T) {
	a := load(t, "mysql", "replica")
	for length, want := range map[int]string{longestChain: "", longestChain + 1: "none of the 4 servers"} {
		var f driver.Facts
		f.Mark(driver.Unsupported, unsupportedSource(slices.Repeat([]*server{a.Own}, length), a.Sources[0].Server))
		recorded.Text(t, "the reason", f.Cause(driver.Unsupported), want)
	}
}

func TestOnlyADelayedReplicaIsMeasuredByWhatItHasReceived(t *testing.T) {
	runBoth(t, "lagging", func(t *testing.T, folder string) {
		h := load(t, folder, "lagging").Hops[0]
		if replicaPosition(h.Link, false).reaches(h.LogEnd) || !replicaPosition(h.Link, true).reaches(h.LogEnd) {
			t.Errorf("want the end of the log received but not applied; got %+v", h)
		}
	})
}

func TestADisconnectedReplicaIsExpectedBackForAnHour(t *testing.T) {
	uncounted := setSource("rpl_semi_sync_source_clients", "1")
	noTrace := changes{noReplicas, setOwn("rpl_semi_sync_source_enabled", "OFF"), setOwn("replica_connections", "0")}
	for _, row := range []struct {
		name, first, second string
		changes             changes // edits to the second recording
		soon, later         want
	}{
		{"primary", "primary", "primary", noTrace, want{HandOverMode: driver.CannotHandOver}, want{HandOverMode: driver.Alone}},
		{"semi-synchronous", "replica", "sibling-down", changes{uncounted}, want{UnsafeToStop: "acknowledge semi-synchronous commits…3303"}, want{Downtime: "commits block"}},
		{"asynchronous", "replica", "sibling-down", changes{asynchronous}, want{UnsafeToStop: "last healthy replica…3303"}, want{}},
		{"detached sibling", "replica", "replica", changes{asynchronous, detachSibling}, want{}, want{}},
		{"new source", "replica", "sibling-down", changes{asynchronous, setSource("server_id", "9"), setLink("source_server_id", "9")}, want{}, want{}},
	} {
		runBoth(t, row.name, func(t *testing.T, folder string) {
			var h history
			judge(load(t, folder, row.first), testOptions, &h, testTime)
			if asked := h.siblings.expected(nil); row.first == "replica" && len(asked) != 1 {
				t.Errorf("want the sibling to be asked after it has disconnected; got %v", asked)
			}
			second := load(t, folder, row.second, row.changes...)
			row.soon.Check(t, judge(second, testOptions, &h, testTime.Add(59*time.Minute)))
			row.later.Check(t, judge(second, testOptions, &h, testTime.Add(61*time.Minute)))
		})
	}
}

func TestAGaleraNodeIsJudgedByItsStateAndItsComponent(t *testing.T) {
	setNode := func(name, value string) func(*answers) {
		return func(a *answers) { a.Nodes[0].Server.Variables[name] = value }
	}
	two, rsync := setOwn("wsrep_cluster_address", "gcomm://a,b"), setOwn("wsrep_sst_method", "rsync")
	addMember := func(entry string) func(*answers) {
		return func(a *answers) { a.Own.Variables["wsrep_incoming_addresses"] += "," + entry }
	}
	for _, row := range []struct {
		name, recording string
		changes         changes
		want            want
	}{
		{"synced", "synced", nil, want{}},
		{"desynced", "desynced", nil, want{Status: unhealthy, Reason: "wsrep_desync"}},
		{"lagging", "lagging", nil, want{Status: unhealthy, Reason: "behind the cluster"}},
		{"a node has left", "node-left", nil, want{UnsafeToStop: "cluster of 3 needs 2 other synced nodes, and has 1"}},
		{"donor", "donor", nil, want{Status: unhealthy, Reason: "a donor", UnsafeToStop: "copying data from this node…3303 is joining or down"}},
		{"beside a donor and a joiner", "beside-donor", nil, want{UnsafeToStop: "and has 0…is not synced"}},
		{"cut off", "cut-off", nil, want{Status: unhealthy, Reason: "primary component", UnsafeToStop: "primary component"}},
		{"last node", "last-node", nil, want{UnsafeToStop: "without a bootstrap"}},
		{"an arbitrator has no data", "last-node", changes{addMember(arbitrator)}, want{UnsafeToStop: "without a bootstrap"}},
		{"an arbitrator has a vote", "node-left", changes{addMember(arbitrator)}, want{}},
		{"a node without an address has a vote", "node-left", changes{addMember(noAddress)}, want{}},
		{"cluster of two", "node-left", changes{two, setOwn("wsrep_sst_method", "mariabackup")}, want{}},
		{"two with rsync", "node-left", changes{two, rsync}, want{Downtime: "rsync blocks writes"}},
		{"two with a custom script", "node-left", changes{two, setOwn("wsrep_sst_method", "mine")}, want{Downtime: "may block writes"}},
		{"two and an arbitrator with rsync", "node-left", changes{addMember(arbitrator), setOwn("wsrep_cluster_size", "3"), rsync}, want{Downtime: "rsync"}},
		{"three with rsync", "synced", changes{rsync}, want{}},
		{"another node has an unknown state", "synced", changes{setNode("wsrep_local_state_comment", "NEW")}, want{UnsafeToStop: "and has 1…NEW"}},
		{"joining", "synced", changes{setOwn("wsrep_local_state_comment", "Joined")},
			want{Status: wire.StatusJoining, Reason: "catching up", UnsafeToStop: "catching up"}},
		{"rejects queries", "synced", changes{setOwn("wsrep_reject_queries", "ALL")}, want{Status: unhealthy, Reason: "does not accept queries"}},
		{"another node is not ready", "synced", changes{setNode("wsrep_ready", "OFF")}, want{UnsafeToStop: "is not synced"}},
		{"a node of another cluster answers", "synced", changes{setNode("wsrep_cluster_state_uuid", "other")}, want{UnsafeToStop: "another cluster"}},
		{"the others hang", "synced", changes{func(a *answers) { a.Nodes = slices.Repeat([]reply{{Error: "timeout"}}, 2) }},
			want{Status: unhealthy, Reason: "cannot be measured", UnsafeToStop: "and has 0…timeout"}},
		{"the others refuse connections", "synced", changes{func(a *answers) { a.Nodes = slices.Repeat([]reply{{Refused: true}}, 2) }},
			want{UnsafeToStop: "and has 0"}},
		{"single node that bootstraps", "last-node", changes{setOwn("wsrep_cluster_address", "gcomm://")}, want{HandOverMode: driver.Alone}},
		{"single node that would not start", "last-node", changes{setOwn("wsrep_cluster_address", "gcomm://a")}, want{Unsupported: "bootstrap"}},
		{"member that would bootstrap", "synced", changes{setOwn("wsrep_cluster_address", "gcomm://")}, want{Unsupported: "names no node"}},
		{"also a replica", "synced", changes{func(a *answers) { a.Own.Links = []fields{{}} }}, want{Unsupported: "asynchronous replica"}},
		{"on MySQL", "synced", changes{setOwn("version", "8.0.36")}, want{Unsupported: "Galera on MySQL"}},
	} {
		t.Run(row.name, func(t *testing.T) {
			row.want.Check(t, judge(load(t, "galera", row.recording, row.changes...), testOptions, new(history), testTime))
		})
	}
}

func TestTheSizeOptionSetsTheMajorityOfAGaleraCluster(t *testing.T) {
	f := judge(load(t, "galera", "synced"), options{size: 5}, new(history), testTime)
	want{UnsafeToStop: "cluster of 5 needs 3 other synced nodes, and has 2"}.Check(t, f)
	if shard := f.Shards[0]; shard.ID != "shop" || shard.MinHealthyCopies != 3 {
		t.Errorf("want three copies of shop needed; got %+v", shard)
	}
}

func TestAJoinerIsRecognizedByItsDonor(t *testing.T) {
	for _, row := range []struct{ recording, joiner, want string }{
		{"donor", "127.0.0.1:3303", "peer"},
		{"donor", "127.0.0.1:3309", ""},
		{"desynced", "127.0.0.1:3303", ""},
		{"synced", "127.0.0.1:3303", ""},
	} {
		nodes := []reply{{Refused: true}, {member: member{Address: "peer"}, Server: load(t, "galera", row.recording).Own}}
		recorded.Text(t, "the donor in "+row.recording, findDonor(row.joiner, nodes), row.want)
	}
}
