package pg

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
)

// This file judges values that are valid by themselves, but do not fit other settings, the server's data or its role.

// conflict is a value with which PostgreSQL does not start.
type conflict struct {
	setting string
	holds   bool
	while   string // a clause about the other settings
}

var (
	recoveryTargets = []string{"recovery_target", "recovery_target_lsn", "recovery_target_name", "recovery_target_time", "recovery_target_xid"}
	nameList        = regexp.MustCompile(`^\s*(("[^"]*"|[^\s,"][^\s,]*)\s*(,\s*("[^"]*"|[^\s,"][^\s,]*)\s*)*)?$`)
)

// conflicts lists the checks that a starting server makes after it has read its files. An unknown value is in no conflict.
func (v values) conflicts() (all []conflict) {
	empty := func(name string) bool { value, known := v[name]; return known && strings.TrimSpace(value) == "" }
	minimal, tls, major := v["wal_level"] == "minimal", v["ssl"] == "on", v.number("server_version_num")/10000
	reserved, segment := v.number("superuser_reserved_connections")+v.number("reserved_connections"), v.number("wal_segment_size")>>20
	for _, stage := range []string{"log_parser_stats", "log_planner_stats", "log_executor_stats"} {
		all = append(all, conflict{stage, v["log_statement_stats"] == "on" && v[stage] == "on", "log_statement_stats is on"})
	}
	for _, name := range []string{"min_wal_size", "max_wal_size"} {
		all = append(all, conflict{name, v[name] != "" && v.number(name) < 2*segment, fmt.Sprintf("two segments of its WAL take %dMB", 2*segment)})
	}
	if targets := slices.DeleteFunc(slices.Clone(recoveryTargets), func(name string) bool { return v[name] == "" }); len(targets) > 1 {
		all = append(all, conflict{targets[1], true, targets[0] + " is set too"})
	}
	return append(all,
		conflict{"wal_level", minimal && (cmp.Or(v["archive_mode"], "off") != "off" || v.number("max_wal_senders") > 0), "max_wal_senders is above 0 or archive_mode is on"},
		conflict{"summarize_wal", minimal && v["summarize_wal"] == "on", "wal_level is minimal"},
		conflict{"max_connections", v["max_connections"] != "" && v.number("max_connections") <= reserved, fmt.Sprintf("%d connections are reserved", reserved)},
		conflict{"huge_pages", major >= 15 && v["huge_pages"] == "on" && v["shared_memory_type"] == "sysv", "shared_memory_type is sysv"},
		conflict{"ssl_max_protocol_version", major >= 13 && tls && v["ssl_max_protocol_version"] != "" && v["ssl_max_protocol_version"] < v["ssl_min_protocol_version"],
			"ssl_min_protocol_version is higher"},
		conflict{"ssl_ciphers", tls && machine.OnlyTLS13Ciphers(v["ssl_ciphers"]), "it has only ciphers of TLS 1.3, which do not count there"},
		conflict{"listen_addresses", !nameList.MatchString(v["listen_addresses"]), "a comma in that list is missing or left over"},
		conflict{"listen_addresses", empty("listen_addresses") && empty("unix_socket_directories"), "unix_socket_directories is empty too"})
}

// judgeConflicts finds the valid values that exclude each other.
func (p *Prediction) judgeConflicts() {
	for _, c := range p.next.conflicts() {
		if !c.holds || slices.Contains(p.manager.Owned, c.setting) {
			continue
		}
		what := "this " + c.setting
		if s := p.server.settings[c.setting]; s.Type != "string" {
			what = c.setting + " " + s.show(p.next[c.setting]).Text
		}
		p.Harm(record.HarmFileError, c.setting, "PostgreSQL does not start with "+what+" while "+c.while+".", "Correct "+p.Place(c.setting)+".")
	}
}

// judgeUse finds a limit that would fall below what the data uses. JudgeSlots does so for the slots.
func (p *Prediction) judgeUse() {
	p.AddNotChecked(p.server.noUse)
	origins := "max_active_replication_origins" // from PostgreSQL 18
	if p.server.settings[origins] == nil {
		origins = "max_replication_slots"
	}
	for _, limit := range []struct {
		name      string
		used      int64
		of, other string
	}{
		{"max_prepared_transactions", p.server.use.Prepared, "prepared transactions", "Or finish the transactions in pg_prepared_xacts."},
		{origins, p.server.savedOrigins(), "replication origins", "Or drop the subscriptions that nobody needs."},
	} {
		if value, changes := p.Next(limit.name); changes && p.next.number(limit.name) < limit.used {
			p.Harm(record.HarmAgainstData, limit.name, fmt.Sprintf("It would start with %s %s, but its number of %s is %d, and it could not restore them.",
				limit.name, value, limit.of, limit.used), fmt.Sprintf("Set %s to at least %d in %s. %s", limit.name, limit.used, p.Place(limit.name), limit.other))
		}
	}
}

// savedOrigins counts the origins that have a position. Only a superuser may ask the server for those.
func (s *Server) savedOrigins() int64 {
	const frame, entry = 8, 16
	if s.view == nil {
		return 0
	}
	info, err := s.view.Stat(s.Running("data_directory") + "/pg_logical/replorigin_checkpoint")
	if err != nil {
		return 0
	}
	return min((info.Size()-frame)/entry, s.use.Origins) // the file still has the origins that were dropped since the last checkpoint
}

// JudgeRole finds the changes with which a server without a manager would start, but would not do the work of the role in which it returns.
func (p *Prediction) JudgeRole(standby bool) {
	becomes := func(name, wanted string) bool { value, changes := p.Next(name); return changes && value == wanted }
	if !standby {
		if becomes("default_transaction_read_only", "on") {
			p.Harm(record.HarmStopsWrites, "default_transaction_read_only", "It would start with default_transaction_read_only on, and would refuse writes.",
				"Correct "+p.Place("default_transaction_read_only")+". If you intend that, reload the server first.")
		}
		return
	}
	if becomes("hot_standby", "off") {
		p.Harm(record.HarmCannotFollow, "hot_standby", "It would start as a standby with hot_standby off, and would reject its clients and the agent.",
			"Correct "+p.Place("hot_standby")+".")
	}
	for _, name := range recoveryTargets {
		if value, changes := p.Next(name); changes && value != "" {
			p.Harm(record.HarmCannotFollow, name, "It would start as a standby with "+name+", and would stop following its primary at that target.",
				"Remove "+p.Place(name)+".")
		}
	}
}
