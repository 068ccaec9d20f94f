package container

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"gopkg.in/yaml.v3"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// refuseOtherWriters fails if somebody who may not use the engine at a socket can change what Compose reads.
func (s *Supervisor) refuseOtherWriters(socket string) (err error) {
	check := func(path string) error {
		if who := otherWriter(path, socket); who != "" {
			return reason.Errorf("%s can change %s, but may not use %s", who, path, s.Engine).
				Advise("give that file and its directories to root, and let nobody else write them")
		}
		return nil
	}
	seen := map[[2]string]bool{}
	for _, path := range s.File.Files {
		err = cmp.Or(err, readByCompose(path, s.directory(), check, seen))
	}
	for _, path := range s.envFiles() {
		err = cmp.Or(err, check(path))
	}
	return err
}

// otherWriter names somebody who can change what a path leads to, and who may not use the engine at a socket. It returns "" if there is
// nobody. Whoever writes a Compose file can become root by it.
func otherWriter(path, socket string) string {
	engineGroup := 0
	if info, err := os.Stat(socket); err == nil && info.Mode()&0o020 != 0 {
		engineGroup = int(info.Sys().(*syscall.Stat_t).Gid)
	}
	resolved, _ := filepath.EvalSymlinks(path) // the file may be missing
	for _, step := range []string{path, resolved} {
		for exists := false; filepath.IsAbs(step) && step != "/"; step = filepath.Dir(step) {
			info, err := os.Lstat(step)
			if err != nil {
				continue
			}
			stat := info.Sys().(*syscall.Stat_t)
			owner, group := machine.User{UID: int(stat.Uid)}, int(stat.Gid)
			// In a directory such as /tmp, others can only add what is missing.
			kept := info.Mode()&fs.ModeSymlink != 0 || exists && info.Mode()&fs.ModeSticky != 0
			exists = true
			switch {
			case owner.UID != 0 && (engineGroup == 0 || !slices.Contains(owner.ListedGroups(), engineGroup)):
				return "the user " + machine.UserName(owner.UID)
			case kept:
			case info.Mode()&0o002 != 0:
				return "every user"
			case info.Mode()&0o020 != 0 && machine.ACL(step) != nil:
				return "whoever the ACL of " + step + " names"
			case info.Mode()&0o020 != 0 && group != 0 && group != engineGroup && machine.GroupName(group) != machine.UserName(owner.UID):
				return "the group " + machine.GroupName(group)
			}
		}
	}
	return ""
}

// readByCompose calls visit() for a Compose file, and for all that it names under include and extends, before it reads each. Compose resolves
// some relative paths from the file, and others from dir, so both count. A missing file is left to Compose.
func readByCompose(path, dir string, visit func(path string) error, seen map[[2]string]bool) error {
	const maxFiles = 1000
	if seen[[2]string{path, dir}] {
		return nil
	} else if len(seen) == maxFiles {
		return fmt.Errorf("the Compose files name more than %d others", maxFiles)
	}
	seen[[2]string{path, dir}] = true
	if err := visit(path); err != nil {
		return err
	}
	text, _ := machine.SystemFile(path)
	refs, err := inclusions(text)
	if err != nil {
		return reason.Errorf("%s is no valid YAML", path).Advise("to see why, run docker compose config")
	}
	for _, ref := range refs {
		if slices.ContainsFunc(slices.Concat(ref.files, ref.envFiles, ref.directory), elsewhere.MatchString) {
			return reason.Errorf("%s includes or extends a remote file, or one whose path has a variable, and the agent cannot check who can write that", path).
				Advise("write a plain path there, or name a command in replace.upgrade")
		}
		for _, base := range []string{dir, filepath.Dir(path)} {
			from := func(name string) string {
				if filepath.IsAbs(name) {
					return name
				}
				return filepath.Join(base, name)
			}
			project := filepath.Dir(from(ref.files[0]))
			if ref.directory != nil {
				project = from(ref.directory[0])
			}
			for _, name := range ref.envFiles {
				err = cmp.Or(err, visit(from(name)))
			}
			if ref.included && ref.envFiles == nil {
				err = cmp.Or(err, visit(filepath.Join(project, ".env")))
			}
			for _, name := range ref.files {
				err = cmp.Or(err, readByCompose(from(name), project, visit, seen))
			}
		}
	}
	return err
}

// elsewhere matches a path that Compose would expand or download.
var elsewhere = regexp.MustCompile(`\$|^~|://|^git@|^github\.com/`)

// inclusion is an entry of include or extends. It has at least one file.
type inclusion struct {
	files, envFiles, directory []string
	included                   bool
}

func inclusions(text string) (found []inclusion, err error) {
	field := func(of any, key string) any {
		fields, _ := of.(map[string]any)
		return fields[key]
	}
	for documents := yaml.NewDecoder(strings.NewReader(text)); ; {
		var file struct {
			Include  []any
			Services map[string]any
		}
		if err := documents.Decode(&file); errors.Is(err, io.EOF) {
			return slices.DeleteFunc(found, func(r inclusion) bool { return r.files == nil }), nil
		} else if err != nil {
			return nil, err
		}
		for _, entry := range file.Include {
			found = append(found, inclusion{append(texts(entry), texts(field(entry, "path"))...), texts(field(entry, "env_file")), texts(field(entry, "project_directory")), true})
		}
		for _, service := range file.Services {
			found = append(found, inclusion{files: texts(field(field(service, "extends"), "file"))})
		}
	}
}

// texts returns the strings of a value that is a string or a list.
func texts(value any) (all []string) {
	list, _ := value.([]any)
	for _, item := range append(list, value) {
		if text, is := item.(string); is {
			all = append(all, text)
		}
	}
	return all
}
