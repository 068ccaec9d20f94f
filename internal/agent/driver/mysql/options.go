package mysql

import (
	_ "embed"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// A server lists its variables and its plugins, but not its other options.
//
//go:embed options.txt
var optionsText string

// otherOptions returns the options of MariaDB or MySQL that are no variables.
func otherOptions(maria bool) []string {
	_, all, _ := strings.Cut(optionsText, "[mariadb]")
	ofMaria, ofMySQL, _ := strings.Cut(all, "[mysql]")
	if maria {
		return strings.Fields(ofMaria)
	}
	return strings.Fields(ofMySQL)
}

// otherPrefixes begin whole families of options that are no variables.
var otherPrefixes = []string{"performance_schema_consumer_", "debug_", "feedback_", "ndb", "keyring_migration_", "defaults_", "no_defaults", "maximum_"}

// otherNames maps options to the variables that they set, if the server has no variable with the option's name.
var otherNames = map[string]string{"default_time_zone": "time_zone", "transaction_isolation": "tx_isolation", "transaction_read_only": "tx_read_only",
	"table_cache": "table_open_cache", "ignore_db_dir": "ignore_db_dirs"}

// startOptions holds all options of the next start.
type startOptions struct {
	process process
	// values has the last option for each variable, by the variable's name, and the other known options by their own names.
	values   map[string]option
	all      []namedOption // the known options in their order, also those that a later one overrides
	unknown  []namedOption
	unlisted []namedOption // accepted, although the server lists no variable for them
	known    []string      // the names of all options that the server has
	// libraries are the arguments of plugin_load and plugin_load_add.
	libraries []option
	closed    []string // the files that the server would skip, because its user may not read them
	anyEdited bool     // true if an option file has been changed, added or removed since the server started
	err       error    // why the options are not known
}

type namedOption struct {
	name string
	option
}

// readAllOptions needs the loaded plugins, because the name of each is an option too.
func readAllOptions(p process, own *server, all variables, plugins plugins) *startOptions {
	o := &startOptions{values: map[string]option{}}
	p.skipped = func(path string) { o.closed = append(o.closed, path) }
	o.process, o.known = p, slices.Concat(slices.Sorted(maps.Keys(all)), otherOptions(own.isMaria()), plugins.names(), filterNames)
	o.err = readOptions(p, p.optionGroups(own.isMaria(), driver.Release(own.version())), func(written string, value option) error {
		name, value := resolveName(strings.ToLower(written), value, all, o.known, own.isMaria())
		if name != "" {
			o.all = append(o.all, namedOption{name, value})
		}
		switch earlier, repeated := o.values[name]; {
		case name == "":
			// The server accepts the options of a disabled plugin, and MariaDB those of a named connection or key cache.
			_, instanceOf, _ := strings.Cut(written, ".")
			accepted := slices.Contains(o.known, instanceOf) || slices.ContainsFunc(plugins.loaded, func(p plugin) bool { return p.disabled && p.owns(written) })
			if accepted {
				o.unlisted = append(o.unlisted, namedOption{written, value})
			} else if !value.loose && !slices.ContainsFunc(otherPrefixes, func(prefix string) bool { return strings.HasPrefix(written, prefix) }) {
				o.unknown = append(o.unknown, namedOption{written, value})
			}
			return nil
		case strings.HasSuffix(name, "plugin_load") || name == "plugin_load_add":
			o.libraries = append(o.libraries, value)
		case repeated && slices.Contains(filterNames, name):
			value.value = strings.Join(slices.Sorted(strings.SplitSeq(earlier.value+","+value.value, ",")), ",")
		case repeated && strings.Contains(all[name].value, "=on"): // each line changes only the flags that it names
			value.value = earlier.value + "," + value.value
		}
		o.values[name] = value
		if other, same := synonym(name, value); own.isMaria() && slices.Contains(o.known, other) {
			o.values[other] = same
		}
		return nil
	})
	return o
}

// uncompared returns a hash of the options that set no variable.
func (o *startOptions) uncompared(all variables) string {
	var lines []string
	for name, value := range o.values {
		if _, isVariable := all[name]; !isVariable {
			lines = append(lines, name+"="+value.value)
		}
	}
	for _, library := range o.libraries {
		lines = append(lines, library.value)
	}
	for _, other := range slices.Concat(o.unknown, o.unlisted) {
		lines = append(lines, other.name+"="+other.value)
	}
	slices.Sort(lines)
	return driver.Private(strings.Join(lines, "\n")).Hash
}

// resolveName returns the variable or the other option that a name means, or "". It applies prefixes such as "skip" to the value.
func resolveName(name string, o option, all variables, known []string, maria bool) (string, option) {
	for _, spelling := range []string{name, newWords.Replace(name), otherNames[name]} {
		if _, isVariable := all[spelling]; isVariable {
			return spelling, o
		}
	}
	if slices.Contains(known, name) || slices.Contains(known, strings.TrimPrefix(name, "plugin_")) {
		return name, o
	}
	switch prefix, rest, _ := strings.Cut(name, "_"); prefix {
	case "skip", "disable":
		o.value = "OFF"
		return resolveName(rest, o, all, known, maria)
	case "enable":
		return resolveName(rest, o, all, known, maria)
	case "autoset":
		o.value = `\`
		return resolveName(rest, o, all, known, maria)
	}
	longer := slices.Compact(slices.Sorted(slices.Values(slices.DeleteFunc(slices.Clone(known), func(other string) bool { return !strings.HasPrefix(other, name) }))))
	if maria && name != "" && len(longer) == 1 { // MariaDB accepts an abbreviation
		return longer[0], o
	}
	return "", o
}

func (o option) at(setting string) needs.Place {
	return needs.Place{Setting: setting, File: o.file, Line: o.line}
}

// faults returns the options that the server would reject or miss. An option that the running server has accepted is no fault.
func (n *nextStart) faults() (faults []needs.Fault, notChecked string) {
	o := n.options
	if line, rejected := errors.AsType[*rejectedLine](o.err); rejected && o.process.edited(line.option) {
		return []needs.Fault{{Place: line.at(""), Proven: true, Fatal: !line.included, Cause: line.Error(), Advice: "correct that line"}}, ""
	} else if rejected && !line.included && strings.HasPrefix(line.what, "includes") { // the folder has gone since the start
		return []needs.Fault{{Place: line.at(""), Proven: true, Fatal: true, Cause: line.Error(), Advice: "create that folder, or remove that line"}}, ""
	} else if o.err != nil {
		return nil, ""
	}
	for _, path := range o.closed {
		if o.process.edited(option{file: path}) {
			faults = append(faults, needs.Fault{Place: needs.Place{Setting: "files", File: path}, Advice: "let that user read the file",
				Cause: "the server's user may not read " + path + ", so the server would start without its options"})
		}
	}
	for _, unknown := range o.unknown {
		switch {
		case !o.process.edited(unknown.option) && !n.plugins.uninstalled:
		case n.loadsNewPlugin():
			notChecked = "the agent does not know the options of a plugin that is not loaded yet"
		default:
			fault := needs.UnknownOption(unknown.at(""), unknown.name, o.known, unknown.place()+" has an option that neither the server nor a loaded plugin knows")
			fault.Proven, fault.Fatal = true, fault.Fatal || n.programLacks(unknown.name)
			faults = append(faults, fault)
		}
	}
	for _, value := range o.all {
		if o.process.edited(value.option) && !value.loose && n.variables[value.name].rejects(value.option) {
			// The server starts without a plugin that rejects its options.
			optional := slices.ContainsFunc(n.plugins.loaded, func(p plugin) bool { return p.owns(value.name) && !slices.Contains(essentialPlugins, p.name) })
			faults = append(faults, needs.Fault{Place: value.at(value.name), Proven: true, Fatal: !optional && !n.otherProgram,
				Cause: value.place() + " has an invalid value for " + value.name, Advice: "correct that line"})
		}
	}
	return append(faults, n.keyFileFaults()...), notChecked
}

var essentialPlugins = []string{"innodb", "aria", "myisam", "binlog", "wsrep"}
