package conf

import (
	"errors"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// Server is the running server whose files are evaluated.
type Server struct {
	// Settings is the response to CONFIG GET, for "*" and for the names from Files.Unlisted.
	Settings map[string]string
	Modules  int // the number of modules that were loaded from files
	// Lenient is true if the program that starts may accept lines that this package rejects. Such lines are then not fatal.
	Lenient bool
	// Replaced is true if that is because the program has been replaced.
	Replaced bool
}

// Outcome is the configuration with which a server would start.
type Outcome struct {
	// Values lacks the settings whose values are in doubt.
	Values   Values
	Problems []Problem
	// NoDefault lists the settings that neither the files nor the table have.
	NoDefault []string
	// Renamed maps the commands that lose their names, in lower case, to their directives.
	Renamed map[string]Place
	Modules int
	// Exact is false if the table lacks the server's release, so that the defaults are those of an earlier release.
	Exact    bool
	Complete bool // true if all lines could be read

	view       machine.View
	user       *Place   // the last user line
	badBind    *Problem // of the bind that takes effect
	aclFile    []Problem
	newNames   map[string]bool // the names that rename-command has given to commands
	hasModules bool
}

// ignored lists directives that some releases accept although CONFIG GET does not know them.
var ignored = []string{"list-max-ziplist-entries", "list-max-ziplist-value", "lua-replicate-commands", "io-threads-do-reads", "dynamic-hz",
	"events-per-io-thread", "sanitize-dump-payload", "cluster-config-file"}

var namePattern = regexp.MustCompile(`^[\w.-]{1,80}$`)

// Unlisted returns the names in the files that the response to CONFIG GET * lacks. A server reports its hidden settings only by name.
func (f *Files) Unlisted(response map[string]string) (names []string) {
	const most = 200
	for _, d := range f.directives {
		if _, listed := response[d.name]; !listed && len(names) < most && namePattern.MatchString(d.name) && !slices.Contains(names, d.name) {
			names = append(names, d.name)
		}
	}
	return names
}

// evaluation applies directives one by one.
type evaluation struct {
	Outcome
	files   *Files
	server  Server
	table   table
	users   map[string]bool
	modules map[string]bool // the paths of the loaded modules
	savedIn map[string]bool // the files that have had a save directive
	unknown []directive
}

// Evaluate returns the configuration with which the server would start from these files.
func (f *Files) Evaluate(server Server) Outcome {
	e := evaluation{files: f, server: server, table: tableFor(f.version), users: map[string]bool{}, savedIn: map[string]bool{},
		modules: map[string]bool{},
		Outcome: Outcome{view: f.view, Values: Values{}, Problems: slices.Clone(f.problems), Renamed: map[string]Place{},
			newNames: map[string]bool{}, Complete: true}}
	for name := range server.Settings {
		if s := e.table.find(name); s.kind != "" {
			e.Values[s.name] = s.reported(s.initial)
		} else {
			e.NoDefault = append(e.NoDefault, name)
		}
	}
	for _, d := range f.directives {
		e.apply(d)
	}
	for _, d := range e.unknown { // a module that is not loaded yet may define the name
		ofModule := e.Modules > server.Modules || !e.Complete || strings.Contains(d.name, ".")
		e.reject(d.Place, "", "has an unknown directive, or a wrong number of arguments", !ofModule)
		e.Problems[len(e.Problems)-1].Word = d.name
	}
	e.NoDefault = slices.DeleteFunc(e.NoDefault, func(name string) bool { return e.Values[name].Set })
	slices.Sort(e.NoDefault)
	e.Exact = e.table.exact
	if dir, known := e.Values["dir"]; known && filepath.IsAbs(f.Dir) {
		dir.Text = f.Dir
		e.Values["dir"] = dir
	} else {
		delete(e.Values, "dir")
	}
	e.hasModules = e.Modules+server.Modules > 0
	e.checkUsers()
	return e.Outcome
}

func (e *evaluation) reject(at Place, setting, what string, certain bool) {
	fatal := certain && !e.server.Lenient
	e.Problems = append(e.Problems, Problem{Place: at, Setting: setting, What: what, Fatal: fatal})
	if fatal && at.Joined { // the line hides the first line of the next file; a start that may succeed must still show its harms
		e.forgetValues()
	}
}

// forgetValues accounts for unread lines, which may set anything.
func (e *evaluation) forgetValues() {
	e.Values, e.Complete, e.badBind = Values{}, false, nil
}

func (e *evaluation) apply(d directive) {
	_, reported := e.server.Settings[d.name]
	switch {
	case d.name == "":
		e.forgetValues()
	case d.name == "watchdog-period" && e.files.version.Major < 7: // only CONFIG SET accepts this name
		e.unknown = append(e.unknown, d)
	case reported || d.name == "replicaof":
		e.set(d)
	case d.name == "loadmodule" && len(d.args) > 0:
		e.loadModule(d)
	case d.name == "rename-command" && len(d.args) == 2:
		e.rename(d)
	case d.name == "user" && len(d.args) > 0:
		e.declareUser(d)
	case !slices.Contains(ignored, d.name) || len(d.args) != 1:
		e.unknown = append(e.unknown, d)
	}
}

func (e *evaluation) loadModule(d directive) {
	path := e.files.modulePath(d.args[0])
	switch {
	case e.files.view.Missing(path):
		e.Problems = append(e.Problems, Problem{Place: d.Place, Setting: d.name, What: "loads a module that does not exist", Fatal: true})
	case e.modules[path]:
		e.reject(d.Place, d.name, "loads a module for the second time", true)
		return
	}
	e.modules[path] = true
	e.Modules++
}

func (e *evaluation) rename(d directive) {
	command, name := strings.ToLower(d.args[0]), strings.ToLower(d.args[1])
	if _, gone := e.Renamed[command]; gone {
		e.reject(d.Place, d.name, "renames a command for the second time", true)
	} else if !e.newNames[command] && !IsCommand(command) {
		e.reject(d.Place, d.name, "renames an unknown command", e.table.exact && e.Complete)
	} else if _, free := e.Renamed[name]; e.newNames[name] && !free && name != command {
		e.reject(d.Place, d.name, "gives a command the same new name as another one", true)
	}
	e.Renamed[command], e.newNames[name] = d.Place, name != ""
	delete(e.Renamed, name)
}

func (e *evaluation) declareUser(d directive) {
	if e.users[d.args[0]] && e.files.version.Major >= 7 {
		e.reject(d.Place, d.name, "declares a user for the second time", true)
	}
	e.users[d.args[0]], e.user = true, &d.Place
}

func (e *evaluation) set(d directive) {
	s, old := e.table.find(d.name), e.files.version.Major < 7
	previous, known := e.Values[s.name]
	if s.kind == "save" && e.restartsSave(d) {
		previous.Text = ""
	}
	text, err := s.parse(d.args, previous.Text)
	// Redis 6 skips some malformed save lines, and does not split a quoted list.
	if old && (s.kind == "save" && (err != nil || len(d.args) > 2) || s.isList() && len(d.args) == 1 && strings.Contains(d.args[0], " ")) {
		err = errUnclear
	}
	// CONFIG REWRITE copies the values of included files to the end of the main file, where they hide later edits of those files.
	generated := e.files.generated.Line > 0 && d.File == e.files.generated.File && d.Line > e.files.generated.Line
	if generated && previous.Set && previous.File != d.File && previous.Text != text && !s.isList() && s.name != "dir" {
		e.reject(d.Place, s.name, "comes from CONFIG REWRITE, and overrides "+s.name+" in "+previous.File+"; move that line above the include", false)
	}
	if s.name == "bind" {
		e.badBind = nil
		if slices.ContainsFunc(d.args, isComment) {
			e.badBind = &Problem{Place: d.Place, Setting: "bind", What: "has a comment among the addresses of bind; a comment needs a line of its own", Fatal: true}
		} else if slices.ContainsFunc(d.args, func(arg string) bool { return strings.Contains(arg, ",") && arg[0] != '-' }) {
			e.badBind = &Problem{Place: d.Place, Setting: "bind", What: "has a comma among the addresses of bind; only spaces may separate them", Fatal: true}
		}
	}
	delete(e.Values, s.name)
	switch {
	case errors.Is(err, errUnclear), errors.Is(err, errNotAllowed) && !e.table.exact:
		e.reject(d.Place, s.name, "has a value for "+s.name+" that the agent does not understand", false)
	case err != nil:
		e.reject(d.Place, s.name, "has an invalid value for "+s.name, true)
	case known || s.kind != "save" && s.kind != "buffers":
		e.Values[s.name] = Value{text, s.public(), true, d.Place}
	}
}

// restartsSave reports whether a save directive replaces the earlier pairs, instead of adding to them. In Redis 6, the first such
// directive of each file replaces them. In later releases, the very first directive does, and so does each directive below an include.
func (e *evaluation) restartsSave(d directive) bool {
	file := d.File
	if file == "" && len(e.files.Paths) > 0 { // the command line continues the main file
		file = e.files.Paths[0]
	}
	first, firstInFile := len(e.savedIn) == 0, !e.savedIn[file]
	e.savedIn[file] = true
	if e.files.version.Major < 7 {
		return firstInFile
	}
	return first || d.afterInclude
}

// Lacks reports whether the server would certainly not know a command, whose name is in lower case.
func (o Outcome) Lacks(command string) bool {
	_, renamed := o.Renamed[command]
	return o.Complete && (renamed || o.Exact && !o.hasModules && !IsCommand(command) && !o.newNames[command])
}

// Path returns the path that a setting names, or "". The path is relative if dir is unknown.
func (v Values) Path(name string) string {
	path := v[name].Text
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(v["dir"].Text, path)
}

// Settings returns the values that the lines of the files set, without asking a server. That suits a Sentinel, which has no CONFIG GET.
func (f *Files) Settings() Values {
	known := map[string]string{}
	for name := range tableFor(f.version).rows {
		known[name] = ""
	}
	return f.Evaluate(Server{Settings: known, Lenient: true}).Values
}

// SentinelProblem returns the first line of a Sentinel's files that no Sentinel would accept, or nil.
func (f *Files) SentinelProblem() *Problem {
	t, monitored := tableFor(f.version), map[string]bool{}
	f.Each("sentinel", func(args []string, _ Place) {
		if len(args) > 1 && strings.EqualFold(args[0], "monitor") {
			monitored[args[1]] = true
		}
	})
	for _, d := range f.directives {
		switch {
		case d.name == "":
			return nil
		case d.name == "sentinel":
			if len(d.args) > 2 && !monitored[d.args[1]] && !strings.HasPrefix(d.args[0], "announce") {
				return &Problem{Place: d.Place, What: "names a primary that no line monitors"}
			}
		case t.exact && t.find(d.name).kind == "" && !slices.Contains(ignored, d.name) && !slices.Contains([]string{"user", "rename-command", "loadmodule"}, d.name):
			return &Problem{Place: d.Place, What: "has an unknown directive"}
		}
	}
	return nil
}
