//go:build outside

package patroni

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/postgresql"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func inVersions(t *testing.T, test func(t *testing.T, major int)) {
	for _, major := range testenv.Versions(4, 3) {
		t.Run(strconv.Itoa(major), func(t *testing.T) {
			t.Parallel()
			test(t, major)
		})
	}
}

func (n *node) config() driver.Config {
	return driver.Config{Login: driver.Login{Address: n.api, User: "patroni", Password: drivertest.Password}, TLS: n.lab.ClientTLS(), MaxLag: 2 * time.Second}
}

func (n *node) driver() statustest.Watcher { return statustest.Open(n.lab.T, Kind, n.config()) }

func (n *node) configure(change string) { n.command(http.MethodPatch, "/config", change) }

// failsWith checks that call() fails with this text. It sets a short timeout, because the call may otherwise keep retrying.
func failsWith(t *testing.T, text string, call func(context.Context) error) {
	t.Helper()
	wait.For(t, "a failure with "+text, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
		defer cancel()
		err := call(ctx)
		if err == nil {
			t.Fatalf("want a failure with %q; got none", text)
		}
		if strings.Contains(err.Error(), text) {
			return nil
		}
		return err
	})
}

func handOver(w statustest.Watcher) func(context.Context) error {
	return func(ctx context.Context) error { return w.HandOver(ctx, statustest.Notes{}) }
}

func TestTheBestCandidateTakesOverAndOnlyIfItIsFit(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, major int) {
		l := newLab(drivertest.NewLab(t), major, "", "", "", "failover_priority: 2")
		leader, plain, preferred := l.members[0], l.members[1], l.members[2]
		cascaded := l.add("nofailover: true, replicatefrom: pg-2") // a copy that is older than its source would need WAL that the source never had
		cascaded.awaitAPI("/replica")
		top := leader.driver()
		cascaded.driver().Await("is healthy", statustest.Free)
		top.Await("may stop", func(f driver.Facts) bool { return statustest.Free(f) && f.HandOverMode == driver.CanHandOver })
		failsWith(t, "hand its role over", top.Driver.(driver.Restarter).Restart)

		lift, liftOther := l.Lag(plain.Server), l.Lag(preferred.Server)
		leader.sql("INSERT INTO written VALUES (1)")
		top.AwaitUnsafe("no member can take over", "pg-2", "pg-3")
		failsWith(t, "forbid its promotion", handOver(top))
		lift()
		plain.driver().AwaitUnsafe("cover for this replica", "pg-3")
		liftOther()

		preferred.driver().Await("is healthy", statustest.Free)
		l.Must(top.HandOver(t.Context(), statustest.Notes{}))
		if now := l.Primaries(t.Context()); len(now) != 1 || now[0] != preferred.Server {
			t.Errorf("want pg-3 as the only primary; got %v", now)
		}
	})
}

func TestWhatOthersHaveBegunIsLeftAlone(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, major int) {
		l := newLab(drivertest.NewLab(t), major, "", "", "")
		leader := l.members[0]
		top, below := leader.driver(), l.members[1].driver()
		before := below.Await("is healthy", statustest.Free)

		leader.command(http.MethodPost, "/switchover", `{"leader": "pg-1", "scheduled_at": "2999-01-01T00:00:00+00:00"}`)
		top.AwaitUnsafe("scheduled a switchover")
		failsWith(t, "scheduled a switchover", handOver(top))
		leader.command(http.MethodDelete, "/switchover", "")

		leader.configure(`{"postgresql": {"parameters": {"max_files_per_process": 900, "timezone": "Asia/Kolkata"}}}`)
		if f := below.Await("needs a restart", func(f driver.Facts) bool { return f.Attributes["pending_restart"] == true }); f.StartID != before.StartID {
			t.Errorf("want the start id %s after a reload; got %s", before.StartID, f.StartID)
		}
		l.Must(below.Driver.(driver.Restarter).Restart(t.Context()))
		below.Await("has restarted", func(f driver.Facts) bool {
			return statustest.Free(f) && f.NeedsRestart == "" && f.StartID != before.StartID
		})

		leader.configure(`{"pause": true}`)
		top.AwaitUnsafe("paused Patroni")
		below.Await("is paused", func(f driver.Facts) bool {
			return f.Attributes["paused"] == true && strings.Contains(f.UnsafeToStop(), "paused Patroni")
		})
		failsWith(t, "paused Patroni", handOver(top))

		// If PostgreSQL stops answering while its process still exists, Patroni 3 may restart it despite the pause. So stop PostgreSQL
		// until Patroni leaves it stopped.
		wait.ForText(t, "PAUSE: postgres is not running", func() string {
			if pid := l.members[1].postmaster(); pid != 0 {
				_ = syscall.Kill(pid, syscall.SIGINT) // the process may just have exited
			}
			log, _ := os.ReadFile(filepath.Join(l.Dir, "pg-2.log"))
			return string(log)
		})
		below.AwaitStatus(wire.StatusUnavailable, "Patroni reports PostgreSQL as stopped") // Patroni first reports "unknown", which could also mean a hang
		failsWith(t, "while the cluster is paused", below.Driver.(driver.Restarter).Restart)
		if l.Paused(t.Context()) == nil {
			t.Error("want the pause to stay")
		}
		top.AwaitAdvice(`run patronictl resume`)
		l.Command(l.patroni+"ctl", "-c", l.Dir+"/pg-1/patroni.yml", below.AwaitAdvice(`run patronictl (\w+)`)[0])
		top.Await("is resumed", func(f driver.Facts) bool { return len(f.Lasting) == 0 && f.Attributes["paused"] == false })
	})
}

func TestStrictModeNeedsASynchronousStandby(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, major int) {
		l := newLab(drivertest.NewLab(t), major, ", synchronous_mode: true, synchronous_mode_strict: true", "", "nofailover: true")
		top, below := l.members[0].driver(), l.members[1].driver()
		top.Await("cannot hand over", func(f driver.Facts) bool {
			return f.Status == wire.StatusHealthy && f.HandOverMode == driver.CannotHandOver
		})
		below.Await("announces downtime", func(f driver.Facts) bool { return f.Cause(driver.Downtime) != "" && f.UnsafeToStop() == "" })
		third := l.add("")
		third.awaitAPI("/replica")
		below.Await("may stop", statustest.Free)
		l.Must(third.Stop())
		below.AwaitUnsafe("commits would block", "pg-3")
		l.Must(l.members[1].Stop())
		top.AwaitStatus(wire.StatusUnhealthy, "commits are blocked")
	})
}

func TestAServerWithoutItsPatroniIsNotDown(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), 3, "", "")
	only := l.members[0]
	fleet := l.Attach()
	fleet.AwaitHealthy()
	direct := statustest.Open(t, postgresql.Kind, driver.Config{TLS: l.ClientTLS(),
		Login: driver.Login{Address: fmt.Sprintf("127.0.0.1:%d", only.port), User: "postgres", Password: adminPassword}})
	direct.AwaitRefusal("use the driver patroni")

	manager, err := machine.Listener(only.api)
	if err != nil || manager == 0 {
		t.Fatalf("want the process of Patroni; got %d, %v", manager, err)
	}
	l.Must(syscall.Kill(manager, syscall.SIGKILL))
	fleet.AwaitNode(only.Server, "is UNKNOWN", func(n record.Node) bool {
		return n.Status == record.StatusUnknown && strings.Contains(n.StatusReason, "still listens")
	})
	direct.AwaitRefusal("use the driver patroni")

	only.Kill()
	fleet.AwaitNode(only.Server, "is UNAVAILABLE", func(n record.Node) bool { return n.Status == record.StatusUnavailable })
	if _, err := only.driver().Status(t.Context()); err == nil || !strings.Contains(err.Error(), "options.postgresql") {
		t.Errorf("want a new agent not to know whether it is down; got %v", err)
	}
	told := only.config()
	told.Options = map[string]string{"postgresql": fmt.Sprintf("127.0.0.1:%d", only.port)}
	statustest.Open(t, Kind, told).AwaitStatus(wire.StatusUnavailable, "Patroni is down")
}

func TestALoneLeaderRestartsInPlaceAndNeedsItsStore(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, major int) {
		l := newLab(drivertest.NewLab(t), major, "", "")
		other := l.members[0].config()
		other.Address = strings.Replace(other.Address, "127.0.0.1", "localhost", 1) // differs from the member's connect_address
		other.TLS.ServerName = ""
		seen := statustest.Open(t, Kind, other)
		before := seen.Await("is alone", func(f driver.Facts) bool {
			return statustest.Free(f) && f.HandOverMode == driver.Alone && f.StoreID == "pg-1"
		})
		l.Must(seen.Driver.(driver.Restarter).Restart(t.Context()))
		seen.Await("has restarted", func(f driver.Facts) bool { return statustest.Free(f) && f.StartID != before.StartID })
		l.store.Kill()
		if f := seen.AwaitStatus(wire.StatusUnhealthy, "its DCS"); f.UnsafeToStop() == "" {
			t.Errorf("want an objection; got %+v", f)
		}
	})
}

func TestAStandbyClusterIsRefused(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, major int) {
		l := newLab(drivertest.NewLab(t), major, "", "")
		l.scope, l.settings = "copy", fmt.Sprintf(", standby_cluster: {host: 127.0.0.1, port: %d, create_replica_methods: [basebackup]}", l.members[0].port)
		l.add("").driver().AwaitRefusal("standby cluster")
	})
}

// Neither Debian nor conda-forge packages Citus, so the test copies another library to citus.so.
func TestAServerThatHasLoadedALibraryNamedCitusIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), 3, "", "")
	only := l.members[0]
	l.Command("cp", l.programs+"/../lib/auto_explain.so", l.Dir+"/citus.so")
	only.configure(fmt.Sprintf(`{"postgresql": {"parameters": {"shared_preload_libraries": "%s/citus.so"}}}`, l.Dir))
	seen := only.driver()
	seen.Await("needs a restart", func(f driver.Facts) bool { return f.Attributes["pending_restart"] == true })
	only.command(http.MethodPost, "/restart", "{}")
	seen.AwaitRefusal("Citus")
}

// recoverWith adds a recovery setting to the member's own file, and waits until PostgreSQL uses it.
func (n *node) recoverWith(name, value string) {
	text, err := os.ReadFile(filepath.Join(n.lab.Dir, n.Name, "patroni.yml"))
	n.lab.Must(err)
	n.lab.WriteFile(n.Name+"/patroni.yml", fmt.Sprintf("%s  recovery_conf: {%s: '%s'}\n", text, name, value))
	n.command(http.MethodPost, "/reload", "")
	wait.ForText(n.lab, value, func() string { return n.sql("SHOW " + name) })
}

func TestADelayedMemberDoesNotBlockTheOnlyOrdinaryReplica(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), 4, "", "", "", "nofailover: true")
	leader, ordinary, delayed := l.members[0], l.members[1].driver(), l.members[2]
	leader.awaitStreams(2)
	delayed.recoverWith("recovery_min_apply_delay", "1h")
	leader.sql("INSERT INTO written VALUES (1)")
	ordinary.Await("may stop", statustest.Free)
	delayed.driver().Await("warns of its restart", func(f driver.Facts) bool {
		return strings.Contains(f.Cause(record.ObstacleRisk), "receives no WAL until its delay of 1h has passed")
	})

	receiver, err := strconv.Atoi(delayed.sql("SELECT pid FROM pg_stat_wal_receiver"))
	l.Must(err)
	l.Must(syscall.Kill(receiver, syscall.SIGSTOP))
	defer func() { _ = syscall.Kill(receiver, syscall.SIGCONT) }()
	leader.sql("INSERT INTO written VALUES (2)")
	ordinary.AwaitUnsafe("cover for this replica", "pg-3 is behind")
}

func TestAMemberWithNostreamIsMeasuredAgainstTheArchive(t *testing.T) {
	t.Parallel()
	in := drivertest.NewLab(t)
	archive := filepath.Dir(in.WriteFile("archive/keep", ""))
	in.Own(archive)
	l := newLab(in, 4, fmt.Sprintf(`, postgresql: {recovery_conf: {restore_command: "cp %s/%%f %%p"},
    parameters: {archive_mode: "on", archive_command: "cp %%p %[1]s/new && mv %[1]s/new %[1]s/%%f"}}`, archive), "", "nostream: true")
	leader, seen := l.members[0], l.members[1].driver()
	leader.sql("INSERT INTO written VALUES (1)")
	seen.Await("is healthy", statustest.Free)
	leader.driver().Await("cannot hand over", func(f driver.Facts) bool { return statustest.Free(f) && f.HandOverMode == driver.CannotHandOver })

	l.Must(os.Rename(archive, archive+".away"))
	leader.sql("SELECT pg_switch_wal(); INSERT INTO written VALUES (2)")
	seen.AwaitStatus(wire.StatusUnhealthy, "archive_command")
	l.Must(os.Rename(archive+".away", archive))
	leader.sql("SELECT pg_switch_wal(); INSERT INTO written VALUES (3)") // wakes the archiver
	seen.Await("is healthy again", statustest.Free)
}

// Patroni demotes a second primary by itself, except during a pause.
func TestAReplicaThatIsPromotedDuringAPauseIsASplit(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), 4, "", "", "", "")
	leader, stray := l.members[0], l.members[2]
	fleet := l.Attach()
	fleet.AwaitHealthy()
	leader.configure(`{"pause": true}`)
	wait.ForText(t, "PAUSE: no action", stray.Log)
	fleet.JudgeCauses(drivertest.Cause{Code: record.FindingNoFailover, Names: []string{"paused"}})
	fleet.NoteSetUp() // the pause is a fault of its own, which outlasts the repair of the split
	stray.sql("SELECT pg_promote()")
	leader.driver().Await("does not advise resuming", func(f driver.Facts) bool { return f.Attributes["paused"] == true && len(f.Lasting) == 0 })
	fleet.JudgeSplit(stray.Server, func() {
		stray.command(http.MethodPost, "/reinitialize", `{"force": true}`)
		leader.configure(`{"pause": false}`)
		stray.awaitAPI("/replica")
	}, "patronictl reinit")
}
