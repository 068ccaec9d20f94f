package mysql

import (
	"cmp"
	"context"
	"debug/elf"
	"encoding/json"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	spell "github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/record"
)

// rejection is a rule by which the server refuses to start, although each value has the right type.
type rejection struct {
	// settings are those on which the rule depends. It counts only if one of them changes. The harm names the first that does.
	settings []string
	// problem is a clause that follows the name of that setting.
	problem, advice string
	applies         func(ctx context.Context, n *nextStart) bool
}

var rejections = []rejection{
	{[]string{"gtid_mode", "enforce_gtid_consistency"}, "gtid_mode = ON needs enforce_gtid_consistency = ON", "Set both, in an option file or with SET PERSIST.",
		func(_ context.Context, n *nextStart) bool {
			mode, known := n.nextValue("gtid_mode")
			enforces, alsoKnown := n.nextValue("enforce_gtid_consistency")
			return known && alsoKnown && strings.EqualFold(mode, "ON") && slices.Contains([]string{"OFF", "WARN"}, strings.ToUpper(enforces))
		}},
	{[]string{"binlog_format"}, "Galera needs binlog_format = ROW", "Set binlog_format = ROW.", func(_ context.Context, n *nextStart) bool {
		format, _ := n.nextValue("binlog_format")
		return n.own.isGalera() && n.own.atLeast(10, 11) && n.startsOn("wsrep_on") && slices.Contains([]string{"MIXED", "STATEMENT"}, strings.ToUpper(format))
	}},
	{[]string{"character_set_server", "collation_server"}, "the character set or the collation is unknown, or they do not belong together",
		"Choose a pair that SHOW COLLATION lists, and set both.", rejectsCollation},
	{[]string{"time_zone"}, "the server does not know that time zone", "Load the time zone tables first, or write an offset such as +00:00.",
		func(ctx context.Context, n *nextStart) bool {
			zone, _ := n.nextValue("time_zone")
			rows, _ := n.own.query(ctx, n.own.withoutWait("SELECT CONVERT_TZ('2020-01-01', '+00:00', ?) IS NULL AS unknown"), zone)
			return zone != "" && len(rows) == 1 && rows[0].number("unknown") == 1
		}},
	{[]string{"default_storage_engine"}, noEngine, installEngine, lacksEngine("default_storage_engine")},
	{[]string{"default_tmp_storage_engine"}, noEngine, installEngine, lacksEngine("default_tmp_storage_engine")},
	{[]string{"enforce_storage_engine"}, noEngine, installEngine, lacksEngine("enforce_storage_engine")},
	{[]string{"innodb_data_file_path"}, badFiles, writeFiles, misspellsFiles("innodb_data_file_path")},
	{[]string{"innodb_temp_data_file_path"}, badFiles, writeFiles, misspellsFiles("innodb_temp_data_file_path")},
	{[]string{"innodb_buffer_pool_size"}, "InnoDB needs a larger buffer pool", "Add the unit to the size, such as M or G.", func(_ context.Context, n *nextStart) bool {
		size, isNumber := parseNumber(n.text("innodb_buffer_pool_size"))
		page, _ := parseNumber(n.variables["innodb_page_size"].value)
		return n.own.isMaria() && n.own.atLeast(10, 11) && isNumber && size < 256*page
	}},
	{[]string{"innodb_compression_algorithm"}, "no plugin provides that algorithm", "Install the package of its provider.", func(_ context.Context, n *nextStart) bool {
		name, _ := n.nextValue("innodb_compression_algorithm")
		name = strings.ToLower(name)
		return n.own.atLeast(10, 7) && slices.Contains([]string{"lz4", "lzo", "lzma", "bzip2", "snappy"}, name) && !n.mayHavePlugin(named("provider_"+name))
	}},
	{[]string{"innodb_encrypt_tables"}, noKeys, loadKeys, lacksKeys("innodb_encrypt_tables")},
	{[]string{"innodb_encrypt_log"}, noKeys, loadKeys, lacksKeys("innodb_encrypt_log")},
	{[]string{"innodb_encrypt_temporary_tables"}, noKeys, loadKeys, lacksKeys("innodb_encrypt_temporary_tables")},
	{[]string{"encrypt_tmp_files"}, noKeys, loadKeys, lacksKeys("encrypt_tmp_files")},
	{[]string{"encrypt_binlog", "log_bin"}, noKeys, loadKeys, lacksKeys("encrypt_binlog", "log_bin")},
	{[]string{"binlog_encryption", "log_bin"}, noKeys, loadKeys, lacksKeys("binlog_encryption", "log_bin")},
	{[]string{clusterAddress}, "the address does not begin with gcomm://", "Write gcomm:// before the list of nodes.", func(_ context.Context, n *nextStart) bool {
		address, _ := n.nextValue(clusterAddress)
		return n.own.isGalera() && n.startsOn("wsrep_on") && address != "" && !strings.Contains(address, "://")
	}},
}

const (
	noEngine, installEngine = "the server has no such storage engine", "Install the engine first, or name one that SHOW ENGINES lists."
	badFiles, writeFiles    = "InnoDB cannot parse the list of files", "Write NAME:SIZE for each file. Only the last one may add :autoextend, or :autoextend:max:SIZE."
	noKeys, loadKeys        = "encryption needs a plugin that has the keys", "Load such a plugin, or turn encryption off."
)

// rejectedSettings returns the harms of the settings with which the server does not start.
func (n *nextStart) rejectedSettings(ctx context.Context) (harms []record.Harm) {
	reject := func(name, problem, advice string) {
		harms = append(harms, record.Harm{Kind: record.HarmFileError, Setting: name, Advice: advice,
			Cause: "The server would not start with " + n.at(name).String() + ": " + problem + "."})
	}
	for _, r := range rejections {
		at := slices.IndexFunc(r.settings, func(name string) bool {
			_, changes := n.changeOf(name)
			o, set := n.options.values[name]
			result, _ := n.compareOption(name)
			return (changes || set && result == inDoubt && !o.isQuoted()) && !o.loose
		})
		if at >= 0 && !n.otherProgram && r.applies(ctx, n) {
			reject(r.settings[at], r.problem, r.advice)
		}
	}
	if next, known := n.nextProviderOptions(); known {
		running := slices.Sorted(maps.Keys(providerOptions(n.variables[providerSetting].value)))
		for _, name := range slices.Sorted(maps.Keys(next)) { // Galera lists only some of its options
			if meant := spell.Mistyped(name, running); meant != "" && !slices.Contains(running, name) && !strings.HasPrefix(name, "socket.ssl") {
				reject(providerSetting, "Galera does not know one of the options", "Write "+meant+" there.")
				break
			}
		}
	}
	if next := n.options.values["innodb"]; n.own.isMaria() && slices.Contains([]string{"OFF", "0"}, strings.ToUpper(next.value)) && n.variables["innodb_page_size"].value != "" {
		harms = append(harms, record.Harm{Kind: record.HarmAgainstData, Setting: "innodb", Advice: "Remove that option.",
			Cause: "InnoDB is turned off in " + next.place() + ", so the server would not start, or would lack InnoDB's tables."})
	}
	return harms
}

// nextText returns the next value of a variable as it is written, or "" if nothing sets it.
func (n *nextStart) nextText(name string) string {
	return cmp.Or(n.persisted[name], n.options.values[name].value)
}

func rejectsCollation(ctx context.Context, n *nextStart) bool {
	const unknownCharset, wrongCollation, unknownCollation = 1115, 1253, 1273
	charsets, collation := []string{n.nextText("character_set_server")}, n.nextText("collation_server")
	if next, changes := n.changeOf("character_set_server"); changes {
		charsets[0] = next
	} else if charsets[0] == "" { // a build can have its own default
		charsets = []string{n.variables["character_set_server"].value, "utf8mb4"}
		if n.own.isMaria() && !n.own.atLeast(11, 6) {
			charsets[1] = "latin1"
		}
	}
	_, otherAliases := n.changeOf("old_mode")
	return !otherAliases && !slices.ContainsFunc(charsets, func(charset string) bool {
		statement, args := "SELECT CONVERT('' USING ?)", []any{charset}
		if collation != "" {
			statement, args = statement+" COLLATE ?", append(args, collation)
		}
		return strings.ContainsAny(charset+collation, `,"'\`) || !hasNumber(n.own.exec(ctx, n.own.withoutWait(statement), args...), unknownCharset, wrongCollation, unknownCollation)
	})
}

func lacksEngine(setting string) func(context.Context, *nextStart) bool {
	return func(_ context.Context, n *nextStart) bool {
		name := strings.ToLower(n.nextText(setting))
		return !slices.Contains([]string{"", "innobase", "heap", "merge", "maria", "ndb"}, name) && !n.mayHavePlugin(named(name))
	}
}

func misspellsFiles(setting string) func(context.Context, *nextStart) bool {
	return func(_ context.Context, n *nextStart) bool {
		text := n.nextText(setting)
		return text != "" && !strings.Contains(text, "raw") && !strings.Contains(text, "autoshrink") && parseDataFiles(text) == nil
	}
}

func lacksKeys(settings ...string) func(context.Context, *nextStart) bool {
	return func(ctx context.Context, n *nextStart) bool {
		if slices.ContainsFunc(settings, func(name string) bool { return !n.startsOn(name) }) || n.mayHavePlugin(plugin.hasKeys) {
			return false
		}
		if n.own.isMaria() {
			return true
		}
		program, _ := machine.Program(n.process.PID) // a manifest loads a component with keys
		return n.process.View.Missing(program+".my") && !n.process.View.Foreign
	}
}

// savedFileHarms judges MySQL's mysqld-auto.cnf. The server lists the values that it has saved, even if that file is gone.
func (n *nextStart) savedFileHarms() []record.Harm {
	if n.own.isMaria() || n.persisted == nil || n.process == nil {
		return nil
	}
	path := filepath.Join(n.variables["datadir"].value, "mysqld-auto.cnf")
	text, _, err := n.process.View.ReadFile(path)
	if off, set := n.options.values["persisted_globals_load"]; machine.IsAbsent(err) && !n.process.Hidden() || set && !n.isSet("persisted_globals_load") && !off.isQuoted() {
		n.persisted = nil
	} else if err == nil && !json.Valid(text) && n.process.Edited(path) {
		return []record.Harm{{Kind: record.HarmFileError, Setting: "mysqld-auto.cnf", Cause: "The server would not start, because its mysqld-auto.cnf is no valid JSON.",
			Advice: "Save any variable with SET PERSIST, so that the server writes the file again."}}
	}
	return nil
}

// modifiers matches the prefixes that change the meaning of an option.
var modifiers = regexp.MustCompile(`^((skip|disable|enable|autoset|maximum|plugin|loose)_)+`)

// programLacks reports whether an option is certain to be unknown to the program of the next start, because that has no such text. The
// program composes the names of a plugin's options.
func (n *nextStart) programLacks(name string) bool {
	const maxTexts = 64 << 20
	name = modifiers.ReplaceAllString(name, "")
	for _, p := range n.plugins.loaded {
		if rest, found := strings.CutPrefix(name, p.name+"_"); found && p.library != "" {
			return false
		} else if found && n.otherProgram {
			name = rest
		}
	}
	if n.programTexts == nil {
		program, _ := machine.Program(n.process.PID)
		texts, _ := machine.Read(n.process.View, program, func(file *os.File, _ fs.FileInfo) ([]byte, error) {
			parsed, err := elf.NewFile(file)
			if err != nil || parsed.Section(".rodata") == nil || parsed.Section(".rodata").Size > maxTexts {
				return nil, err
			}
			return parsed.Section(".rodata").Data()
		})
		n.programTexts = new(strings.ReplaceAll(string(texts), "-", "_"))
	}
	has := func(text string) bool { return strings.Contains(*n.programTexts, text) }
	// The linker stores a text only once if it is the end of another. A variable explains such a match.
	endsOther := slices.ContainsFunc(n.options.known, func(other string) bool { return strings.HasSuffix(other, "_"+name) }) && !n.otherProgram
	abbreviates := n.own.isMaria() && slices.ContainsFunc(n.options.known, func(other string) bool { return strings.HasPrefix(other, name) })
	return has("max_connections") && !strings.Contains(name, ".") && !abbreviates && (!has(name+"\x00") || endsOther && !has("\x00"+name+"\x00"))
}
