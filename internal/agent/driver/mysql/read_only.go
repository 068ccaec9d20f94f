package mysql

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// A server that starts without read_only takes writes until Finish has turned the setting on again. A proxy that routes by read_only
// needs only that moment to send a write to a replica.

// The settings that make a server read-only. Only MySQL has superReadOnly, which turns readOnly on too.
const (
	readOnly      = "read_only"
	superReadOnly = "super_read_only"
)

// readOnlyOptions holds the options that decide whether a server starts read-only.
type readOnlyOptions struct {
	found   map[string]option // readOnly, superReadOnly, server_id and init_file, as far as they are set
	unknown error             // why the options prove nothing
}

func readReadOnlyOptions(p process, own *server) readOnlyOptions {
	r := readOnlyOptions{found: map[string]option{}}
	switch err := readOptions(p, p.optionGroups(own.isMaria(), driver.Release(own.version())), r.set); {
	case err != nil:
		return readOnlyOptions{unknown: err}
	case r.found["server_id"].value != own.id(): // a build can have further default files, so absence alone is no proof
		r.unknown = errors.New("the agent does not find the option file that sets its server_id")
	case r.found["init_file"].value != "":
		r.unknown = errors.New("the agent does not read its init_file")
	}
	return r
}

// otherReadOnlySpelling matches rare spellings of the options, such as an abbreviation or the prefix "skip".
var otherReadOnlySpelling = regexp.MustCompile(`(?i)^((skip|disable|enable|maximum|loose)_)*(read_o|super_r|init_f)`)

func (r *readOnlyOptions) set(name string, o option) error {
	_, known := o.flagValue()
	isFlag := (name == readOnly || name == superReadOnly) && (known || slices.Contains(readOnlyModes, strings.ToUpper(o.value)))
	switch {
	case isFlag, name == "server_id", name == "init_file":
		r.found[name] = o
	case otherReadOnlySpelling.MatchString(name):
		return o.unclear()
	}
	return nil
}

// startsWith reports whether a saved value or an option is known to turn readOnly or superReadOnly on.
func (n *nextStart) startsWith(name string) bool {
	o, set := n.readOnly.found[name]
	if value, saved := n.persisted[name]; saved {
		o, set = option{value: value}, true
	}
	on, known := o.flagValue()
	return set && (on || !known) // the other values are MariaDB's stricter modes
}

// judgeReadOnly adds a harm if a read-only replica is certain to start writable. It adds a warning in the weaker cases: the options
// are unknown, the server is not a replica yet, or only superReadOnly is lost.
func (n *nextStart) judgeReadOnly(report *record.StartReport) {
	own, unknown := n.own, n.readOnly.unknown
	warn := func(text string) { report.NotChecked = agent.JoinReasons(text, report.NotChecked) }
	byCommand := func(name string) bool { return n.variables[name].origin != fromStart }
	switch {
	case own.isClustered() || !own.isMaria() && n.startsWith(superReadOnly):
	case n.startsWith(readOnly):
		if own.is(superReadOnly) && (unknown == nil || byCommand(superReadOnly)) {
			warn("administrators can write just after the start, unless an option file sets " + superReadOnly)
		}
	case unknown != nil:
		if own.isReadOnly() && (byCommand(readOnly) || byCommand(superReadOnly)) {
			warn(readOnly + " was set at run time, so clients can write just after the start, unless an option file sets it too; " +
				"check that yourself, because " + unknown.Error())
		}
	case own.isReadOnly() && own.link() != nil:
		report.Harms = append(report.Harms, record.Harm{Kind: record.HarmWritableReplica, Setting: readOnly,
			Cause:  "It is a read-only replica, but its options do not turn " + readOnly + " on. Clients could write to it just after its start.",
			Advice: n.adviseReadOnly()})
	case own.isReadOnly():
		warn("no option file sets " + readOnly + ", so clients can write just after the start")
	case n.handsOver && !n.fencesItself:
		warn("no option file sets " + readOnly + ", so its stop is refused if the hand-over sets that only at run time")
	}
}

// adviseReadOnly says how to make the server start as read-only as it is now.
func (n *nextStart) adviseReadOnly() string {
	name, value := readOnly, n.own.Variables[readOnly]
	if n.own.is(superReadOnly) {
		name, value = superReadOnly, "ON"
	}
	setting := name + " = " + value
	if _, saved := n.persisted[name]; saved {
		return "Run SET PERSIST " + setting + "."
	}
	if off, set := n.readOnly.found[name]; set {
		return "Set " + setting + " in " + off.place() + "." + off.afterEdit()
	}
	if id := n.readOnly.found["server_id"]; id.file != "" {
		return "Add " + setting + " below " + id.place() + "."
	}
	return "Add " + setting + " to an option file that the server reads, or to its command line." + option{}.afterEdit()
}
