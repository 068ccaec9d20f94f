package mysql

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// readOnlyModes are the values of read_only, from the weakest to the strictest. The last two are new in MariaDB 12.
var readOnlyModes = []string{"OFF", "ON", "NO_LOCK", "NO_LOCK_NO_ADMIN"}

// knownValues lists fields on which health or a safe stop depends, with the values that the driver understands.
type knownValues struct {
	values   *regexp.Regexp
	required []string
	optional []string // some versions or plugins lack these fields
}

func oneOf(patterns ...string) *regexp.Regexp {
	return regexp.MustCompile("^(" + strings.Join(patterns, "|") + ")$")
}

var (
	onOrOff, integer = oneOf("ON", "OFF"), oneOf(`-?\d+`)

	knownOfServer = []knownValues{
		{values: oneOf(readOnlyModes...), required: []string{"read_only"}},
		{values: onOrOff, optional: []string{"super_read_only", "log_replica_updates", "wsrep_on", "rpl_semi_sync_source_enabled", "rpl_semi_sync_source_status",
			"rpl_semi_sync_source_wait_no_replica", "rpl_semi_sync_replica_enabled", "rpl_semi_sync_replica_status"}},
		{values: integer, required: []string{"server_id", "now", "uptime"}, optional: []string{"replica_connections", "replica_open_temp_tables",
			"rpl_semi_sync_source_timeout", "rpl_semi_sync_source_clients", "rpl_semi_sync_source_wait_for_replica_count",
			"rpl_semi_sync_source_wait_sessions", "rpl_semi_sync_source_yes_tx"}},
	}
	knownOfLink = []knownValues{
		{values: oneOf("Yes", "No", "Connecting", "Preparing"), required: []string{"replica_io_running"}},
		{values: oneOf("Yes", "No"), required: []string{"replica_sql_running"}},
		{values: integer, required: []string{"source_server_id", "last_io_errno", "last_sql_errno", "sql_delay"}},
		{values: oneOf(`-?\d+`, ""), optional: []string{"seconds_behind_source", "sql_remaining_delay", "read_source_log_pos", "exec_source_log_pos"}},
		{values: gtidList, optional: []string{"gtid_replica_pos", "gtid_io_pos"}},
	}
	knownOfGalera = []knownValues{
		{values: oneOf("Primary", "[Nn]on-Primary", "Disconnected"), required: []string{"wsrep_cluster_status"}},
	}
	knownOfGroup  = []knownValues{{values: onOrOff, required: []string{singlePrimary, groupAtStart, groupBootstrap, "offline_mode"}}}
	knownOfMember = []knownValues{
		{values: oneOf(online, recovering, unreachable, offline, failed), required: []string{"member_state"}},
		{values: oneOf("PRIMARY", "SECONDARY", ""), required: []string{"member_role"}},
	}
	// Outside a primary component, a node is unhealthy and unsafe to stop whatever these fields say.
	knownOfComponent = []knownValues{
		{values: oneOf("Initialized", "Joining(: .*)?", "Joined", "Synced", "Donor/Desynced", "Inconsistent", "Destroyed", "Disconnect(ed|ing)"),
			required: []string{"wsrep_local_state_comment"}},
		{values: oneOf("NONE", "ALL", "ALL_KILL"), required: []string{"wsrep_reject_queries"}},
		{values: onOrOff, required: []string{"wsrep_ready", "wsrep_desync"}},
		{values: integer, required: []string{"wsrep_cluster_size", "wsrep_local_index", "wsrep_last_committed", "wsrep_local_recv_queue"}},
	}
)

// judgeValues reports the server's values that the driver does not know. The suffix follows the name of each value.
func (s *server) judgeValues(suffix string, f *driver.Facts) {
	if s.unsupported() != "" {
		return
	}
	check := func(all fields, table []knownValues) {
		for _, known := range table {
			for i, name := range slices.Concat(known.required, known.optional) {
				if value, present := all[name]; (present || i < len(known.required)) && !known.values.MatchString(value) {
					f.NotKnown(name+suffix, value)
				}
			}
		}
	}
	check(s.Variables, knownOfServer)
	switch {
	case s.link() != nil:
		check(s.link(), knownOfLink)
	case s.isGalera() && s.inPrimaryComponent():
		check(s.Variables, knownOfComponent)
	case s.isGalera():
		check(s.Variables, knownOfGalera)
	case s.isGroup():
		check(s.Variables, knownOfGroup)
		for _, m := range s.view() {
			check(fields{"member_state": m.State, "member_role": m.Role}, knownOfMember)
		}
	}
}

// checkValues returns an error that names the server's values that the driver does not know.
func (s *server) checkValues() error {
	var f driver.Facts
	s.judgeValues("", &f)
	if f.Unknown != "" {
		return errors.New(f.Unknown)
	}
	return nil
}
