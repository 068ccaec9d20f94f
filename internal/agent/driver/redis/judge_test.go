package redis

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/record"
)

const noPersistence = "a primary without persistence"

// states holds the expected facts for each recording in testdata. record_test.go shows how each state comes about.
var states = map[string]recorded.Want{
	"primary":                {Role: "PRIMARY", HandOverMode: driver.CannotHandOver},
	"primary-syncing":        {HandOverMode: driver.CannotHandOver, UnsafeToStop: "is doing a full sync from this server"},
	"primary-without-rights": {HandOverMode: driver.CannotHandOver, Loss: "NOPERM…allow CONFIG GET…allow PUBSUB NUMSUB"},
	"replica":                {Role: "SECONDARY"},
	"replica-behind":         {Status: wire.StatusUnhealthy, Reason: "has not yet applied"},
	"replica-syncing":        {Status: wire.StatusJoining, Reason: "doing a full sync from"},
	"replica-primary-dead":   {Status: wire.StatusUnhealthy, Reason: "cannot be queried…refused", UnsafeToStop: "writes that no other server has"},
	"valkey-alone":           {HandOverMode: driver.Alone, Loss: noPersistence},

	"sentinel-primary":        {Role: "PRIMARY", HandOverMode: driver.CanHandOver},
	"sentinel-replica":        {Role: "SECONDARY"},
	"sentinel-last-replica":   {UnsafeToStop: "the primary needs this replica…1 down…replica 127.0.0.1:…SENTINEL RESET orders"},
	"sentinel-one-down":       {HandOverMode: driver.CanHandOver, UnsafeToStop: "too few Sentinels would remain…SENTINEL RESET orders"},
	"sentinel-no-quorum":      {HandOverMode: driver.CanHandOver, UnsafeToStop: "could not fail over: NOQUORUM"},
	"sentinel-second-primary": {Status: wire.StatusUnhealthy, Role: "RECOVERING", Reason: "but Sentinel names", UnsafeToStop: "disagree about its role"},
	"sentinel-unreachable": {Status: wire.StatusUnhealthy, HandOverMode: driver.CanHandOver, Reason: "the Sentinel at…refused",
		UnsafeToStop: "whether Sentinel could fail over"},

	"cluster-primary":       {Role: "PRIMARY", HandOverMode: driver.CanHandOver, Loss: noPersistence},
	"cluster-replica":       {Role: "SECONDARY"},
	"cluster-priority-0":    {HandOverMode: driver.CannotHandOver, Loss: noPersistence},
	"cluster-no-replica-up": {HandOverMode: driver.CanHandOver, Loss: noPersistence},
	"cluster-moving-slot":   {HandOverMode: driver.CanHandOver, Loss: noPersistence},
	"cluster-last-replica":  {UnsafeToStop: "the primary needs this replica…1 down…replica 127.0.0.1:…CLUSTER FORGET"},
	"cluster-new-server":    {Status: wire.StatusNotInCluster, Reason: "has not joined a Redis Cluster"},
	"cluster-shard-dead": {Status: wire.StatusUnhealthy, HandOverMode: driver.CanHandOver, Loss: noPersistence, Reason: "CLUSTERDOWN",
		UnsafeToStop: "its failover needs the votes"},
}

// judgeRecording applies the changes to a recording, and returns the facts for the result.
func judgeRecording(t *testing.T, name string, changes ...func(*answers)) driver.Facts {
	t.Helper()
	a := recorded.Load[*answers](t, name)
	for _, change := range changes {
		change(a)
	}
	if a.Cluster != nil {
		if err := a.Cluster.parse(); err != nil {
			t.Fatal(err)
		}
	}
	return judge(driver.Config{Login: driver.Login{Address: a.Own.Address}, MaxLag: 5 * time.Second}, a)
}

func TestEachRecordedStateIsJudged(t *testing.T) {
	for name, want := range states {
		t.Run(name, func(t *testing.T) { want.Check(t, judgeRecording(t, name)) })
	}
}

func withInfo(changed fields) func(*answers) {
	return func(a *answers) { maps.Copy(a.Own.Info, changed) }
}

func withSettings(changed fields) func(*answers) {
	return func(a *answers) { maps.Copy(a.primary().Settings, changed) }
}

// withNodes replaces a regular expression in each line of CLUSTER NODES.
func withNodes(pattern, replacement string) func(*answers) {
	return func(a *answers) {
		for i, line := range a.Cluster.Nodes {
			a.Cluster.Nodes[i] = regexp.MustCompile(pattern).ReplaceAllString(line, replacement)
		}
	}
}

func TestVariationsOfRecordedStatesAreJudged(t *testing.T) {
	type want = recorded.Want
	diskFailed := want{Status: wire.StatusUnhealthy, Reason: "cannot write its data", UnsafeToStop: "write to disk failed"}
	for _, row := range []struct {
		name, recording string
		change          func(*answers)
		want            want
	}{
		{"the address belongs to a Sentinel", "primary", withInfo(fields{"redis_mode": "sentinel"}), want{Unsupported: "this is a Sentinel"}},
		{"loading", "replica", withInfo(fields{"loading": "1"}), want{Status: wire.StatusJoining, Reason: "loading its data"}},
		{"a snapshot failed", "replica", withInfo(fields{"rdb_last_bgsave_status": "err"}), diskFailed},
		{"a snapshot failed, but the AOF has the data", "replica", withInfo(fields{"rdb_last_bgsave_status": "err", "aof_enabled": "1"}), want{}},
		{"an AOF write failed", "replica", withInfo(fields{"aof_enabled": "1", "aof_last_write_status": "err"}), diskFailed},
		{"an AOF rewrite is running", "replica", withInfo(fields{"aof_enabled": "1", "aof_rewrite_in_progress": "1"}), want{UnsafeToStop: "refuse to exit"}},
		{"an AOF rewrite is scheduled", "replica", withInfo(fields{"aof_enabled": "1", "aof_rewrite_scheduled": "1"}), want{UnsafeToStop: "refuse to exit"}},

		{"only the AOF is on", "valkey-alone", withInfo(fields{"aof_enabled": "1"}), want{HandOverMode: driver.Alone}},
		{"SIGTERM saves", "valkey-alone", withSettings(fields{"shutdown-on-sigterm": "save"}), want{HandOverMode: driver.Alone}},
		{"SIGTERM does not save", "primary", withSettings(fields{"shutdown-on-sigterm": "nosave"}), want{HandOverMode: driver.CannotHandOver, Loss: noPersistence}},
		{"redis.conf turns the AOF on", "primary", func(a *answers) { a.File["appendonly"] = "yes" },
			want{HandOverMode: driver.CannotHandOver, Loss: "its configuration file has appendonly yes"}},
		{"redis.conf makes the primary a replica", "primary", func(a *answers) { a.File["replicaof"] = "127.0.0.1" },
			want{HandOverMode: driver.CannotHandOver, Loss: "would drop its data"}},
		{"redis.conf has replicaof no one", "primary", func(a *answers) { a.File["replicaof"] = "no" }, want{HandOverMode: driver.CannotHandOver}},
		{"the replicas have just left", "primary", withInfo(fields{"slave0": "", "slave1": ""}), want{HandOverMode: driver.CannotHandOver}},
		{"FAILOVER is running", "primary", withInfo(fields{"master_failover_state": "waiting-for-sync"}),
			want{HandOverMode: driver.CannotHandOver, UnsafeToStop: "FAILOVER command is in progress"}},

		{"the link is down", "replica", withInfo(fields{"master_link_status": "down"}), want{Status: wire.StatusUnhealthy, Reason: "not connected"}},
		{"the only replica", "replica", func(a *answers) { delete(a.Primary.Info, "slave1") }, want{}},
		{"the other replica is silent", "replica", func(a *answers) { a.Primary.Info["slave1"] += ",lag=6" }, want{UnsafeToStop: "the primary needs this replica"}},
		{"the other replica is at max_lag", "replica", func(a *answers) { a.Primary.Info["slave1"] += ",lag=5" }, want{}},
		{"the other replica is syncing", "replica", func(a *answers) { a.Primary.Info["slave1"] += ",state=wait_bgsave" },
			want{UnsafeToStop: "the primary needs this replica"}},
		{"a chained replica does not count for writes", "replica", func(a *answers) {
			a.Own.Info["master_port"], a.Primary.Settings["min-replicas-to-write"] = "7003", "2"
		}, want{}},
		{"writes need one replica", "replica", withSettings(fields{"min-replicas-to-write": "1"}), want{}},
		{"writes need both replicas", "replica", withSettings(fields{"min-replicas-to-write": "2"}), want{Downtime: "min-replicas-to-write 2"}},

		{"the Sentinel is not configured", "sentinel-primary", func(a *answers) { a.Sentinel = nil }, want{Unsupported: "set datastore.sentinel"}},
		{"Sentinel never discovers a chained replica", "sentinel-replica", func(a *answers) { a.Sentinel.OwnEntry, a.Own.Info["master_port"] = -1, "7009" }, want{}},
		{"Sentinel is failing over", "sentinel-replica", func(a *answers) { a.Sentinel.Group.Primary["flags"] += ",failover_in_progress" },
			want{UnsafeToStop: "a failover by Sentinel"}},
		{"Sentinel names another primary", "sentinel-replica", func(a *answers) { a.Sentinel.OtherPrimary = true },
			want{Status: wire.StatusUnhealthy, Reason: "does not yet agree on the primary"}},
		{"Sentinel does not list the replica", "sentinel-replica", func(a *answers) { a.Sentinel.OwnEntry = -1 },
			want{Status: wire.StatusUnhealthy, Reason: "does not yet report this server"}},
		{"Sentinel considers the replica down", "sentinel-replica", func(a *answers) { a.Sentinel.Group.entries()[a.Sentinel.OwnEntry]["flags"] += ",s_down" },
			want{Status: wire.StatusUnhealthy, Reason: "does not yet report this server"}},
		{"Sentinel does not demote a stray", "sentinel-second-primary", func(a *answers) { a.Stray, a.Sentinel.Group.Sentinels, a.Sentinel.Group.QuorumError = true, nil, "" },
			want{Status: wire.StatusUnhealthy, Reason: "but Sentinel names"}},
		{"one of five Sentinels is down", "sentinel-one-down", func(a *answers) {
			a.Sentinel.Group.Sentinels = append(a.Sentinel.Group.Sentinels, fields{"flags": "sentinel"}, fields{"flags": "sentinel"})
		}, want{HandOverMode: driver.CanHandOver}},
		{"one of four Sentinels is down", "sentinel-one-down", func(a *answers) {
			a.Sentinel.Group.Sentinels = append(a.Sentinel.Group.Sentinels, fields{"flags": "sentinel"})
		}, want{HandOverMode: driver.CanHandOver, UnsafeToStop: "too few Sentinels would remain"}},
		{"Sentinel knows no replica", "sentinel-primary", func(a *answers) { a.Sentinel.Group.Replicas, a.Own.Info["slave0"] = nil, "" }, want{HandOverMode: driver.Alone}},
		{"Sentinel may promote no replica", "sentinel-primary", func(a *answers) {
			for _, replica := range a.Sentinel.Group.Replicas {
				replica["slave-priority"] = "0"
			}
		}, want{HandOverMode: driver.CannotHandOver}},

		{"a cluster member is loading", "cluster-replica", func(a *answers) { a.Own.Info["loading"], a.Cluster = "1", nil },
			want{Status: wire.StatusJoining, Reason: "loading its data"}},
		{"the shard has no replica", "cluster-primary", withNodes(".* slave .*", ""), want{HandOverMode: driver.Alone, Loss: noPersistence}},
		{"all replicas have nofailover", "cluster-primary", withNodes(" slave ", " slave,nofailover "), want{HandOverMode: driver.CannotHandOver, Loss: noPersistence}},
		{"a primary has no slots", "cluster-primary", withNodes(" 0-5460", ""), want{}},
	} {
		t.Run(row.name, func(t *testing.T) { row.want.Check(t, judgeRecording(t, row.recording, row.change)) })
	}
}

// Redis reports this role only between loading its data and its first cron tick, which is too short to record.
func TestAReplicaThatStillCallsItselfAMasterAfterItsStartIsNotHealthy(t *testing.T) {
	f := judgeRecording(t, "cluster-replica", func(a *answers) { a.Own.Info["role"], a.Primary = "master", nil })
	recorded.Want{Status: wire.StatusUnhealthy, Role: roleSecondary, Reason: "not connected to its primary yet"}.Check(t, f)
	recorded.Text(t, "the shard's role", f.Shards[0].Role, roleSecondary)
}

func TestAPrimaryAndItsReplicaReportTheSameDatastoreAndShard(t *testing.T) {
	for prefix, shard := range map[string]string{"": "data", "sentinel-": "orders", "cluster-": "slot-0"} {
		primary, replica := judgeRecording(t, prefix+"primary"), judgeRecording(t, prefix+"replica")
		if len(primary.Marks) == 0 || !slices.Equal(primary.Marks, replica.Marks) {
			t.Errorf("%s: want the same marks; got %v and %v", shard, primary.Marks, replica.Marks)
		}
		if primary.Shards[0].ID != shard || replica.Shards[0].ID != shard {
			t.Errorf("want the shard %s; got %v and %v", shard, primary.Shards, replica.Shards)
		}
		if !slices.ContainsFunc(primary.Members, func(m record.Member) bool { return m.ID == replica.MemberID }) {
			t.Errorf("%s: want %q among the primary's members; got %v", shard, replica.MemberID, primary.Members)
		}
	}
}

func TestAClusterNeedsAMajorityOfItsPrimaries(t *testing.T) {
	if shards := judgeRecording(t, "cluster-primary").Shards; len(shards) != 2 || shards[1].ID != "votes" || shards[1].MinHealthyCopies != 2 {
		t.Errorf("want a shard votes that needs 2 copies; got %+v", shards)
	}
}

func TestOnlyAConnectedReplicaWithAllWritesMayTakeOver(t *testing.T) {
	for _, row := range []struct {
		name    string
		info    fields
		want    string
		applied bool
	}{
		{"as recorded", nil, "is behind", false},
		{"caught up", fields{"slave_repl_offset": "1000000"}, "", true},
		{"disconnected", fields{"slave_repl_offset": "1000000", "master_link_status": "down"}, "is not connected", true},
		{"replica of another primary", fields{"slave_repl_offset": "1000000", "master_replid": "other"}, "is not connected", false},
	} {
		t.Run(row.name, func(t *testing.T) {
			a := recorded.Load[*answers](t, "replica-behind")
			maps.Copy(a.Own.Info, row.info)
			recorded.Error(t, judgeCandidate(a.Primary, a.Own, a.Own.Address).err, row.want)
			if got := a.Own.applied(a.Primary.Info.text("master_replid"), a.Primary.Info.number("master_repl_offset")); got != row.applied {
				t.Errorf("want applied %v; got %v", row.applied, got)
			}
		})
	}
}

func TestTheSuccessorInAClusterIsChosenByPriorityAndThenByOffset(t *testing.T) {
	behind := errors.New("a is behind")
	for _, row := range []struct {
		candidates []candidate
		want, err  string
	}{
		{[]candidate{{"a", 100, 9, nil}, {"b", 10, 8, nil}}, "b", ""},
		{[]candidate{{"a", 100, 8, nil}, {"b", 100, 9, nil}}, "b", ""},
		{[]candidate{{"a", 1, 7, behind}, {"b", 0, 9, nil}, {"c", 100, 8, nil}}, "c", ""},
		{[]candidate{{"a", 1, 7, behind}, {"b", 0, 9, nil}}, "", "no replica can take over: …a is behind; replica b"},
	} {
		got, err := bestCandidate(row.candidates)
		recorded.Text(t, "the successor", got, row.want)
		recorded.Error(t, err, row.err)
	}
}

func TestAHandOverBySentinelNeedsAPromotableReplicaThatIsUp(t *testing.T) {
	g := recorded.Load[*answers](t, "sentinel-last-replica").Sentinel.Group
	up, err := g.candidates()
	if err != nil || len(up) != 1 || up[0].address() != "127.0.0.1:7002" {
		t.Fatalf("want only the replica at port 7002; got %v, %v", up, err)
	}
	up[0]["slave-priority"] = "0"
	_, err = g.candidates()
	recorded.Error(t, err, "no running replica")
}

func TestWritesStayPausedWhileSentinelMayFailOver(t *testing.T) {
	now := time.Now()
	for _, row := range []struct {
		flags   string
		riskFor time.Duration
		want    bool
	}{
		{"", time.Second, false},
		{",s_down", time.Second, true},
		{",s_down", -time.Second, false},
		{",failover_in_progress", -time.Second, true},
	} {
		g := recorded.Load[*answers](t, "sentinel-primary").Sentinel.Group
		g.Primary["flags"] += row.flags
		if got := g.mayFailOver(now.Add(row.riskFor), now); got != row.want {
			t.Errorf("want %+v; got %v", row, got)
		}
	}
}

func TestASentinelIsRecognizedByItsProgramOrTitle(t *testing.T) {
	for title, want := range map[string]bool{"valkey-sentinel *:26379": true, "redis-server *:26379 [sentinel]": true,
		"redis-server *:6379": false, "other --sentinel": false} {
		if got := Kind.Companion.Is(strings.Fields(title)[0], title); got != want {
			t.Errorf("%s: want %v; got %v", title, want, got)
		}
	}
}

func TestAnUnknownValueIsNamedAndNeverReadAsSafe(t *testing.T) {
	check := func(recording, want string, change func(*answers)) {
		t.Helper()
		recorded.Want{Unknown: want + `…is "new"`}.Check(t, judgeRecording(t, recording, change))
	}
	for name := range strings.FieldsSeq("role redis_mode server_mode loading cluster_enabled repl_backlog_active master_sync_in_progress " +
		"replica_announced aof_enabled aof_rewrite_in_progress aof_rewrite_scheduled rdb_bgsave_in_progress aof_last_write_status " +
		"rdb_last_bgsave_status master_link_status master_failover_state master_repl_offset slave_repl_offset slave_priority") {
		check("cluster-replica", name, withInfo(fields{name: "new"}))
		a := recorded.Load[*answers](t, "replica")
		a.Own.Info[name] = "new"
		recorded.Error(t, judgeCandidate(a.Primary, a.Own, "b").err, name+` is "new"`)
	}
	for _, name := range []string{"shutdown-on-sigterm", "min-replicas-to-write"} {
		check("primary", name, withSettings(fields{name: "new"}))
	}
	for _, name := range []string{"state", "lag"} {
		check("primary", name, func(a *answers) { a.Own.Info["slave1"] += "," + name + "=new" })
	}
	for _, name := range []string{"flags", "quorum", "num-slaves", "config-epoch", "down-after-milliseconds", "failover-timeout"} {
		check("sentinel-replica", "Sentinel's entry", func(a *answers) { a.Sentinel.Group.Primary[name] = "new" })
	}
	check("sentinel-primary", "8002", func(a *answers) { a.Sentinel.Group.Sentinels[0]["flags"] += ",new" })
	check("cluster-primary", "cluster_state", func(a *answers) { a.Cluster.Info["cluster_state"] = "new" })
	check("cluster-primary", "a flag of member", withNodes(" slave ", " slave,new "))
	check("cluster-primary", "a slot of member", withNodes(" 0-5460", " new"))
	if f := judgeRecording(t, "sentinel-primary", withInfo(fields{"loading": "2"})); f.HandOverMode != driver.CanHandOver {
		t.Errorf("want the primary to keep its hand-over mode; got %v", f.HandOverMode)
	}
}

func TestOnlyAServerThatTakesWritesHasASide(t *testing.T) {
	for _, row := range []struct {
		recording string
		info      fields
		size      int
	}{
		{"primary", nil, 3}, {"primary-syncing", nil, 3}, {"sentinel-second-primary", nil, 1}, {"valkey-alone", nil, 1},
		{"replica", nil, 0}, {"cluster-new-server", nil, 0}, {"cluster-shard-dead", nil, 0},
		{"primary", fields{"paused_actions": "write"}, 0}, {"cluster-replica", fields{"role": "master"}, 0},
	} {
		var asked *answers
		f := judgeRecording(t, row.recording, withInfo(row.info), func(a *answers) { asked = a })
		judgeSide(asked, &f)
		if (f.Side == nil) != (row.size == 0) || f.Side != nil && f.Side.Size != row.size {
			t.Errorf("want %+v; got %+v", row, f.Side)
		}
	}
}

func TestAServerKeepsItsOriginsUntilItCopiesUnrelatedData(t *testing.T) {
	for _, row := range []struct{ recording, marks, want string }{
		{"valkey-alone", "", "a b"}, {"primary", "c", "a b c"}, {"replica", "c b", "a c b"}, {"replica", "c", "c"}, {"replica-syncing", "c", "a b"},
	} {
		got := past{Marks: []string{"a", "b"}}.with(recorded.Load[*answers](t, row.recording).Own, strings.Fields(row.marks))
		if strings.Join(got.Marks, " ") != row.want {
			t.Errorf("want %+v; got %v", row, got.Marks)
		}
	}
}
