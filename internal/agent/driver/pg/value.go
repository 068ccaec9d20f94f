package pg

import (
	"cmp"
	"fmt"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// setting is a row of pg_settings.
type setting struct {
	Name, Unit, Context, Source string
	Type                        string `json:"vartype"`
	// Running comes from reset_val, because the column "setting" disguises some values, such as a disabled archive_command.
	Running string   `json:"reset_val"`
	Default string   `json:"boot_val"`
	Min     string   `json:"min_val"`
	Max     string   `json:"max_val"`
	Choices []string `json:"enumvals"`
	Pending bool     `json:"pending_restart"`
	File    string   `json:"sourcefile"`
	Line    int      `json:"sourceline"`
}

// ofSession reports whether every session sets the value for itself.
func (s *setting) ofSession() bool {
	return slices.Contains([]string{"application_name", "client_encoding", "transaction_isolation", "transaction_read_only", "transaction_deferrable"}, s.Name)
}

// masked reports whether a setting of the driver's role, database or session hides the server's own value.
func (s *setting) masked() bool {
	return slices.Contains([]string{"global", "database", "user", "database user", "client", "session"}, s.Source)
}

// parse converts a value from a file to the form that pg_settings has. It returns false if the value does not fit the setting.
func (s *setting) parse(text string) (string, bool) {
	switch s.Type {
	case "bool":
		return parseBool(text)
	case "enum":
		return s.parseChoice(strings.ToLower(text))
	case "string":
		return s.canonical(text), true
	}
	n, ok := parseNumber(text, s.Unit, s.Type == "integer")
	value := strconv.FormatFloat(n, 'g', 6, 64)
	if s.Type == "integer" {
		value = strconv.FormatInt(int64(n), 10)
	}
	low, _ := strconv.ParseFloat(s.Min, 64)
	high, _ := strconv.ParseFloat(s.Max, 64)
	return value, ok && low <= n && n <= high
}

func parseBool(text string) (string, bool) {
	text = strings.ToLower(text)
	abbreviates := func(word string) bool { return text != "" && text != "o" && strings.HasPrefix(word, text) }
	if slices.ContainsFunc([]string{"on", "true", "yes", "1"}, abbreviates) {
		return "on", true
	}
	return "off", slices.ContainsFunc([]string{"off", "false", "no", "0"}, abbreviates)
}

// aliases has the words that enumerations accept without listing them. Each word means the first choice that the setting has.
var aliases = func() map[string][]string {
	on, off := []string{"pglz", "md5", "on"}, []string{"off"}
	return map[string][]string{"on": on, "true": on, "yes": on, "1": on, "false": off, "no": off, "0": off,
		"debug": {"debug2"}, "archive": {"replica"}, "hot_standby": {"replica"}}
}()

func (s *setting) parseChoice(word string) (string, bool) {
	for _, meaning := range slices.Concat(aliases[word], []string{word}) {
		if at := slices.IndexFunc(s.Choices, func(choice string) bool { return strings.EqualFold(choice, meaning) }); at >= 0 {
			return s.Choices[at], true
		}
	}
	return word, slices.Contains(s.Choices, "debug1") && slices.Contains([]string{"info", "fatal", "panic"}, word) // unlisted log levels
}

type unit struct {
	name string
	size float64
}

var (
	memoryUnits = []unit{{"TB", 1 << 40}, {"GB", 1 << 30}, {"MB", 1 << 20}, {"kB", 1 << 10}, {"B", 1}}
	timeUnits   = []unit{{"d", 86400e6}, {"h", 3600e6}, {"min", 60e6}, {"s", 1e6}, {"ms", 1e3}, {"us", 1}}
	number      = regexp.MustCompile(`^\s*([-+]?(?:0[xX][[:xdigit:]]+|(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?))\s*([a-zA-Z]*)\s*$`)
)

// unitsFor returns the units that a setting accepts, and the size of the setting's own unit, such as "8kB".
func unitsFor(own string) (units []unit, size float64) {
	name := strings.TrimLeft(own, "0123456789")
	count, _ := strconv.ParseFloat(strings.TrimSuffix(own, name), 64)
	for _, units := range [][]unit{memoryUnits, timeUnits} {
		if at := slices.IndexFunc(units, func(u unit) bool { return u.name == name }); at >= 0 {
			return units, max(count, 1) * units[at].size
		}
	}
	return nil, 1
}

func parseNumber(text, ownUnit string, integer bool) (float64, bool) {
	parts := number.FindStringSubmatch(text)
	if parts == nil {
		return 0, false
	}
	n, err := strconv.ParseFloat(parts[1], 64)
	if whole, wrong := strconv.ParseInt(parts[1], 0, 64); wrong == nil && (integer || err != nil) { // octal and hexadecimal
		n, err = float64(whole), nil
	}
	if parts[2] != "" {
		units, size := unitsFor(ownUnit)
		at := slices.IndexFunc(units, func(u unit) bool { return u.name == parts[2] })
		if at < 0 {
			return 0, false
		}
		n *= units[at].size
		if at+1 < len(units) { // PostgreSQL rounds a fraction to the next smaller unit
			n = math.RoundToEven(n/units[at+1].size) * units[at+1].size
		}
		n /= size
	}
	if integer {
		n = math.RoundToEven(n)
	}
	return n, err == nil
}

// canonical gives one spelling to the strings that the server rewrites when it reads them.
func (s *setting) canonical(text string) string {
	switch s.Name {
	case "DateStyle":
		return canonicalDateStyle(text)
	case "TimeZone", "log_timezone":
		return strings.ToLower(text)
	case "default_text_search_config":
		return strings.TrimPrefix(text, "pg_catalog.")
	case "data_directory", "hba_file", "ident_file", "external_pid_file", "log_directory", "stats_temp_directory":
		return filepath.Clean(text)
	}
	return text
}

func canonicalDateStyle(text string) string {
	style, order := "iso", ""
	for word := range strings.SplitSeq(strings.ToLower(text), ",") {
		word = strings.Trim(word, "\" \t")
		switch {
		case word == "dmy" || word == "mdy" || word == "ymd":
			order = word
		case strings.HasPrefix(word, "euro"):
			order = "dmy"
		case word == "us" || strings.HasPrefix(word, "noneuro"):
			order = "mdy"
		case word == "german":
			style, order = word, cmp.Or(order, "dmy")
		case word != "default" && word != "":
			style = strings.Replace(word, "postgresql", "postgres", 1)
		}
	}
	return style + ", " + cmp.Or(order, "mdy")
}

// show formats a parsed value as SHOW does. Strings stay on the node.
func (s *setting) show(value string) driver.Value {
	if s.Type == "string" && s.Name != "listen_addresses" {
		return driver.Private(s.canonical(value))
	}
	n, _ := strconv.ParseFloat(value, 64)
	if s.Name == "log_file_mode" || s.Name == "unix_socket_permissions" {
		return driver.Public(fmt.Sprintf("%04o", int(n)))
	}
	units, size := unitsFor(s.Unit)
	for _, u := range units {
		if count := n * size / u.size; n > 0 && (math.Abs(math.Round(count)/count-1) < 1e-12 || u.size == 1) {
			return driver.Public(strconv.FormatFloat(count, 'g', 12, 64) + u.name)
		}
	}
	return driver.Public(value)
}

// values maps the lower-case names of settings to parsed values.
type values map[string]string

func (v values) number(name string) int64 {
	n, _ := strconv.ParseInt(v[name], 10, 64)
	return n
}

// tuned returns the value that a server with these settings chooses at its start, if a setting is left at its default.
func (v values) tuned(name string) (value string, isTuned bool) {
	n := v.number("shared_buffers")
	switch name {
	case "wal_buffers":
		n = max(8, min(n/32, v.number("wal_segment_size")/max(v.number("wal_block_size"), 1)))
	case "commit_timestamp_buffers", "subtransaction_buffers", "transaction_buffers":
		n = max(16, min(n/512/16*16, 1024))
	case "io_max_concurrency":
		const helpers = 40 // the processes that no setting counts
		processes := v.number("max_connections") + v.number("autovacuum_worker_slots") + v.number("max_worker_processes") + v.number("max_wal_senders")
		n = max(1, min(n/max(processes+helpers, 1), 64))
	default:
		return "", false
	}
	return strconv.FormatInt(n, 10), true
}
