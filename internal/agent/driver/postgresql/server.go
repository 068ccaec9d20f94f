package postgresql

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// statusQuery reads a server's status in one round trip. Positions are byte offsets in the write-ahead log (WAL). A view whose
// columns depend on the PostgreSQL version is read as JSON.
var statusQuery = `SELECT json_build_object(
 'Version', split_part(current_setting('server_version'), ' ', 1), 'Major', current_setting('server_version_num')::int / 10000,
 'Allowed', pg_has_role('pg_read_all_stats', 'usage') AND pg_has_role('pg_read_all_settings', 'usage'),
 'System', (SELECT system_identifier::text FROM pg_control_system()),
 'Started', extract(epoch FROM pg_postmaster_start_time())::text, 'Uptime', extract(epoch FROM now() - pg_postmaster_start_time()),
 'Standby', standby, 'Reloaded', extract(epoch FROM pg_conf_load_time())::text,
 'Flushed', CASE WHEN standby THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) ELSE pg_current_wal_flush_lsn() END - '0/0',
 'Timeline', CASE WHEN NOT standby THEN ('x' || left(pg_walfile_name(pg_current_wal_flush_lsn()), 8))::bit(32)::int END,
 'Replayed', pg_last_wal_replay_lsn() - '0/0', 'ReplayedAge', extract(epoch FROM now() - pg_last_xact_replay_timestamp()),
 'Paused', CASE WHEN standby THEN pg_is_wal_replay_paused() END,
 'Waits', (SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'),
 'CommitWaits', EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query_start < now() - interval '0.5s'),
 'KeptBytes', kept, 'SlotBytes', slot_kept,
 'Limits', limits, 'KeepsNoWAL', keeps_no_wal, 'Restores', restores, 'ReadOnly', read_only,
 'Receiver', (SELECT to_jsonb(r) - 'conninfo' FROM pg_stat_wal_receiver r WHERE status = 'streaming'),
 'Senders', (SELECT json_agg(json_build_object('PID', pid, 'Name', r.application_name, 'State', r.state, 'Priority', sync_priority,
   'Host', coalesce(r.client_hostname, host(r.client_addr)), 'Flushed', flush_lsn - '0/0', 'Replays', replay_lsn IS NOT NULL AND datid IS NULL) ORDER BY pid)
   FROM pg_stat_replication r JOIN pg_stat_activity USING (pid)),
 'Slots', (SELECT json_agg(json_build_object('Name', slot_name, 'PID', active_pid) ORDER BY slot_name)
   FROM pg_replication_slots WHERE slot_type = 'physical' AND NOT temporary AND restart_lsn IS NOT NULL),
 'SlotIsLost', (SELECT json_object_agg(slot_name, ` + slotIsLost + `)
   FROM pg_replication_slots p WHERE slot_type = 'physical'),
 'Patroni', EXISTS (SELECT FROM pg_stat_activity WHERE application_name IN ('Patroni', 'Patroni heartbeat')) OR given = 4,
 'AutoFailover', EXISTS (SELECT FROM pg_roles WHERE rolname = 'pgautofailover_replicator'),
 'RepmgrSession', EXISTS (SELECT FROM pg_stat_activity WHERE application_name = 'repmgr' AND datid IS NOT NULL),
 'Settings', settings, 'Pending', pending)
FROM pg_is_in_recovery() standby, (SELECT
 json_object_agg(name, setting) FILTER (WHERE name IN ('port', 'cluster_name', 'primary_conninfo', 'primary_slot_name', 'recovery_min_apply_delay',
   'fsync', 'shared_preload_libraries', 'synchronous_commit', 'synchronous_standby_names')) settings,
 json_object_agg(name, setting::int) FILTER (WHERE name = ANY ('{` + strings.Join(pg.LimitNames, ",") + `}')) limits,
 bool_or(name IN ('wal_keep_size', 'wal_keep_segments') AND setting = '0') keeps_no_wal, bool_or(name = 'restore_command' AND setting <> '') restores,
 bool_or(name = 'default_transaction_read_only' AND setting = 'on' AND source IN ('configuration file', 'command line')) read_only,
 max(setting::bigint) FILTER (WHERE name = 'wal_keep_size') << 20 kept,
 max(setting::bigint) FILTER (WHERE name = 'max_slot_wal_keep_size' AND setting <> '-1') << 20 slot_kept,
 string_agg(name, ', ' ORDER BY name) FILTER (WHERE pending_restart) pending,
 count(*) FILTER (WHERE source = 'command line' AND name IN ('cluster_name', 'max_prepared_transactions', 'track_commit_timestamp', 'wal_log_hints')) given
 FROM pg_settings) s`

// oldestWALQuery returns the start of the oldest WAL segment that the last checkpoint has kept. Listing the files would need the role
// pg_monitor. The result is NULL while the archiver fails, because a checkpoint removes no segment that has yet to be archived.
const oldestWALQuery = `SELECT (div(least(redo_lsn - '0/0', checkpoint_lsn - '0/0' - extra,
  (SELECT min(restart_lsn - '0/0') FROM pg_replication_slots p WHERE NOT ` + slotIsLost + `)), segment) * segment)::bigint
FROM pg_control_checkpoint(), pg_size_bytes(current_setting('wal_segment_size')) segment, coalesce(
  pg_size_bytes(current_setting('wal_keep_size', true)), current_setting('wal_keep_segments', true)::int * segment) extra
WHERE NOT EXISTS (SELECT FROM pg_stat_archiver WHERE last_failed_time > coalesce(last_archived_time, '-infinity'))`

// oldest is the oldest supported major version. Earlier versions configure replication in recovery.conf, which SQL cannot show.
const oldest = 12

// server is the result of statusQuery.
type server struct {
	Version, Started string
	Reloaded         string `json:",omitempty"`
	Major            int
	Uptime           float64 // seconds
	Allowed          bool    // true if the user has the required roles; without them, the statistics views show NULLs
	System           string  // the system identifier, which a primary shares with its standbys
	Standby          bool
	Flushed          int64 // the flushed WAL position; on a standby, the received position
	Timeline         int   // set only on a primary

	Replayed    int64
	ReplayedAge *float64 // seconds since the last replayed commit was made
	Paused      bool
	Waits       string // the wait event of the process that replays the WAL
	Receiver    *receiver

	CommitWaits bool // true if a statement that is no longer new waits for a synchronous standby
	KeepsNoWAL  bool // true if wal_keep_size is 0
	Restores    bool // true if restore_command is set
	ReadOnly    bool // true if default_transaction_read_only is on for the whole server
	Limits      map[string]int64
	// KeptBytes is wal_keep_size. SlotBytes is max_slot_wal_keep_size, or nil without that limit. Version 12 has neither.
	KeptBytes int64  `json:",omitempty"`
	SlotBytes *int64 `json:",omitempty"`

	Senders []sender
	Slots   []slot
	// SlotIsLost has the names of all physical slots, also of those that retain no WAL. The value is true if the slot is invalidated.
	SlotIsLost map[string]bool `json:",omitempty"`
	// Patroni and AutoFailover are true if that tool manages the server. The query detects Patroni by its connection or, if Patroni
	// is down, by the settings that it put on the server's command line.
	Patroni, AutoFailover bool
	Settings              map[string]string
	Pending               string
	RepmgrSession         bool `json:",omitempty"` // true if a program of repmgr is connected

	Address string // the address at which the server was queried
}

func (s *server) conninfo() conninfo { return parseConninfo(s.Settings["primary_conninfo"]) }

// receiver is a standby's WAL receiver, from pg_stat_wal_receiver.
type receiver struct {
	Host     string `json:"sender_host"`
	Port     int    `json:"sender_port"`
	Slot     string `json:"slot_name"`
	Timeline int    `json:"received_tli"`
}

// sender is a WAL sender, from pg_stat_replication.
type sender struct {
	PID               int
	Name, State, Host string
	Priority          int // above 0 if Name matches synchronous_standby_names
	Flushed           int64
	Replays           bool // true if the client is a standby, and not a logical subscriber or a WAL archiver
}

func (s sender) String() string { return s.Name + " (" + cmp.Or(s.Host, "local") + ")" }

// slot is a physical replication slot that has been used and still retains WAL.
type slot struct {
	Name string
	PID  int // 0 if no client is connected to the slot
}

// unsupported returns why the driver must leave the server alone, or nil.
func (s *server) unsupported() error {
	const byHand = "use the driver service, with a probe and the commands of that tool in datastore.replace"
	switch {
	case s.Patroni:
		return reason.Errorf("Patroni runs this server").Advise("use the driver patroni, with the address of its REST API")
	case s.AutoFailover:
		return reason.Errorf("pg_auto_failover runs this server").Advise(byHand)
	case s.Major < oldest:
		return reason.Errorf("this is PostgreSQL %s, and the driver needs %d or newer", s.Version, oldest).Advise("use postgresql-probe")
	case s.Standby && s.Settings["primary_conninfo"] == "":
		return errors.New("it is in recovery without primary_conninfo, and the driver supports only streaming replication")
	}
	for _, name := range []string{"citus", "bdr", "spock"} {
		if s.loads(name) {
			return errors.New("the server has loaded " + name + ", and the driver supports only one primary with its standbys")
		}
	}
	return nil
}

// loads reports whether the server has preloaded a library.
func (s *server) loads(library string) bool {
	return slices.Contains(strings.FieldsFunc(s.Settings["shared_preload_libraries"], func(r rune) bool { return strings.ContainsRune(`, "/.`, r) }), library)
}

// upstreams returns the address that a standby streams from. If it is not streaming, upstreams returns the addresses in primary_conninfo.
func (s *server) upstreams() []string {
	if s.Receiver != nil && s.Receiver.Host != "" {
		return []string{pg.JoinAddress(s.Receiver.Host, strconv.Itoa(s.Receiver.Port))}
	}
	return s.conninfo().addresses
}

// name returns the name of a standby in pg_stat_replication.
func (s *server) name() string {
	return cmp.Or(s.conninfo().application, s.Settings["cluster_name"], "walreceiver")
}

// is reports whether both answers come from the same PostgreSQL process.
func (s *server) is(other *server) bool {
	return s.System == other.System && s.Started == other.Started
}

// standbys returns the WAL senders whose client is a standby.
func (s *server) standbys() []sender {
	return slices.DeleteFunc(slices.Clone(s.Senders), func(to sender) bool { return !to.Replays })
}

// selfAndStandbys returns the server and its direct standbys as members. A standby's ID consists of its name and host in pg_stat_replication.
// Only the upstream server can report these values, so s itself gets no ID if it is a standby.
func (s *server) selfAndStandbys() []record.Member {
	members := []record.Member{{ID: driver.PrimaryID, Address: s.Address}}
	if s.Standby {
		members[0].ID = ""
	}
	for _, to := range s.standbys() {
		members = append(members, record.Member{ID: to.String()})
	}
	return members
}

// idAt returns the member ID of the standby s, as its upstream server lists it. The result is "" if the match is ambiguous. Names
// are often not unique, because Debian gives all servers the same cluster_name.
func (s *server) idAt(upstream *server, isOwn func(host string) bool) string {
	named := slices.DeleteFunc(upstream.standbys(), func(to sender) bool { return to.Name != s.name() })
	if len(named) > 1 {
		named = slices.DeleteFunc(named, func(to sender) bool { return !isOwn(to.Host) })
	}
	if len(named) != 1 {
		return ""
	}
	return named[0].String()
}

func (s *server) synchronous() standbyNames {
	return parseStandbyNames(s.Settings["synchronous_standby_names"])
}

// waitsForDelay is the wait event that a standby shows while recovery_min_apply_delay holds back its replay.
const waitsForDelay = "RecoveryApplyDelay"

// isWaitingForWAL reports whether a standby has replayed all the WAL that it has, and can get more only by streaming.
func (s *server) isWaitingForWAL() bool {
	return !s.Restores && (s.Waits == "RecoveryRetrieveRetryInterval" || s.Waits == "RecoveryWalStream")
}

// keptFor returns how much WAL the server keeps for a streaming standby while that is down, and the setting that decides it. It returns
// 0 if there is no such bound, or if the standby has an archive.
func (s *server) keptFor(standby *server) (bytes int64, setting string) {
	switch {
	case standby.Restores:
	case standby.Receiver.Slot == "":
		return s.KeptBytes, "wal_keep_size"
	case s.SlotBytes != nil:
		return max(*s.SlotBytes, s.KeptBytes, 1<<20), "max_slot_wal_keep_size"
	}
	return 0, ""
}

// history identifies the WAL of a primary by system identifier and timeline.
func (s *server) history() string { return s.System + "/" + strconv.Itoa(s.Timeline) }

func (s *server) delay() time.Duration {
	milliseconds, _ := strconv.Atoi(s.Settings["recovery_min_apply_delay"])
	return time.Duration(milliseconds) * time.Millisecond
}

// applied reports whether a standby has replayed the WAL up to the given position. Received WAL counts as replayed if the replay is
// waiting only for the rest of a record, or for recovery_min_apply_delay.
func (s *server) applied(position int64, maxLag time.Duration) bool {
	const page = 8192
	switch {
	case s.Replayed >= position:
		return true
	case s.Flushed < position || s.Paused:
		return false
	case position%page == 0 && (s.Waits == "RecoveryWalStream" || s.Major == 12 && s.Waits == "RecoveryWalAll"):
		// The standby has replayed as much as it can. Between commits a primary flushes whole pages, so the last page may end in the
		// middle of a record.
		return true
	}
	return s.delay() > 0 && (s.Waits == waitsForDelay || s.ReplayedAge != nil && *s.ReplayedAge <= (s.delay()+maxLag).Seconds())
}
