package mysql

import (
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A server rounds, limits and respells the values of its options. This file says whether an option would give a variable another value.

// match is the result of comparing an option with a variable.
type match int

const (
	matches match = iota
	differs
	inDoubt
	unset // no option is known to set the variable
)

var (
	number = regexp.MustCompile(`(?i)^([-+]?(?:\d+(?:\.\d*)?|\.\d+))(?:([kmgtpe])b?)?$`)
	// rounded matches the variables that the server rounds to a multiple of some block.
	rounded = regexp.MustCompile(`size|packet|length|stack|_limit$|_buffer$`)
	// lowered matches the variables that the server lowers to fit its limit of open files, or another variable.
	lowered = regexp.MustCompile(`^(max_connections|table_open_cache|innodb_open_files|back_log|innodb_(buffer_pool_(instances|chunk_size)|page_cleaners|purge_threads))$`)
	// chosen matches the variables whose values the server completes or chooses.
	chosen = regexp.MustCompile(`^(open_files_limit|innodb_monitor_\w+|relay_log_space_limit|` +
		`session_track_system_variables|innodb_(use_native_aio|numa_interleave|flush_method)|(slave|replica)_(skip_errors|transaction_retry_errors)|wsrep_node_\w+)$`)
)

func parseNumber(text string) (float64, bool) {
	parts := number.FindStringSubmatch(text)
	if parts == nil {
		return 0, false
	}
	n, _ := strconv.ParseFloat(parts[1], 64)
	if parts[2] != "" {
		n *= math.Pow(1024, float64(strings.Index("kmgtpe", strings.ToLower(parts[2]))+1))
	}
	return n, true
}

// compare returns how an option relates to the variable's value, and the option's value in the variable's spelling.
func (v variable) compare(name string, o option) (_ match, spelled string) {
	if index, err := strconv.Atoi(o.value); err == nil && v.choices != "" && !v.isList && index >= 0 && index <= strings.Count(v.choices, ",") {
		o.value = strings.Split(v.choices, ",")[index]
	}
	text := o.value
	on, isFlag := o.flagValue()
	running, isNumber := parseNumber(v.value)
	wanted, wantsNumber := parseNumber(text)
	switch {
	case text == v.value && !o.bare:
		return matches, text
	case o.isQuoted():
		return inDoubt, text
	case name == "wsrep_cluster_name":
		return differs, text
	case name == providerSetting:
		return compareProviderOptions(v.value, text), text
	case v.value == "ON" || v.value == "OFF":
		if name == "log_bin" && text != "OFF" { // its value is the name of a file
			on, isFlag = true, true
		}
		if isFlag {
			spelled = map[bool]string{true: "ON", false: "OFF"}[on]
			return unless(spelled == v.value, name), spelled
		}
	case isNumber && wantsNumber && v.public:
		return v.compareNumbers(name, running, wanted), strconv.FormatFloat(wanted, 'f', -1, 64)
	}
	switch have, want := spelling(v.value), spelling(text); {
	case have == want, strings.HasPrefix(have, "/") && !strings.HasPrefix(want, "/") && want != "" && strings.Contains(have+".", "/"+want+"."):
		return matches, text
	case strings.Contains(v.value, "=on") || strings.Contains(v.value, "=off"):
		return compareFlags(have, want), text
	case strings.Contains(have+want, ","):
		return compareSets(have, want), text
	case strings.HasPrefix(have, "/") && strings.HasPrefix(want, "/") && strings.HasPrefix(have, want+"."): // the server has added a suffix
		return matches, text
	case isFlag && (text != "" || o.bare) || isNumber || wantsNumber || v.value == "NULL" || want != "" && strings.HasPrefix(have, want): // an index of a choice, no value, or an abbreviation
		return inDoubt, text
	}
	return unless(false, name), text
}

func unless(equal bool, name string) match {
	switch {
	case equal:
		return matches
	case chosen.MatchString(name):
		return inDoubt
	}
	return differs
}

func (v variable) compareNumbers(name string, running, wanted float64) match {
	const smallestBlock, largestBlock = 4096, 1 << 30
	block := float64(min(int64(running)&-int64(running), largestBlock)) // the largest of which the value is a multiple
	if v.step > 0 {
		block = min(block, v.step)
	}
	switch gap := math.Abs(running - wanted); {
	case gap < 1e-6:
		return matches
	case wanted < v.least, v.most != 0 && wanted > v.most, lowered.MatchString(name) && wanted > running && (v.adjusted || v.fromFile && v.initial == nil):
		return inDoubt
	case name == "innodb_buffer_pool_size" && (wanted < running || v.step > 0) && gap < min(block, running/2), name != "innodb_buffer_pool_size" && rounded.MatchString(name) &&
		running >= 1024 && gap < min(block, max(smallestBlock, running/32)):
		return inDoubt
	}
	return unless(false, name)
}

var usualSpellings = strings.NewReplacer("utf8mb4", "utf8mb4", "utf8mb3", "utf8", " ", "", "-", "_")

func spelling(value string) string {
	if strings.Contains(value, "/") && !strings.Contains(value, "://") {
		return filepath.Clean(value)
	}
	return usualSpellings.Replace(strings.ToLower(value))
}

// compareFlags compares a list such as optimizer_switch, of which an option names only some flags.
func compareFlags(have, want string) match {
	last := map[string]string{}
	for flag := range strings.SplitSeq(want, ",") {
		name, _, _ := strings.Cut(flag, "=")
		last[name] = flag
	}
	for name, flag := range last {
		if !strings.HasSuffix(flag, "=on") && !strings.HasSuffix(flag, "=off") || !strings.Contains(","+have, ","+name+"=") {
			return inDoubt
		} else if !slices.Contains(strings.Split(have, ","), flag) {
			return differs
		}
	}
	return matches
}

// compareProviderOptions compares Galera's options, of which an option names only some. Galera respells them, so a difference proves nothing.
func compareProviderOptions(have, want string) match {
	running := providerOptions(have)
	for name, value := range providerOptions(want) {
		if !strings.EqualFold(running[name], value) && (!isYes(value) || !isYes(running[name])) {
			return inDoubt
		}
	}
	return matches
}

// combinations are the members of a set such as sql_mode that stand for several others.
var combinations = []string{"all", "ansi", "db2", "maxdb", "mssql", "oracle", "postgresql", "traditional", "0", "1"}

func compareSets(have, want string) match {
	members := func(list string) []string {
		return slices.Compact(slices.Sorted(slices.Values(strings.FieldsFunc(list, func(r rune) bool { return r == ',' }))))
	}
	switch wanted := members(want); {
	case slices.Equal(members(have), wanted):
		return matches
	case slices.ContainsFunc(wanted, func(member string) bool { return slices.Contains(combinations, member) }) &&
		!slices.ContainsFunc(wanted, func(member string) bool { return len(member) > len("all") && !slices.Contains(members(have), member) }): // a combination lists itself
		return inDoubt
	}
	return differs
}

// wholeNumber matches what a server accepts for an integer. It ignores what follows a unit.
var wholeNumber = regexp.MustCompile(`(?i)^[-+]?\d*([kmgtpe].*)?$`)

// rejects reports whether the server is known not to accept an option. The value OFF may stand for the prefix "skip".
func (v variable) rejects(o option) bool {
	_, isNumber := parseNumber(o.value)
	switch {
	case o.bare:
		return v.needsValue && v.numeric
	case o.value == "" || o.value == "OFF" || o.isQuoted():
		return false
	case v.numeric:
		return !wholeNumber.MatchString(o.value)
	}
	return v.choices != "" && !isNumber && slices.ContainsFunc(strings.Split(strings.ToLower(o.value), ","), func(word string) bool {
		word, _, _ = strings.Cut(word, "=")
		if strings.Contains(o.value, "=") {
			word = strings.TrimSpace(word)
		}
		return !slices.Contains([]string{"all", "default", "on", "off", "true", "false"}, word) && !strings.Contains(","+strings.ToLower(v.choices), ","+strings.TrimRight(word, " "))
	})
}
