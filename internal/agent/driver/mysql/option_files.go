package mysql

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

const (
	maxIncludeDepth = 10 // MariaDB has the same limit
	maxOptionFiles  = 5000
	maxFolderNames  = 10_000
	maxOptionLine   = 4000 // MariaDB splits a line that is slightly longer
)

// process describes how a server will be started.
type process struct {
	args []string // without the program
	env  map[string]string
	etc  string // the folder of the global option files
	view machine.View
	// asUser is true if the server is known to read its files as its own user, and not as root.
	asUser bool
	// edited reports whether the place of an option has changed since the server started.
	edited func(option) bool

	// visit is called for each file that the server would read, and skipped for each that it may not read. Both may be nil.
	visit, skipped func(pattern string)
	// assumed is read instead of the file with its path, which need not exist. It may be nil.
	assumed *assumedFile
}

// assumedFile is an option file as it would be after an edit.
type assumedFile struct{ path, content string }

// isAssumed reports whether a path is that of the assumed file. Its folder may be reached through a symbolic link.
func (p process) isAssumed(path string) bool {
	if p.assumed == nil || filepath.Base(path) != filepath.Base(p.assumed.path) {
		return false
	}
	found, _ := p.view.Stat(filepath.Dir(path))
	assumed, _ := p.view.Stat(filepath.Dir(p.assumed.path))
	return os.SameFile(found, assumed)
}

func (p process) note(pattern string) {
	if p.visit != nil {
		p.visit(pattern)
	}
}

func describeProcess(found *needs.Process) (process, error) {
	switch {
	case found.View.Foreign || !slices.Contains(Kind.Programs, machine.Name(found.PID)):
		return process{}, errors.New("the agent cannot inspect the server's process")
	case found.Hidden():
		return process{}, errors.New("the server and the agent have different root directories")
	}
	p := process{args: found.Next.Args, env: found.Now.Env, etc: "/etc", view: found.View, asUser: found.Definition != nil && found.Definition.User != "" && found.View.Exact}
	const wrapperArgs = "MYSQLD_OPTS" // the units of the packages pass this variable on
	if next := found.Next.Env[wrapperArgs]; !found.Defined && next != found.Now.Env[wrapperArgs] {
		p.args = machine.SplitWords(next)
	}
	p.edited = func(o option) bool {
		return o.file == "" && !slices.Equal(p.args, found.Now.Args) || found.Edited(o.file)
	}
	return p, nil
}

// flag returns the value of an argument of the form --name=value, or "".
func (p process) flag(name string) string {
	for _, arg := range p.args {
		if value, found := strings.CutPrefix(arg, "--"+name+"="); found {
			return value
		}
	}
	return ""
}

// optionFiles returns the files that the server reads, in order.
func (p process) optionFiles() []string {
	if slices.Contains(p.args, "--no-defaults") {
		return nil
	}
	if only := p.flag("defaults-file"); only != "" {
		return []string{only}
	}
	files := []string{p.etc + "/my.cnf", p.etc + "/mysql/my.cnf"}
	if home := cmp.Or(p.env["MARIADB_HOME"], p.env["MYSQL_HOME"]); home != "" {
		files = append(files, home+"/my.cnf")
	}
	if extra := p.flag("defaults-extra-file"); extra != "" {
		files = append(files, extra)
	}
	if home := p.env["HOME"]; home != "" {
		files = append(files, home+"/.my.cnf")
	}
	return files
}

// optionGroups returns the groups that a server of a release such as "10.11" reads.
func (p process) optionGroups(maria bool, release string) (groups []string) {
	suffix := strings.ToLower(cmp.Or(p.flag("defaults-group-suffix"), p.env["MYSQL_GROUP_SUFFIX"]))
	names := []string{"server", "mysqld", "mysqld-" + release}
	if maria {
		names = append(names, "client-server", "galera", "mariadb", "mariadbd", "mariadb-"+release, "mariadbd-"+release)
	}
	for _, group := range names {
		groups = append(groups, group, group+suffix)
	}
	return groups
}

// option is the value of an option, with the place that sets it.
type option struct {
	value string
	file  string // empty for the command line
	line  int
	loose bool // true if the server ignores the option unless it knows it
	bare  bool // true if it is written without a value
}

// isQuoted reports whether the value has quotes or escapes inside, which the agent does not interpret.
func (o option) isQuoted() bool { return strings.ContainsAny(o.value, `"'\`) }

func (o option) place() string {
	if o.file == "" {
		return "the server's command line"
	}
	return fmt.Sprintf("%s:%d", o.file, o.line)
}

func (o option) unclear() error { return errors.New("the agent cannot interpret " + o.place()) }

// afterEdit returns what has to follow an edit of the option, as a sentence after a space, or "". The agent sees the command line of
// the running process, so an edit of that line does not end a refusal.
func (o option) afterEdit() string {
	if o.file == "" {
		return " Then override bad_start, because the agent sees only the command line of the running server."
	}
	return ""
}

// flagValue interprets the value of a boolean option. The result "known" is false for any other value.
func (o option) flagValue() (on, known bool) {
	value := strings.ToLower(o.value)
	on = slices.Contains([]string{"", "1", "on", "true"}, value)
	return on, on || slices.Contains([]string{"0", "off", "false"}, value)
}

// optionSetter receives the options of a server in order, so the last value wins. The name has underscores, and lacks the prefix "loose".
type optionSetter func(name string, o option) error

// optionReader reads option files and a command line.
type optionReader struct {
	process process
	groups  []string
	setter  optionSetter
	files   int
}

// readOptions returns an error wherever the server might read its options differently. The error never quotes a file.
func readOptions(p process, groups []string, setter optionSetter) error {
	r := optionReader{process: p, groups: groups, setter: setter}
	for _, file := range p.optionFiles() {
		if err := r.readFile(file, option{}, 0); err != nil {
			return err
		}
	}
	for i, arg := range p.args {
		name, value, hasValue := strings.Cut(arg, "=")
		name, isOption := strings.CutPrefix(name, "--")
		if !isOption {
			continue
		}
		if !hasValue && i+1 < len(p.args) && !strings.HasPrefix(p.args[i+1], "-") {
			value = p.args[i+1]
		}
		if err := r.set(name, option{value: value, bare: !hasValue && value == ""}); err != nil {
			return err
		}
	}
	return nil
}

// readFile reads one option file. The argument "from" is the place that names the file.
func (r *optionReader) readFile(path string, from option, depth int) error {
	r.files++
	switch {
	case r.files > maxOptionFiles || depth > maxIncludeDepth:
		return errors.New("the option files have too many includes")
	case !filepath.IsAbs(path): // the server has changed its working directory since it read the file
		return errors.New(from.place() + " has a relative path")
	}
	r.process.note(path)
	if r.process.isAssumed(path) {
		return r.parse(path, r.process.assumed.content, depth)
	}
	content, info, err := r.process.view.ReadFile(path)
	switch {
	case machine.IsAbsent(err), errors.Is(err, fs.ErrPermission) && filepath.Base(path) == ".my.cnf": // root's own file is for its clients
		return nil
	case errors.Is(err, fs.ErrPermission) && !r.process.asUser: // the server reads the file only if root starts it
		return errors.New("the server's user may not read " + path)
	case errors.Is(err, fs.ErrPermission):
		if r.process.skipped != nil {
			r.process.skipped(path)
		}
		return nil
	case err != nil && depth > 0:
		return errors.New("the agent cannot read a file that " + from.place() + " includes")
	case err != nil:
		return errors.New("the agent cannot read " + path)
	case info.Mode()&0o002 != 0: // the server ignores a world-writable file
		return nil
	}
	return r.parse(path, string(content), depth)
}

func (r *optionReader) parse(path, content string, depth int) (err error) {
	at, group := option{file: path}, ""
	for line := range strings.Lines(content) {
		at.line++
		switch text := strings.TrimSpace(line); {
		case len(line) > maxOptionLine:
			err = at.unclear()
		case text == "" || text[0] == '#' || text[0] == ';':
		case text[0] == '!':
			err = r.include(line, at, depth)
		case text[0] == '[' && strings.Contains(text, "]"):
			group = strings.ToLower(strings.TrimRight(text[1:strings.Index(text, "]")], " \t"))
		case text[0] == '[':
			err = &rejectedLine{at, "has a group without its closing bracket", depth > 0}
		case group == "":
			err = &rejectedLine{at, "has an option before the first group", depth > 0}
		case slices.Contains(r.groups, group):
			text, _, _ = strings.Cut(text, "#") // if this cuts a quoted value, the setter rejects the remaining quote
			name, value, hasValue := strings.Cut(text, "=")
			err = r.set(strings.TrimSpace(name), option{value: unquote(strings.TrimSpace(value)), file: at.file, line: at.line, bare: !hasValue})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func unquote(value string) string {
	if last := len(value) - 1; last > 0 && value[0] == value[last] && (value[0] == '"' || value[0] == '\'') {
		return value[1:last]
	}
	return value
}

// includeLine requires a final newline or slash, because some versions drop the last character of the line.
var includeLine = regexp.MustCompile(`^\s*!\s*include(dir)?\s+(\S.*?)\s*[\n/]$`)

func (r *optionReader) include(line string, at option, depth int) error {
	found := includeLine.FindStringSubmatch(line)
	if found == nil {
		return at.unclear()
	}
	path := found[2]
	if found[1] == "" || !filepath.IsAbs(path) { // readFile rejects a relative path
		return r.readFile(path, at, depth+1)
	}
	r.process.note(filepath.Join(path, "*.cnf"))
	names, err := r.process.view.Names(path, maxFolderNames)
	r.files++
	if machine.IsAbsent(err) {
		return &rejectedLine{at, "includes a folder that does not exist", depth > 0}
	} else if err != nil || r.files > maxOptionFiles || len(names) == maxFolderNames {
		return errors.New("the agent cannot read the folder that " + at.place() + " includes")
	}
	if assumed := r.process.assumed; assumed != nil && r.process.isAssumed(filepath.Join(path, filepath.Base(assumed.path))) {
		names = slices.Compact(slices.Sorted(slices.Values(append(names, filepath.Base(assumed.path)))))
	}
	for _, name := range names {
		if filepath.Ext(name) != ".cnf" {
			continue
		}
		if err := r.readFile(filepath.Join(path, name), at, depth+1); err != nil {
			return err
		}
	}
	return nil
}

func (r *optionReader) set(name string, o option) error {
	name, o.loose = strings.CutPrefix(strings.ReplaceAll(name, "-", "_"), "loose_")
	return r.setter(name, o)
}

// rejectedLine is the error of a line with which the server does not start. In an included file, the server only skips the rest of that file.
type rejectedLine struct {
	option
	what     string
	included bool
}

func (e *rejectedLine) Error() string { return e.place() + " " + e.what }
