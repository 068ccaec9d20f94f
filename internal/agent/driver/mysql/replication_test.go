//go:build outside

package mysql

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func eachFlavor(t *testing.T, test func(*drivertest.Lab, flavor)) {
	t.Run("MariaDB", func(t *testing.T) {
		t.Parallel()
		test(drivertest.NewLab(t), mariaDB(t))
	})
	for _, version := range testenv.Versions("8.4", "8.0") {
		t.Run("MySQL "+version, func(t *testing.T) {
			t.Parallel()
			test(drivertest.NewLab(t), mySQL(t, version))
		})
	}
}

func (l *lab) write() { l.Must(l.Write(l.Context(), int(time.Now().UnixMicro()%1e9))) }

func TestAReplicaIsHealthyOnlyIfItHasCaughtUp(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		l := replicated(in, f, true, "", "", "")
		primary, second, third := l.nodes[0], l.nodes[1], l.nodes[2]
		w := second.watch()
		w.sees(healthy, "role=SECONDARY lag=0 ", spare)

		l.Log("it has a transaction of its own")
		third.do("CREATE DATABASE IF NOT EXISTS shop")
		l.write()
		errant := third.watch()
		if advice := errant.sees(healthy, spare, "lasting=[it has a transaction that its primary never had").Lasting; advice[0].Obstacle != record.ObstacleRisk {
			t.Fatalf("want a risk; got %q", advice[0].Obstacle)
		} else if f.maria {
			third.followAdvice(`RESET \w+`, advice)
		} else {
			primary.followAdvice(`SET .* AUTOMATIC`, advice)
		}
		l.write()
		errant.sees(healthy, "lasting=[]")

		l.Log("its connection is silently dead")
		proxy := newProxy(l, primary)
		second.do("STOP REPLICA")
		second.follow(proxy.end, true, "")
		wait.Until(l, "the replica is the first client of the proxy", func() bool { return proxy.accepted.Load() == 1 })
		l.write()
		w.sees(healthy)
		proxy.silence()
		l.write()
		w.sees("status=UNHEALTHY", "behind its primary")
		own, err := w.Driver.(*mysql).read(l.Context(), second.address())
		if err != nil || own.link()["seconds_behind_source"] != "0" {
			l.Errorf("want the server itself to see no lag; got %v, %v", own, err)
		}
		second.do("STOP REPLICA")
		w.sees("its replication is stopped", "lag=absent", "replication was stopped")
		second.follow(primary, true, "")

		l.Log("a statement has left a temporary table")
		release := primary.hold("SET binlog_format = STATEMENT; CREATE TEMPORARY TABLE shop.scratch (n int)")
		w.sees(healthy, "temporary tables")
		release()
		w.sees(healthy, spare)

		l.Log("the other replica, then the primary hangs")
		thaw := third.Freeze()
		w.sees(healthy, "last healthy replica; waiting for "+third.address())
		thaw()
		thaw = primary.Freeze()
		w.sees("status=UNHEALTHY", "lag=absent", "the primary cannot be queried")
		thaw()

		l.Log("it is at the end of a chain")
		third.do("STOP REPLICA")
		third.follow(second, true, "")
		below := third.watch()
		l.write()
		below.sees(healthy)
		release = l.Lag(second.Server)
		l.write()
		below.sees("status=UNHEALTHY", "its source "+second.address()+" is unhealthy")
		release()

		l.Log("it is delayed, and its agent is new")
		second.do("STOP REPLICA; %s=3600; START REPLICA", f.choose("CHANGE MASTER TO MASTER_DELAY", "CHANGE REPLICATION SOURCE TO SOURCE_DELAY"))
		l.write()
		time.Sleep(3 * time.Second) // longer than max_lag
		if lag := second.watch().sees(healthy).Shards[0].Lag; lag.Value < 2 {
			l.Errorf("want the age of the write as the lag; got %v", lag)
		}
		second.do("STOP REPLICA; %s=2; START REPLICA", f.choose("CHANGE MASTER TO MASTER_DELAY", "CHANGE REPLICATION SOURCE TO SOURCE_DELAY"))
		w.sees(healthy, "lag=0 ")
		release = l.Lag(second.Server)
		l.write()
		w.sees("status=UNHEALTHY", "its delay is 2s")
		release()
		w.sees(healthy)

		l.Log("its replication fails")
		second.do("SET sql_log_bin = 0; INSERT INTO shop.written VALUES (-1); SET sql_log_bin = 1")
		primary.do("INSERT INTO shop.written VALUES (-1)")
		w.sees("status=UNHEALTHY", "has failed with error", "lag=absent")
	})
}

func TestAReplicaThatAcknowledgesCommitsIsNotStoppedUnnoticed(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		primary, replica := f.semiSync(24 * time.Hour)
		l := replicated(in, f, true, primary, replica, replica)
		set := func(name, value string) {
			l.nodes[0].do("SET GLOBAL rpl_semi_sync_%s_%s = %s", f.choose("master", "source"), name, value)
		}
		w, other := l.nodes[1].watch(), l.nodes[2]
		w.sees(healthy, spare)

		thaw := other.Freeze()
		waits := "acknowledge semi-synchronous commits; waiting for replica " + other.address()
		w.sees(healthy, waits)
		l.nodes[1].watch().sees(healthy, waits) // a new driver, which has never seen the frozen replica
		thaw()
		w.sees(healthy, spare)
		l.Must(other.Stop())
		w.sees(healthy, waits)
		l.Must(other.Start())
		w.sees(healthy, spare)

		if !f.maria {
			set("wait_for_replica_count", "2")
			w.sees(healthy, "unsafe=()", "commits block until it is back")
			set("wait_for_replica_count", "1")
		}
		other.do("STOP REPLICA; RESET REPLICA ALL")
		w.sees(healthy, "unsafe=()", "commits block until it is back")
		set("timeout", "10000")
		w.sees("commits block for 10s, and then replication silently becomes asynchronous")
		set(f.choose("wait_no_slave", "wait_no_replica"), "OFF")
		w.sees("without it, replication silently becomes asynchronous")
	})
}

func TestARestartDoesNotEndSemiSynchronousReplication(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		primary, replica := f.semiSync(24 * time.Hour)
		off := strings.NewReplacer("=ON", "=OFF")
		l := replicated(in, f, true, off.Replace(primary), off.Replace(replica))
		source := "rpl_semi_sync_" + f.choose("master", "source")
		l.nodes[1].do("SET GLOBAL rpl_semi_sync_%s_enabled = ON; STOP REPLICA; START REPLICA", f.choose("slave", "replica"))
		l.nodes[0].do("SET GLOBAL %s_enabled = ON", source)
		for _, n := range l.nodes {
			w := n.watch()
			w.sees(healthy)
			w.restart(func() {})
			w.finish("")
		}
		l.write()
		if acknowledged := l.nodes[0].status(l.Context(), source+"_yes_tx"); acknowledged != "1" {
			l.Errorf("want the commit acknowledged by the replica; got %q", acknowledged)
		}
	})
}

func TestAServerReturnsToItsPlace(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		l := replicated(in, f, true, "read_only=ON", f.choose("skip_slave_start", "skip_replica_start"), "read_only=ON")
		primary, second, third := l.nodes[0], l.nodes[1], l.nodes[2]
		nothing := func() {}
		writable := func(n *node, want bool) {
			l.Helper()
			if n.writable(l.Context()) != want {
				l.Fatalf("want %s writable: %t", n.Name, want)
			}
		}

		l.Log("a replica is read-only by a command, and only receives")
		second.do("SET GLOBAL %s = ON; STOP REPLICA SQL_THREAD", f.choose("read_only", "super_read_only"))
		w := second.watch()
		w.restart(nothing)
		w.finish("")
		writable(second, false)
		own, err := w.Driver.(*mysql).read(l.Context(), second.address())
		if err != nil || !slices.Equal(own.threads(), []string{receiver}) || !own.is(f.choose("read_only", "super_read_only")) {
			l.Fatalf("want it as it was; got %v, %v", own, err)
		}
		second.followAdvice(`START[A-Z ]+`, w.sees().Lasting)
		w.sees(healthy, "lasting=[]")

		l.Log("the stop never happens, and an operator makes the primary read-only")
		w = primary.watch()
		l.Must(w.Prepare(l.Context(), w))
		primary.do("SET GLOBAL read_only = ON")
		w.finish("")
		w.sees("status=UNHEALTHY", "the server is read-only")
		w.restart(nothing)
		w.finish("")
		writable(primary, false)

		l.Log("a replica hangs, and then dies")
		primary.Revive()
		third.watch().sees(healthy)
		w.restart(func() { third.Freeze() })
		w.finish("it stays read-only, because its replica " + third.address())
		writable(primary, false)
		third.Kill()
		w.finish("")
		writable(primary, true)

		l.Log("a replica stops following, and the operator knows that it is no primary")
		second.watch().sees(healthy)
		w.restart(func() { second.do("STOP REPLICA; RESET REPLICA ALL") })
		primary.followAdvice(`SET GLOBAL \w+ = \w+`, w.Finish(l.Context(), w))
		w.finish("")
		writable(primary, true)
		second.follow(primary, true, "")

		l.Log("a replica is promoted")
		second.watch().sees(healthy)
		w.restart(func() { second.do("STOP REPLICA; RESET REPLICA ALL") })
		w.finish("no longer replicates from this server")
		second.do("SET GLOBAL read_only = OFF")
		w.finish("its replica " + second.address() + " has become writable")
		writable(primary, false)
		if handOverMode := w.sees().HandOverMode; handOverMode != driver.CannotHandOver {
			l.Errorf("want a primary that has had replicas; got the hand-over mode %d", handOverMode)
		}
		primary.follow(second, true, "")
		w.finish("")
		writable(primary, false)
		second.do("INSERT INTO shop.written VALUES (-1)")
		primary.watch().sees("role=SECONDARY", "lasting=[]") // its writes as the primary are not errant

		l.Log("a right is missing")
		primary.do("SET sql_log_bin = 0; REVOKE %s ON *.* FROM replicante", f.choose("REPLICATION SLAVE ADMIN", "REPLICATION_SLAVE_ADMIN"))
		if w = primary.watch(); w.Prepare(l.Context(), w) == nil {
			l.Error("want no stop of a replica whose replication could not be started")
		}
		primary.do("SET sql_log_bin = 0; REVOKE %s ON *.* FROM replicante", f.choose("READ_ONLY ADMIN", "SYSTEM_VARIABLES_ADMIN"))
		primary.do("STOP REPLICA; RESET REPLICA ALL")
		if w = primary.watch(); w.Prepare(l.Context(), w) == nil {
			l.Error("want no stop of a primary that could not be made writable")
		}
	})
}

func TestRingsAndSeveralSourcesAreRefused(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		l := replicated(in, f, true, "", "", "")
		l.nodes[2].follow(l.nodes[1], true, "second")
		l.nodes[2].watch().sees("unsupported=(it replicates from 2 sources")
		l.nodes[0].follow(l.nodes[1], true, "")
		for _, n := range l.nodes[:2] {
			n.watch().sees("unsupported=(its replication sources form a loop")
		}
		if f.maria {
			fleet := l.Attach()
			fleet.AwaitNode(l.nodes[0].Server, "is refused", func(n record.Node) bool { return n.Upkeep != nil && len(n.Upkeep.Caveats) > 0 })
			fleet.Refuses("form a loop")
		}
	})
}

func TestAServerWithoutReplicasIsAlone(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		l := replicated(in, f, false, "")
		if handOverMode := l.nodes[0].watch().sees(healthy, "role=PRIMARY lag=0 ").HandOverMode; handOverMode != driver.Alone {
			l.Errorf("want it alone; got the hand-over mode %d", handOverMode)
		}
	})
}

func TestALateFinishLeavesWhatAPersonHasSetSinceTheStart(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		l := replicated(in, f, true, "", "read_only=ON")
		for _, c := range []struct {
			node              *node
			statements, names string
			writable          bool
		}{
			{l.nodes[1], "STOP REPLICA; SET GLOBAL read_only = OFF", "read_only and the state of replication", true},
			{l.nodes[0], "SET GLOBAL read_only = ON", "read_only", false},
		} {
			w := c.node.watch()
			w.restart(func() {})
			c.node.do("%s", c.statements)
			w.finish("")
			if got := w.Get(driver.NoteWarning); !strings.Contains(got, c.names) || c.node.writable(l.Context()) != c.writable {
				l.Errorf("want %q left in effect, with a warning; got %q", c.statements, got)
			}
		}
		l.nodes[1].watch().sees("its replication is stopped")
	})
}
