//go:build outside

package postgresql

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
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
				"+timezone = hunter2", "+log_disconnections = hunter2", "+shared_buffers = 9MB", "+log_statement_stats = on\nlog_parser_stats = on",
				"+min_wal_size = 16MB", "+min_wal_size = 32MB", "+recovery_target = immediate\nrecovery_target_name = hunter2", "+recovery_target_name = hunter2",
				"+ssl_min_protocol_version = 'TLSv1.3'\nssl_max_protocol_version = 'TLSv1.2'", "+ssl_max_protocol_version = 'TLSv1.3'", "+ssl_ciphers = 'TLS_AES_256_GCM_SHA384'",
				"+ssl_ciphers = 'TLS_AES_256_GCM_SHA384:HIGH'", "+listen_addresses = '127.0.0.1 localhost'", "+listen_addresses = ' 127.0.0.1 , localhost'",
				"+listen_addresses = ''\nunix_socket_directories = ''", "+huge_pages = on\nshared_memory_type = sysv", "+wal_level = minimal\nmax_wal_senders = 0\nsummarize_wal = on"},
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

func TestALimitBelowWhatTheDataUsesIsAHarmExactlyIfTheServerDoesNotStart(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, m *member) {
		m.add("postgresql.conf", "max_prepared_transactions = 5")
		m.stop()
		m.startAgain()
		good, err := os.ReadFile(filepath.Join(m.data, "postgresql.conf"))
		l.Must(err)
		for _, name := range []string{"a", "b"} {
			m.sql(fmt.Sprintf("SELECT pg_replication_origin_create('%s'), pg_replication_origin_advance('%[1]s', '0/1')", name))
			m.sql("BEGIN; PREPARE TRANSACTION '" + name + "'")
		}
		m.sql("SELECT pg_replication_origin_create('unused')")
		m.sql("CHECKPOINT")
		origins := m.sql("SELECT min(name) FROM pg_settings WHERE name IN ('max_active_replication_origins', 'max_replication_slots')")
		for _, edit := range []string{"max_prepared_transactions = 2", "max_prepared_transactions = 1", origins + " = 2", origins + " = 1"} {
			m.add("postgresql.conf", edit)
			report := predict(t, m.driver())
			m.stop()
			if starts := m.starts(); starts != (len(report.Harms) == 0) || !starts && report.Harms[0].Kind != record.HarmAgainstData {
				t.Errorf("%s: want a harm only if the server does not start (it starts: %v); got %+v", edit, starts, report)
			}
			l.WriteFile(m.Name+"/postgresql.conf", string(good))
			m.startAgain()
		}
	})
}

func TestTheSharedMemoryIsALowerBoundThatExceedsTheBuffers(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, m *member) {
		if m.sql("SELECT count(*) FROM pg_settings WHERE name = 'shared_memory_size'") == "0" {
			return
		}
		for _, edit := range []string{"", "shared_buffers = 256MB", "max_locks_per_transaction = 2000", "max_connections = 20"} {
			m.add("postgresql.conf", edit)
			seen := m.driver()
			next, err := seen.Driver.(driver.Predictor).Predict(t.Context(), restartOf(seen))
			l.Must(err)
			m.stop()
			m.startAgain()
			size, _ := strconv.ParseInt(m.sql("SELECT pg_size_bytes(current_setting('shared_memory_size'))"), 10, 64)
			buffers, _ := strconv.ParseInt(m.sql("SELECT pg_size_bytes(current_setting('shared_buffers'))"), 10, 64)
			if got := next.Needs[0].Memory.Bytes; got > size || got < size/10*8 || got <= buffers+buffers/100 {
				t.Errorf("%q: want a little less than %d; got %d", edit, size, got)
			}
		}
	})
}

func TestALostFileOfTheDataIsNamed(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, m *member) {
		space := filepath.Dir(l.WriteFile("space/notes", ""))
		l.Own(space)
		m.sql("CREATE TABLESPACE space LOCATION '" + space + "'")
		m.sql("CHECKPOINT")
		first := m.sql("SELECT pg_walfile_name(pg_switch_wal())")
		m.write()
		for path, want := range map[string]string{"none": "", "pg_wal/" + first: "recover from a crash", "pg_tblspc/*/PG_*": "pg_tblspc", "pg_xact/0000": "pg_xact",
			"pg_wal/" + m.sql("SELECT pg_walfile_name(pg_current_wal_flush_lsn())"): "it is writing"} {
			lost, _ := filepath.Glob(filepath.Join(m.data, path))
			for _, file := range lost {
				l.Must(os.Rename(file, l.Dir+"/aside"))
			}
			seen := m.driver()
			next, err := seen.Driver.(driver.Predictor).Predict(t.Context(), restartOf(seen))
			l.Must(err)
			if got := needs.Check(t.Context(), needs.Options{}, next.Needs...).Findings; len(got) != len(lost) || want != "" && !strings.Contains(fmt.Sprint(got), want) {
				t.Errorf("%s: want %q; got %+v", path, want, got)
			}
			for _, file := range lost {
				l.Must(os.Rename(l.Dir+"/aside", file))
			}
		}
	})
}

func TestAnEditThatWouldBreakTheReplicationIsAHarm(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "")
	primary := l.members[0]
	standby := l.standby(primary.address, true, "")
	primary.awaitSQL("SELECT count(replay_lsn) FROM pg_stat_replication", "1") // until its first report, it could be any client
	const clients = "local all all scram-sha-256\nhostssl all all 127.0.0.0/8 scram-sha-256\n"
	for _, c := range []struct {
		on               *member
		file, edit, want string
	}{
		{primary, "postgresql.conf", "+port = 1999", "against_members"},
		{primary, "postgresql.conf", "+synchronous_standby_names = '2 (a, b)'", "stops_writes"},
		{primary, "postgresql.conf", "+synchronous_standby_names = '*'", ""},
		{primary, "postgresql.conf", "+default_transaction_read_only = on", "stops_writes"},
		{primary, "postgresql.conf", "+ssl = off", "cannot_follow"},
		{primary, "pg_hba.conf", clients + "host replication all 10.0.0.0/8 scram-sha-256", "cannot_follow"},
		{primary, "pg_hba.conf", clients + "host replication postgres 127.0.0.1/32 scram-sha-256", ""},
		{standby, "postgresql.conf", "+port = 1999\ndefault_transaction_read_only = on", ""},
		{standby, "postgresql.conf", "+hot_standby = off", "cannot_follow"},
		{standby, "postgresql.conf", "+recovery_target = immediate", "cannot_follow"},
	} {
		good, err := os.ReadFile(filepath.Join(c.on.data, c.file))
		l.Must(err)
		l.WriteFile(c.on.Name+"/"+c.file, strings.Replace(c.edit, "+", string(good), 1)+"\n")
		seen := c.on.driver()
		restart := restartOf(seen)
		restart.Facts.Status, restart.Facts.HandOverMode = wire.StatusHealthy, driver.CannotHandOver
		next, err := seen.Driver.(driver.Predictor).Predict(t.Context(), restart)
		if err != nil || len(next.Harms) != min(len(c.want), 1) || c.want != "" && string(next.Harms[0].Kind) != c.want {
			t.Errorf("%q: want the harm %q; got %+v, %v", c.edit, c.want, next.Harms, err)
		}
		l.WriteFile(c.on.Name+"/"+c.file, string(good))
	}
}

func TestAChangedPasswordOfAStandbyIsAHarmAndThenNeedsAPerson(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "")
	primary := l.members[0]
	standby := l.standby(primary.address, true, "")
	primary.sql("CREATE ROLE copy LOGIN REPLICATION PASSWORD 'hunter2'")
	passfile := l.WriteFile("pgpass", "*:*:replication:copy:hunter2\n")
	l.Must(os.Chmod(passfile, 0o600))
	l.Own(passfile)
	standby.set("primary_conninfo", "host="+strings.Replace(primary.address, ":", " port=", 1)+" user=copy passfile="+passfile)
	primary.awaitSQL("SELECT usename FROM pg_stat_replication WHERE state = 'streaming'", "copy")
	seen := standby.driver()
	for _, c := range []struct {
		change string
		harms  int
	}{{"LOGIN", 0}, {"NOLOGIN", 1}, {"LOGIN NOREPLICATION", 1}, {"REPLICATION", 0}, {"PASSWORD 'other'", 1}} {
		primary.sql("ALTER ROLE copy " + c.change)
		if got := predict(t, seen); len(got.Harms) != c.harms {
			t.Errorf("%s: want %d harms; got %+v", c.change, c.harms, got)
		}
	}
	primary.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
	seen.Await("needs a person", func(f driver.Facts) bool {
		return len(f.Reasons) > 0 && f.Reasons[0].Key == record.ReasonReplicationLogin
	})
}

func TestAShortWALIsARiskAndAStandbyThatNeverStreamsNeedsAPerson(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "max_slot_wal_keep_size = 32MB")
	primary := l.members[0]
	standby := l.standby(primary.address, true, "")
	seen := standby.driver()
	short := func(f driver.Facts) bool { return strings.Contains(f.Cause(record.ObstacleRisk), "keeps 32 MB") }
	seen.Await("has no risk", func(f driver.Facts) bool { return f.Status == wire.StatusHealthy && !short(f) })
	seen.Await("has a risk", func(f driver.Facts) bool {
		primary.sql("SELECT pg_logical_emit_message(true, 'filler', repeat('x', 8000000))")
		return short(f)
	})
	standby.set("primary_conninfo", conninfoOf(primary.address)+" gssencmode=require")
	wait.Within(2*pg.GivenUpAfter).Until(t, "it needs a person", func() bool {
		f := seen.Await("answers", func(driver.Facts) bool { return true })
		return len(f.Reasons) > 0 && f.Reasons[0].Key == record.ReasonReplicationError
	})
}
