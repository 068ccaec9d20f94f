//go:build outside

package mysql

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func (w *watcher) read() *server {
	own, err := w.Driver.(*mysql).read(w.node.lab.Context(), w.node.address())
	w.node.lab.Must(err)
	return own
}

func TestTheNewestReleasesResumeReplicationAsItWas(t *testing.T) {
	t.Parallel()
	t.Run("MariaDB 11.8", func(t *testing.T) {
		t.Parallel()
		resumeReplication(t, newerMariaDB(t))
	})
	t.Run("MySQL 9.6", func(t *testing.T) {
		t.Parallel()
		resumeReplication(t, mySQL(t, "9.6"))
	})
}

func resumeReplication(t *testing.T, f flavor) {
	onPrimary, onReplica := f.semiSync(24 * time.Hour)
	skipStart := f.choose("skip_slave_start", "skip_replica_start")
	l := replicated(drivertest.NewLab(t), f, true, "read_only=ON\n"+onPrimary, onReplica+skipStart+"\nreplicate_ignore_db=in_file")
	primary, replica := l.nodes[0], l.nodes[1]
	above, w := primary.watch(), replica.watch()
	m := w.Driver.(*mysql)
	w.sees(healthy)

	if f.maria {
		t.Log("the lag is measured by GTIDs, as for a binary log in InnoDB")
		source := above.read()
		source.Variables["binlog_storage_engine"] = "innodb"
		caughtUp := func() bool {
			return m.measure(t.Context(), new(driver.LagTracker[position]), w.read(), source).Lag != nil
		}
		release := l.Lag(replica.Server)
		l.write()
		if caughtUp() {
			t.Error("want the locked replica to be behind")
		}
		release()
		wait.Until(t, "the replica has caught up", caughtUp)
	} else {
		t.Log("an operator stops the replica during the primary's stop")
		above.restart(func() { w.sees("after error 2003"); replica.do("STOP REPLICA IO_THREAD") })
		above.finish("")
		above.warned(replica.address(), "START REPLICA IO_THREAD")

		t.Log("the replica gives up during the primary's stop")
		replica.do("CHANGE REPLICATION SOURCE TO SOURCE_RETRY_COUNT=2; START REPLICA")
		l.write()
		above.restart(func() { w.sees("no longer tries to connect") })
		above.finish("")
		above.warned()
		w.sees(healthy)
		replica.do("STOP REPLICA")
		replica.follow(primary, true, "")
	}

	t.Log("a filter was set by command")
	const filter = "replicate_ignore_table"
	setFilter := f.choose("SET GLOBAL "+filter+" = 'shop.secret'", "CHANGE REPLICATION FILTER "+filter+" = (shop.secret)")
	replica.do("STOP REPLICA; %s; START REPLICA", setFilter)
	predict := func() string {
		report, err := m.Predict(t.Context(), driver.Restart{})
		text := fmt.Sprint(report)
		if err != nil || !strings.Contains(text, filter) || strings.Contains(text, "secret") {
			t.Fatalf("want the filter named without its rules; got %s, %v", text, err)
		}
		return text
	}
	predict()
	w.sees(healthy) // a GRANT that waits for its acknowledgement keeps MySQL from registering the replica, so both would wait for ever
	primary.do("%s", strings.ReplaceAll(f.choose(optionalRights, mysqlFilterRights), "ACCOUNT", "replicante"))
	wait.Until(t, "the file's filter is not named", func() bool { return !strings.Contains(predict(), "replicate_ignore_db") })
	w.restart(func() {})
	w.finish(filter + ", so replication was not started")
	replica.do("%s", setFilter)
	w.finish("")
	w.sees(healthy)

	t.Log("the server itself starts its replication without the filter")
	before, err := m.Snapshot(t.Context())
	l.Must(err)
	w.restart(func() { replica.addOptions(skipStart + "=OFF") })
	w.sees(healthy)
	w.finish("")
	w.warned(filter)
	if after, err := m.Snapshot(t.Context()); err != nil || harmOf(m.Review(before, after)) != record.HarmLosesData {
		t.Errorf("want the lost filter to be a harm; got %+v, %v", m.Review(before, after), err)
	}

	t.Log("a whole run, whose plan gives each node's own reason")
	fleet := l.Attach()
	fleet.AwaitHealthy()
	plan := strings.Join(strings.Fields(fleet.Do("plan", drivertest.Quick)), " ")
	if !strings.Contains(plan, "acknowledge semi-synchronous commits") || !strings.Contains(plan, "without a hand-over") {
		t.Errorf("want the warnings of the replica and of the primary; got %s", plan)
	}
	fleet.Do("run", "start", drivertest.Quick, "--yes")
	var run record.Run
	fleet.Read(&run, "run", "get", "last")
	fleet.AwaitDone(run.ID)
	l.write()
}

func TestAPromotedReplicaBesideItsPrimaryIsASplit(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), mariaDB(t), true, "", "read_only", "read_only")
	primary, stray := l.nodes[0], l.nodes[2]
	fleet := l.Attach()
	fleet.AwaitHealthy()
	stray.do("STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF")
	fleet.StartAgentOf(stray.Server)
	fleet.JudgeSplit(stray.Server, func() {
		stray.do("SET GLOBAL read_only = ON")
		stray.follow(primary, true, "")
	}, "make it a replica")
}

func TestAGaleraNodeThatBootstrapsBesideItsClusterIsASplit(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), 3, "")
	stray := l.nodes[2]
	if own := stray.watch().read().Variables; own["base_host"]+":"+own["base_port"] != l.group[2] {
		t.Errorf("want the group address %s; got %v", l.group[2], own)
	}
	fleet := l.Attach()
	fleet.AwaitHealthy()
	l.Must(stray.Stop())
	stray.addOptions(newCluster)
	l.Command("sed", "-i", "s/safe_to_bootstrap: 0/safe_to_bootstrap: 1/", "db-3/data/grastate.dat")
	l.Must(stray.Start())
	fleet.StartAgentOf(stray.Server)
	fleet.AwaitNode(stray.Server, "is unhealthy", func(n record.Node) bool { return strings.Contains(n.StatusReason, "cluster of its own") })
	stray.do("INSERT INTO shop.written VALUES (-1)")
	fleet.JudgeSplit(stray.Server, func() {
		stray.editFile(func(old string) string { return strings.ReplaceAll(old, newCluster, "") })
		l.Must(stray.Stop())
		l.Command("rm", "db-3/data/grastate.dat", "db-3/data/galera.cache")
		l.Must(stray.Start())
	}, clusterAddress, "grastate.dat and galera.cache")
	_, err := l.Written(t.Context())
	l.Must(err)
}

func TestAChainIsJudgedFromEndToEnd(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), mariaDB(t), false, "", "read_only", "read_only")
	primary, middle, last := l.nodes[0], l.nodes[1], l.nodes[2]
	restart := func(n *node, meanwhile func()) {
		l.Must(n.Stop())
		meanwhile()
		l.Must(n.Start())
		n.await()
	}
	awaitReason := func(fleet *drivertest.Fleet, n *node, key record.ReasonKey) record.Node {
		return fleet.AwaitNode(n.Server, "has the reason "+string(key), func(n record.Node) bool { return record.JoinReasons(n.StatusReasons()...).Key == key })
	}
	middle.do("RESET MASTER")
	last.do("STOP REPLICA; RESET REPLICA ALL")
	last.follow(middle, false, "")
	fleet := l.Attach()
	defer fleet.ShowIfFailed()
	fleet.AwaitHealthy()

	l.Log("the middle relays nothing, and a run mends that")
	restart(middle, func() { middle.addOptions("log_slave_updates=OFF") })
	if got := awaitReason(fleet, last, record.ReasonNotRelayed).StatusReason; !strings.Contains(got, "log_slave_updates") {
		t.Errorf("want the setting named; got %q", got)
	}
	middle.addOptions("log_slave_updates")
	awaitReason(fleet, middle, record.ReasonNotRelayed)
	fleet.AwaitDone(fleet.RestartOnly(middle.Server))
	fleet.AwaitHealthy()

	l.Log("the last replica returns without its source, and has a new agent")
	restart(last, func() { l.Must(os.Remove(filepath.Join(l.Dir, last.Name, "data/master.info"))) })
	fleet.StartAgentOf(last.Server)
	lost := awaitReason(fleet, last, record.ReasonNoSource)
	if lost.Role == record.RolePrimary || strings.Contains(fmt.Sprint(lost.AllReasons()), "writable") || lost.Upkeep.Writes != nil {
		t.Errorf("want no primary, and no advice to make it one; got %+v", lost)
	}

	l.Log("it is promoted")
	primary.do("SET GLOBAL read_only = ON")
	last.do("SET GLOBAL read_only = OFF")
	fleet.AwaitNode(last.Server, "is the primary", func(n record.Node) bool { return n.Role == record.RolePrimary && n.Status == record.StatusHealthy })
}
