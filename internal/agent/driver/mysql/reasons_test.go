package mysql

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/record"
)

func TestReasonsHaveTheKeyOfTheirCauseAndNameTheirMembers(t *testing.T) {
	const downPrimary, lostQuorum = "primary_lost(down 127.0.0.1:3301)", "no_quorum(down a, down b; lacks 2)"
	source := func(r reply) changes { return changes{func(a *answers) { a.Sources[0] = r }} }
	nodes := func(first, second reply) func(*answers) {
		first.Address, second.Address = "a", "b"
		return func(a *answers) { a.Nodes = []reply{first, second} }
	}
	gaveUp := changes{setLink("replica_io_running", "No"), setLink("last_io_errno", "2003")}
	locked := func(a *answers) { a.Activity.Connections = map[string]int64{signReadLock: 7} }
	for _, row := range []struct {
		name, recording           string
		changes                   changes
		status, obstacles, writes string
	}{
		{"read-only", "mysql/primary", changes{setOwn("read_only", "ON")}, "read_only", "", "read_only"},
		{"the primary is down", "mysql/primary-down", nil, downPrimary + " " + downPrimary, downPrimary, downPrimary},
		{"the primary hangs", "mysql/replica", source(reply{Silent: true}), downPrimary, downPrimary, ""},
		{"the primary rejects the driver", "mysql/replica", source(reply{Error: "denied", Denied: true}), "primary_lost(127.0.0.1:3301)", "primary_lost(127.0.0.1:3301)", ""},
		{"the primary rejects the replica", "mysql/replica", changes{setLink("replica_io_running", "Connecting"), setLink("last_io_errno", "1045")}, "replication_login", "", ""},
		{"stopped", "mysql/stopped", nil, "replication_stopped", "replication_stopped", ""},
		{"stopped by a backup", "mysql/stopped", changes{locked}, "other_work", "other_work other_work", ""},
		{"not started yet", "mysql/stopped", changes{func(a *answers) { a.Restoring = true }}, "unfinished", "unfinished", ""},
		{"it has just given up", "mysql/replica", append(gaveUp, setSource("uptime", "2")), "not_replicating", "", ""},
		{"it has given up for good", "mysql/replica", append(gaveUp, setSource("uptime", "600")), "replication_error", "", ""},
		{"its source relays nothing", "mysql/chain", changes{setSource("log_replica_updates", "OFF")}, "not_relayed(127.0.0.1:3302)", "", ""},
		{"a primary has nothing to relay", "mysql/replica", changes{setSource("log_replica_updates", "OFF")}, "", "", ""},
		{"lagging", "mysql/lagging", nil, "lag", "", ""},
		{"lagging under a lock", "mysql/lagging", changes{locked}, "other_work", "other_work", ""},
		{"its source lags", "mysql/chain", changes{func(a *answers) { a.Hops[1].Behind = "behind" }}, "primary_lost(unfit 127.0.0.1:3302)", "", ""},
		{"a sibling is down", "mysql/sibling-down", nil, "", "needed_for_writes(down 127.0.0.1:3303; lacks 1)", ""},
		{"a node has left", "galera/node-left", nil, "", "quorum_at_risk(lacks 1)", ""},
		{"beside a donor", "galera/beside-donor", nil, "", "quorum_at_risk(unfit …, unfit …; lacks 2)", ""},
		{"desynced", "galera/desynced", nil, "other_work", "other_work", ""},
		{"the others reject the driver", "galera/synced", changes{nodes(reply{Denied: true}, reply{Denied: true})}, "members_unknown(a, b)", "members_unknown(a, b)", ""},
		{"no quorum", "galera/cut-off", changes{nodes(reply{Refused: true}, reply{Silent: true})}, lostQuorum, lostQuorum, lostQuorum},
	} {
		t.Run(row.name, func(t *testing.T) {
			var h history
			judge(load(t, "mysql", "replica"), testOptions, &h, testTime)
			f := judge(load(t, ".", row.recording, row.changes...), testOptions, &h, testTime.Add(time.Second))
			recorded.Values(t, f.Reasons, row.status)
			recorded.Values(t, f.Obstacles, row.obstacles)
			recorded.Values(t, []record.NodeReason{f.NoWrites}, row.writes)
		})
	}
}

func TestAFailureNeedsAPersonOnceItRepeats(t *testing.T) {
	connecting := changes{setLink("replica_io_running", "Connecting"), setLink("last_io_errno", "2026"), setLink("connect_retry", "10")}
	gone := func(state string) changes {
		return changes{setOwn("wsrep_cluster_status", "Disconnected"), setOwn("wsrep_local_state_comment", state)}
	}
	for _, c := range []struct {
		name, recording string
		changes         changes
		first, later    bool
	}{
		{"one error again and again", "mysql/replica", connecting, false, true},
		{"it has not tried again", "mysql/replica", append(slices.Clip(connecting), setLink("connect_retry", "60")), false, false},
		{"its source is down", "mysql/primary-down", nil, false, false},
		{"voted out", "galera/synced", gone("Inconsistent"), true, true},
		{"disconnected", "galera/synced", gone("Initialized"), false, true},
		{"cut off", "galera/cut-off", nil, false, false},
	} {
		var h history
		needsPerson := func(after time.Duration) bool {
			return slices.ContainsFunc(judge(load(t, ".", c.recording, c.changes...), testOptions, &h, testTime.Add(after)).Reasons, record.NodeReason.NeedsPerson)
		}
		if first, later := needsPerson(0), needsPerson(40*time.Second); first != c.first || later != c.later {
			t.Errorf("%s: want %t and then %t; got %t and %t", c.name, c.first, c.later, first, later)
		}
	}
}

func TestALagSaysWhichThreadIsBehind(t *testing.T) {
	for received, want := range map[string]string{"100": notReceived, "120": notReceived, "900": notApplied} {
		h := hop{measuredLag: measuredLag{Behind: "behind"}, LogEnd: position{File: 1, Offset: 900},
			Link: fields{"source_log_file": "bin.1", "relay_source_log_file": "bin.1", "exec_source_log_pos": "100", "read_source_log_pos": received}}
		if got := h.problem().Error(); !strings.Contains(got, want) {
			t.Errorf("with %s received: want %q; got %s", received, want, got)
		}
	}
}
