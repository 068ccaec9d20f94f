// Package files reads documents from files and folders, and checks them without a server.
package files

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/internal/textfile"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// These limits stop the search with an error if the user names the wrong folder, such as /.
const (
	maxFiles       = 10_000
	maxFolders     = 10_000
	maxFolderDepth = 32
	maxTotalText   = 64 << 20
	maxFileName    = 255 // the API's limit, in bytes
)

// Sources are the files and folders that a command reads, as they were typed.
type Sources struct {
	Values    []string // the values of -f
	Recursive bool
}

// Set holds the files that were read, and the names of the hidden files that were skipped.
type Set struct {
	console *console.Console
	Files   []client.File
	hidden  []string // paths of hidden files that might contain documents
	size    int
	seen    map[string]bool // the visited files, keyed by path with symlinks resolved
}

// visit marks a file as seen, and reports whether this is the first visit. A file can be found twice through a symlink, or if the
// user names both the file and its folder.
func (s *Set) visit(path string) bool {
	resolved, err := filepath.EvalSymlinks(path)
	if err == nil {
		resolved, err = filepath.Abs(resolved)
	}
	// Either the path is a pipe, or reading the file will report the error later.
	if err != nil {
		return true
	}
	first := !s.seen[resolved]
	s.seen[resolved] = true
	return first
}

// Read reads the files named by -f and by args. In folders it reads .yaml, .yml and .json files that are not hidden.
func Read(c *console.Console, s Sources, args []string) (*Set, error) {
	var names []string
	for _, value := range s.Values {
		several, err := splitNames(value)
		if err != nil {
			return nil, err
		}
		names = append(names, several...)
	}
	names = append(names, args...)
	if len(names) == 0 {
		return nil, exit.Usagef("no file is given\n  Name files with -f")
	}
	all := &Set{console: c, seen: map[string]bool{}}
	for _, name := range names {
		if err := all.readNamed(name, s.Recursive); err != nil {
			return nil, err
		}
	}
	if len(all.Files) == 0 {
		return nil, fmt.Errorf("%s: the files contain no playbook or other document, only comments", text.List(names))
	}
	return all, nil
}

// splitNames splits a value of -f at commas, with CSV quoting. If the whole value is the name of an existing file, it is not split.
func splitNames(value string) ([]string, error) {
	if _, err := os.Lstat(value); err == nil || !strings.ContainsAny(value, `,"`) {
		return []string{value}, nil
	}
	names, err := csv.NewReader(strings.NewReader(value)).Read()
	if err != nil {
		return []string{value}, nil // reading the file will report the error later
	}
	if slices.Contains(names, "") {
		return nil, exit.Usagef("--file has an empty value in %q\n  Give a value, or omit the flag.", value)
	}
	for _, name := range names {
		if _, err := os.Stat(name); name != "-" && errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("read %s: there is no such file, and none called %s", value, name)
		}
	}
	return names, nil
}

func (s *Set) readNamed(name string, recursive bool) error {
	if name == "-" {
		return s.add("stdin", s.console.In)
	}
	info, err := os.Stat(name)
	if err != nil {
		return fmt.Errorf("%w%s", unreadable(name, err), fileHint(name))
	}
	if !info.IsDir() {
		first := s.visit(name)
		if !first {
			return nil
		}
		return s.addFile(name)
	}
	found, err := findFiles(name, recursive)
	if err != nil {
		return err
	}
	skipped := slices.DeleteFunc(found.below, func(path string) bool {
		entries, _ := os.ReadDir(path) // errors are ignored, because the entries are used only for a hint
		return !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.IsDir() || isDocument(e.Name()) })
	})
	if len(skipped) > 0 && s.console.ForPeople() {
		s.console.NoteWrapped("subfolders are not read without -R: " + text.List(skipped))
	}
	s.hidden = append(s.hidden, found.hidden...)
	for _, path := range found.paths {
		first := s.visit(path)
		if !first {
			continue
		}
		if err := s.addFile(path); err != nil {
			return err
		}
		if last := len(s.Files) - 1; hasOnlyComments(s.Files[last].Data) {
			s.Files = s.Files[:last]
		}
	}
	return nil
}

// fileHint returns a "did you mean" hint for a path that does not exist, or "" if no file has a similar name.
func fileHint(path string) string {
	folder, name := filepath.Split(path)
	entries, _ := os.ReadDir(filepath.Clean(folder)) // errors are ignored, because the entries are used only for a hint
	var names []string
	for _, entry := range entries {
		if isDocument(entry.Name()) {
			names = append(names, entry.Name())
		}
	}
	if near := spelling.Nearest(name, names); near != "" && near != name {
		return "; did you mean " + folder + near + "?"
	}
	return ""
}

// hasOnlyComments reports whether a file contains comments but no document. It returns false for an empty file, so that the file
// causes an error instead of being skipped. An empty file often comes from a failed generator, and --prune would delete the
// documents that the file should contain.
func hasOnlyComments(text []byte) bool {
	if len(bytes.TrimSpace(text)) == 0 {
		return false
	}
	reader, roots := yamltree.Parse("", text, record.MaxPlaybookText)
	return len(roots) == 0 && len(reader.Problems()) == 0
}

func (s *Set) addFile(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return unreadable(path, err)
	}
	defer func() { _ = file.Close() }()
	if info, err := file.Stat(); err == nil && info.Mode().IsRegular() && info.Size() > record.MaxPlaybookText {
		return fmt.Errorf("%s:1:1: the text has %d bytes; a file of documents can have at most %d", path, info.Size(), record.MaxPlaybookText)
	}
	return s.add(path, file)
}

// add reads a file and checks its size. The server checks sizes too, but may reject the request without naming the file.
func (s *Set) add(name string, from io.Reader) error {
	data, err := textfile.Read(from, record.MaxPlaybookText)
	if errors.Is(err, textfile.ErrTooLarge) {
		return fmt.Errorf("%s:1:1: the text has more than %d bytes, which is the size limit for a file", name, record.MaxPlaybookText)
	} else if err != nil {
		return unreadable(name, err)
	}
	s.size += len(data)
	if s.size > maxTotalText {
		return usage.WithAdvice(fmt.Errorf("read %s: the files have more than %d MiB together", name, maxTotalText>>20), "Name fewer files.")
	}
	s.Files = append(s.Files, client.File{Name: sentName(name), Data: data})
	return nil
}

// sentName converts a path to a file name that the API accepts. It escapes the path, and keeps only the end of a long path.
func sentName(path string) string {
	path = escape.Text(path)
	if len(path) <= maxFileName {
		return path
	}
	path = path[len(path)-maxFileName+len("…"):]
	for !utf8.RuneStart(path[0]) {
		path = path[1:]
	}
	return "…" + path
}

func unreadable(name string, err error) error {
	if cause, ok := err.(*fs.PathError); ok {
		err = cause.Err
	}
	return fmt.Errorf("read %s: %w", name, err)
}

// InHidden maps each schedule, freeze and cluster in a hidden file to the path of that file. It ignores files that it cannot read or parse.
func (s *Set) InHidden() map[playbook.DocumentName]string {
	found := map[playbook.DocumentName]string{}
	for _, path := range s.hidden {
		var one Set
		if err := one.addFile(path); err != nil {
			continue
		}
		parsed, err := playbook.ParseDocuments(path, one.Files[0].Data)
		if err != nil {
			continue
		}
		for _, s := range parsed.Schedules {
			found[playbook.DocumentName{Kind: "Schedule", Name: s.Name}] = path
		}
		for _, f := range parsed.Freezes {
			found[playbook.DocumentName{Kind: "Freeze", Name: f.Name}] = path
		}
		for _, c := range parsed.Clusters {
			found[playbook.DocumentName{Kind: "Cluster", Name: c.Name}] = path
		}
	}
	return found
}
