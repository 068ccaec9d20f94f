package conf

import (
	"cmp"
	_ "embed"
	"fmt"
	"slices"
	"strings"
)

// A server reveals neither the types nor the defaults of its settings, so settings.txt lists them.
//
//go:embed settings.txt
var settingsText string

// A running server cannot say whether a command exists, if rename-command has removed that command. So commands.txt lists them.
//
//go:embed commands.txt
var commandsText string

// IsCommand reports whether any known release has a command with this name, which must be in lower case.
func IsCommand(name string) bool {
	_, names, _ := strings.Cut(commandsText, "\n")
	return slices.Contains(strings.Fields(names), name)
}

// Version is a release of Redis or Valkey.
type Version struct {
	Valkey       bool
	Major, Minor int
}

// ParseVersion parses a number such as 7.0.15.
func ParseVersion(number string, valkey bool) Version {
	v := Version{Valkey: valkey}
	_, _ = fmt.Sscanf(number, "%d.%d", &v.Major, &v.Minor) // after an error, the version is unknown to the table
	return v
}

// descendsFrom reports whether v is the other release or a successor of that release.
func (v Version) descendsFrom(other Version) bool {
	if v.Valkey && !other.Valkey {
		v = Version{Major: 7, Minor: 2}
	}
	return v.Valkey == other.Valkey && cmp.Or(v.Major-other.Major, v.Minor-other.Minor) >= 0
}

// setting is a row of settings.txt.
type setting struct {
	name    string
	kind    string   // empty if the table lacks the setting
	allowed []string // the choices of an enumeration, or the bounds of a number
	initial string
}

// table holds the settings of one release, by name and by alias.
type table struct {
	rows  map[string]setting
	exact bool // false if the rows come from an earlier release
}

func tableFor(v Version) table {
	t := table{rows: map[string]setting{}}
	applies := false
	for line := range strings.Lines(settingsText) {
		first, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch {
		case strings.HasPrefix(first, "["):
			section := ParseVersion(rest, first == "[valkey")
			applies, t.exact = v.descendsFrom(section), t.exact || v == section
		case applies && first != "":
			names := strings.Split(first, ",")
			kind, initial, _ := strings.Cut(rest, " ")
			kind, allowed, _ := strings.Cut(kind, ":")
			for _, name := range names {
				t.rows[name] = setting{names[0], kind, strings.Split(allowed, ","), initial}
			}
		}
	}
	return t
}

func (t table) find(name string) setting {
	if s, known := t.rows[name]; known {
		return s
	}
	return setting{name: name}
}

// Knows reports whether the table has the type of a setting.
func Knows(v Version, name string) bool { return tableFor(v).find(name).kind != "" }

// Value is the value of a setting. Values that mean the same have the same Text.
type Value struct {
	Text   string
	Public bool // true for a number, a boolean, an enumeration or an address
	Set    bool // true if a directive sets the value; Place is the last such directive
	Place
}

// Values maps the names of settings to their values. It has no aliases.
type Values map[string]Value

// Running converts the response to CONFIG GET.
func Running(v Version, response map[string]string) Values {
	t, values := tableFor(v), Values{}
	for name, text := range response {
		s := t.find(strings.ToLower(name))
		values[s.name] = s.reported(text)
	}
	return values
}

// reported converts a value as CONFIG GET prints it.
func (s setting) reported(text string) Value {
	if parsed, err := s.parse([]string{text}, ""); err == nil {
		return Value{Text: parsed, Public: s.public()}
	}
	return Value{Text: text, Public: s.public() && text == ""}
}

func (s setting) public() bool { return s.kind != "" && s.kind != "text" && s.kind != "filename" }
