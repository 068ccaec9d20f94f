package pg

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/retry"
)

// FileGrants returns the statements that let the driver's user see the server's files.
func FileGrants(c driver.Config) string {
	return "GRANT SELECT ON pg_file_settings, pg_hba_file_rules TO " + QuotedUser(c) + ";\n" +
		"GRANT EXECUTE ON FUNCTION pg_show_all_file_settings(), pg_hba_file_rules() TO " + QuotedUser(c) + ";"
}

// The session of these queries keeps the server's search_path, because that setting is compared too. So they qualify every name,
// and use no operators. The call of pg_backend_pid() keeps a query out of parallel workers, which have their own pending_restart.
const (
	accessQuery = `SELECT pg_catalog.to_json(a) FROM (SELECT pg_catalog.pg_has_role('pg_read_all_settings', 'usage') AS settings,
 pg_catalog.has_table_privilege('pg_catalog.pg_file_settings', 'select')
  AND pg_catalog.has_function_privilege('pg_catalog.pg_show_all_file_settings()', 'execute') AS lines,
 pg_catalog.has_table_privilege('pg_catalog.pg_hba_file_rules', 'select')
  AND pg_catalog.has_function_privilege('pg_catalog.pg_hba_file_rules()', 'execute') AS rules,
 pg_catalog.has_function_privilege('pg_catalog.pg_try_advisory_lock(bigint)', 'execute') AS lock) a`
	lockQuery     = `SELECT pg_catalog.pg_try_advisory_lock(8243118303898460526)` // "replican" in ASCII
	settingsQuery = `SELECT pg_catalog.json_agg(s), pg_catalog.pg_backend_pid()
 FROM (SELECT name, unit, context, source, vartype, reset_val, boot_val, min_val, max_val, enumvals,
 pending_restart, sourcefile, sourceline FROM pg_catalog.pg_settings) s`
	linesQuery = `SELECT pg_catalog.json_agg(f ORDER BY seqno), pg_catalog.pg_backend_pid()
 FROM (SELECT *, pg_catalog.current_setting(name, true) AS running FROM pg_catalog.pg_file_settings) f`
	rulesQuery = `SELECT pg_catalog.json_agg(r) FROM pg_catalog.pg_hba_file_rules r`
	slotsQuery = `SELECT pg_catalog.json_agg(s ORDER BY name) FROM (SELECT slot_name AS name, datoid IS NOT NULL AS logical
 FROM pg_catalog.pg_replication_slots WHERE NOT temporary) s`
	timesQuery = `SELECT pg_catalog.to_json(ARRAY[pg_catalog.date_part('epoch', pg_catalog.pg_postmaster_start_time()),
 pg_catalog.date_part('epoch', pg_catalog.pg_conf_load_time())])`
)

// line is a row of pg_file_settings. Error can quote the file, and so can the Name of an unknown setting.
type line struct {
	Name, Error, Running string
	Value                string `json:"setting"`
	Applied              bool
	File                 string `json:"sourcefile"`
	Number               int    `json:"sourceline"`
}

// useQuery reads a use. The session for it has the usual search_path of the driver.
const useQuery = `SELECT json_build_object('Prepared', (SELECT count(*) FROM pg_prepared_xacts), 'Origins', (SELECT count(*) FROM pg_replication_origin),
 'Written', CASE WHEN NOT standby THEN pg_current_wal_flush_lsn() - '0/0' END,
 'Timeline', CASE WHEN NOT standby THEN ('x' || left(pg_walfile_name(pg_current_wal_flush_lsn()), 8))::bit(32)::int END,
 'Tablespaces', (SELECT json_agg(oid::bigint) FROM pg_tablespace),
 'Logins', (SELECT json_agg(l) FROM (SELECT DISTINCT usename AS user, datname AS database, host(client_addr) AS from FROM pg_stat_activity
   WHERE usename IS NOT NULL AND client_port IS NOT NULL AND (backend_type = 'walsender' OR datname IS NOT NULL) LIMIT 1000) l),
 'Users', ARRAY(SELECT rolname FROM pg_roles WHERE rolcanlogin ORDER BY rolsuper OR rolreplication, oid LIMIT 100),
 'Databases', ARRAY(SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY datname = 'postgres', oid LIMIT 100))
FROM pg_is_in_recovery() standby`

// use is what the server's data and clients use.
type use struct {
	Prepared, Origins int64
	Written           int64 // the end of a primary's WAL
	Timeline          uint32
	Tablespaces       []int64
	Logins            []login // those that are known to work
	Users, Databases  []string
}

// Server holds a server's answers about its settings and its files.
type Server struct {
	settings map[string]*setting // by lower-case name
	lines    []line
	rules    []rule
	slots    []SavedSlot
	use      use
	started  time.Time
	reloaded time.Time
	edited   map[string]time.Time // when each file was last written, if that was after the server's start
	oldLines map[string]bool      // see FirstLines
	paths    []string             // see files()
	view     *machine.View        // of the server's process; nil if the agent does not see that
	failed   bool                 // true if the query of a view has failed
	// noLines, noRules and noUse say why a view was not read.
	noLines, noRules, noUse string
	rulesUnreadable         bool // true if the server itself cannot open pg_hba.conf
}

// Running returns the value that a setting has now. The value may be secret.
func (s *Server) Running(name string) string {
	if known := s.settings[name]; known != nil {
		return known.Running
	}
	return ""
}

// Inspect reads the server's settings, and its files as far as the user may. The PID of its postmaster may be 0.
func (c *Client) Inspect(ctx context.Context, postmaster int) (*Server, error) {
	s, err := c.inspect(ctx, true)
	if err != nil {
		return nil, err
	}
	answer, err := c.Run(ctx, useQuery)
	if timedOut(err) {
		return nil, unread("its catalogs", err)
	}
	if err != nil || json.Unmarshal(answer, &s.use) != nil { // somebody may have revoked the right to read a catalog
		s.use, s.noUse = use{}, cmp.Or(whyUnread("a catalog", err), "the agent does not understand the server's catalogs")
	}
	if view, err := machine.ViewOf(postmaster); err == nil {
		s.view, s.edited = &view, editedSince(view, s.lines, s.started)
		c.knockAll(ctx, s, postmaster)
	}
	s.paths = s.files()
	return s, nil
}

func (c *Client) inspect(ctx context.Context, files bool) (s *Server, err error) {
	err = driver.Bounded(ctx, c.Address, settingsQuery, func() (err error) {
		s, err = c.readSettings(ctx, files)
		return err
	})
	return s, err
}

// readSettings uses a session of its own, because reading pg_file_settings sets pending_restart in the reading session.
func (c *Client) readSettings(ctx context.Context, files bool) (*Server, error) {
	conn, err := c.connect(ctx, nil)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	read := func(query string, into any) error {
		answer, err := firstValue(ctx, conn, query)
		if err != nil || answer == nil {
			return err
		}
		return json.Unmarshal(answer, into)
	}
	var may struct{ Settings, Lines, Rules, Lock bool }
	if err := read(accessQuery, &may); err != nil {
		return nil, unread("the user's rights", err)
	}
	if !may.Settings {
		return nil, driver.UnableError("the user needs the role pg_read_all_settings")
	}
	const ungranted = "the driver's user may not read the server's files; add the optional grants that repliagent check prints"
	s := &Server{settings: map[string]*setting{}, noLines: ungranted, noRules: ungranted}
	if files && may.Lock && (may.Lines || may.Rules) {
		if err := lockFiles(ctx, conn); err != nil {
			return nil, err
		}
	}
	if files && may.Lines {
		err := read(linesQuery, &s.lines)
		if timedOut(err) {
			return nil, unread("pg_file_settings", err)
		}
		s.noLines, s.failed = whyUnread("pg_file_settings", err), err != nil
	}
	if files && may.Rules {
		err := read(rulesQuery, &s.rules)
		if timedOut(err) {
			return nil, unread("pg_hba_file_rules", err)
		}
		if WithCode(err, noSuchFile) != nil || WithCode(err, NotAllowed) != nil {
			s.rulesUnreadable, err = true, nil
		}
		s.noRules = whyUnread("pg_hba_file_rules", err)
		s.failed = s.failed || err != nil
	}
	if files {
		var times [2]float64
		if err := cmp.Or(read(slotsQuery, &s.slots), read(timesQuery, &times)); err != nil {
			return nil, unread("pg_replication_slots", err)
		}
		s.started, s.reloaded = time.UnixMicro(int64(times[0]*1e6)), time.UnixMicro(int64(times[1]*1e6))
	}
	var all []setting // read last, so that pending_restart covers the files as they are now
	if err := read(settingsQuery, &all); err != nil {
		return nil, unread("pg_settings", err)
	}
	for i := range all {
		s.settings[strings.ToLower(all[i].Name)] = &all[i]
	}
	return s, nil
}

// lockFiles waits until no other session reads the server's files. A backend that hangs in such a read ignores both a cancel request and
// statement_timeout. It keeps its advisory lock as long as it lives, so not even a new agent sends a second backend after it.
func lockFiles(ctx context.Context, conn *pgconn.PgConn) error {
	for first := true; ; first = false {
		switch locked, err := firstValue(ctx, conn, lockQuery); {
		case err != nil && (first || !timedOut(err)):
			return unread("its advisory locks", err)
		case string(locked) == "t":
			return nil
		case err != nil || !retry.Sleep(ctx, 100*time.Millisecond):
			return driver.SlowError("an earlier session of the agent is still reading the server's files; see pg_stat_activity")
		}
	}
}

// editedSince returns the files of the lines that were written after a time. It omits a file that the agent cannot see.
func editedSince(view machine.View, lines []line, since time.Time) map[string]time.Time {
	edited, seen := map[string]time.Time{}, map[string]bool{}
	for _, l := range lines {
		if seen[l.File] {
			continue
		}
		seen[l.File] = true
		if info, err := view.Stat(l.File); err == nil && info.ModTime().After(since) {
			edited[l.File] = info.ModTime()
		}
	}
	return edited
}

// unread returns the error of a failed query. See whyUnread.
func unread(what string, err error) error {
	if timedOut(err) {
		return driver.SlowError("the server did not answer a query of " + what + " in time")
	}
	return errors.New(whyUnread(what, err))
}

// whyUnread describes a failed query without the server's message, which could quote a file. It returns "" if err is nil.
func whyUnread(what string, err error) string {
	if refused, ok := errors.AsType[*pgconn.PgError](err); ok {
		return what + " cannot be read (SQLSTATE " + refused.Code + "); see the server's log"
	} else if err != nil {
		return "the server did not answer a query of " + what
	}
	return ""
}

// Peer describes a running server, as far as the restart of another server depends on it.
type Peer struct {
	Name            string // its address, or its name in Patroni
	System, Started string
	Standby         bool
	Limits          map[string]int64 // lacks the values that are unknown
	Slots           []string
}

var peerQuery = `SELECT json_build_object('System', (SELECT system_identifier::text FROM pg_control_system()),
 'Started', extract(epoch FROM pg_postmaster_start_time())::text, 'Standby', pg_is_in_recovery(),
 'Slots', (SELECT json_agg(slot_name) FROM pg_replication_slots WHERE slot_type = 'physical'),
 'Limits', (SELECT json_object_agg(name, current_setting(name)::int) FROM unnest('{` + strings.Join(LimitNames, ",") + `}'::text[]) name))`

// Peer describes the client's server.
func (c *Client) Peer(ctx context.Context) (Peer, error) {
	p := Peer{Name: c.Address}
	answer, err := c.Run(ctx, peerQuery)
	if err == nil {
		err = json.Unmarshal(answer, &p)
	}
	return p, err
}
