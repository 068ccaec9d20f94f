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
	"syscall"

	"github.com/replicante-io/playbooks/agent/internal/machine"
)

const (
	maxIncludeDepth = 10 // MariaDB has the same limit
	maxOptionFiles  = 200
	maxOptionLine   = 4000 // MariaDB splits a line that is slightly longer
)

// process describes how a server was started.
type process struct {
	args       []string // without the program
	env        map[string]string
	etc        string // the folder of the global option files
	cannotRead func(path string) bool
	visit      func(pattern string) // is called for each file that the server would read; may be nil
}

func (p process) note(pattern string) {
	if p.visit != nil {
		p.visit(pattern)
	}
}

func readProcess(pid int) (process, error) {
	args, _ := machine.CommandLine(pid)
	env, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	switch {
	case err != nil || len(args) == 0 || !slices.Contains(Kind.Programs, machine.Name(pid)):
		return process{}, errors.New("the agent cannot inspect the server's process")
	case machine.HasOtherRoot(pid):
		return process{}, errors.New("the server and the agent have different root directories")
	}
	p := process{args: args[1:], env: map[string]string{}, etc: "/etc", cannotRead: func(path string) bool { return machine.CannotRead(pid, path) }}
	for entry := range strings.SplitSeq(string(env), "\x00") {
		name, value, _ := strings.Cut(entry, "=")
		p.env[name] = value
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
}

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

// optionSetter receives the options of a server in order, so the last value wins. It reports whether it uses the option.
// The name has underscores, and lacks the prefix "loose".
type optionSetter func(name string, o option) (used bool, err error)

// optionReader reads option files and a command line.
type optionReader struct {
	process process
	groups  []string
	setter  optionSetter
	files   int
	used    int // counts the options that the setter has used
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
		if err := r.set(name, option{value: value}); err != nil {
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
	content, info, err := machine.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return nil
	case err != nil && depth > 0:
		return errors.New("the agent cannot read a file that " + from.place() + " includes")
	case err != nil:
		return errors.New("the agent cannot read " + path)
	case info.Mode()&0o002 != 0: // the server ignores a world-writable file
		return nil
	}
	before := r.used
	err = r.parse(path, string(content), depth)
	if err == nil && r.used != before && r.process.cannotRead(path) { // the server reads the file only if root starts it
		return errors.New("the server's user may not read " + path)
	}
	return err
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
		case text[0] == '[' || group == "":
			err = at.unclear()
		case slices.Contains(r.groups, group):
			text, _, _ = strings.Cut(text, "#") // if this cuts a quoted value, the setter rejects the remaining quote
			name, value, _ := strings.Cut(text, "=")
			err = r.set(strings.TrimSpace(name), option{unquote(strings.TrimSpace(value)), at.file, at.line})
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
	entries, err := os.ReadDir(path)
	r.files++
	if err != nil || r.files > maxOptionFiles {
		return errors.New("the agent cannot read the folder that " + at.place() + " includes")
	}
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) != ".cnf" {
			continue
		}
		if err := r.readFile(filepath.Join(path, entry.Name()), at, depth+1); err != nil {
			return err
		}
	}
	return nil
}

func (r *optionReader) set(name string, o option) error {
	used, err := r.setter(strings.TrimPrefix(strings.ReplaceAll(name, "-", "_"), "loose_"), o)
	if used {
		r.used++
	}
	return err
}
