package mysql

import (
	"strconv"
	"strings"
)

// knownDefaults has the defaults on which a judgement depends. MySQL tells no default, and MariaDB tells some of these wrongly.
var knownDefaults = map[string]string{"innodb_page_size": "16384", "innodb_data_file_path": "ibdata1:12M:autoextend", "lower_case_table_names": "0",
	"server_id": "1", "port": "3306", "skip_networking": "OFF", "innodb_read_only": "OFF", "innodb_force_recovery": "0",
	semiSyncSource: "OFF", semiSyncReplica: "OFF"}

// mysqlChoices has the values of MySQL's most used enumerations. MariaDB tells its own.
var mysqlChoices = map[string]string{
	"binlog_format": "MIXED,STATEMENT,ROW", "binlog_row_image": "MINIMAL,NOBLOB,FULL", "gtid_mode": "OFF,OFF_PERMISSIVE,ON_PERMISSIVE,ON",
	"enforce_gtid_consistency": "OFF,ON,WARN", "event_scheduler": "OFF,ON,DISABLED", "log_output": "NONE,FILE,TABLE", "log_timestamps": "UTC,SYSTEM",
	"innodb_flush_method":   "fsync,O_DSYNC,littlesync,nosync,O_DIRECT,O_DIRECT_NO_FSYNC",
	"transaction_isolation": "READ-UNCOMMITTED,READ-COMMITTED,REPEATABLE-READ,SERIALIZABLE",
	"sql_mode": "REAL_AS_FLOAT,PIPES_AS_CONCAT,ANSI_QUOTES,IGNORE_SPACE,NOT_USED,ONLY_FULL_GROUP_BY,NO_UNSIGNED_SUBTRACTION,NO_DIR_IN_CREATE,ANSI," +
		"NO_AUTO_VALUE_ON_ZERO,NO_BACKSLASH_ESCAPES,STRICT_TRANS_TABLES,STRICT_ALL_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE,ALLOW_INVALID_DATES," +
		"ERROR_FOR_DIVISION_BY_ZERO,TRADITIONAL,HIGH_NOT_PRECEDENCE,NO_ENGINE_SUBSTITUTION,PAD_CHAR_TO_FULL_LENGTH,TIME_TRUNCATE_FRACTIONAL",
}

// complete adds what a server does not tell about its variables.
func (all variables) complete(own *server) {
	// MariaDB does not tell that an option has set one of these, so only their defaults show that.
	untraced := map[string]string{"log_bin": "OFF", "time_zone": "SYSTEM", "tx_isolation": "REPEATABLE-READ", "default_storage_engine": "InnoDB"}
	if all["version_compile_os"].value == "debian-linux-gnu" && !own.atLeast(11, 6) { // other builds have other defaults
		untraced["character_set_server"] = "latin1"
	}
	for name, v := range all {
		if initial, known := knownDefaults[newWords.Replace(name)]; known {
			v.initial = &initial
		}
		switch {
		case name == "innodb_buffer_pool_size":
			chunk, _ := parseNumber(all["innodb_buffer_pool_chunk_size"].value)
			instances, _ := parseNumber(all["innodb_buffer_pool_instances"].value)
			v.step = max(chunk*max(instances, 1), 8<<20)
		case own.isMaria() && untraced[name] != "":
			v.initial, v.fromFile = new(untraced[name]), v.origin == fromStart && v.value != untraced[name]
		case own.isMaria():
		case name == "log_bin", name == "log_replica_updates":
			v.initial = new("ON")
		case (name == "gtid_mode" || name == "enforce_gtid_consistency") && !own.atLeast(9):
			v.initial = new("OFF")
		}
		if !own.isMaria() && !own.atLeast(9) {
			v.choices, v.isList = mysqlChoices[name], name == "sql_mode" || name == "log_output"
		}
		all[name] = v
	}
}

// synonyms are pairs of MariaDB's variables that hold one value.
var synonyms = [][2]string{{"slow_query_log", "log_slow_query"}, {"slow_query_log_file", "log_slow_query_file"}, {"long_query_time", "log_slow_query_time"},
	{"min_examined_row_limit", "log_slow_min_examined_row_limit"}, {"tx_isolation", "transaction_isolation"}, {"tx_read_only", "transaction_read_only"},
	{"storage_engine", "default_storage_engine"}, {"slave_parallel_threads", "slave_parallel_workers"}, {"max_binlog_total_size", "binlog_space_limit"},
	{"max_delayed_threads", "max_insert_delayed_threads"}, {"expire_logs_days", "binlog_expire_logs_seconds"}}

// synonym returns the other variable that an option of MariaDB sets, or "", and the option as that variable would spell it.
func synonym(name string, o option) (string, option) {
	const day = 24 * 60 * 60
	for _, pair := range synonyms {
		amount, isNumber := parseNumber(o.value)
		switch inDays := pair[0] == "expire_logs_days" && isNumber; {
		case name == pair[0] && inDays:
			o.value = strconv.FormatFloat(amount*day, 'f', 0, 64)
		case name == pair[1] && inDays:
			o.value = strconv.FormatFloat(amount/day, 'f', 6, 64)
		}
		switch name {
		case pair[0]:
			return pair[1], o
		case pair[1]:
			return pair[0], o
		}
	}
	return "", o
}

// getsDefault reports whether nothing is known to set a variable at the next start.
func (n *nextStart) getsDefault(name string) bool {
	_, set := n.options.values[name]
	_, saved := n.persisted[name]
	return !set && !saved && n.options.err == nil && len(n.options.values) > 0 && len(n.options.closed) == 0 && n.options.values["init_file"].value == ""
}

// nextValue returns the value with which a variable will start. It equals the present value unless it is certain to differ.
func (n *nextStart) nextValue(name string) (value string, known bool) {
	v, exists := n.variables[name]
	result, spelled := n.compareOption(name)
	if text, saved := n.persisted[name]; saved {
		result, spelled = v.compare(name, option{value: text})
	}
	switch {
	case !exists:
	case result == matches:
		return v.value, n.options.err == nil
	case result == differs:
		return spelled, true
	case result == unset && v.initial != nil && n.getsDefault(name):
		return *v.initial, true
	}
	return v.value, false
}

// changeOf returns the next value of a variable, if that is certain to differ from the present one.
func (n *nextStart) changeOf(name string) (next string, changes bool) {
	next, known := n.nextValue(name)
	return next, known && next != n.variables[name].value
}

// startsOn reports whether a variable is known to start with another value than OFF.
func (n *nextStart) startsOn(name string) bool {
	next, known := n.nextValue(name)
	return known && !strings.EqualFold(next, "OFF")
}

// startsOff reports whether a variable is known to start as OFF.
func (n *nextStart) startsOff(name string) bool {
	next, known := n.nextValue(name)
	return known && strings.EqualFold(next, "OFF")
}

// providerOptions parses wsrep_provider_options.
func providerOptions(text string) map[string]string {
	options := map[string]string{}
	for pair := range strings.SplitSeq(text, ";") {
		if name, value, found := strings.Cut(pair, "="); found {
			options[strings.TrimSpace(name)] = strings.TrimSpace(value)
		}
	}
	return options
}
