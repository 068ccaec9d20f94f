package patroni

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

// The API does not tell the type of a parameter, or whether a change needs a restart. These lists have the parameters that need a
// restart in all supported versions of PostgreSQL that know them, and that /config can set.
var (
	// publicAtStart lists the numbers, booleans and enumerations.
	publicAtStart = append(strings.Fields(`archive_mode autovacuum_freeze_max_age autovacuum_multixact_freeze_max_age autovacuum_worker_slots bonjour
		commit_timestamp_buffers data_sync_retry dynamic_shared_memory_type huge_page_size huge_pages ignore_invalid_pages io_max_combine_limit
		io_max_concurrency io_method logging_collector max_active_replication_origins max_files_per_process max_logical_replication_workers
		max_notify_queue_pages max_pred_locks_per_transaction max_replication_slots min_dynamic_shared_memory multixact_member_buffers
		multixact_offset_buffers notify_buffers old_snapshot_threshold pg_stat_statements.max reserved_connections serializable_buffers shared_buffers
		shared_memory_type subtransaction_buffers superuser_reserved_connections track_activity_query_size track_commit_timestamp transaction_buffers
		unix_socket_permissions wal_buffers wal_decode_buffer_size wal_level wal_log_hints`), pg.LimitNames...)
	textAtStart = strings.Fields(`bonjour_name external_pid_file hba_file ident_file jit_provider shared_preload_libraries unix_socket_directories unix_socket_group`)
)

func isPublicAtStart(name string, version int) bool {
	return slices.Contains(publicAtStart, name) || name == "autovacuum_max_workers" && version < 180000
}

// postgresqlSettings is the section "postgresql" of /config.
type postgresqlSettings struct {
	Parameters map[string]any
	Rules      []string       `json:"pg_hba"`
	Recovery   map[string]any `json:"recovery_conf,omitempty"`
	UseSlots   any            `json:"use_slots,omitempty"`
}

// UnmarshalJSON skips the parts that have an unexpected type. Patroni stores any JSON, and a status check must not fail for that.
func (s *postgresqlSettings) UnmarshalJSON(text []byte) error {
	type plain postgresqlSettings
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	_ = decoder.Decode((*plain)(s))
	return nil
}

// limits returns the limits that Patroni wants on all members. Only /config can set them, and Patroni replaces a value below its
// minimum with the default. A value that is not a decimal number is left out.
func (s settings) limits() map[string]int64 {
	limits := map[string]int64{}
	for name, rule := range map[string]struct{ least, usual int64 }{"max_connections": {25, 100}, "max_locks_per_transaction": {32, 64},
		"max_prepared_transactions": {0, 0}, "max_wal_senders": {3, 10}, "max_worker_processes": {2, 8}} {
		if n, known := s.number(name, rule.least, rule.usual); known {
			limits[name] = n
		}
	}
	return limits
}

// number returns the value that Patroni uses for a parameter with this minimum and this default.
func (s settings) number(name string, least, usual int64) (n int64, known bool) {
	value := s.PostgreSQL.Parameters[name]
	n, err := strconv.ParseInt(fmt.Sprint(value), 10, 64)
	if value == nil || err == nil && n < least {
		return usual, true
	}
	return n, err == nil
}

// slotSettings returns the settings that Patroni wants on all members. As with the limits, only /config can set them. Patroni takes
// any level but logical for replica.
func (s settings) slotSettings(version int) pg.SlotSettings {
	next := pg.SlotSettings{Version: version, Level: "replica", Most: -1,
		Advise: func(name, value string) string { return "Run patronictl edit-config -p " + name + "=" + value }}
	if strings.EqualFold(fmt.Sprint(s.PostgreSQL.Parameters["wal_level"]), "logical") {
		next.Level = "logical"
	}
	if n, known := s.number("max_replication_slots", 4, 10); known {
		next.Most = n
	}
	return next
}

// keptWAL returns how much WAL the leader keeps for a replica that is down, and the setting that decides it. It returns 0 if there is no
// such bound, or if the replicas have an archive.
func (s settings) keptWAL() (bytes int64, setting string) {
	const usual = 128 << 20 // Patroni's default of wal_keep_size
	size := func(name string) int64 { return pg.ParseWALSize(fmt.Sprint(s.PostgreSQL.Parameters[name])) }
	switch kept, bySlot := cmp.Or(size("wal_keep_size"), usual), size("max_slot_wal_keep_size"); {
	case isSet(s.PostgreSQL.Recovery["restore_command"]) || isSet(s.PostgreSQL.Parameters["restore_command"]) || s.PostgreSQL.Parameters["wal_keep_segments"] != nil:
	case s.PostgreSQL.UseSlots == false:
		return kept, "wal_keep_size"
	case bySlot > 0:
		return max(kept, bySlot), "max_slot_wal_keep_size"
	}
	return 0, ""
}

// edits tracks the changes of /config that need a restart. Patroni processes a change at its next loop, and does not show whether
// it has done so. Until then it reports no pending_restart, and would restart PostgreSQL with the old values.
type edits struct {
	last   settings
	Loop   string               // loop_wait at the last call of note()
	Values map[string]string    // the hashes of the parameters that need a restart; nil before the first call of note()
	Until  map[string]time.Time // by parameter: when Patroni must have processed the change
}

// note compares the settings with those of the last call. It returns the parameters that Patroni may not have processed yet.
func (e *edits) note(s settings, version int, now time.Time) []string {
	const usualLoop, reload = 10, 3 // seconds
	values := map[string]string{}
	for name, value := range s.PostgreSQL.Parameters {
		if value != nil && (isPublicAtStart(name, version) || slices.Contains(textAtStart, name)) {
			values[name] = fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, value)))
		}
	}
	if e.Values == nil || e.Until == nil {
		e.Values, e.Until = values, map[string]time.Time{}
	}
	loop, err := strconv.Atoi(e.Loop)
	if err != nil {
		loop = usualLoop
	}
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(e.Values)), maps.Keys(values)) {
		if e.Values[name] != values[name] {
			e.Until[name] = now.Add(time.Duration(loop+reload) * time.Second)
		}
	}
	e.last, e.Loop, e.Values = s, fmt.Sprint(s.LoopWait), values
	maps.DeleteFunc(e.Until, func(_ string, until time.Time) bool { return now.After(until) })
	return slices.Sorted(maps.Keys(e.Until))
}

const unprocessed = "Patroni may not have processed the latest change of its configuration yet"

// pendingValues returns the two values of a parameter in pending_restart_reason. A value is "" if it is unknown.
func (s *status) pendingValues(name string) (before, after string) {
	pair, _ := s.PendingFor[name].(map[string]any)
	before, _ = pair["old_value"].(string)
	after, _ = pair["new_value"].(string)
	return before, strings.TrimPrefix(after, "?")
}

// runningLimits returns the limits of a member, as far as its status proves them. The member must have processed /config.
func (s *status) runningLimits(wanted map[string]int64) map[string]int64 {
	limits := map[string]int64{}
	for name, limit := range wanted {
		before, _ := s.pendingValues(name)
		if n, err := strconv.ParseInt(before, 10, 64); err == nil {
			limits[name] = n
		} else if !s.Pending || len(s.PendingFor) > 0 && s.PendingFor[name] == nil {
			limits[name] = limit
		}
	}
	return limits
}

// keepsLimits reports whether a member would start with the limits that it has, whatever /config says. From version 3.2, a Patroni that
// finds a standby running takes that server's settings over until its next reload, and so reports no pending restart.
func (s *status) keepsLimits() bool {
	return !s.Pending && !s.isPrimary() && !release.Older(s.Patroni.Version, "3.2")
}

// commandLimits returns the limits on the command line of PostgreSQL, or nil if the process belongs to another cluster.
func commandLimits(command []string, scope string) map[string]int64 {
	if !slices.Contains(command, "--cluster_name="+scope) {
		return nil
	}
	limits := map[string]int64{}
	for _, option := range command {
		name, value, _ := strings.Cut(strings.TrimPrefix(option, "--"), "=")
		if n, err := strconv.ParseInt(value, 10, 64); err == nil && slices.Contains(pg.LimitNames, name) {
			limits[name] = n
		}
	}
	return limits
}

// predictFromAPI predicts a restart without a SQL login.
func predictFromAPI(own *status, running, wanted map[string]int64) *pg.Prediction {
	next := new(pg.Prediction)
	for _, name := range pg.LimitNames {
		before, runs := running[name]
		if after, known := wanted[name]; runs && known {
			next.Limits = append(next.Limits, record.ReplicaLimit{Name: name, Before: before, After: after})
			if before != after {
				next.Changes = append(next.Changes, record.SettingChange{Name: name, Before: fmt.Sprint(before), After: fmt.Sprint(after)})
			}
		}
	}
	for name := range own.PendingFor {
		switch before, after := own.pendingValues(name); {
		case slices.ContainsFunc(next.Limits, func(l record.ReplicaLimit) bool { return l.Name == name }):
		case isPublicAtStart(name, own.Version):
			next.Changes = append(next.Changes, record.SettingChange{Name: name, Before: before, After: after, AfterUnknown: after == ""})
		default:
			next.Changes = append(next.Changes, record.SettingChange{Name: name, Hidden: true})
		}
	}
	slices.SortFunc(next.Changes, func(a, b record.SettingChange) int { return cmp.Compare(a.Name, b.Name) })
	return next
}

// keepsRules reports whether PostgreSQL is certain to start with this text as its pg_hba.conf. If Patroni has rules of its own,
// it writes the file at each start, below a warning. The API shows those rules only if they are in /config.
func (s settings) keepsRules(text string) bool {
	if rules := s.PostgreSQL.Rules; len(rules) > 0 {
		return strings.HasSuffix(text, "Patroni!\n"+strings.Join(rules, "\n")+"\n")
	}
	return text != "" && !strings.Contains(text, "overwritten by Patroni")
}
