package config

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/replicante-io/playbooks/internal/escape"
)

// ActionsDir is the default folder for actions, next to the agent's config file.
const ActionsDir = "actions.d"

const (
	maxActionFiles = 1000     // the maximum number of entries in the folder
	maxActionFile  = 64 << 10 // the maximum size of a NAME.yaml, in bytes
)

var (
	// leftOver matches files to ignore, such as READMEs and the backups of editors and package managers.
	leftOver = regexp.MustCompile(`(?i)^[.#]|^readme(\.|$)|~$|:zone\.identifier$|\.(dpkg-[a-z]+|ucf-[a-z]+|rpm(new|save|orig)|sw[a-p]|save(\.\d+)?|bak|old|orig|rej|tmp|disabled|md)$`)
	// These extensions are removed from a file name to get the name of its action.
	scriptEnding   = regexp.MustCompile(`(?i)\.(sh|bash|py|pl|rb)$`)
	settingsEnding = regexp.MustCompile(`(?i)\.ya?ml$`)
	hiddenEnding   = regexp.MustCompile(`(?i)\.(ya?ml|sh)\.txt$`) // Notepad adds .txt
)

// folder reads the actions of actions_dir.
type folder struct {
	*source
	path   string
	owners []uint32 // the user IDs that may own the folder and its files
	// programs and settings map each action to its executable and its YAML file. plain lists the paths of all other files.
	programs, settings map[string]string
	plain              []string
}

// readActionsDir adds the actions from actions_dir to the actions from the config file.
func (a *Agent) readActionsDir(s *source) {
	if s.file == "" || s.text != nil {
		return
	}
	path := cmp.Or(a.ActionsDir, ActionsDir)
	named := path != ActionsDir
	if beside, err := filepath.Abs(filepath.Dir(s.file)); err == nil && !filepath.IsAbs(path) {
		path = filepath.Join(beside, path)
	}
	f := &folder{source: s, path: filepath.Clean(path), owners: []uint32{0, uint32(os.Geteuid())}, programs: map[string]string{}, settings: map[string]string{}}
	// Trust the owner of the config file, who can define commands anyway. The owner may differ from the current user,
	// for example when root checks the file.
	if info, err := os.Stat(s.file); err == nil {
		f.owners = append(f.owners, ownerOf(info))
	}
	names, err := f.list()
	switch {
	case !named && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)):
		return
	case errors.Is(err, fs.ErrNotExist):
		s.invalid("actions_dir", "there is no folder %s; create it, or correct the path", f.path)
		return
	case err != nil:
		s.invalid("actions_dir", "%v", err)
		return
	}
	for _, name := range names {
		if err := f.sort(name); err != nil {
			s.problems = append(s.problems, err)
		}
	}
	a.addActions(f)
}

func (a *Agent) addActions(f *folder) {
	places := maps.Clone(f.programs)
	maps.Copy(places, f.settings)
	if a.Actions == nil && len(places) > 0 {
		a.Actions = map[string]Command{}
	}
	for _, name := range slices.Sorted(maps.Keys(places)) {
		if _, twice := a.Actions[name]; twice {
			f.invalid("actions."+name, "the action is also defined by %s; remove one of them", places[name])
		} else {
			a.Actions[name] = f.action(name)
		}
	}
	commands := slices.Collect(maps.Values(a.Actions))
	for _, path := range f.plain {
		if !slices.ContainsFunc(commands, func(c Command) bool { return c.names(path) }) {
			a.Notes = append(a.Notes, path+" is not executable, so it is not an action; run chmod +x on it, or move it to a subfolder")
		}
	}
}

// list returns the sorted file names in the folder, except the names that match leftOver.
func (f *folder) list() ([]string, error) {
	dir, err := os.Open(f.path + "/") // the trailing slash makes Open fail unless the path is a folder
	if err != nil {
		return nil, err
	}
	defer func() { _ = dir.Close() }()
	names, err := dir.Readdirnames(maxActionFiles + 1)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if len(names) > maxActionFiles {
		return nil, fmt.Errorf("%s has more than %d files; remove some", f.path, maxActionFiles)
	}
	slices.Sort(names)
	names = slices.DeleteFunc(names, leftOver.MatchString)
	if len(names) == 0 { // skip the permission check, so that the empty folder from the OS package never stops the agent
		return nil, nil
	}
	return names, checkWriters(f.path, f.owners)
}

// sort adds a file to f.programs, f.settings or f.plain. It ignores subfolders, where scripts can keep their helper files.
func (f *folder) sort(file string) error {
	path := filepath.Join(f.path, file)
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s is a broken symbolic link; correct or remove it", path)
	case err != nil || info.IsDir():
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file; remove it", path)
	case hiddenEnding.MatchString(file):
		return fmt.Errorf("%s ends with .txt; rename it to %s", path, file[:len(file)-len(".txt")])
	}
	if err := checkWriters(path, f.owners); err != nil {
		return err
	}
	name, into := scriptEnding.ReplaceAllString(file, ""), f.programs
	if settingsEnding.MatchString(file) {
		name, into = settingsEnding.ReplaceAllString(file, ""), f.settings
	} else if info.Mode()&0o111 == 0 {
		f.plain = append(f.plain, path)
		return nil
	}
	switch {
	case !actionName.MatchString(name):
		return fmt.Errorf("%s: %+q is not a valid action name; rename the file, using only letters, digits, '.', '_' and '-'", path, name)
	case into[name] != "":
		return fmt.Errorf("%s: the action %s is also defined by %s; remove one of them", path, name, into[name])
	}
	into[name] = path
	return nil
}

// action builds the named action from the folder. If the action is invalid, it reports the problem and returns a placeholder that
// causes no further errors.
func (f *folder) action(name string) Command {
	program, settings, owners := f.programs[name], f.settings[name], f.owners
	var c Command
	if settings != "" {
		s := &source{file: settings}
		s.decode(reflect.ValueOf(&c).Elem(), maxActionFile, true)
		if len(s.problems) == 0 {
			f.complete(s, name, &c)
		}
		// Treat warnings as errors.
		for _, warning := range s.warnings {
			s.problems = append(s.problems, errors.New(warning))
		}
		f.problems = append(f.problems, s.problems...)
		if len(s.problems) > 0 {
			return Command{Command: []string{settings}}
		}
	}
	if c.Command == nil {
		c.Command = []string{program}
	}
	files := slices.DeleteFunc(append(slices.Clone(f.plain), slices.Collect(maps.Values(f.programs))...), func(path string) bool { return !c.names(path) })
	c.Check = func() error {
		for _, path := range files {
			if err := checkWriters(path, owners); err != nil {
				return err
			}
		}
		return nil
	}
	return c
}

// complete validates the settings from NAME.yaml. In the command, paths that start with ./ are relative to the folder.
func (f *folder) complete(s *source, name string, c *Command) {
	for i, word := range c.Command {
		if strings.HasPrefix(word, "./") {
			c.Command[i] = filepath.Join(f.path, word)
		}
	}
	c.checkSettings(s, "")
	program := f.programs[name]
	switch {
	case s.given("command") && program != "" && !c.names(program):
		s.invalid("command", "the action is also defined by %s; remove one of them, or refer to that file in the command as ./%s", program, filepath.Base(program))
	case s.given("command"):
		checkCommand(s, "command", c.Command)
	case program == "":
		s.problems = append(s.problems, fmt.Errorf("%s has no command, and there is no executable file %s or %[2]s.sh in the same folder; "+
			"run chmod +x on that file, or write for example command: [/path/to/program, argument]", s.file, name))
	}
}

// names reports whether path is the command's program or one of its arguments.
func (c Command) names(path string) bool {
	return slices.ContainsFunc(c.Command, func(word string) bool { return word == path || slices.Contains(strings.Fields(word), path) })
}

// checkWriters refuses a path that somebody other than the owners can change or replace. It follows links.
func checkWriters(path string, owners []uint32) error {
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	for _, start := range slices.Compact([]string{target, path}) {
		for at := start; ; at = filepath.Dir(at) {
			info, err := os.Stat(at)
			if err != nil {
				return err
			}
			const danger = "who could then choose what the agent runs"
			if owner := ownerOf(info); !slices.Contains(owners, owner) {
				return fmt.Errorf("%s belongs to user %d, %s; run chown root %s", at, owner, danger, escape.Shell(at))
			}
			if sticky := at != start && info.Mode()&fs.ModeSticky != 0; info.Mode()&0o022 != 0 && !sticky {
				return fmt.Errorf("%s can be written by its group or by others, %s; run chmod go-w %s", at, danger, escape.Shell(at))
			}
			if at == filepath.Dir(at) {
				break
			}
		}
	}
	return nil
}
