package main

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

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Limits of what is read, so that a wrong folder, such as /, ends in an error.
const (
	maxFiles       = 10_000
	maxFolders     = 10_000
	maxFolderDepth = 32
	maxTotalText   = 64 << 20
	maxFileName    = 255 // bytes that the API accepts
)

// sources are the files and folders that a command reads, as they were typed.
type sources struct {
	values    []string // of -f
	recursive bool
}

func (s *sources) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP(&s.values, "file", "f", nil, "a `file` or folder, or - for the standard input; repeatable")
	cmd.Flags().BoolVarP(&s.recursive, "recursive", "R", false, "read the subfolders of folders too")
}

// fileSet is files with documents, and what was left out of their folders.
type fileSet struct {
	files  []client.File
	hidden []string // paths of hidden files that could have documents
	size   int
	seen   map[string]bool // files by their real paths
}

// firstVisit reports whether a file is found for the first time. Links, and folders that are named beside their files, lead to it again.
func (s *fileSet) firstVisit(path string) bool {
	resolved, err := filepath.EvalSymlinks(path)
	if err == nil {
		resolved, err = filepath.Abs(resolved)
	}
	if err != nil { // a pipe, or reading it fails with the reason
		return true
	}
	first := !s.seen[resolved]
	s.seen[resolved] = true
	return first
}

// read reads the files of -f and those that args name. In folders it reads .yaml, .yml and .json files that are not hidden.
func (t *tool) read(s sources, args []string) (*fileSet, error) {
	var names []string
	for _, value := range s.values {
		several, err := splitNames(value)
		if err != nil {
			return nil, err
		}
		names = append(names, several...)
	}
	if names = append(names, args...); len(names) == 0 {
		return nil, usagef("no file is given: name files with -f")
	}
	all := &fileSet{seen: map[string]bool{}}
	for _, name := range names {
		if err := t.readNamed(all, name, s.recursive); err != nil {
			return nil, err
		}
	}
	if len(all.files) == 0 {
		return nil, fmt.Errorf("%s: the files contain no playbook or other document, only comments", list(names))
	}
	return all, nil
}

// splitNames returns the names in a value of -f. A value that is the name of a file is that file, whatever it contains; others may be
// several names, separated by commas and quoted as in CSV.
func splitNames(value string) ([]string, error) {
	if _, err := os.Lstat(value); err == nil || !strings.ContainsAny(value, `,"`) {
		return []string{value}, nil
	}
	names, err := csv.NewReader(strings.NewReader(value)).Read()
	if err != nil {
		return []string{value}, nil // reading it fails with the reason
	}
	if slices.Contains(names, "") {
		return nil, usagef("--file has an empty value in %q; leave it out, or give it one", value)
	}
	for _, name := range names {
		if _, err := os.Stat(name); name != "-" && errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("read %s: there is no such file, and none called %s", value, name)
		}
	}
	return names, nil
}

func (t *tool) readNamed(all *fileSet, name string, recursive bool) error {
	if name == "-" {
		return all.add("stdin", t.in)
	}
	info, err := os.Stat(name)
	if err != nil {
		return fmt.Errorf("%w%s", unreadable(name, err), fileHint(name))
	}
	if !info.IsDir() {
		if !all.firstVisit(name) {
			return nil
		}
		return all.addFile(name)
	}
	found, err := findFiles(name, recursive)
	if err != nil {
		return err
	}
	skipped := slices.DeleteFunc(found.below, func(path string) bool {
		entries, _ := os.ReadDir(path) // only for a hint
		return !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.IsDir() || isDocument(e.Name()) })
	})
	if len(skipped) > 0 && t.format == "table" {
		t.noteWrapped("subfolders are not read without -R: " + list(skipped))
	}
	all.hidden = append(all.hidden, found.hidden...)
	for _, path := range found.paths {
		if !all.firstVisit(path) {
			continue
		}
		if err := all.addFile(path); err != nil {
			return err
		}
		if last := len(all.files) - 1; hasOnlyComments(all.files[last].Data) {
			all.files = all.files[:last]
		}
	}
	return nil
}

// fileHint offers the file that was probably meant by a path that does not exist.
func fileHint(path string) string {
	folder, name := filepath.Split(path)
	entries, _ := os.ReadDir(filepath.Clean(folder)) // only for a hint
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

// hasOnlyComments reports whether a text has comments and no document. An empty file is an error, even in a folder: what should have written it has
// probably failed, and --prune would delete what it had.
func hasOnlyComments(text []byte) bool {
	if len(bytes.TrimSpace(text)) == 0 {
		return false
	}
	reader, roots := yamltree.Parse("", text, record.MaxPlaybookText)
	return len(roots) == 0 && len(reader.Problems()) == 0
}

func (s *fileSet) addFile(path string) error {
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

// add reads a file. The server might refuse one that is too large without having read its name.
func (s *fileSet) add(name string, from io.Reader) error {
	data, err := io.ReadAll(io.LimitReader(from, record.MaxPlaybookText+1))
	if err != nil {
		return unreadable(name, err)
	}
	if len(data) > record.MaxPlaybookText {
		return fmt.Errorf("%s:1:1: the text has more than %d bytes, which is the most that a file of documents can have", name, record.MaxPlaybookText)
	}
	if s.size += len(data); s.size > maxTotalText {
		return fmt.Errorf("read %s: the files have more than %d MiB together: name fewer", name, maxTotalText>>20)
	}
	s.files = append(s.files, client.File{Name: sentName(name), Data: data})
	return nil
}

// sentName is a path as the API accepts it in messages: printable, and without its beginning if it is too long.
func sentName(path string) string {
	path = escaped(path)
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
