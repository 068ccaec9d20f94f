package mysql

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

func TestAnUnknownValueIsNamed(t *testing.T) {
	for _, row := range []struct {
		folder, recording string
		set               func(name, value string) func(*answers)
		names             string
	}{
		{"mariadb", "primary", setOwn, "read_only wsrep_on uptime replica_connections rpl_semi_sync_source_enabled"},
		{"mysql", "replica", setOwn, "super_read_only replica_open_temp_tables rpl_semi_sync_replica_enabled rpl_semi_sync_replica_status"},
		{"mysql", "replica", setSource, "read_only rpl_semi_sync_source_enabled rpl_semi_sync_source_wait_for_replica_count rpl_semi_sync_source_clients"},
		{"mariadb", "delayed", setLink, "replica_io_running replica_sql_running source_server_id last_io_errno sql_delay seconds_behind_source gtid_io_pos"},
		{"galera", "synced", setOwn, "wsrep_cluster_status wsrep_local_state_comment wsrep_desync wsrep_ready wsrep_reject_queries " +
			"wsrep_cluster_size wsrep_local_index wsrep_last_committed wsrep_local_recv_queue"},
	} {
		for name := range strings.FieldsSeq(row.names) {
			f := judge(load(t, row.folder, row.recording, row.set(name, "NEW")), testOptions, new(history), testTime)
			want{Unknown: name + `…is "NEW"`}.Check(t, f)
			if row.recording == "primary" && f.HandOverMode != driver.CannotHandOver {
				t.Errorf("%s: want the primary to keep its hand-over mode; got %d", name, f.HandOverMode)
			}
		}
	}
	_, err := parseLogEnd(fields{"file": "binlog-000001.ibb", "position": "4"})
	recorded.Error(t, err, "binlog-000001.ibb")
}

func TestALogInAStorageEngineIsComparedByGTIDs(t *testing.T) {
	for _, row := range []struct {
		source, replica  string
		caughtUp, beyond bool
	}{
		{"", "", true, false},
		{"0-1-10", "0-1-10", true, false},
		{"0-1-10", "0-1-9", false, false},
		{"0-1-10", "0-1-11", true, true},
		{"0-1-10,1-1-2", "0-1-10", false, false},
		{"0-1-10", "7-3-99,0-1-10", true, false},
	} {
		end, err := parseLogEnd(fields{"gtids": row.source})
		at := replicaPosition(fields{"gtid_replica_pos": row.replica, "exec_source_log_pos": "0"}, false)
		if err != nil || at.reaches(end) != row.caughtUp || end.reaches(at) == row.beyond {
			t.Errorf("%+v: got caught up %t, beyond %t, %v", row, at.reaches(end), !end.reaches(at), err)
		}
	}
}

func FuzzLogEnd(f *testing.F) {
	f.Add("0-1-10,1-1-2", "bin.000001", "4")
	f.Fuzz(func(t *testing.T, gtids, file, offset string) {
		if end, _ := parseLogEnd(fields{"gtids": gtids, "file": file, "position": offset}); !end.reaches(end) || end.grewSince(end) {
			t.Errorf("want %+v to equal itself", end)
		}
	})
}

func TestAReplicaFollowsOnlyOnceItHasRequestedTheLog(t *testing.T) {
	for state, want := range map[string]bool{"Checking source version": false, "Registering replica on source": false, "Requesting binlog dump": false,
		"Waiting for source to send event": true, "Queueing source event to the relay log": true, "": true} {
		s := server{Links: []fields{{"replica_io_running": "Yes", "replica_io_state": state, "source_server_id": "1"}}}
		if s.link().markPreparing(); s.follows("1") != want {
			t.Errorf("in the state %q, want it to follow: %t", state, want)
		}
	}
}
