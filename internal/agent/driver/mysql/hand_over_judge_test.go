package mysql

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
)

func uuidOf(n int) string { return fmt.Sprintf("00000000-0000-0000-0000-%012d", n) }

// trio is a primary, its successor and a follower.
type trio struct {
	p, s, f details
	accept  []string
}

func soundTrio(maria bool) *trio {
	member := func(id string) details {
		d := details{ServerID: id, Version: "8.4.2", Progress: progress{Written: uuidOf(1) + ":1-9"}, Relays: true, Format: "ROW", SyncBinlog: 1, FlushLog: 1,
			SemiSync: semiSync{Replica: true, CanBeSource: true, CanBeReplica: true, TimeoutMillis: 10_000, Needed: 1, WaitsAlone: true, AfterSync: true},
			Start:    startRole{Replica: true}, Link: linkDetails{User: "copier"}}
		if maria {
			d.Version, d.Progress = "10.11.6", progress{true, "0-1-9", "0-1-9", "0-1-9"}
		}
		return d
	}
	t := &trio{p: member("1"), s: member("2"), f: member("3")}
	t.p.SemiSync.Source, t.p.Progress.Applied, t.p.Registered, t.p.Readers = true, "", []string{"2", "3"}, []string{"copier", "copier"}
	return t
}

func (t *trio) judge() []handover.Problem {
	var all []handover.Profile
	for i, d := range []details{t.p, t.s, t.f} {
		all = append(all, handover.Profile{Node: fmt.Sprintf("db-%d", i+1), ID: uuidOf(i + 1)})
		all[i].SetDetails(d)
	}
	return judgeMove(handover.Move{Primary: all[0], Successor: all[1], Followers: all[2:]}, &driver.HandOverConfig{Accept: t.accept})
}

func (t *trio) addReader(user string, ids ...string) {
	t.p.Readers, t.p.Registered = append(t.p.Readers, user), append(t.p.Registered, ids...)
}

func TestAMoveIsRefusedOnlyIfItWouldLoseSomething(t *testing.T) {
	for _, c := range []struct {
		name    string
		maria   bool
		change  func(*trio)
		want    string // empty if the move is sound
		passing bool
	}{
		{name: "MySQL", change: func(*trio) {}},
		{name: "MariaDB", maria: true, change: func(*trio) {}},
		{name: "no details", change: func(t *trio) { t.f = details{} }, want: "db-3 does not describe its server"},
		{name: "equal IDs", change: func(t *trio) { t.f.ServerID = "2" }, want: "db-2 and db-3 have the same server_id"},
		{name: "mixed products", change: func(t *trio) { t.f.Progress.Maria = true }, want: "runs MySQL, and the other MariaDB"},

		{name: "a replica without an agent", change: func(t *trio) { t.addReader("copier", "9") }, want: "server_id 9 has no agent"},
		{name: "accepted by its ID", change: func(t *trio) { t.addReader("copier", "9"); t.accept = []string{"consumer:9"} }},
		{name: "a reader", change: func(t *trio) { t.addReader("cdc") }, want: "the user cdc reads the binary log"},
		{name: "a reader with the replicas' user", change: func(t *trio) { t.addReader("copier") }, want: "the user copier reads the binary log"},
		{name: "accepted by its user", change: func(t *trio) { t.addReader("cdc"); t.accept = []string{"consumer:cdc"} }},
		{name: "one of two accepted", change: func(t *trio) { t.addReader("copier", "9"); t.addReader("cdc"); t.accept = []string{"consumer:9"} }, want: "reads the binary log"},
		{name: "an accepted replica that hides a reader", want: "the user cdc reads the binary log",
			change: func(t *trio) { t.addReader("copier", "9"); t.addReader("cdc"); t.accept = []string{"consumer:copier"} }},
		{name: "accepted, but cut off", change: func(t *trio) { t.addReader("cdc"); t.accept, t.p.Relays = []string{"consumer:cdc"}, false }, want: "would not pass"},

		{name: "a later profile", change: func(t *trio) { t.s.Progress.Written = uuidOf(1) + ":1-12:tag:1" }},
		{name: "a later profile in MariaDB", maria: true, change: func(t *trio) { t.s.Progress.State = "0-1-12,5-1-1" }},
		{name: "an errant transaction", change: func(t *trio) { t.f.Progress.Written += "," + uuidOf(3) + ":1" }, want: "db-3 has a transaction that its primary never had"},
		{name: "a former primary", change: func(t *trio) {
			t.s.Progress.Written += "," + uuidOf(2) + ":1-4"
			t.p.Progress = t.s.Progress
		}},
		{name: "an errant transaction in MariaDB", maria: true, change: func(t *trio) { t.s.Progress.State = "0-1-9,0-2-10" }, want: "db-2 has a transaction"},
		{name: "a follower's own domain", maria: true, change: func(t *trio) { t.f.Progress.State = "0-1-9,7-3-1" }},
		{name: "the successor's own domain", maria: true, change: func(t *trio) { t.s.Progress.State = "0-1-9,7-2-1" }, want: "(GTID 7-2-1)"},
		{name: "purged and applied", change: func(t *trio) { t.s.Purged = uuidOf(1) + ":1-9" }},
		{name: "purged too early", change: func(t *trio) { t.s.Purged = uuidOf(1) + ":1-10" }, want: "db-3 has yet to apply", passing: true},
		{name: "purged within a delay", maria: true, change: func(t *trio) { t.s.Purged, t.f.Link.Delayed = "0-1-10", true }, want: "do not cover the delay of db-3"},

		{name: "a later release", change: func(t *trio) { t.s.Version = "8.4.10" }},
		{name: "an earlier series", change: func(t *trio) { t.s.Version = "8.0.40" }},
		{name: "a later series", maria: true, change: func(t *trio) { t.p.Version = "10.6.20" }, want: "db-2 runs version 10.11.6"},
		{name: "another format", change: func(t *trio) { t.s.Format = "MIXED" }, want: "binlog_format is MIXED on db-2"},
		{name: "no sync", change: func(t *trio) { t.p.SyncBinlog, t.s.SyncBinlog = 100, 0 }, want: "its sync_binlog is 0, not 100"},
		{name: "no flush", change: func(t *trio) { t.p.FlushLog, t.s.FlushLog = 2, 0 }, want: "its innodb_flush_log_at_trx_commit is 0, not 2"},
		{name: "a more durable successor", change: func(t *trio) { t.p.SyncBinlog, t.p.FlushLog = 0, 2 }},
		{name: "a less durable follower", change: func(t *trio) { t.f.SyncBinlog, t.f.FlushLog = 0, 0 }},

		{name: "asynchronous", change: func(t *trio) { t.p.SemiSync, t.s.SemiSync = semiSync{}, semiSync{} }},
		{name: "no source plugin", change: func(t *trio) { t.s.SemiSync.CanBeSource = false }, want: "db-2 lacks the plugin"},
		{name: "a shorter timeout", change: func(t *trio) { t.s.SemiSync.TimeoutMillis = 1000 }, want: "rpl_semi_sync_source_timeout"},
		{name: "fewer acknowledgements", change: func(t *trio) { t.p.SemiSync.Needed = 2 }, want: "wait_for_replica_count"},
		{name: "no wait alone", maria: true, change: func(t *trio) { t.s.SemiSync.WaitsAlone = false }, want: "rpl_semi_sync_master_wait_no_slave"},
		{name: "a later wait", change: func(t *trio) { t.s.SemiSync.AfterSync = false }, want: "wait_point"},
		{name: "the old primary acknowledges", change: func(t *trio) { t.f.SemiSync.Replica = false }},
		{name: "the follower acknowledges", change: func(t *trio) { t.p.SemiSync.CanBeReplica = false }},
		{name: "nobody acknowledges", change: func(t *trio) { t.f.SemiSync.Replica, t.p.SemiSync.CanBeReplica = false, false }, want: "db-1 could not acknowledge"},
		{name: "nobody after a restart", maria: true, change: func(t *trio) { t.f.SemiSync.Replica, t.p.Start.Replica = false, false }, want: "db-1 could not acknowledge"},
		{name: "too few acknowledge", change: func(t *trio) { t.s.SemiSync.Needed = 3 }, want: "would need 3 semi-synchronous replicas, and it would have 2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			members := soundTrio(c.maria)
			c.change(members)
			switch got := members.judge(); {
			case c.want == "" && len(got) > 0:
				t.Errorf("want no problem; got %+v", got)
			case c.want != "" && (len(got) != 1 || !strings.Contains(got[0].Cause, c.want) || got[0].Passing != c.passing || got[0].Advice == "" && !c.passing):
				t.Errorf("want only %q, with a cure unless it passes (%t); got %+v", c.want, c.passing, got)
			}
		})
	}
}

func TestOnlyAccountsThatCouldWriteDuringAFenceAreRefused(t *testing.T) {
	user := func(name, host, flags string) fields {
		row := fields{"user": name, "host": host}
		for flag := range strings.FieldsSeq(flags) {
			row[flag] = "1"
		}
		return row
	}
	accounts := []fields{user("root", "localhost", "privileged is_own"), user("root", "127.0.0.1", "privileged"), user("replicante", "%", "privileged"),
		user("mysql", "localhost", "privileged"), user("former", "%", "privileged locked"), user("admins", "", "privileged is_role"), user("app", "%", "")}
	for _, c := range []struct {
		name                   string
		more, grants, sessions []fields
		want                   []account
	}{
		{name: "a usual server", sessions: []fields{{"user": "root"}, {"user": "app"}, {"user": "replicante"}}},
		{name: "a remote root", more: []fields{user("root", "%", "privileged")}, want: []account{{"root", "%"}}},
		{name: "a local session", sessions: []fields{{"user": "mysql"}}, want: []account{{"mysql", "localhost"}}},
		{name: "a session of a locked account", sessions: []fields{{"user": "former"}}, want: []account{{"former", "%"}}},
		{name: "a role", grants: []fields{{"user": "app", "host": "%", "role": "admins"}}, want: []account{{"app", "%"}}},
		{name: "a role of everybody", more: []fields{user("PUBLIC", "", "is_role")}, grants: []fields{{"user": "PUBLIC", "role": "admins"}}, want: []account{{"app", "%"}}},
	} {
		if got := findPrivileged(slices.Concat(accounts, c.more), c.grants, c.sessions, "replicante").active; !slices.Equal(got, c.want) {
			t.Errorf("%s: want %v; got %v", c.name, c.want, got)
		}
	}
}

func TestAcceptedEventsMustNotWritePastAFence(t *testing.T) {
	i := inspection{own: &server{Variables: fields{readOnly: "OFF"}}, events: []storedProgram{{"shop.nightly", "root@localhost"}},
		privileged: privileged{accounts: []account{{"root", "localhost"}}}}
	if got := i.asPrimary(&driver.HandOverConfig{Accept: []string{"events"}}); len(got) != 1 || !strings.Contains(got[0].Cause, "would not stop its scheduled events") {
		t.Errorf("want a refusal if no action disables the event; got %+v", got)
	}
	if got := i.asPrimary(&driver.HandOverConfig{Accept: []string{"events"}, ByActions: true}); len(got) > 0 {
		t.Errorf("want no problem if actions move the event; got %+v", got)
	}
}
