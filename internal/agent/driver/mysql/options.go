package mysql

import (
	"context"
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
	values  map[string]option
	unknown []namedOption
	known   []string // the names of all options that the server has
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

// readAllOptions needs the names of the loaded plugins, each of which is an option too.
func readAllOptions(p process, own *server, all variables, plugins []string) *startOptions {
	o := &startOptions{values: map[string]option{}}
	p.skipped = func(path string) { o.closed = append(o.closed, path) }
	o.process, o.known = p, slices.Concat(slices.Sorted(maps.Keys(all)), otherOptions(own.isMaria()), plugins, filterNames)
	o.err = readOptions(p, p.optionGroups(own.isMaria(), driver.Release(own.version())), func(written string, value option) error {
		name, value := resolveName(strings.ToLower(written), value, all, o.known, own.isMaria())
		switch earlier, repeated := o.values[name]; {
		case name == "":
			if !value.loose && !slices.ContainsFunc(otherPrefixes, func(prefix string) bool { return strings.HasPrefix(written, prefix) }) {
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
	for _, other := range o.unknown {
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

// readPlugins returns the names of the loaded plugins, and of the files from which they come. That needs no privilege.
func (s *server) readPlugins(ctx context.Context) (names []string, err error) {
	rows, err := s.query(ctx, s.withoutWait("SELECT plugin_name, plugin_library FROM information_schema.plugins"))
	for _, row := range rows {
		names = append(names, strings.ReplaceAll(strings.ToLower(row["plugin_name"]), "-", "_"), row["plugin_library"])
	}
	return names, err
}

// libraryNames returns the files that an option such as plugin_load_add names.
func (o option) libraryNames() (names []string) {
	for plugin := range strings.SplitSeq(o.value, ";") {
		if name := strings.TrimSpace(plugin[strings.IndexByte(plugin, '=')+1:]); name != "" {
			names = append(names, strings.TrimSuffix(name, ".so")+".so")
		}
	}
	return names
}

// loadsNewPlugin reports whether the next start loads a plugin whose options the running server cannot know.
func (o *startOptions) loadsNewPlugin(plugins []string) bool {
	return slices.ContainsFunc(o.libraries, func(library option) bool {
		return o.process.edited(library) && slices.ContainsFunc(library.libraryNames(), func(name string) bool { return !slices.Contains(plugins, name) })
	})
}

func (o option) at(setting string) needs.Place {
	return needs.Place{Setting: setting, File: o.file, Line: o.line}
}

// faults returns the options that the server would reject or miss. An option that the running server has accepted is no fault.
func (o *startOptions) faults(all variables, plugins []string) (faults []needs.Fault, notChecked string) {
	if line, rejected := errors.AsType[*rejectedLine](o.err); rejected && o.process.edited(line.option) {
		return []needs.Fault{{Place: line.at(""), Proven: true, Cause: line.Error(), Advice: "correct that line"}}, ""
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
		case !o.process.edited(unknown.option):
		case o.loadsNewPlugin(plugins):
			notChecked = "the agent does not know the options of a plugin that is not loaded yet"
		default:
			fault := needs.UnknownOption(unknown.at(""), unknown.name, o.known, unknown.place()+" has an option that neither the server nor a loaded plugin knows")
			fault.Proven = true
			faults = append(faults, fault)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(o.values)) {
		if value := o.values[name]; o.process.edited(value) && all[name].rejects(value.value) {
			faults = append(faults, needs.Fault{Place: value.at(name), Proven: true, Cause: value.place() + " has an invalid value for " + name, Advice: "correct that line"})
		}
	}
	return faults, notChecked
}
