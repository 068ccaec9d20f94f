//go:build outside

package postgresql

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

const maxLag = time.Second

// inVersions runs a test on the oldest supported version, on Debian's version and on the newest version, each with a new primary.
func inVersions(t *testing.T, test func(t *testing.T, l *lab, primary *member)) {
	for _, version := range testenv.Versions("debian", "12", "18") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			programs := debian(t)
			if version != "debian" {
				programs = conda(t, version)
			}
			l := newLab(drivertest.NewLab(t), programs, "")
			test(t, l, l.members[0])
		})
	}
}

func (m *member) driver() statustest.Watcher {
	return statustest.Open(m.lab.T, Kind, m.lab.config(m.address, "replicante", drivertest.Password))
}

func (m *member) write() {
	m.sql("SET synchronous_commit = local; INSERT INTO public.written VALUES (0)")
}

func TestASynchronousStandbyIsKeptWhileAnotherIsAwaited(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, primary *member) {
		one, two := l.standby(primary.address, false, ""), l.standby(primary.address, true, "")
		first, top := one.driver(), primary.driver()
		for _, names := range []string{`"PG-2", "pg-3"`, `FIRST 1 ("pg-3", "pg-2")`, "ANY 1 (*)"} {
			primary.set("synchronous_standby_names", names)
			first.Await("may stop", func(f driver.Facts) bool { return statustest.Free(f) && f.Attributes["synchronous"] == true })
			two.stop()
			first.AwaitUnsafe("commits would block", "3")
			two.startAgain()
		}

		first.Await("may stop", statustest.Free)
		thaw := two.Freeze()
		primary.write()
		first.AwaitUnsafe("commits would block", "pg-3")
		top.AwaitUnsafe("pg-3", "a shutdown would wait")
		thaw()
		top.Await("may stop", statustest.Free)

		primary.set("synchronous_standby_names", `2 ("pg-2", "pg-3")`)
		first.Await("announces downtime", func(f driver.Facts) bool { return f.Cause(driver.Downtime) != "" && f.UnsafeToStop() == "" })
		one.stop()
		top.AwaitStatus(wire.StatusUnhealthy, "commits are blocked")
	})
}

func TestASlotShowsAMemberThatIsAway(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, primary *member) {
		primary.driver().Await("is alone", func(f driver.Facts) bool { return statustest.Free(f) && f.HandOverMode == driver.Alone })
		one, two := l.standby(primary.address, false, ""), l.standby(primary.address, true, "")
		two.stop()
		one.driver().AwaitUnsafe("last standby", "pg_3")
		one.stop()
		primary.driver().Await("has replicas", func(f driver.Facts) bool {
			return f.HandOverMode == driver.CannotHandOver && f.Attributes["replicas"] == 0
		})
	})
}

func TestANewDriverKnowsOfAStandbyThatHasLeftWithoutASlot(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, primary *member) {
		standby := l.standby(primary.address, false, "")
		earlier := primary.driver().Await("has a replica", func(f driver.Facts) bool { return f.HandOverMode == driver.CannotHandOver })
		standby.stop()
		primary.driver().Await("is alone", func(f driver.Facts) bool { return f.HandOverMode == driver.Alone })
		config := l.config(primary.address, "replicante", drivertest.Password)
		config.Memory = func() string { return earlier.Memory }
		statustest.Open(t, Kind, config).Await("misses its replica", func(f driver.Facts) bool { return f.HandOverMode == driver.CannotHandOver })
	})
}

// proxy forwards TCP connections, and numbers them from 1. Connections up to the number in proxy.dead stay open but forward no data.
type proxy struct {
	address      string
	opened, dead atomic.Int64
}

type writerFunc func([]byte) (int, error)

func (w writerFunc) Write(data []byte) (int, error) { return w(data) }

func newProxy(l *lab, to string) *proxy {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	l.Must(err)
	l.Cleanup(func() { _ = listener.Close() })
	w := &proxy{address: listener.Addr().String()}
	pass := func(number int64, from, to net.Conn) {
		defer to.Close()
		_, _ = io.Copy(writerFunc(func(data []byte) (int, error) {
			for number <= w.dead.Load() && l.Context().Err() == nil {
				time.Sleep(20 * time.Millisecond)
			}
			return to.Write(data)
		}), from)
	}
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			if far, err := net.Dial("tcp", to); err == nil {
				number := w.opened.Add(1)
				go pass(number, near, far)
				go pass(number, far, near)
			}
		}
	}()
	return w
}

func TestAStandbyOnADeadConnectionIsNotHealthy(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, primary *member) {
		proxy := newProxy(l, primary.address)
		standby := l.standby(proxy.address, false, "")
		seen := standby.driver()
		seen.Await("is healthy", statustest.Free)

		proxy.dead.Store(1 << 30)
		if f := seen.AwaitStatus(wire.StatusUnhealthy, "cannot be queried"); f.Shards[0].Lag != nil || f.UnsafeToStop() == "" {
			t.Errorf("want no lag, and an objection; got %+v", f)
		}

		proxy.dead.Store(proxy.opened.Load()) // only existing connections are dead, as if a firewall had lost its state
		primary.write()
		if f := seen.AwaitStatus(wire.StatusUnhealthy, "behind"); f.Shards[0].Lag.Value < maxLag.Seconds() {
			t.Errorf("want a lag above max_lag; got %+v", f.Shards[0].Lag)
		}
		if f := standby.driver().AwaitStatus(wire.StatusUnhealthy, "not yet applied"); f.Shards[0].Lag != nil {
			t.Errorf("want a new agent to know no lag; got %+v", f.Shards[0].Lag)
		}
		proxy.dead.Store(0)
		seen.Await("is healthy", statustest.Free)
	})
}

func TestHalfARecordIsNoLag(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, primary *member) {
		standby := l.standby(primary.address, false, "")
		primary.sql("BEGIN") // the transaction stays open, because sql() reuses the connection
		wait.Until(t, "the log ends in the middle of a record", func() bool {
			primary.sql("SELECT pg_logical_emit_message(true, 'test', repeat('x', 30000))")
			time.Sleep(time.Second) // let the WAL writer flush
			return standby.sql("SELECT pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn()") == "t"
		})
		if f, err := standby.driver().Status(t.Context()); err != nil || f.Status != wire.StatusHealthy {
			t.Errorf("want it HEALTHY; got %+v, %v", f, err)
		}
	})
}

func TestADelayIsNoLagButAPauseIs(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, primary *member) {
		standby := l.standby(primary.address, false, "recovery_min_apply_delay = 1h")
		primary.write()
		delayed := func(f driver.Facts) bool { return statustest.Free(f) && f.Shards[0].Lag.Value >= 3600 }
		caveats := standby.driver().Await("is healthy, an hour behind", delayed).Caveats()
		recorded.Text(t, "the caveats", fmt.Sprint(described(caveats)), "risk…receives no WAL until its delay of 1h has passed")
		standby.stop()
		standby.startAgain()
		standby.driver().Await("is healthy after a restart", delayed)
		standby.awaitSQL("SELECT count(*) FROM pg_stat_wal_receiver", "0")

		standby.set("recovery_min_apply_delay", "0")
		standby.stop()
		standby.startAgain()
		seen := standby.driver()
		seen.Await("is healthy", statustest.Free)
		standby.sql("SELECT pg_wal_replay_pause()")
		primary.write()
		primary.write()
		seen.AwaitStatus(wire.StatusUnhealthy, "primary")
		seen.AwaitUnsafe("replay is paused")
		standby.sql(seen.AwaitAdvice(`run (.*) on it`)[0])
		seen.Await("has resumed, and has no delay", func(f driver.Facts) bool {
			return statustest.Free(f) && !strings.Contains(f.Cause(record.ObstacleRisk), "delay")
		})
	})
}

func TestAStandbyObjectsWhileItsPrimaryIsDown(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, primary *member) {
		seen := l.standby(l.standby(primary.address, false, "").address, false, "").driver()
		seen.Await("knows the primary", func(f driver.Facts) bool { return statustest.Free(f) && f.Attributes["primary"] == primary.address })
		primary.stop()
		primary.startAgain()
		if f, err := seen.Status(t.Context()); err != nil || f.UnsafeToStop() != "" {
			t.Errorf("want a stale connection to cause no objection; got %+v, %v", f, err)
		}
		primary.Kill()
		seen.AwaitUnsafe("primary cannot be queried")
		if f := l.members[1].driver().AwaitStatus(wire.StatusUnhealthy, primary.address); strings.Contains(fmt.Sprint(f), adminPassword) {
			t.Errorf("want no password; got %+v", f)
		}
	})
}

func TestABaseBackupAndPendingSettingsAreSeen(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, primary *member) {
		seen := primary.driver()
		slow := l.program("pg_basebackup", "-d", conninfoOf(primary.address), "-D", l.Dir+"/backup", "-X", "none", "-c", "fast", "-r", "32k")
		backup := testenv.NewProgram(t, l.Dir+"/backup.log", slow[0], slow[1:]...)
		awaitWork(seen, "base backup")
		backup.Kill()
		seen.Await("is alone", func(f driver.Facts) bool { return statustest.Free(f) && f.HandOverMode == driver.Alone })

		primary.set("shared_preload_libraries", "pg_stat_statements")
		seen.Await("needs a restart", func(f driver.Facts) bool { return strings.Contains(f.NeedsRestart, "shared_preload_libraries") })
		l.Must(seen.Prepare(t.Context(), statustest.Notes{})) // must succeed even without the right to run CHECKPOINT
	})
}

func TestASecondPrimaryIsFoundAfterARestart(t *testing.T) {
	t.Parallel()
	in := drivertest.NewLab(t)
	port := in.Port()
	l := newLabAt(in, debian(t), fmt.Sprintf("127.0.0.2:%d", port), "") // the standby connects from 127.0.0.1, and listens there on the same port
	primary := l.members[0]
	standby := l.standbyAt(fmt.Sprintf("127.0.0.1:%d", port), primary.address, true, "")
	top, notes := primary.driver(), statustest.Notes{}
	itsConfig := l.config(primary.address, "replicante", drivertest.Password)
	itsConfig.Address = standby.address
	below, itsNotes := statustest.Open(t, Kind, itsConfig), statustest.Notes{}
	below.Await("is healthy", statustest.Free)
	l.Must(top.Prepare(t.Context(), notes))
	l.Must(below.Prepare(t.Context(), itsNotes))
	primary.stop()
	primary.startAgain()
	wait.For(t, "it is the only primary", func() error { return top.Finish(t.Context(), notes) })

	standby.stop()
	standby.remove("standby.signal")
	standby.startAgain()
	for _, err := range []error{top.Finish(t.Context(), notes), below.Finish(t.Context(), itsNotes)} {
		if err == nil || !strings.Contains(err.Error(), "is a primary too") {
			t.Errorf("want both to name the other primary; got %v", err)
		}
	}
	primary.stop()
	if err := below.Finish(t.Context(), itsNotes); err == nil || !strings.Contains(err.Error(), "it was a standby") {
		t.Errorf("want a standby that has become a primary not to pass; got %v", err)
	}
}

func TestAServerThatStartsOrStopsHasNoWrongPassword(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "")
	primary := l.members[0]
	standby := l.standby(primary.address, false, "")
	thaw := standby.Freeze() // the primary's shutdown waits for this standby
	primary.write()
	l.Command(l.program("pg_ctl", "stop", "-W", "-D", primary.data)...)
	primary.driver().AwaitStatus(wire.StatusUnavailable, "shutting down")
	thaw()
	primary.stop()
	primary.startAgain()

	standby.stop() // replace the standby with a base backup that cannot become consistent, because WAL is missing
	l.Command(l.program("pg_basebackup", "-d", conninfoOf(primary.address), "-D", l.Dir+"/copy", "-X", "none", "-c", "fast", "-N", "-R")...)
	l.Command("cp", "-a", standby.data+"/postgresql.conf", l.Dir+"/copy/")
	primary.stop()
	standby.Command = l.program("postgres", "-D", l.Dir+"/copy")
	l.Must(standby.Start())
	if f := standby.driver().AwaitStatus(wire.StatusJoining, "the database system"); f.UnsafeToStop() == "" {
		t.Errorf("want an objection; got %+v", f)
	}
}

func TestWhatTheDriverDoesNotKnowIsRefused(t *testing.T) {
	t.Parallel()
	refused := func(m *member, text string) {
		m.lab.Helper()
		m.driver().AwaitRefusal(text)
	}
	t.Run("version 10", func(t *testing.T) {
		t.Parallel()
		refused(newLab(drivertest.NewLab(t), conda(t, "10"), "").members[0], "needs 12")
	})
	t.Run("no streaming", func(t *testing.T) {
		t.Parallel()
		l := newLab(drivertest.NewLab(t), debian(t), "")
		standby := l.standby(l.members[0].address, false, "")
		standby.set("primary_conninfo", "")
		refused(standby, "only streaming")
		standby.set("hot_standby", "off")
		standby.stop()
		l.Must(standby.Start())
		refused(standby, "hot_standby")
	})
}

func TestOnlyTheFileSaysHowToLogIn(t *testing.T) {
	l := newLab(drivertest.NewLab(t), debian(t), "")
	primary := l.members[0]
	for name, value := range map[string]string{"PGPASSWORD": drivertest.Password, "PGOPTIONS": "-c wrong=1", "PGSSLROOTCERT": "system",
		"PGDATABASE": "wrong", "PGTARGETSESSIONATTRS": "standby", "PGREQUIREAUTH": "md5"} {
		t.Setenv(name, value)
	}
	_, port, _ := strings.Cut(primary.address, ":")
	statustest.Open(t, Kind, l.config(pg.JoinAddress(primary.data, port), "replicante", drivertest.Password)).Await("answers at its socket", statustest.Free)
	fails := func(password, text string) {
		t.Helper()
		if _, err := statustest.Open(t, Kind, l.config(primary.address, "replicante", password)).Status(context.Background()); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("want an error with %q; got %v", text, err)
		}
	}
	fails("", "password")
	primary.sql("REVOKE pg_read_all_stats FROM replicante")
	fails(drivertest.Password, "pg_read_all_stats")
}

func TestASlowCheckpointOutlastsTheServersTimeouts(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, primary *member) {
		pid, err := strconv.Atoi(primary.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"))
		l.Must(err)
		for name := range strings.FieldsSeq(primary.sql("SELECT string_agg(name, ' ') FROM pg_settings WHERE name IN ('statement_timeout', 'transaction_timeout')")) {
			primary.sql("ALTER ROLE ALL SET " + name + " = '2s'")
		}
		l.Must(syscall.Kill(pid, syscall.SIGSTOP))
		resume := sync.OnceFunc(func() { _ = syscall.Kill(pid, syscall.SIGCONT) })
		defer resume()
		done := make(chan error, 1)
		d := statustest.Open(t, Kind, l.config(primary.address, "postgres", adminPassword)) // version 12 has no pg_checkpoint
		go func() { done <- d.Prepare(t.Context(), statustest.Notes{}) }()
		wait.Until(t, "the checkpoint is older than the timeouts", func() bool {
			if len(done) > 0 {
				t.Fatalf("want Prepare to wait for the checkpoint; got %v", <-done)
			}
			return primary.sql("SELECT count(*) FROM pg_stat_activity WHERE query = 'CHECKPOINT' AND query_start < now() - interval '3s'") == "1"
		})
		resume()
		l.Must(<-done)
	})
}

// The promoted standby has the primary's synchronous_standby_names, so its own commits wait.
func TestAPromotedStandbyIsASplit(t *testing.T) {
	t.Parallel()
	const names = `synchronous_standby_names = 'ANY 1 ("pg-2", "pg-3")'`
	l := newLab(drivertest.NewLab(t), conda(t, "18"), names)
	primary := l.members[0]
	l.standby(primary.address, true, names)
	stray := l.standby(primary.address, true, names)
	fleet := l.withAgents(", primary: in_place").Attach()
	fleet.AwaitHealthy()
	stray.sql("SELECT pg_promote()")
	fleet.JudgeSplit(stray.Server, func() {
		stray.stop()
		l.Must(os.Rename(stray.data, l.Dir+"/diverged"))
		l.Command(l.program("pg_basebackup", "-d", conninfoOf(primary.address), "-D", stray.data, "-R", "-N", "-c", "fast", "-S", "pg_3")...)
		l.Must(os.Rename(l.Dir+"/diverged/postgresql.conf", stray.data+"/postgresql.conf"))
		stray.startAgain()
	}, "pg_rewind")
}

func TestAStandbyThatStartsWithoutItsSignalIsAPrimaryOnlyOnceItTakesWrites(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, primary *member) {
		primary.write()
		standby := l.standby(primary.address, false, "")
		earlier := standby.driver().Await("is healthy", statustest.Free)
		standby.stop()
		standby.remove("standby.signal")
		standby.startAgain()
		config := l.config(standby.address, "replicante", drivertest.Password)
		config.Memory = func() string { return earlier.Memory }
		d := statustest.Open(t, Kind, config)
		if f := d.AwaitStatus(wire.StatusUnhealthy, "it was a replica of "+primary.address); f.Role == record.RolePrimary || f.Side == nil {
			t.Errorf("want no primary, but a side of a split; got %+v", f)
		}
		standby.write()
		d.Await("is a primary", func(f driver.Facts) bool {
			standby.write() // a session reports its statistics at most once a second
			return f.Role == record.RolePrimary && f.Side != nil
		})
	})
}
