package mysql

import (
	"context"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// plugin is a plugin that the running server has.
type plugin struct {
	name     string // as its options begin
	library  string // empty if it is part of the program
	kind     string
	disabled bool
	lost     bool // true if the next start would not load it
}

func (p plugin) hasKeys() bool { return p.kind == "ENCRYPTION" || p.kind == "KEYRING" }

// owns reports whether an option belongs to the plugin. Two of the server's own options only look so.
func (p plugin) owns(option string) bool {
	return strings.HasPrefix(option+"_", p.name+"_") && option != "connect_timeout" && option != "wsrep_status_file"
}

func named(name string) func(plugin) bool { return func(p plugin) bool { return p.name == name } }

// plugins is what the server tells about its plugins.
type plugins struct {
	loaded []plugin
	// uninstalled is true if a plugin has been removed by a command, so that the files may have options that are no longer known.
	uninstalled bool
	// encrypted is true if some data is known to need the keys of a plugin.
	encrypted bool
}

func (all plugins) names() (names []string) {
	for _, p := range all.loaded {
		names = append(names, p.name)
	}
	return names
}

// readPlugins needs no privilege. With PROCESS, it also finds single tables that are encrypted.
func (s *server) readPlugins(ctx context.Context, v variables) (all plugins, err error) {
	rows, err := s.query(ctx, s.withoutWait("SELECT plugin_name, plugin_library, plugin_type, plugin_status FROM information_schema.plugins"))
	if err != nil {
		return all, err
	}
	for _, row := range rows {
		all.loaded = append(all.loaded, plugin{name: strings.ReplaceAll(strings.ToLower(row["plugin_name"]), "-", "_"), library: row["plugin_library"],
			kind: row["plugin_type"], disabled: row["plugin_status"] != "ACTIVE"})
	}
	counter, err := s.query(ctx, "SHOW GLOBAL STATUS LIKE 'Com_uninstall_plugin'")
	all.uninstalled = len(counter) == 1 && counter[0].number("value") > 0
	if slices.ContainsFunc(all.loaded, func(p plugin) bool { return p.hasKeys() && p.library != "" }) {
		tables, _ := s.query(ctx, s.withoutWait("SELECT 1 FROM information_schema."+
			s.choose("innodb_tablespaces_encryption WHERE min_key_version > 0", "innodb_tablespaces WHERE encryption = 'Y'")+" LIMIT 1"))
		all.encrypted = len(tables) > 0 || slices.ContainsFunc([]string{"innodb_encrypt_tables", "innodb_encrypt_log", "innodb_redo_log_encrypt", "innodb_undo_log_encrypt"},
			func(name string) bool { return v[name].value != "" && v[name].value != "OFF" })
	}
	return all, err
}

// libraryNames returns the files that an option such as plugin_load_add names.
func (o option) libraryNames() (names []string) {
	for entry := range strings.SplitSeq(o.value, ";") {
		if name := strings.Trim(entry[strings.IndexByte(entry, '=')+1:], ` "'`); name != "" {
			names = append(names, strings.TrimSuffix(name, ".so")+".so")
		}
	}
	return names
}

// loadsNewPlugin reports whether the next start loads a plugin whose options the running server cannot know.
func (n *nextStart) loadsNewPlugin() bool {
	return slices.ContainsFunc(n.options.libraries, func(library option) bool {
		return slices.ContainsFunc(library.libraryNames(), func(name string) bool {
			return !slices.ContainsFunc(n.plugins.loaded, func(p plugin) bool { return p.library == name }) && !n.lacksLibrary(name)
		})
	})
}

func (n *nextStart) lacksLibrary(name string) bool {
	dir := n.text("plugin_dir")
	return filepath.IsAbs(dir) && n.process.View.Missing(filepath.Join(dir, name))
}

func (n *nextStart) mayHavePlugin(is func(plugin) bool) bool {
	return n.loadsNewPlugin() || slices.ContainsFunc(n.plugins.loaded, func(p plugin) bool { return is(p) && !p.lost && (p.library != "" || !p.hasKeys()) })
}

// markLostPlugins finds the plugins whose library is gone, or that neither an option nor the table mysql.plugin names any more.
func (n *nextStart) markLostPlugins(ctx context.Context) {
	for i, p := range n.plugins.loaded {
		if p.library == "" || n.options.err != nil || n.otherProgram { // a new release may have the plugin built in
			continue
		}
		p.lost = n.lacksLibrary(p.library)
		if !p.lost && n.options.anyEdited && !slices.ContainsFunc(n.options.libraries, func(o option) bool { return strings.Contains(o.value, strings.TrimSuffix(p.library, ".so")) }) {
			rows, err := n.own.query(ctx, n.own.withoutWait("SELECT 1 FROM mysql.plugin WHERE dl IN (?, ?)"), p.library, strings.TrimSuffix(p.library, ".so"))
			p.lost = err == nil && len(rows) == 0
		}
		n.plugins.loaded[i] = p
	}
}

// judgeLostPlugins returns a harm for each lost plugin that an option or the data needs, and a fault for each other lost library.
func (n *nextStart) judgeLostPlugins(ctx context.Context) (harms []record.Harm, faults []needs.Fault) {
	const advice = "Restore the plugin's library, and the option that loads it."
	var judged []string
	for _, p := range n.plugins.loaded {
		if !p.lost {
			continue
		}
		without := "It would start without the plugin " + p.name
		orphan := slices.IndexFunc(n.options.all, func(o namedOption) bool { return p.owns(o.name) && !o.loose })
		harm := record.Harm{Kind: record.HarmAgainstData, Setting: p.name, Advice: advice}
		switch {
		case orphan >= 0 && !n.loadsNewPlugin():
			harm.Kind, harm.Advice = record.HarmFileError, advice+" Or remove the plugin's options."
			harm.Cause = "The server would not load the plugin " + p.name + ", and so would not start with its option in " + n.options.all[orphan].place() + "."
		case p.hasKeys() && n.plugins.encrypted && !n.mayHavePlugin(plugin.hasKeys):
			harm.Cause = without + ", so it could not decrypt its data."
		case p.kind == "STORAGE ENGINE" && !n.loadsNewPlugin() && n.hasTablesOf(ctx, p.name):
			harm.Cause = without + ", so it could not open the tables of that engine."
		default:
			continue
		}
		harms, judged = append(harms, harm), append(judged, p.library)
	}
	for _, p := range n.plugins.loaded {
		if p.lost && !slices.Contains(judged, p.library) {
			judged = append(judged, p.library)
			faults = append(faults, needs.Fault{Place: needs.Place{Setting: p.name}, Proven: true, Cause: "it would start without the plugin " + p.name,
				Advice: "restore its library and the option that loads it; if you no longer need it, uninstall it", Detail: "Its library is " + p.library + "."})
		}
	}
	return harms, faults
}

// hasTablesOf sees only the tables on which the driver's user has a privilege.
func (n *nextStart) hasTablesOf(ctx context.Context, engine string) bool {
	rows, _ := n.own.query(ctx, n.own.withoutWait("SELECT 1 FROM information_schema.tables WHERE engine = ? LIMIT 1"), engine)
	return len(rows) > 0
}

// firstKey matches the line of a key file that MariaDB cannot do without.
var firstKey = regexp.MustCompile(`(?m)^\s*0*1;(\d+;)?[[:xdigit:]]{32}`)

// keyFileFaults judges the content of the file of the plugin file_key_management.
func (n *nextStart) keyFileFaults() []needs.Fault {
	const setting = "file_key_management_filename"
	path, hasPassword := n.text(setting), n.options.values["file_key_management_filekey"].value != ""
	text, _, err := n.process.View.ReadFile(path)
	fault := needs.Fault{Place: n.at(setting), Fatal: n.needsKeys(), Proven: n.process.Edited(path), Advice: "restore the file, or correct file_key_management_filekey"}
	switch locked := strings.HasPrefix(string(text), "Salted__"); {
	case err != nil || !filepath.IsAbs(path), locked && hasPassword:
		return nil
	case locked:
		fault.Cause = "the file in " + fault.String() + " is encrypted, and no option has its password"
	case hasPassword:
		fault.Cause = "the file in " + fault.String() + " is not encrypted, although an option has a password for it"
	case !firstKey.Match(text):
		fault.Cause = "the file in " + fault.String() + " lacks the key with the ID 1"
	default:
		return nil
	}
	return []needs.Fault{fault}
}

// needsKeys reports whether MariaDB would not start, or could not read its data, without its keys.
func (n *nextStart) needsKeys() bool {
	return n.own.isMaria() && (n.plugins.encrypted || n.startsOn("encrypt_binlog") && n.startsOn("log_bin") ||
		slices.ContainsFunc([]string{"innodb_encrypt_tables", "innodb_encrypt_log", "innodb_encrypt_temporary_tables", "encrypt_tmp_files"}, n.startsOn))
}
