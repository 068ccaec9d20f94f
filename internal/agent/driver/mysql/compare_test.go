package mysql

import "testing"

func TestAnOptionDiffersOnlyIfItWouldGiveAnotherValue(t *testing.T) {
	for _, c := range []struct {
		name, running, option string
		want                  match
	}{
		{"max_allowed_packet", "67108864", "64M", matches},
		{"max_allowed_packet", "67108864", "32M", differs},
		{"max_allowed_packet", "999424", "1000000", inDoubt}, // the server rounds
		{"long_query_time", "0.500000", "0.5", matches},
		{"long_query_time", "0.500000", ".5", matches},
		{"wsrep_cluster_name", "a-b", "a_b", differs},
		{"wsrep_provider_options", "a = 1; b = YES", "b=on", matches},
		{"wait_timeout", "600", "601", differs},
		{"slow_query_log", "ON", "1", matches},
		{"slow_query_log", "OFF", "true", differs},
		{"log_bin", "ON", "/logs/bin", matches},
		{"binlog_format", "ROW", "row", matches},
		{"binlog_format", "ROW", "2", inDoubt},
		{"binlog_format", "ROW", "mixed", differs},
		{"character_set_server", "utf8mb3", "utf8", matches},
		{"datadir", "/var/lib/mysql/", "/var/lib/mysql", matches},
		{"log_error", "/var/lib/mysql/db.err", "db", matches},
		{"sql_mode", "ANSI_QUOTES,STRICT_ALL_TABLES", "strict_all_tables,ansi_quotes", matches},
		{"sql_mode", "STRICT_ALL_TABLES,TRADITIONAL", "traditional", inDoubt},
		{"sql_mode", "ANSI_QUOTES,STRICT_ALL_TABLES", "traditional", differs},
		{"sql_mode", "ANSI_QUOTES,STRICT_ALL_TABLES", "ansi_quotes", differs},
		{"optimizer_switch", "a=on,b=off", "b=off", matches},
		{"optimizer_switch", "a=on,b=off", "b=on", differs},
		{"open_files_limit", "32184", "65535", inDoubt},
	} {
		if got, _ := (variable{value: c.running, public: true}).compare(c.name, option{value: c.option}); got != c.want {
			t.Errorf("%s is %s, and the option says %s: want %d; got %d", c.name, c.running, c.option, c.want, got)
		}
	}
}

func TestOnlyValuesThatTheServerRejectsAreInvalid(t *testing.T) {
	number, choice := variable{numeric: true, needsValue: true}, variable{choices: "READ-COMMITTED,SERIALIZABLE"}
	for _, c := range []struct {
		v              variable
		valid, invalid []string
	}{
		{number, []string{"5", "+5", "64M", "64MB", "64M;", ""}, []string{"1.5G", "5x", "on", "1,"}},
		{choice, []string{"read-committed", "serial", "1"}, []string{"READ_COMMITTED", "serializable;"}},
	} {
		for i, value := range append(c.valid, c.invalid...) {
			if want := i >= len(c.valid); c.v.rejects(option{value: value}) != want {
				t.Errorf("%q: want it rejected: %t", value, want)
			}
		}
	}
}
