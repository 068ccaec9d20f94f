//go:build outside

package postgresql

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func restartOf(w statustest.Watcher) (r driver.Restart) {
	r.Facts.PID, _ = machine.Listener(w.Address) // after an error the PID is 0, and the prediction says so
	return r
}

func predict(t *testing.T, w statustest.Watcher) record.StartReport {
	t.Helper()
	report, err := w.Driver.(driver.Predictor).Predict(t.Context(), restartOf(w))
	if err != nil || strings.Contains(fmt.Sprint(report.StartReport), "hunter2") { // the rest stays on the node
		t.Fatalf("want a report without secrets; got %+v, %v", report, err)
	}
	return report.StartReport
}

func TestAFileErrorIsPredictedExactlyIfTheServerDoesNotStart(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, m *member) {
		const gone = "GONE"
		for file, edits := range map[string][]string{
			"postgresql.conf": {gone, "+hunter2 = 1", "+work_mem = 'hunter2", "+work_mem = hunter2", "+work_mem = hunter2\nwork_mem = 5MB", "+include 'hunter2'",
				"+include_if_exists 'hunter2'", "+max_connections = 0", "+max_connections = 3", "+wal_level = minimal", "+wal_level = hunter2", "+block_size = 1",
				"+recovery_target_lsn = hunter2", "+default_text_search_config = hunter2", "+default_tablespace = hunter2", "+app.key = hunter2",
				"+timezone = hunter2", "+log_disconnections = hunter2", "+shared_buffers = 9MB", "+log_statement_stats = on\nlog_parser_stats = on"},
			"pg_hba.conf": {gone, "", "+host all all 127.0.0.1/32 hunter2", "+host all @hunter2 127.0.0.1/32 trust", "+hostgssenc all all 127.0.0.1/32 reject"},
		} {
			path := filepath.Join(m.data, file)
			good, err := os.ReadFile(path)
			l.Must(err)
			for _, edit := range edits {
				l.WriteFile(m.Name+"/"+file, strings.Replace(edit, "+", string(good), 1)+"\n")
				if edit == gone {
					m.remove(file)
				}
				seen := m.driver()
				report := predict(t, seen)
				if f := seen.Await("is healthy", func(driver.Facts) bool { return true }); f.NeedsRestart != "" {
					t.Errorf("%q: want a prediction to leave the status alone; got %s", edit, f.NeedsRestart)
				}
				m.stop()
				if starts := m.starts(); starts != (len(report.Harms) == 0) {
					t.Errorf("%s with %q: want a harm only if the server does not start (it starts: %v); got %+v", file, edit, starts, report)
				}
				l.WriteFile(m.Name+"/"+file, string(good))
				m.startAgain()
			}
		}
	})
}

func TestSlotsAreJudgedAsTheServerJudgesThem(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, m *member) {
		m.add("postgresql.conf", "wal_level = logical")
		m.stop()
		m.startAgain()
		good, err := os.ReadFile(filepath.Join(m.data, "postgresql.conf"))
		l.Must(err)
		const minimal = "wal_level = minimal\nmax_wal_senders = 0"
		for _, c := range []struct{ slot, edit string }{
			{"logical_replication_slot('brief', 'pgoutput', true)", "wal_level = replica"},
			{"physical_replication_slot('unused')", minimal},
			{"physical_replication_slot('brief', false, true)", "wal_level = replica\nmax_replication_slots = 1"},
			{"logical_replication_slot('cdc', 'pgoutput')", "wal_level = replica"},
			{"physical_replication_slot('third')", "max_replication_slots = 2"},
		} {
			m.sql("SELECT pg_create_" + c.slot)
			m.add("postgresql.conf", c.edit)
			report := predict(t, m.driver())
			postmaster, _ := machine.Listener(m.address)
			if onDisk := len(pg.SavedSlotsOnDisk(postmaster)); fmt.Sprint(onDisk) != m.sql("SELECT count(*) FROM pg_replication_slots WHERE NOT temporary") {
				t.Errorf("%+v: want the data directory to show the same slots as SQL; got %d", c, onDisk)
			}
			m.stop()
			if starts := m.starts(); starts != (len(report.Harms) == 0) {
				t.Errorf("%+v: want a harm only if the server does not start (it starts: %v); got %+v", c, starts, report)
			}
			l.WriteFile(m.Name+"/postgresql.conf", string(good))
			m.startAgain()
		}
		m.sql("REVOKE SELECT ON pg_file_settings FROM replicante")
		m.add("postgresql.conf", "wal_level = replica")
		m.reload()
		if got := predict(t, m.driver()); len(got.Harms) != 1 || got.Harms[0].Setting != "wal_level" {
			t.Errorf("want the harm without the optional grants too; got %+v", got)
		}
	})
}

// starts reports whether a stopped server can start, and stops it again.
func (m *member) starts() bool {
	control := func(verb string) error {
		command := m.lab.program("pg_ctl", verb, "-D", m.data, "-l", m.lab.Dir+"/trial.log")
		return exec.Command(command[0], command[1:]...).Run()
	}
	if control("start") != nil {
		return false
	}
	m.lab.Must(control("stop"))
	return true
}

func TestTheCommandLineAndTheDriversOwnSettingsAreNoChange(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, _ *lab, m *member) {
		m.sql("ALTER ROLE replicante SET statement_timeout = '1min'")
		m.add("postgresql.conf", "max_connections = 50\nwork_mem = 1MB\nsearch_path = public\nwal_buffers = -1\napp.key = hunter2")
		m.stop()
		m.Command = append(m.Command, "-c", "max_connections=60", "-c", "work_mem=2MB", "-c", "wal_buffers=1MB")
		m.startAgain()
		if got := predict(t, m.driver()); len(got.Changes)+len(got.Harms) > 0 || got.NotChecked != "" || len(got.Limits) != 5 {
			t.Errorf("want only the five limits; got %+v", got)
		}
	})
}

func TestLimitsAreComparedWithServersThatHaveNoAgent(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "")
	primary := l.members[0]
	standby := l.standby(primary.address, false, "")
	primary.add("postgresql.conf", "max_connections = 150")
	standby.add("postgresql.conf", "max_wal_senders = 5")
	c := l.config(primary.address, "replicante", drivertest.Password)
	c.Options = map[string]string{"peers": standby.address}
	for setting, seen := range map[string]statustest.Watcher{"max_connections": statustest.Open(t, Kind, c), "max_wal_senders": standby.driver()} {
		if got := predict(t, seen); len(got.Harms) != 1 || got.Harms[0].Setting != setting {
			t.Errorf("want a harm of %s; got %+v", setting, got)
		}
	}
	if got := predict(t, primary.driver()); len(got.Harms) > 0 || !strings.Contains(got.NotChecked, "options.peers") {
		t.Errorf("want a doubt about a standby at an unknown address; got %+v", got)
	}
	primary.sql("REVOKE SELECT ON pg_file_settings, pg_hba_file_rules FROM replicante")
	primary.reload()
	if got := predict(t, primary.driver()); len(got.Limits) != 4 || len(got.Changes) != 1 || !got.Changes[0].AfterUnknown || !strings.Contains(got.NotChecked, "grants") {
		t.Errorf("want a pending change, four limits and a doubt without the grants; got %+v", got)
	}
}

func TestAStandbyLowersALimitOnlyAfterItHasReplayedThePrimarysRestart(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "")
	primary := l.members[0]
	standby := l.standby(primary.address, true, "")
	standby.set("recovery_min_apply_delay", "1h")
	standby.set("max_connections", "50")
	primary.set("max_connections", "50")
	wait.Until(t, "the standby delays a commit", func() bool {
		primary.write()
		return standby.sql("SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'") == waitsForDelay
	})
	primary.stop()
	primary.startAgain()
	seen := standby.driver()
	ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
	defer cancel()
	statustest.Fails(t, seen.Prepare(ctx, statustest.Notes{}), "until it replays the WAL")
	standby.set("recovery_min_apply_delay", "0")
	l.Must(seen.Prepare(t.Context(), statustest.Notes{}))
	standby.stop()
	standby.startAgain()
	standby.awaitSQL("SHOW max_connections", "50")
}
