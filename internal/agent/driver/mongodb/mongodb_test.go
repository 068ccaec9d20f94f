//go:build outside

package mongodb

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestMongoDBIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	delayed := bson.M{"priority": 0, "votes": 0, "hidden": true, "secondaryDelaySecs": 30}
	for _, set := range []struct {
		name         string
		elections    int
		members      []bson.M
		noSwitchover string
		only         []string
	}{
		{"priorities and a delayed member", 2, []bson.M{{"priority": 2}, nil, nil, delayed}, "highest priority",
			drivertest.Basics("switchover", "agent killed 1", "agent killed 2", "findings")},
		{"arbiter", 1, []bson.M{nil, nil, arbiter}, "", nil},
	} {
		t.Run(set.name, func(t *testing.T) {
			t.Parallel()
			drivertest.Run(t, drivertest.Topology{Name: "MongoDB, " + set.name, Elections: set.elections, FailsOver: true, HandOverPoints: 2,
				NoSwitchover:        set.noSwitchover,
				Only:                set.only,
				Measured:            true,
				MoreFindings:        drivertest.KillTwoVoters(1, record.FindingWritesDown),
				WritesNeedAllCopies: set.name == "arbiter", // the client asks for a majority, and an arbiter stores nothing
				Start:               func(l *drivertest.Lab) drivertest.Cluster { return replicated(l, set.members...) }})
		})
	}
}

func (l *lab) open(s *drivertest.Server) driver.Switcher {
	d, err := Kind.Open(driver.Config{TLS: l.ClientTLS(), MaxLag: time.Second,
		Login: driver.Login{Address: l.address(s), User: "replicante", Password: drivertest.Password}})
	l.Must(err)
	l.Cleanup(d.Close)
	return d.(driver.Switcher)
}

func (l *lab) status(d driver.Driver) (driver.Facts, error) {
	ctx, cancel := context.WithTimeout(l.Context(), 5*time.Second)
	defer cancel()
	return d.Status(ctx)
}

// await repeats the status check until the predicate accepts the facts.
func (l *lab) await(d driver.Driver, what string, holds func(driver.Facts) bool) (f driver.Facts) {
	l.Helper()
	wait.For(l, what, func() (err error) {
		if f, err = l.status(d); err == nil && !holds(f) {
			err = fmt.Errorf("the facts are %+v", f)
		}
		time.Sleep(100 * time.Millisecond) // this sleep only saves CPU time
		return err
	})
	return f
}

func free(f driver.Facts) bool { return f.Status == wire.StatusHealthy && f.UnsafeToStop() == "" }

func leading(f driver.Facts) bool { return free(f) && f.Role == record.RolePrimary }

func isUnsafe(text string) func(driver.Facts) bool {
	return func(f driver.Facts) bool { return strings.Contains(f.UnsafeToStop(), text) }
}

func (l *lab) failPoint(s *drivertest.Server, name, mode string) {
	l.do(s, &root, "configureFailPoint", name, bson.M{"mode": mode})
}

func TestAMemberWithoutAnAgentCountsForTheMajority(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), nil, bson.M{"priority": 0}, nil)
	primary, d, sick := l.open(l.Servers[0]), l.open(l.Servers[1]), l.Servers[2]
	if f := l.await(d, "it may stop", free); f.Cause(driver.Downtime) != "" || f.Shards[0].MinHealthyCopies != 2 {
		t.Errorf("want two copies needed, and no downtime; got %+v", f)
	}

	lift := l.Lag(sick)
	l.Must(l.Write(t.Context(), 1))
	l.await(d, "it objects while another lags", isUnsafe("majority writes need 2 members, and these members are not ready: "+l.address(sick)))
	l.await(primary, "the primary objects too", isUnsafe(l.address(sick)))
	if err := primary.HandOver(t.Context(), statustest.Notes{}); err == nil || !strings.Contains(err.Error(), l.address(sick)) {
		t.Errorf("want no hand-over while the only electable member lags; got %v", err)
	}
	lift()
	l.await(d, "it may stop", free)

	thaw := sick.Freeze()
	if f := l.await(d, "it objects while another hangs", isUnsafe("needs 2 votes")); f.Status != wire.StatusHealthy {
		t.Errorf("want it HEALTHY all the same; got %+v", f)
	}
	thaw()
	ownOfSick := l.open(sick)
	l.await(ownOfSick, "it is healthy", free)

	sick.Kill()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := ownOfSick.Status(ctx); err == nil || ctx.Err() != nil {
		t.Errorf("want an error without waiting; got %v", err)
	}
	l.await(d, "it objects while another is down", isUnsafe("connection refused"))
	l.Must(sick.Start())
	l.await(ownOfSick, "it is healthy", free)
	l.await(d, "it may stop", free)
}

func TestAHigherPriorityTakesTheRoleBackOnlyAfterTheRestart(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), bson.M{"priority": 2}, nil, arbiter)
	s, ctx := l.Servers[0], t.Context()
	d := l.open(s)
	if f := l.await(d, "it leads", leading); !strings.Contains(f.Cause(driver.Downtime), "w: majority") {
		t.Errorf("want downtime for majority writes; got %+v", f)
	}
	if f := l.await(l.open(l.Servers[2]), "the arbiter may stop", free); f.Role != roleArbiter || f.Cause(driver.Downtime) != "" || f.Shards[0].Lag != nil {
		t.Errorf("want an arbiter without downtime or lag; got %+v", f)
	}
	staysSecondary := func() {
		t.Helper()
		before, _ := l.Elections(ctx)
		time.Sleep(2 * electionTimeout) // wait long enough for an unwanted election to happen
		if now, _ := l.Elections(ctx); now != before {
			t.Fatalf("want no election; got %d", now-before)
		}
	}
	handOver := func() {
		noted := statustest.Notes{}
		l.Must(d.HandOver(ctx, noted))
		l.Must(d.Finish(ctx, noted))
	}

	handOver()
	staysSecondary()
	l.do(s, &root, "replSetFreeze", 1, nil) // simulate a step-down period that is about to end
	noted := statustest.Notes{}
	l.Must(d.Prepare(ctx, noted))
	staysSecondary()
	l.Must(d.Finish(ctx, noted))
	l.await(d, "it leads again, since it was not stopped", leading)

	handOver()
	noted = statustest.Notes{}
	l.Must(d.Prepare(ctx, noted))
	l.Must(s.Stop())
	l.Must(s.Start())
	wait.For(t, "the start is finished", func() error { return d.Finish(ctx, noted) })
	if f, err := l.status(d); err != nil || f.Role != record.RolePrimary {
		t.Errorf("want it to be the primary by then; got %+v, %v", f, err)
	}
}

func TestADelayIsSubtractedAndCannotServeAMajority(t *testing.T) {
	t.Parallel()
	const delay = 8
	l := replicated(drivertest.NewLab(t), nil, bson.M{"priority": 0}, bson.M{"priority": 0, "hidden": true, "secondaryDelaySecs": delay})
	if f := l.await(l.open(l.Servers[0]), "it leads", leading); f.HandOverMode != driver.CannotHandOver {
		t.Errorf("want no hand-over if all others have the priority 0; got %+v", f)
	}
	if f := l.await(l.open(l.Servers[1]), "it may stop", free); !strings.Contains(f.Cause(driver.Downtime), "w: majority") {
		t.Errorf("want downtime for majority writes; got %+v", f)
	}
	late := l.Servers[2]
	l.await(l.open(late), "the delayed member is healthy", free)
	t.Cleanup(drivertest.StartWriter(l, 200*time.Millisecond).Stop)
	time.Sleep((delay + 2) * time.Second) // let the member fall behind by its full delay
	d := l.open(late)
	if f, err := l.status(d); err != nil || !free(f) || f.Shards[0].Lag.Value >= delay || f.Shards[0].Role != roleObserver || f.Cause(driver.Downtime) != "" {
		t.Errorf("want it healthy at the first status check, with a lag without its delay; got %+v, %v", f, err)
	}
	l.probe(late, delay-2, `"status":"HEALTHY"`)
	l.Lag(late)
	l.await(d, "it is too far behind", func(f driver.Facts) bool { return strings.Contains(f.Reason, "on top of its configured delay") })
	l.probe(late, delay-2, "s behind")
}

// probe waits until the example probe script prints the wanted text. It does nothing if mongosh is not installed.
func (l *lab) probe(s *drivertest.Server, maxLag int, want string) {
	if _, err := exec.LookPath("mongosh"); err != nil {
		return
	}
	wait.ForText(l, want, func() string {
		probe := exec.Command("../../../../examples/probes/mongodb-probe")
		probe.Env = append(os.Environ(), fmt.Sprint("MONGODB_MAX_LAG=", maxLag), fmt.Sprintf(
			"MONGODB_URI=mongodb://%s:%s@%s/?directConnection=true&tls=true&tlsCAFile=%s&tlsCertificateKeyFile=%s/both.pem",
			root.Username, root.Password, l.address(s), l.TLS.CAFile, l.Dir))
		printed, _ := probe.CombinedOutput()
		return string(printed)
	})
}

func TestAnInitialSyncHoldsBothSides(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), nil)
	first := l.Servers[0]
	source := l.open(first)
	if f := l.await(source, "it leads", leading); f.HandOverMode != driver.Alone || f.Cause(driver.Downtime) == "" {
		t.Errorf("want a set of one to announce downtime; got %+v", f)
	}
	l.Must(l.Write(t.Context(), 1))
	joining := l.add("--replSet", "rs0", "--oplogSize", "64", "--setParameter", `failpoint.initialSyncHangBeforeCopyingDatabases={"mode":"alwaysOn"}`)
	d := l.open(joining)
	l.await(d, "it has no set", func(f driver.Facts) bool {
		return f.Status == wire.StatusJoining && strings.Contains(f.Reason, "no replica set configuration") && f.StartID != ""
	})
	reconfigure := func(version int, members ...any) {
		l.do(first, &root, "replSetReconfig", bson.M{"_id": "rs0", "version": version, "members": members}, nil)
	}
	reconfigure(100, bson.M{"_id": 0, "host": l.addresses[0]}, bson.M{"_id": 1, "host": l.addresses[1], "votes": 0, "priority": 0})
	l.await(d, "it is joining", func(f driver.Facts) bool { return f.Status == wire.StatusJoining && f.UnsafeToStop() != "" })
	l.await(source, "its source objects", isUnsafe("is copying its data from this member"))
	l.do(joining, nil, "configureFailPoint", "initialSyncHangBeforeCopyingDatabases", bson.M{"mode": "off"})
	l.await(d, "it has joined", free)
	l.await(source, "its source may stop", free)

	reconfigure(200, bson.M{"_id": 0, "host": l.addresses[0]})
	l.await(d, "it has been removed", func(f driver.Facts) bool { return f.Status == wire.StatusNotInCluster })
}

func TestAMemberThatRollsBackIsUnhealthy(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), nil, nil, arbiter)
	old, next := l.Servers[0], l.Servers[1]
	l.Must(l.Write(t.Context(), 1))
	l.await(l.open(next), "the secondary is healthy", free)
	l.Must(next.Stop())
	_, err := l.numbers().Clone(options.Collection().SetWriteConcern(writeconcern.W1())).InsertOne(t.Context(), bson.M{"_id": 2})
	l.Must(err)
	l.Must(old.Stop())
	l.Must(next.Start())
	l.await(l.open(next), "the other leads", func(f driver.Facts) bool { return f.Status == wire.StatusHealthy && f.Role == record.RolePrimary })

	old.Command = append(old.Command, "--setParameter", `failpoint.rollbackHangAfterTransitionToRollback={"mode":"alwaysOn"}`)
	l.Must(old.Start())
	d := l.open(old)
	l.await(d, "it rolls back", func(f driver.Facts) bool {
		if f.Status == wire.StatusHealthy {
			t.Fatalf("want it not HEALTHY before its rollback; got %+v", f)
		}
		return f.Role == roleRecovering && f.UnsafeToStop() != "" && strings.Contains(old.Log(), "rollbackHangAfterTransitionToRollback fail point enabled")
	})
	l.failPoint(old, "rollbackHangAfterTransitionToRollback", "off")
	l.await(d, "it is healthy again", free)
}

func TestNoSecondaryReplicatesFromAMemberThatIsAboutToStop(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), bson.M{"priority": 2}, bson.M{"priority": 0}, bson.M{"priority": 0})
	primary, stopping, follower := l.Servers[0], l.Servers[1], l.Servers[2]
	l.awaitPrimary(primary)
	writer := drivertest.StartClient(l.Write) // a member follows only one that is ahead of it
	defer writer.Stop()
	source := func() string {
		return l.do(follower, &root, "replSetGetStatus", 1, nil).Lookup("syncSourceHost").StringValue()
	}
	wait.Until(t, "the secondaries form a chain", func() bool {
		if source() == l.address(stopping) {
			return true
		}
		_, _ = l.try(follower, &root, 5*time.Second, bson.D{{Key: "replSetSyncFrom", Value: l.address(stopping)}}) // the next look tells
		return false
	})
	d := l.open(stopping)
	lift := l.refuse(follower, "replSetSyncFrom", 0)
	l.Must(d.Prepare(t.Context(), statustest.Notes{})) // a refusal costs a second of writes, and must not prevent the restart
	lift()
	wait.Until(t, "the follower uses the primary", func() bool { // on a busy machine, the driver may give up first
		l.Must(d.Prepare(t.Context(), statustest.Notes{}))
		return source() == l.address(primary)
	})
}

func TestAStandaloneIsAlone(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t))
	s := l.add()
	l.addUsers(s)
	d := l.open(s)
	before := l.await(d, "it is healthy", leading)
	if before.HandOverMode != driver.Alone || before.StoreVersion == "" {
		t.Errorf("want it alone, and its version; got %+v", before)
	}
	l.Must(d.Prepare(t.Context(), statustest.Notes{}))
	l.Must(s.Stop())
	l.Must(s.Start())
	l.do(s, nil, "hello", 1, nil)
	if after, err := l.status(d); err != nil || after.StartID == before.StartID {
		t.Errorf("want another start id at the first status check; got %+v, %v", after, err)
	}
}

// reconfigure changes the configuration of the set that the server has.
func (l *lab) reconfigure(s *drivertest.Server, change func(config bson.M)) {
	var config bson.M
	l.Must(l.do(s, &root, "replSetGetConfig", 1, nil).Lookup("config").Unmarshal(&config))
	config["version"] = config["version"].(int32) + 1
	change(config)
	l.do(s, &root, "replSetReconfig", config, nil)
}

func TestTheDefaultWriteConcernCountsForAStop(t *testing.T) {
	t.Parallel()
	in := func(site string) bson.M { return bson.M{"tags": bson.M{"site": site}, "priority": 0} }
	l := replicated(drivertest.NewLab(t), bson.M{"tags": bson.M{"site": "east"}}, in("east"), in("west"))
	primary, east, west := l.Servers[0], l.open(l.Servers[1]), l.open(l.Servers[2])
	l.await(east, "it may stop", statustest.Free)
	l.await(west, "it may stop", statustest.Free)
	l.reconfigure(primary, func(config bson.M) {
		config["settings"] = bson.M{"getLastErrorModes": bson.M{"sites": bson.M{"site": 2}}}
	})
	for _, w := range []any{3, "sites"} {
		l.do(primary, &root, "setDefaultRWConcern", 1, bson.M{"defaultWriteConcern": bson.M{"w": w, "wtimeout": 1000}, "writeConcern": bson.M{"w": 3}})
		l.Must(l.Servers[2].Stop())
		_, err := l.try(primary, &root, 5*time.Second, bson.D{{Key: "insert", Value: "numbers"}, {Key: "documents", Value: bson.A{bson.M{}}}})
		statustest.Fails(t, err, "waiting for replication timed out")
		l.Must(l.Servers[2].Start())
		l.await(west, "it announces downtime", func(f driver.Facts) bool {
			return free(f) && strings.Contains(f.Cause(driver.Downtime), fmt.Sprint("w: ", w))
		})
	}
	l.await(east, "it may stop, because its site has another member", statustest.Free)

	l.do(primary, &root, "revokePrivilegesFromRole", "replicante", bson.M{"writeConcern": bson.M{"w": 3},
		"privileges": bson.A{bson.M{"resource": bson.M{"cluster": true}, "actions": bson.A{"getDefaultRWConcern"}}}})
	var advised []string
	l.await(west, "it names the missing right", func(f driver.Facts) bool {
		advised = regexp.MustCompile(grantPattern).FindStringSubmatch(fmt.Sprint(f.Caveats()))
		return free(f) && advised != nil
	})
	l.do(primary, &root, "grantPrivilegesToRole", "replicante", privilege(advised[1]))
	l.await(l.open(l.Servers[2]), "the advice has ended the warning", func(f driver.Facts) bool { return free(f) && len(f.Caveats()) == 0 })
}

func TestAMemberThatIsForcedIntoItsOwnSetIsASplit(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), nil, nil, nil)
	fleet := l.Attach()
	fleet.AwaitHealthy()
	primary, stray := fleet.AwaitPrimaries(l)[0], l.Servers[2]
	// Remove the member first, because the others would adopt its forced configuration as long as they can reach it.
	var all bson.A
	l.reconfigure(primary, func(config bson.M) {
		all = config["members"].(bson.A)
		config["members"] = all[:2]
	})
	l.await(l.open(stray), "it has been removed", func(f driver.Facts) bool { return f.Status == wire.StatusNotInCluster })
	for _, s := range l.Servers[:2] {
		wait.Until(t, s.Name+" knows of the removal", func() bool {
			var now struct{ Hosts []string }
			l.Must(bson.Unmarshal(l.do(s, &root, "hello", 1, nil), &now))
			return len(now.Hosts) == 2
		})
	}
	l.do(stray, &root, "replSetReconfig", bson.M{"_id": "rs0", "version": 1, "members": all[2:]}, bson.M{"force": true})
	fleet.JudgeAdvisedSplit(stray, drivertest.Advice{Pattern: `Stop mongod on the node, empty its (\w+), and start it again\..* run rs\.add\(\) there`,
		Follow: func(_ *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
			dir := stray.Command[slices.Index(stray.Command, "--"+strings.ToLower(parts[0]))+1]
			l.Must(stray.Stop())
			l.Must(os.RemoveAll(dir))
			l.Must(os.Mkdir(dir, 0o700))
			l.Must(stray.Start())
			l.reconfigure(primary, func(config bson.M) { config["members"] = all }) // what rs.add() does
		}})
}

func TestAMemberThatStartsWithoutItsSetIsNoStandaloneServer(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), nil, bson.M{"priority": 0, "votes": 0})
	primary, member := l.Servers[0], l.Servers[1]
	d := l.open(member)
	l.await(d, "it is healthy", free)
	l.Must(member.Stop())
	at := slices.Index(member.Command, "--replSet")
	member.Command = slices.Delete(member.Command, at, at+2)
	l.Must(member.Start())
	if f := l.await(d, "it is outside its set", func(f driver.Facts) bool { return f.Status == wire.StatusNotInCluster }); f.Role == record.RolePrimary ||
		f.Shards != nil || f.HandOverMode != driver.NoHandOverNeeded {
		t.Errorf("want no primary, and no shard that its stop would take down; got %+v", f)
	}
	l.reconfigure(primary, func(config bson.M) { config["members"] = config["members"].(bson.A)[:1] })
	l.await(d, "it stands alone", leading)
}
