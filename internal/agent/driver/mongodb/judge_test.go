package mongodb

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/record"
)

// The hosts in the recordings, which come from TestRecordAnswers. The first host is the primary.
const mongo1, mongo2, mongo3 = "mongo-1:27017", "mongo-2:27017", "mongo-3:27017"

// load reads a recording and applies the change function, which may be nil.
func load(t *testing.T, name string, change func(*answers)) (answers, *set) {
	t.Helper()
	a := recorded.Load[answers](t, name)
	if change != nil {
		change(&a)
	}
	return a, newSet(a.View.Config, a.Own.Me)
}

// priorities sets the priorities of mongo-1, mongo-2 and so on.
func priorities(values ...float64) func(*answers) {
	return func(a *answers) {
		for i, value := range values {
			a.View.Config.Members[i].Priority = value
		}
	}
}

// defaultW sets the default write concern, and the tag "site" of mongo-1, mongo-2 and so on. The mode "sites" needs two sites.
func defaultW(w any, sites ...string) func(*answers) {
	return func(a *answers) {
		kind, value, _ := bson.MarshalValue(w)
		a.Concern, a.Confirmers = newConcern(bson.RawValue{Type: kind, Value: value}, map[string]map[string]int{"sites": {"site": 2}}), a.Voters
		for i, site := range sites {
			a.View.Config.Members[i].Tags = map[string]string{"site": site}
		}
	}
}

// addVoters adds two voters with priority 0, which give the same reply as an existing host.
func (a *answers) addVoters(like string) {
	for _, host := range []string{"mongo-4:27017", "mongo-5:27017"} {
		r := a.Voters[like]
		r.Hello = new(*r.Hello)
		r.Hello.Me = host
		a.Voters[host] = r
		a.View.Config.Members = append(a.View.Config.Members, member{Host: host, Votes: 1})
	}
}

func TestAMemberIsJudgedByItsStateAndTheMajority(t *testing.T) {
	type want = recorded.Want
	const unhealthy, joining = wire.StatusUnhealthy, wire.StatusJoining
	behindBy := func(seconds uint32) func(*answers) {
		return func(a *answers) {
			a.Delayed.Hello.LastWrite.OpTime.Time.T = a.Primary.Hello.LastWrite.OpTime.Time.T - seconds
		}
	}
	for _, row := range []struct {
		name, recording string
		change          func(*answers)
		want            want
	}{
		{"an unknown state", "secondary", func(a *answers) { a.View.Status.State = 11 }, want{Unknown: `myState is "11"`}},
		{"an unknown kind of server", "standalone", func(a *answers) { a.Own.Msg = "proxy" }, want{Unknown: `"proxy"`}},
		{"two votes", "secondary", func(a *answers) { a.View.Config.Members[2].Votes = 2 }, want{Unknown: `votes of mongo-3…"2"`}},
		{"a primary without a position", "secondary", func(a *answers) { a.Primary.Hello.LastWrite.OpTime = position{} }, want{Unknown: "opTime"}},
		{"an unknown state of a follower", "secondary", func(a *answers) { a.View.Status.Members[2].State, a.View.Status.Members[2].SyncSource = 11, mongo2 },
			want{UnsafeToStop: "mongo-3…state 11"}},
		{"w: majority", "secondary", defaultW("majority"), want{}},
		{"w: 2", "secondary", defaultW(2), want{}},
		{"w: 3", "secondary", defaultW(3.0), want{Downtime: "(w: 3) wait"}},
		{"the only member of its site", "secondary", defaultW("sites", "a", "b", "a"), want{Downtime: "(w: sites) wait"}},
		{"another member in its site", "secondary", defaultW("sites", "a", "b", "b"), want{}},
		{"a document of tags", "secondary", defaultW(bson.M{"site": 2}, "a", "b"), want{Downtime: "site:2"}},
		{"an unknown mode", "secondary", defaultW("all"), want{Unknown: `write concern is "all"`}},
		{"an unknown type of w", "secondary", defaultW(true), want{Unknown: `write concern is "true"`}},
		{"w: 4 with one of five members down", "secondary", func(a *answers) {
			a.addVoters(mongo3)
			a.Voters[mongo3] = reply{Error: "down"}
			defaultW(4)(a)
		}, want{UnsafeToStop: "(w: 4) cannot count on mongo-3"}},
		{"healthy primary", "primary", nil, want{Role: "PRIMARY", HandOverMode: driver.CanHandOver}},
		{"healthy secondary", "secondary", nil, want{Role: "SECONDARY"}},
		{"healthy arbiter", "arbiter", nil, want{Role: "ARBITER"}},
		{"standalone, but still listed", "standalone", func(a *answers) { a.Listed = true },
			want{Status: wire.StatusNotInCluster, Role: "RECOVERING", Reason: "replSetName"}},
		{"standalone", "standalone", nil, want{Role: "PRIMARY", HandOverMode: driver.Alone}},
		{"set of one", "single", nil, want{HandOverMode: driver.Alone, Downtime: "only member"}},
		{"an arbiter acknowledges no writes", "secondary-with-arbiter", nil, want{Downtime: "w: majority"}},
		{"lagging secondary", "lagging", nil, want{Status: unhealthy, Reason: "behind its primary…fsyncLock"}},
		{"recovering", "recovering", nil, want{Role: "RECOVERING", Status: unhealthy, Reason: "serves no reads"}},
		{"another member lags", "primary-with-lagging-member", nil, want{HandOverMode: driver.CanHandOver, UnsafeToStop: "majority writes need 2…mongo-3"}},
		{"another member is down", "secondary-with-member-down", nil, want{UnsafeToStop: "needs 2 votes…mongo-3"}},
		{"no majority", "no-majority", nil, want{Status: unhealthy, Reason: "sees no primary", UnsafeToStop: "needs 2 votes…mongo-1…mongo-3"}},
		{"arbiter without a primary", "arbiter-without-primary", nil, want{Status: unhealthy, Reason: "no primary", UnsafeToStop: "no primary"}},
		{"new member", "without-config", nil, want{Status: joining, Reason: "no replica set configuration"}},
		{"initial sync before the users are copied", "initial-sync", nil, want{Status: joining, Reason: "no users yet", UnsafeToStop: "copying data"}},
		{"source of an initial sync", "sync-source", nil,
			want{HandOverMode: driver.CannotHandOver, UnsafeToStop: "mongo-2:27017 is copying", Downtime: "loses its majority"}},
		{"removed member", "removed", nil, want{Status: wire.StatusNotInCluster, Reason: "not in the replica set's configuration"}},
		{"delayed member", "delayed", nil, want{}},
		{"delayed member at the limit", "delayed", behindBy(5 + 1 + 20), want{}}, // the sum of the member's delay, max_lag and idleGap
		{"delayed member over the limit", "delayed", behindBy(27), want{Status: unhealthy, Reason: "22s behind its primary, on top of its configured delay"}},
		{"delayed member stops answering", "delayed", func(a *answers) { a.Delayed = reply{Error: "timeout"} }, want{Status: unhealthy, Reason: "timeout"}},
		{"a delayed voter acknowledges too late", "secondary", func(a *answers) { a.View.Config.Members[2].DelaySecs = 60 }, want{Downtime: "w: majority"}},
		{"initial sync after the users are copied", "recovering", func(a *answers) { a.View.Status.State = 5 },
			want{Status: joining, Reason: "doing its initial sync", UnsafeToStop: "start over"}},
		{"rollback", "recovering", func(a *answers) { a.View.Status.State = 9 }, want{Status: unhealthy, Reason: "rolling back", UnsafeToStop: "rolling back"}},
		{"no other member is electable", "primary", priorities(1, 0, 0), want{HandOverMode: driver.CannotHandOver}},
		{"one of five members lags", "primary-with-lagging-member", func(a *answers) { a.addVoters(mongo2) }, want{HandOverMode: driver.CanHandOver}},
		{"the only electable member lags", "primary-with-lagging-member", func(a *answers) { a.addVoters(mongo2); priorities(1, 0)(a) },
			want{HandOverMode: driver.CanHandOver, UnsafeToStop: "no other member can become the primary: mongo-3"}},
		{"just elected", "primary", func(a *answers) { a.Own.Writable, a.Own.Secondary = false, true },
			want{Role: "PRIMARY", HandOverMode: driver.CanHandOver, Status: unhealthy, Reason: "not accept writes yet", UnsafeToStop: "not accept writes yet"}},
		{"the primary is down", "secondary-with-member-down", func(a *answers) { a.Primary = a.Voters[mongo3] },
			want{Status: unhealthy, Reason: "its primary " + mongo1, UnsafeToStop: "refused"}},
		{"the primary has stepped down", "secondary", func(a *answers) { a.Primary.Hello.Writable, a.Primary.Hello.Secondary = false, true },
			want{Status: unhealthy, Reason: "takes no writes", UnsafeToStop: "takes no writes"}},
		{"another member is recovering", "secondary", func(a *answers) { a.Voters[mongo3].Hello.Secondary = false }, want{UnsafeToStop: "is recovering"}},
		{"another member is cut off", "secondary", func(a *answers) { a.Voters[mongo3].Hello.Primary = "" }, want{UnsafeToStop: "sees no primary"}},
		{"a member of another set answers", "secondary", func(a *answers) { a.Voters[mongo3].Hello.SetName = "rs1" }, want{UnsafeToStop: "not the expected member"}},
		{"the wrong member answers", "secondary", func(a *answers) { a.Voters[mongo3] = a.Primary }, want{UnsafeToStop: "not the expected member"}},
		{"mongos", "standalone", func(a *answers) { a.Own.Msg = "isdbgrid" }, want{Unsupported: "a mongos"}},
		{"shard server", "secondary", func(a *answers) { a.View.ClusterRole = "shardsvr" }, want{}},
	} {
		t.Run(row.name, func(t *testing.T) {
			a, _ := load(t, row.recording, row.change)
			row.want.Check(t, judge(a, driver.Config{MaxLag: time.Second}))
		})
	}
}

func TestShardsCountCopiesAndVotesSeparately(t *testing.T) {
	for recording, want := range map[string][]string{
		"secondary": {"rs0/SECONDARY/2"},
		"arbiter":   {"rs0/ARBITER/2", "rs0-votes//2"},
		"delayed":   {"rs0/OBSERVER/2"},
	} {
		var got []string
		for _, shard := range judge(recorded.Load[answers](t, recording), driver.Config{}).Shards {
			got = append(got, fmt.Sprintf("%s/%s/%d", shard.ID, shard.Role, shard.MinHealthyCopies))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: want the shards %v; got %v", recording, want, got)
		}
	}
}

func TestAStepDownNeedsAMajorityAndASuccessorThatHaveCaughtUp(t *testing.T) {
	for _, row := range []struct {
		name   string
		change func(*answers)
		err    string
	}{
		{"one of two secondaries lags", nil, ""},
		{"the only electable member lags", priorities(1, 0), "too few members…mongo-3"},
		{"three of five members lag", func(a *answers) { a.addVoters(mongo3) }, "too few members…mongo-5"},
		{"newer writes from an older term do not count", func(a *answers) {
			last := &a.Voters[mongo2].Hello.LastWrite.OpTime
			last.Term--
			last.Time.T += 100
		}, "too few members…mongo-2"},
	} {
		t.Run(row.name, func(t *testing.T) {
			a, s := load(t, "primary-with-lagging-member", row.change)
			results := driver.Each(s.others, func(m member) error { return a.Voters[m.Host].checkCaughtUp(a.Own, m.Host) })
			recorded.Error(t, s.checkStepDown(s.others, results), row.err)
		})
	}
}

func TestAMemberWithAHigherPriorityIsFrozenBeforeItsStop(t *testing.T) {
	for _, row := range []struct {
		name, recording string
		change          func(*answers)
		want            stopPlan
		err             string
	}{
		{"equal priorities", "secondary", nil, stopPlan{}, ""},
		{"higher priority", "secondary", priorities(1, 2), stopPlan{returns: true, freeze: true}, ""},
		{"no primary", "no-majority", priorities(1, 2), stopPlan{}, ""},
		{"primary that could hand over", "primary", nil, stopPlan{}, "just become the primary"},
		{"primary that cannot hand over", "primary", priorities(1, 0, 0), stopPlan{returns: true}, ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			a, s := load(t, row.recording, row.change)
			got, err := s.planStop(a.Own)
			recorded.Error(t, err, row.err)
			if got != row.want {
				t.Errorf("want %+v; got %+v", row.want, got)
			}
		})
	}
}

func TestThePrimaryRoleReturnsOnlyAfterTheRestart(t *testing.T) {
	const current, earlier = "current", "earlier" // the process that wrote the note
	for _, row := range []struct {
		name, recording       string
		change                func(*answers)
		steppedDown, stopping string
		want                  finishPlan
	}{
		{"handed over", "secondary", nil, current, "", unfreeze},
		{"handed over with a higher priority", "secondary", priorities(1, 2), current, "", doNothing},
		{"no member took over", "no-majority", priorities(1, 2), current, "", unfreeze},
		{"the stop did not happen", "secondary", priorities(1, 2), current, current, unfreeze},
		{"restarted without Prepare", "secondary", priorities(1, 2), earlier, "", doNothing},
		{"restarted with a higher priority", "secondary", priorities(1, 2), "", earlier, returnRole},
		{"restarted and sees no primary yet", "no-majority", nil, "", earlier, returnRole},
		{"restarted with an equal priority", "secondary", nil, "", earlier, doNothing},
		{"elected but not yet writable", "primary", func(a *answers) { a.Own.Writable = false }, "", earlier, returnRole},
		{"still stepping down", "primary", func(a *answers) { a.Own.Writable = false }, current, "", awaitStepDown},
		{"re-elected primary", "primary", nil, "", earlier, doNothing},
	} {
		t.Run(row.name, func(t *testing.T) {
			a, s := load(t, row.recording, row.change)
			ids := map[string]string{current: a.Own.startID(), earlier: "another start ID"}
			if got := planFinish(a.Own, s, ids[row.steppedDown], ids[row.stopping]); got != row.want {
				t.Errorf("want plan %d; got %d", row.want, got)
			}
		})
	}
}

func TestTwoPrimariesAreASplitIfTheirSetsShareAnIDOrAMember(t *testing.T) {
	side := func(id byte, hosts ...string) *record.Side {
		var config setConfig
		config.Settings.ID = bson.ObjectID{id}
		for _, host := range hosts {
			config.Members = append(config.Members, member{Host: host})
		}
		return newSet(config, hosts[0]).side(&hello{SetName: "rs0", Me: hosts[0]}, status{})
	}
	for name, row := range map[string]struct {
		a, b   *record.Side
		splits int
	}{
		"a forced configuration":     {side(1, mongo1, mongo2), side(1, mongo3), 1},
		"a wiped member":             {side(1, mongo1, mongo2, mongo3), side(2, mongo3), 1},
		"the same name":              {side(1, mongo1), side(2, mongo2), 0},
		"clones of an image":         {side(1, "mongo:27017"), side(1, "mongo:27017"), 0},
		"local sets on two machines": {side(1, "localhost:1", "127.0.0.1:2"), side(2, "127.0.0.1:2", "localhost:1"), 0},
	} {
		if got := record.FindSplits(map[string]*record.Side{"a": row.a, "b": row.b}); len(got) != row.splits {
			t.Errorf("%s: want %d splits; got %+v", name, row.splits, got)
		}
	}
}

func TestTheRightToSeeMigrationsIsMissedWhereverChunksCanBe(t *testing.T) {
	for _, row := range []struct {
		role, version string
		want          bool
	}{{"shardsvr", "7.0.14", true}, {"configsvr", "7.0.14", false}, {"configsvr", "8.0.4", true}, {"", "8.0.4", false}} {
		a, _ := load(t, "secondary", func(a *answers) { a.View.ClusterRole, a.Version, a.Activity.Refused = row.role, row.version, true })
		f := judge(a, driver.Config{MaxLag: time.Second})
		if got := strings.Contains(f.Cause(record.ObstacleRisk), "chunk migrations"); got != row.want {
			t.Errorf("%q of %s: want a warning: %t; got %t", row.role, row.version, row.want, got)
		}
	}
}
