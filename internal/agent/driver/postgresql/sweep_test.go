//go:build outside

package postgresql

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// listed is a setting, as the superuser sees it.
type listed struct {
	Name, Vartype, Unit, Value, Shown string
	Min, Max                          float64
	Enumvals                          []string
}

// unswept lists the settings that the sweep leaves alone.
var unswept = strings.Fields(
	// A file cannot change these settings for a session.
	"config_file application_name client_encoding transaction_isolation transaction_read_only transaction_deferrable " +
		// These settings have one valid value in some of the tested builds.
		"bonjour huge_page_size debug_discard_caches " +
		// A change of these settings is a harm.
		"default_transaction_read_only synchronous_standby_names " +
		// This setting changes the names of all users.
		"db_user_namespace")

// sweptValues has values for the settings that do not accept a generated value. DATA stands for the data directory.
var sweptValues = map[string]string{
	"DateStyle": "german", "TimeZone": "asia/kolkata", "log_timezone": "Europe/Rome", "timezone_abbreviations": "India",
	"lc_messages": "POSIX", "lc_monetary": "POSIX", "lc_numeric": "POSIX", "lc_time": "POSIX", "default_text_search_config": "english",
	"data_directory": "DATA-link", "hba_file": "DATA-link/pg_hba.conf", "ident_file": "DATA-link/pg_ident.conf", "log_directory": "logs/",
	"listen_addresses": "127.0.0.1,127.0.0.2", "unix_socket_directories": "DATA,DATA/base", "unix_socket_group": "GROUP", "port": "PORT",
	"unix_socket_permissions": "0770", "log_file_mode": "0640", "log_destination": "stderr,csvlog", "log_connections": "on",
	"shared_preload_libraries": "pg_stat_statements", "session_preload_libraries": "plpgsql", "local_preload_libraries": " ",
	"dynamic_library_path": "$libdir:DATA", "default_tablespace": "pg_default", "temp_tablespaces": "pg_default", "stats_temp_directory": "pg_stat",
	"recovery_target": "immediate", "recovery_target_lsn": "1/1", "recovery_target_time": "2030-01-01 00:00:00+00", "recovery_target_xid": "999",
	"recovery_target_timeline": "current", "wal_consistency_checking": "heap", "createrole_self_grant": "set", "debug_io_direct": " ",
	"restrict_nonsystem_relation_kind": "foreign-table", "wal_level": "Logical", "huge_pages": "false", "ssl_max_protocol_version": "tlsv1.3",
	"shared_buffers": "0.25GB", "max_stack_depth": "3MB", "autovacuum_work_mem": "2 MB", "io_max_concurrency": "3", "geqo_selection_bias": "1.75",
	"pre_auth_delay": "1", "post_auth_delay": "1", "archive_command": "true", "archive_library": "basic_archive",
}

// other returns another valid value, or "" if there is none. The number n varies the spelling.
func (s listed) other(n int) string {
	now, _ := strconv.ParseFloat(s.Value, 64)
	switch {
	case slices.Contains(unswept, s.Name):
		return ""
	case sweptValues[s.Name] != "":
		return sweptValues[s.Name]
	case s.Vartype == "bool":
		return map[string][]string{"on": {"off", "F", "no", "0"}, "off": {"ON", "tr", "y", "1"}}[s.Value][n%4]
	case s.Vartype == "enum":
		return strings.ToUpper(cmp.Or(slices.DeleteFunc(s.Enumvals, func(v string) bool { return v == s.Value })...))
	case s.Vartype == "string":
		return "sweep"
	case s.Vartype == "real" && now < s.Max:
		return fmt.Sprint(min(now*1.1+0.0123456789, s.Max), s.Unit)
	case now == s.Max:
		return fmt.Sprint(int(now) - 1)
	case s.Unit == "ms" && s.Max > 1e6:
		return "1.51min"
	case s.Unit == "8kB":
		return fmt.Sprint(int(min(now+16, s.Max))*8, "kB")
	}
	return fmt.Sprintf([]string{"%d %s", "%#x %s"}[n%2], int(min(now+16, s.Max)), s.Unit)
}

// sweep is a server that is reached through its socket, so that the settings of TCP and TLS are free to change.
type sweep struct {
	*member
	port string
}

func (s *sweep) socket() string { return pg.JoinAddress(s.data, s.port) }

// list reads the settings in a new session that has no settings of its own.
func (s *sweep) list() (all []listed) {
	ctx := s.lab.Context()
	wait.Within(30*time.Second).For(s.lab, "the server lists its settings", func() error {
		conn, err := pgconn.Connect(ctx, fmt.Sprintf("host=%s port=%s user=postgres dbname=postgres password=%s", s.data, s.port, adminPassword))
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		results, err := conn.Exec(ctx, `SELECT json_agg(s ORDER BY name) FROM (SELECT name, vartype, unit, reset_val AS value, current_setting(name) shown,
			min_val::float8 AS min, max_val::float8 AS max, enumvals FROM pg_settings WHERE context <> 'internal') s`).ReadAll()
		s.lab.Must(err)
		return json.Unmarshal(results[0].Rows[0][0], &all)
	})
	return all
}

func (s *sweep) ask() (record.StartReport, driver.Settings) {
	w := statustest.Open(s.lab.T, Kind, s.lab.config(s.socket(), "replicante", drivertest.Password))
	d := w.Driver
	predictor, predicts := d.(driver.Predictor)
	if !predicts {
		s.lab.Fatal("want a driver that predicts")
	}
	report, err := predictor.Predict(s.lab.Context(), restartOf(w))
	s.lab.Must(err)
	snapshot, err := d.(driver.Snapshotter).Snapshot(s.lab.Context())
	s.lab.Must(err)
	return report.StartReport, snapshot.Settings
}

// onlyNewFiles matches the reasons in NotChecked about files that only a starting server reads.
var onlyNewFiles = regexp.MustCompile(`^([^;]*(the files for the new|the new hba_file)[^;]*;?)*$`)

// restartWith replaces the swept lines, and compares the prediction with a restart. It returns the names of the changed settings.
func (s *sweep) restartWith(values map[string]string, reload bool) (changed []string) {
	t, lines := s.lab.T, ""
	for name, value := range values {
		lines += fmt.Sprintf("%s = '%s'\n", name, value)
	}
	s.lab.WriteFile("sweep.conf", lines)
	if reload {
		s.admin = pg.NewClient(s.lab.config(s.socket(), "postgres", adminPassword), s.socket())
		s.reload()
	}
	before := s.list()
	report, first := s.ask()
	if len(report.Harms) > 0 || !onlyNewFiles.MatchString(report.NotChecked) {
		t.Fatalf("want no harm and no doubt; got %+v and %q", report.Harms, report.NotChecked)
	}
	s.stop()
	s.lab.Must(s.Start())
	_, usual, _ := strings.Cut(s.address, ":")
	s.port = cmp.Or(values["port"], usual)
	after := s.list()
	again, second := s.ask()
	if len(again.Changes)+len(again.Harms) > 0 || again.NotChecked != "" {
		t.Errorf("want nothing predicted just after a start; got %+v", again)
	}
	for source, changes := range map[string][]record.SettingChange{"prediction": report.Changes, "record": driver.Diff(first, second)} {
		for _, is := range after {
			at := slices.IndexFunc(before, func(was listed) bool { return was.Name == is.Name })
			if at < 0 || slices.Contains(unswept, is.Name) {
				continue
			}
			var want, got record.SettingChange
			if i := slices.IndexFunc(changes, func(c record.SettingChange) bool { return c.Name == is.Name }); i >= 0 {
				got = changes[i]
				got.File, got.Line = "", 0
			}
			if was := before[at]; was.Value != is.Value {
				changed = append(changed, is.Name)
				want = record.SettingChange{Name: is.Name, Before: was.Shown, After: is.Shown}
				switch {
				case is.Vartype == "string" && is.Name != "listen_addresses":
					want = record.SettingChange{Name: is.Name, Hidden: true}
				case strings.HasPrefix(is.Name, "tcp_"): // SHOW gives 0 on a socket
					want.Before, want.After = got.Before, got.After
				}
			}
			if got != want {
				t.Errorf("want %+v in the %s; got %+v", want, source, got)
			}
		}
	}
	return changed
}

func TestThePredictionOfEverySettingEqualsARestart(t *testing.T) {
	t.Parallel()
	for _, version := range testenv.Versions("debian", "13", "18") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			programs := debian(t)
			if version != "debian" {
				programs = conda(t, version)
			}
			l := newLab(drivertest.NewLab(t), programs, "")
			s := &sweep{member: l.members[0]}
			s.port = s.sql("SHOW port")
			s.sql("CREATE ACCESS METHOD sweep TYPE TABLE HANDLER heap_tableam_handler")
			s.sql("SELECT pg_create_physical_replication_slot('sweep')")
			l.Must(os.Symlink(s.data, s.data+"-link"))
			fill := strings.NewReplacer("DATA", s.data, "PORT", strconv.Itoa(l.Port()), "GROUP", strings.TrimSpace(l.Command(l.Unprivileged("id", "-g")...)))
			s.add("postgresql.conf", fill.Replace("ssl = off\ndata_directory = 'DATA/'\nhba_file = 'DATA/pg_hba.conf'\nident_file = 'DATA/pg_ident.conf'\ninclude '../sweep.conf'"))
			s.restartWith(nil, false)

			// Neighbours in the list go to different batches, because some exclude each other, such as the recovery targets.
			const batches = 23
			all, count := s.list(), 0
			for batch := range batches {
				values := map[string]string{}
				for i := batch; i < len(all); i += batches {
					if value := all[i].other(i); value != "" {
						values[all[i].Name] = fill.Replace(value)
					}
				}
				added := s.restartWith(values, false) // the values are only in the file
				removed := s.restartWith(nil, false)  // the values are only in the running server
				for name := range values {
					if count++; !slices.Contains(added, name) || !slices.Contains(removed, name) {
						t.Errorf("want the sweep to change %s", name)
					}
				}
				if batch%4 == 0 {
					s.restartWith(values, true)
					s.restartWith(nil, true)
				}
			}
			s.restartWith(map[string]string{"wal_level": "hot_standby", "wal_compression": "yes", "synchronous_commit": "0", "log_min_messages": "INFO",
				"log_min_error_statement": "debug", "client_min_messages": "info", "wal_buffers": "-1", "shared_buffers": "20MB", "WORK_MEM": "4096", "datestyle": "Euro"}, false)
			s.restartWith(map[string]string{"wal_buffers": "1"}, true)
			t.Logf("swept %d of %d settings", count, len(all))
		})
	}
}
