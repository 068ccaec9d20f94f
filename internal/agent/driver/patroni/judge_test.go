package patroni

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

// states holds the expected facts for each recording in testdata. record_test.go shows how each state comes about. The leader is
// pg-1, and the recordings of a replica come from pg-2.
var states = map[string]recorded.Want{
	"leader":                 {Role: "PRIMARY", HandOverMode: driver.CanHandOver},
	"leader-replicas-behind": {HandOverMode: driver.CanHandOver, UnsafeToStop: "no member can take over now: pg-2 is behind, pg-3 is behind"},
	"leader-scheduled":       {HandOverMode: driver.CanHandOver, UnsafeToStop: "scheduled a switchover for 2999"},
	"leader-paused":          {HandOverMode: driver.CanHandOver, UnsafeToStop: "paused Patroni"},

	"replica":             {Role: "SECONDARY"},
	"replica-behind":      {Status: wire.StatusUnhealthy, Reason: "has not yet applied"},
	"last-replica":        {UnsafeToStop: "no other replica is ready to cover for this replica: pg-3 cannot be queried"},
	"replica-leader-dead": {Status: wire.StatusUnhealthy, Reason: "its leader pg-1 cannot be queried", UnsafeToStop: "writes that no other member has"},
	"store-dead":          {Status: wire.StatusUnhealthy, Reason: "from its DCS", UnsafeToStop: "the status of the other members"},
	"stopped-and-paused":  {Status: wire.StatusUnavailable, Reason: "as stopped", UnsafeToStop: "paused Patroni"},

	"strict-leader":       {Role: "PRIMARY", HandOverMode: driver.CanHandOver},
	"strict-replica":      {Role: "SECONDARY"},
	"strict-only-replica": {Downtime: "no other member can be synchronous"},
	"strict-last-replica": {UnsafeToStop: "commits would block without this standby: pg-3 cannot be queried"},
}

// recording is the JSON form of answers. Its additional fields hold the unexported parts of answers.Cluster.
type recording struct {
	answers
	Self     string
	Settings settings
	Statuses map[string]*status // the statuses of the other members, by name
	Errors   map[string]string  // the errors of the unreachable members, by name
}

// load reads a recording and applies the change function, which may be nil.
func load(t *testing.T, name string, change func(*recording)) *answers {
	t.Helper()
	r := recorded.Load[*recording](t, name)
	if change != nil {
		change(r)
	}
	if c := r.Cluster; c != nil {
		c.settings = r.Settings
		r.Statuses[r.Self] = r.Own
		for _, m := range c.Members {
			if m.status = r.Statuses[m.Name]; m.status == nil {
				m.err = errors.New(r.Errors[m.Name])
				if before, refused := strings.CutSuffix(r.Errors[m.Name], syscall.ECONNREFUSED.Error()); refused {
					m.err = fmt.Errorf("%s%w", before, syscall.ECONNREFUSED)
				}
			}
		}
		if err := c.link(r.Own); err != nil {
			t.Fatal(err)
		}
	}
	return &r.answers
}

func (r *recording) member(name string) *member {
	return r.Cluster.Members[slices.IndexFunc(r.Cluster.Members, func(m *member) bool { return m.Name == name })]
}

// tagged gives the named members this tag and no other.
func tagged(tag string, value any, names ...string) func(*recording) {
	return func(r *recording) {
		for _, name := range names {
			r.member(name).Tags = map[string]any{tag: value}
		}
	}
}

func without(names ...string) func(*recording) {
	return func(r *recording) {
		r.Cluster.Members = slices.DeleteFunc(r.Cluster.Members, func(m *member) bool { return slices.Contains(names, m.Name) })
	}
}

// restoring gives a replica the tag nostream and this replication_state, in the recording of a replica.
func restoring(name, source string) func(*recording) {
	return func(r *recording) {
		tagged("nostream", true, name)(r)
		cmp.Or(r.Statuses[name], r.Own).Source = source
		leader := r.Statuses["pg-1"]
		leader.Streams = slices.DeleteFunc(leader.Streams, func(to stream) bool { return to.Name == name })
	}
}

func promoteDuringPause(r *recording) {
	r.Cluster.Pause, r.Own.Role, r.Own.Log.Written = true, "primary", r.Own.Log.Replayed
}

func loseLeaderLock(r *recording) { r.member("pg-1").Role = "replica" }

func startBackup(r *recording) {
	r.Own.Streams = append(r.Own.Streams, stream{Name: "pg_basebackup", State: "backup"})
}

func TestEachRecordedStateIsJudged(t *testing.T) {
	for name, want := range states {
		t.Run(name, func(t *testing.T) { want.Check(t, judge(load(t, name, nil))) })
	}
}

func TestVariationsOfRecordedStatesAreJudged(t *testing.T) {
	type want = recorded.Want
	for _, row := range []struct {
		name, recording string
		change          func(*recording)
		want            want
	}{
		{"Patroni 2", "leader", func(r *recording) { r.Own.Patroni.Version = "2.1.7" }, want{Unsupported: "versions 3 and 4"}},
		{"a standby cluster", "replica", func(r *recording) { r.Settings.Standby = map[string]any{"host": "db"} }, want{Unsupported: "standby cluster"}},
		{"Citus", "leader", func(r *recording) { r.Citus = true }, want{Unsupported: "Citus"}},
		{"everything is down", "store-dead", func(r *recording) { r.Own, r.Down = nil, "Patroni is down" },
			want{Status: wire.StatusUnavailable, Reason: "Patroni is down, and nothing listens"}},
		{"copying its data", "replica", func(r *recording) { r.Own.State = "creating replica" },
			want{Status: wire.StatusJoining, Reason: "creating replica", UnsafeToStop: "copying its data"}},
		{"a setting needs a restart", "replica", func(r *recording) { r.Own.Pending, r.Own.PendingFor = true, map[string]any{"port": nil} },
			want{NeedsRestart: "restart: port"}},

		{"no replicas", "leader", without("pg-2", "pg-3"), want{HandOverMode: driver.Alone}},
		{"an unknown state", "replica", func(r *recording) { r.Own.State = "upgrading" }, want{Unknown: `state…"upgrading"`}},
		{"a failed restart in Patroni 3", "replica", func(r *recording) { r.Own.State = "restart failed (stopped)" },
			want{Status: wire.StatusUnavailable, Reason: "restart failed"}},
		{"an unknown role", "replica", func(r *recording) { r.Own.Role = "writer" }, want{Unknown: `role…"writer"`}},
		{"an unknown role in the cluster", "replica", func(r *recording) { r.member("pg-2").Role = "witness" }, want{Unknown: `"witness"`}},
		{"an unknown mode", "leader", func(r *recording) { r.Settings.Synchronous = "zones" }, want{Unknown: `synchronous_mode is "zones"`}},
		{"an unknown strictness", "strict-replica", func(r *recording) { r.Settings.Strict = "auto" }, want{Unknown: `strict is "auto"`}},
		{"an unknown state of a stream", "leader", func(r *recording) { r.Own.Streams[0].State = "cloning" }, want{Unknown: `"cloning"`}},
		{"an unknown sync_state", "leader", func(r *recording) { r.Own.Streams[0].Sync = "zone" }, want{Unknown: `sync_state…"zone"`}},
		{"a leader without a position", "leader", func(r *recording) { r.Own.Log.Written = 0 }, want{Unknown: "WAL position"}},
		{"an unknown role of the other replica", "replica", func(r *recording) { r.Statuses["pg-3"].Role = "writer" }, want{UnsafeToStop: `pg-3…"writer"`}},
		{"a negative sync_priority", "strict-replica", tagged("sync_priority", -1.0, "pg-3"), want{Downtime: "commits block"}},
		{"nostream", "replica", restoring("pg-2", "in archive recovery"), want{}},
		{"nostream without an archive", "replica", restoring("pg-2", ""), want{Status: wire.StatusUnhealthy, Reason: "restore_command"}},
		{"the other replica has nostream", "replica", restoring("pg-3", "in archive recovery"), want{}},
		{"all replicas have nofailover", "leader", tagged("nofailover", true, "pg-2", "pg-3"), want{HandOverMode: driver.CannotHandOver}},
		{"all replicas have nosync", "strict-leader", tagged("nosync", true, "pg-2", "pg-3"), want{HandOverMode: driver.CannotHandOver}},
		{"the only promotable replica is cascaded", "leader", func(r *recording) {
			tagged("nofailover", true, "pg-2")(r)
			tagged("replicatefrom", "pg-2", "pg-3")(r)
		}, want{HandOverMode: driver.CannotHandOver}},
		{"one replica is behind", "leader", func(r *recording) { r.OthersBehind = []string{"pg-2"} }, want{HandOverMode: driver.CanHandOver}},
		{"the synchronous standby is behind", "strict-leader", func(r *recording) { r.OthersBehind = []string{"pg-2"} },
			want{HandOverMode: driver.CanHandOver, UnsafeToStop: "pg-2 is behind, pg-3 is not a synchronous standby"}},
		{"a second primary during a pause", "replica", promoteDuringPause, want{Status: wire.StatusUnhealthy, HandOverMode: driver.Alone, Reason: "leader lock"}},
		{"a second primary whose leader is silent", "replica-leader-dead", promoteDuringPause,
			want{Status: wire.StatusUnhealthy, HandOverMode: driver.Alone, Reason: "leader lock", UnsafeToStop: "pg-1 cannot be queried"}},
		{"a primary without the lock", "leader", loseLeaderLock,
			want{Status: wire.StatusUnhealthy, HandOverMode: driver.CanHandOver, Reason: "without the leader lock", UnsafeToStop: "about to demote"}},
		{"no synchronous standby", "strict-leader", func(r *recording) { r.Own.Streams = nil },
			want{Status: wire.StatusUnhealthy, HandOverMode: driver.CanHandOver, Reason: "commits are blocked", UnsafeToStop: "pg-2 does not stream"}},

		{"Patroni is paused", "replica", func(r *recording) { r.Cluster.Pause = true }, want{UnsafeToStop: "paused Patroni"}},
		{"replay is paused", "replica", func(r *recording) { r.Own.Log.Paused = true }, want{UnsafeToStop: "replay is paused"}},
		{"no leader", "replica", loseLeaderLock, want{Status: wire.StatusUnhealthy, Reason: "has no leader", UnsafeToStop: "no working leader"}},
		{"the leader is stopped", "replica", func(r *recording) { r.Statuses["pg-1"].State = "stopped" },
			want{Status: wire.StatusUnhealthy, Reason: "does not run as a primary", UnsafeToStop: "no working leader"}},
		{"not streaming", "replica", func(r *recording) { r.Statuses["pg-1"].Streams = nil }, want{Status: wire.StatusUnhealthy, Reason: "does not stream"}},
		{"the only replica", "replica", without("pg-3"), want{}},
		{"the other replica is behind", "replica", func(r *recording) { r.OthersBehind = []string{"pg-3"} }, want{UnsafeToStop: "cover for this replica: pg-3 is behind"}},
		{"the only other healthy replica has nofailover", "replica", func(r *recording) {
			tagged("nofailover", true, "pg-3")(r)
			r.Cluster.Members, r.Errors["pg-4"] = append(r.Cluster.Members, &member{Name: "pg-4"}), "connection refused"
		}, want{UnsafeToStop: "cover for this replica: pg-4 cannot be queried"}},
		{"the stand-in is behind", "strict-replica", func(r *recording) { r.StandInsBehind = []string{"pg-3"} }, want{UnsafeToStop: "commits would block"}},
		{"the other replica has nosync", "strict-replica", tagged("nosync", true, "pg-3"), want{Downtime: "commits block"}},
		{"the other replica streams from this replica", "strict-replica", tagged("replicatefrom", "pg-2", "pg-3"), want{Downtime: "commits block"}},
	} {
		t.Run(row.name, func(t *testing.T) { row.want.Check(t, judge(load(t, row.recording, row.change))) })
	}
}

func TestAVanishedMemberCountsAsDownForAWhile(t *testing.T) {
	for after, want := range map[time.Duration]recorded.Want{14 * time.Minute: {UnsafeToStop: "pg-3…has left the cluster"}, 16 * time.Minute: {}} {
		p := &patroni{known: map[string]*known{}}
		before, now := load(t, "replica", nil), load(t, "replica", without("pg-3"))
		p.remember(before.Cluster)
		now.Cluster.asked = before.Cluster.asked.Add(after)
		now.Cluster.vanished = p.remember(now.Cluster)
		want.Check(t, judge(now))
	}
}

func TestOnlyAnEligibleReplicaMayTakeOver(t *testing.T) {
	for _, row := range []struct {
		change func(*recording)
		want   string
	}{
		{nil, ""},
		{tagged("failover_priority", 0.0, "pg-2"), "forbid its promotion"},
		{func(r *recording) {
			r.member("pg-2").Tags = map[string]any{"failover_priority": 0.0, "nofailover": false}
		}, ""},
		{func(r *recording) { r.Statuses["pg-2"].State = "starting" }, "does not run as a replica"},
		{func(r *recording) { r.Statuses["pg-2"].Log.Paused = true }, "paused its replay"},
		{func(r *recording) { r.Statuses["pg-2"].NoWatchdog = true }, "watchdog"},
		{func(r *recording) { r.Settings.Synchronous = "quorum" }, "not a synchronous standby"},
		{func(r *recording) {
			tagged("replicatefrom", "pg-3", "pg-2")(r)
			r.Statuses["pg-3"].Streams, r.Own.Streams = r.Own.Streams, nil
		}, "does not stream directly from the leader"},
	} {
		c := load(t, "leader", row.change).Cluster
		recorded.Error(t, c.checkEligible(c.replicas()[0]), row.want)
	}
}

func TestTheSuccessorWithTheHighestPriorityIsPreferred(t *testing.T) {
	recorded.Text(t, "the successor", load(t, "leader", nil).Cluster.byPriority()[0].Name, "pg-3")
}

func TestOnlyAnUndisturbedLeaderRequestsASwitchover(t *testing.T) {
	for _, row := range []struct {
		recording string
		change    func(*recording)
		want      bool
		err       string
	}{
		{"leader", nil, true, ""},
		{"leader-paused", nil, false, "paused Patroni"},
		{"leader-scheduled", nil, false, "scheduled a switchover"},
		{"replica", nil, false, ""},
		{"replica-leader-dead", nil, false, "cannot be queried"},
		{"replica", func(r *recording) { r.Own.Role, r.Own.Log.Written = "primary", r.Own.Log.Replayed }, false, "without the leader lock"},
	} {
		got, err := load(t, row.recording, row.change).Cluster.needsSwitchover()
		recorded.Error(t, err, row.err)
		if got != row.want {
			t.Errorf("%s: want %v; got %v", row.recording, row.want, got)
		}
	}
}

func TestARestartNeitherStopsALeaderWithASuccessorNorStartsAStoppedServer(t *testing.T) {
	hang := func(r *recording) { r.Own.State = stateUnknown }
	for i, row := range []struct {
		recording string
		change    func(*recording)
		want      map[string]string
		err       string
	}{
		{"replica", nil, map[string]string{"role": "replica"}, ""},
		{"replica", hang, map[string]string{"role": "replica"}, ""},
		{"leader", nil, nil, "hand its role over first"},
		{"leader", without("pg-2", "pg-3"), map[string]string{}, ""},
		{"leader", hang, nil, "does not answer Patroni"},
		{"leader", func(r *recording) { r.Own.State = "stopped" }, nil, ""},
		{"replica", func(r *recording) { r.Own.State = "upgrading" }, nil, `"upgrading"`},
		{"stopped-and-paused", nil, nil, "while the cluster is paused"},
	} {
		a := load(t, row.recording, row.change)
		got, err := judgeRestart(a.Own, a.Cluster, false)
		recorded.Error(t, err, row.err)
		if !reflect.DeepEqual(got, row.want) {
			t.Errorf("row %d: want %#v; got %#v", i, row.want, got)
		}
	}
}

func TestReceivedWALCountsAsAppliedOnlyJustBeforeAPageBoundary(t *testing.T) {
	const page = 8192
	own := load(t, "replica-behind", nil).Own
	boundary := (own.Log.Replayed/page + 1) * page
	own.Log.Received = boundary + 4*page
	for position, want := range map[int64]bool{own.Log.Replayed: true, boundary: true, boundary + 1: false, boundary + 4*page: false} {
		if got := own.applied(position); got != want {
			t.Errorf("position %d with %+v: want %v; got %v", position, own.Log, want, got)
		}
	}
}

func TestAReplicaIsMeasuredByWhatTheClusterNeedsFromIt(t *testing.T) {
	const segment, position = 16 << 20, 40 << 20
	copyOnly, archive := tagged("nofailover", true, "pg-3"), restoring("pg-3", "in archive recovery")
	for name, row := range map[string]struct {
		change             func(*recording)
		received, replayed int64
		want               bool
	}{
		"a delayed candidate":   {nil, position, 1, false},
		"a delayed copy":        {copyOnly, position, 1, true},
		"a copy that lacks WAL": {copyOnly, position - 1, 1, false},
		"all complete segments": {archive, 0, 2*segment - 100, true},
		"a missing segment":     {archive, 0, segment, false},
		"a delayed copy with remote_apply": {func(r *recording) {
			copyOnly(r)
			r.Settings.Synchronous, r.Settings.PostgreSQL.Parameters = true, map[string]any{"synchronous_commit": "remote_apply"}
		}, position, 1, false},
	} {
		c := load(t, "replica", row.change).Cluster
		other := c.replicas()[0]
		other.status.Log.Received, other.status.Log.Replayed = row.received, row.replayed
		if got := c.progress(other)(other.status, position); got != row.want {
			t.Errorf("%s: want %t; got %t", name, row.want, got)
		}
	}
}
