//go:build outside

package postgresql

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func awaitWork(w statustest.Watcher, text string) driver.Facts {
	return w.Await("waits for "+text, func(f driver.Facts) bool {
		return len(f.OtherWork()) == 1 && strings.Contains(f.OtherWork()[0].Cause, text) && f.UnsafeToStop() == ""
	})
}

func awaitNoWork(w statustest.Watcher) {
	w.Await("has no other work", func(f driver.Facts) bool { return len(f.OtherWork()) == 0 && f.Writes.Is(record.WritesUp) })
}

func awaitOutage(w statustest.Watcher, cause string) {
	w.Await("reports "+cause, func(f driver.Facts) bool {
		return f.Writes.Is(record.WritesDown) && strings.Contains(f.Writes.Cause, cause)
	})
}

func TestBackupSessionsAreSeenWithoutTheirStatements(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, _ *lab, primary *member) {
		seen, start := primary.driver(), "SELECT * FROM pg_backup_start('secret', true)"
		if primary.sql("SELECT to_regproc('pg_backup_start')") == "" {
			start = "SELECT pg_start_backup('secret', true, false)"
		}
		primary.sql("SELECT 'pg_backup_start()'")
		awaitNoWork(seen)
		primary.sql(start)
		if f := awaitWork(seen, "a client at 127.0.0.1"); strings.Contains(fmt.Sprint(f), "secret") || f.OtherWork()[0].Since.IsZero() {
			t.Errorf("want an age and no statement; got %+v", f)
		}
		primary.sql("SET application_name = 'pgBackRest [backup]'")
		awaitWork(seen, "pgBackRest")
		primary.admin.Close()
		awaitNoWork(seen)
	})
}

func TestAStuckConsumerIsNamedBeforeAndDuringAShutdown(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, primary *member) {
		primary.set("wal_level", "logical")
		primary.stop()
		primary.startAgain()
		below := l.standby(primary.address, true, "").driver()
		primary.sql("SELECT pg_create_logical_replication_slot('cdc', 'test_decoding')")
		primary.sql("SELECT pg_create_logical_replication_slot('brief', 'test_decoding', true)")
		if primary.sql("SELECT current_setting('server_version_num')::int >= 170000") == "t" {
			primary.sql("SELECT pg_create_logical_replication_slot('synced', 'test_decoding', failover => true)")
		}
		postmaster, _ := machine.Listener(primary.address)
		if postmaster == 0 {
			t.Fatal("want the server's process")
		}
		activity, err := primary.admin.Activity(t.Context())
		l.Must(err)
		for _, slots := range [][]pg.Slot{activity.Slots, pg.SlotsOnDisk(postmaster)} {
			recorded.Text(t, "the lost slots", fmt.Sprint(pg.LeftBehind(slots, func(s pg.Slot) bool { return s.Failover })), "[cdc]")
		}

		consumer := l.Server(&drivertest.Server{Name: "consumer", Command: l.program("pg_recvlogical", "-d", conninfoOf(primary.address)+" dbname=postgres",
			"-S", "cdc", "--start", "-F", "1", "-s", "1", "-f", l.Dir+"/changes")})
		primary.awaitSQL("SELECT active FROM pg_replication_slots WHERE slot_name = 'cdc'", "t")
		awaitNoWork(primary.driver()) // a new agent, and an idle database
		awaitNoWork(below)
		consumer.Freeze()
		primary.write()
		top := primary.driver()
		awaitWork(top, "slot cdc at 127.0.0.1")
		recorded.Text(t, "the wait of a running server", pg.Stopping(postmaster).Error(), "")
		l.Must(pg.Ping(t.Context(), driver.Config{}, primary.address))

		l.Must(syscall.Kill(postmaster, syscall.SIGINT))
		awaitOutage(top, "waits for the logical consumer at 127.0.0.1")
		awaitOutage(below, "is shutting down")
		recorded.Text(t, "the outage", pg.Outage(pg.Ping(t.Context(), driver.Config{}, primary.address)), "is shutting down")
		consumer.Kill()
		awaitOutage(below, "is down")
	})
}

func TestAStandbyExplainsItsTrouble(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "synchronous_standby_names = '*'")
	primary := l.members[0]
	standby := l.standby(primary.address, false, "")
	top, below := primary.driver(), standby.driver()
	below.Await("has a risk", func(f driver.Facts) bool {
		return len(f.Caveats()) == 1 && f.Caveats()[0].Obstacle == record.ObstacleRisk
	})
	primary.set("wal_keep_size", "64MB")
	below.Await("has no risk", func(f driver.Facts) bool { return len(f.Caveats()) == 0 })

	writer, thaw := drivertest.StartWriter(l, 50*time.Millisecond), standby.Freeze()
	awaitOutage(top, "synchronous standby: pg-2")
	thaw()
	writer.Stop()

	primary.set("max_connections", "150")
	primary.stop()
	primary.startAgain()
	below.AwaitStatus(wire.StatusUnhealthy, "max_connections (100) is lower than the primary's (150)")

	primary.sql("ALTER ROLE replicante PASSWORD 'another'") // the paused standby keeps the old password
	if f := standby.driver().AwaitStatus(wire.StatusUnhealthy, `password authentication failed for user "replicante"`); f.Writes != nil {
		t.Errorf("want no report on writes; got %+v", f.Writes)
	}

	advised := below.AwaitAdvice(`^Set (\w+) to (\d+) on this standby, and restart it`)
	primary.sql("SET synchronous_commit = local; ALTER ROLE replicante PASSWORD '" + drivertest.Password + "'")
	standby.set(advised[0], advised[1])
	standby.stop()
	standby.startAgain()
	below.Await("replays again", func(f driver.Facts) bool { return f.Status == wire.StatusHealthy && len(f.Lasting) == 0 })
}

func TestAStandbySaysThatItsWALIsGoneOnlyIfItIs(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, primary *member) {
		standby := l.standby(primary.address, false, "")
		recycle := func() {
			for range 3 {
				primary.write()
				primary.sql("SELECT pg_switch_wal()")
				primary.sql("CHECKPOINT")
			}
		}
		t.Log("a slot keeps the WAL, and the standby cannot log in")
		primary.sql("SELECT pg_create_physical_replication_slot('keeper', true)")
		standby.stop()
		standby.add("postgresql.auto.conf", "primary_conninfo = '"+conninfoOf(primary.address)+" password=wrong'")
		recycle()
		standby.startAgain()
		seen := standby.driver()
		for range 20 {
			if f := seen.AwaitStatus(wire.StatusUnhealthy, ""); !strings.Contains(f.Reason, "does not stream") {
				t.Fatalf("want no guess at the cause; got %s", f.Reason)
			}
		}

		t.Log("the WAL is removed")
		primary.sql("SELECT pg_drop_replication_slot('keeper')")
		recycle()
		standby.set("primary_conninfo", conninfoOf(primary.address))
		standby.stop()
		standby.startAgain()
		wait.ForText(t, "has already been removed", standby.Log)
		standby.driver().AwaitStatus(wire.StatusUnhealthy, primary.address+" no longer has the WAL")
	})
}

func TestAnnouncedDowntimeRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "")
	l.standby(l.members[0].address, true, "")
	fleet := l.withAgents(", primary: in_place").Attach()
	defer fleet.ShowIfFailed()
	fleet.AwaitHealthy()
	l.members[0].OnStop(func() { time.Sleep(record.WritesAlarmAfter + 5*time.Second) })
	fleet.Do("run", "start", drivertest.Quick, "--yes")
	var run record.Run
	fleet.Read(&run, "run", "get", "last")
	fleet.AwaitDone(run.ID)
	if w := fleet.Run(run.ID).Writes; w == nil || len(w.Down()) > 0 || w.LongestPause == nil || w.LongestPause.MS < record.WritesAlarmAfter.Milliseconds() {
		t.Errorf("want a long pause that has ended; got %+v", w)
	}
	for _, e := range fleet.Events(run.ID) {
		if e.Type == record.EventWritesDown {
			t.Errorf("want no alarm; got %+v", e)
		}
	}
}
