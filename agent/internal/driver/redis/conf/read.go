// Package conf reads the configuration of Redis and Valkey as a starting server does. It talks to no server.
//
// No Problem or error of this package quotes a file, because any line may contain a password.
package conf

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// These limits apply to all files of a server together.
const (
	maxBytes = 4 << 20
	maxFiles = 200
)

// Start describes how a server is started.
type Start struct {
	Version Version
	File    string   // the main file, or ""
	Options []string // the arguments after the file, such as "--port", "7000"
	Dir     string   // the working directory, or "" if it is unknown
}

// Place is a line of a file, or a whole file if Line is 0. The zero Place is the command line.
type Place struct {
	File string
	Line int
}

func (p Place) String() string {
	switch {
	case p.File == "":
		return "the command line"
	case p.Line == 0:
		return p.File
	}
	return fmt.Sprintf("line %d of %s", p.Line, p.File)
}

// Problem is an error in the configuration, or a part that the reader cannot judge.
type Problem struct {
	Place
	Setting string // empty unless the line names a known setting
	What    string // continues a sentence that begins with the place
	Fatal   bool   // true if the server would certainly not start
}

// directive is one line. A directive without a name stands for lines that could not be read.
type directive struct {
	Place
	name         string
	args         []string
	afterInclude bool // true if the same file has an include above this line
}

// Files is the content of a server's files and command line, in the order in which the server reads them.
type Files struct {
	Paths   []string  // the files that were read
	Changed time.Time // the last change of any of these files
	// Dir is the working directory after the last line. It is relative if it depends on an unknown Start.Dir.
	Dir string

	version      Version
	directives   []directive
	problems     []Problem
	bytes, files int
}

// Read reads the main file, the files that it includes, and the command line.
func Read(start Start) *Files {
	f := &Files{version: start.Version, Dir: filepath.Clean(start.Dir)}
	included := start.File != "" && f.readFile(f.path(start.File), Place{})
	for _, words := range splitOptions(start.Options) {
		included = f.add(Place{}, words, included)
	}
	return f
}

// FirstWord returns the first argument of the last directive that has one of the names, in lower case. It returns "" if there is none.
func (f *Files) FirstWord(names ...string) string {
	for _, d := range slices.Backward(f.directives) {
		if slices.Contains(names, d.name) && len(d.args) > 0 {
			return strings.ToLower(d.args[0])
		}
	}
	return ""
}

// path resolves a name against the working directory in effect.
func (f *Files) path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(f.Dir, name)
}

// skip records that some lines cannot be read.
func (f *Files) skip(p Problem) {
	f.problems, f.directives = append(f.problems, p), append(f.directives, directive{})
}

// readFile reads the file that the given place names. It reports whether that file has an include.
func (f *Files) readFile(path string, from Place) (included bool) {
	if f.files++; f.files > maxFiles || f.bytes > maxBytes {
		f.skip(Problem{Place: from, What: "includes too many files"})
		return false
	}
	text, _, err := ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		f.skip(Problem{Place: from, What: "names a configuration file that does not exist", Fatal: true})
		return false
	} else if err != nil {
		f.skip(Problem{Place: Place{File: path}, What: "cannot be read by the agent"})
		return false
	}
	f.Paths, f.bytes = append(f.Paths, path), f.bytes+len(text)
	f.noteChange(path)
	at := Place{File: path}
	for line := range strings.Lines(string(text)) {
		at.Line++
		if words, ok := splitLine(line); !ok {
			// Valkey has relaxed the rule that a space must follow a closing quote.
			fatal := !f.version.Valkey || strings.Count(line, `"`)+strings.Count(line, "'") == 1
			f.skip(Problem{Place: at, What: "has unbalanced quotes", Fatal: fatal})
		} else if len(words) > 0 {
			included = f.add(at, words, included)
		}
	}
	return included
}

// noteChange advances f.Changed. It does not use the time of modification, because a copy can keep that time.
func (f *Files) noteChange(path string) {
	var file, link unix.Stat_t
	if unix.Stat(path, &file) == nil && unix.Lstat(path, &link) == nil {
		f.Changed = slices.MaxFunc([]time.Time{f.Changed, time.Unix(file.Ctim.Unix()), time.Unix(link.Ctim.Unix())}, time.Time.Compare)
	}
}

// add records a directive, and carries out include and dir. It reports whether the file has had an include so far.
func (f *Files) add(at Place, words []string, included bool) bool {
	d := directive{at, strings.ToLower(words[0]), words[1:], included}
	switch {
	case d.name == "":
		f.skip(Problem{Place: at, What: "has a directive without a name"})
		return included
	case d.name == "include" && len(d.args) == 1:
		f.include(d.args[0], at)
		return true
	case d.name == "dir" && len(d.args) == 1:
		if f.Dir = f.path(d.args[0]); !filepath.IsAbs(f.Dir) {
			break
		}
		if resolved, err := filepath.EvalSymlinks(f.Dir); err == nil {
			f.Dir = resolved
		} else {
			f.skip(Problem{at, "dir", "names a directory that cannot be found", errors.Is(err, fs.ErrNotExist)})
		}
	}
	f.directives = append(f.directives, d)
	return included
}

func (f *Files) include(name string, at Place) {
	path := f.path(name)
	switch {
	case !filepath.IsAbs(path):
		f.skip(Problem{Place: at, What: "includes a path relative to an unknown directory; make the path absolute"})
		return
	case !strings.ContainsAny(name, "*?[") || f.version.Major < 7 || f.files > maxFiles:
		f.readFile(path, at)
		return
	}
	f.files++
	matches, err := filepath.Glob(strings.ReplaceAll(path, "[!", "[^"))
	if err != nil || errors.Is(unix.Access(filepath.Dir(path), unix.R_OK|unix.X_OK), fs.ErrPermission) {
		f.skip(Problem{Place: at, What: "includes files that the agent cannot list"})
	}
	f.noteChange(filepath.Dir(path)) // a file may have been removed
	for _, match := range matches {
		if filepath.Base(match)[0] != '.' || filepath.Base(path)[0] == '.' { // unlike in Go, a wildcard skips hidden files
			f.readFile(match, at)
		}
	}
}

// ReadFile reads a regular file of limited size. It does not block on a FIFO.
func ReadFile(path string) ([]byte, fs.FileInfo, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOCTTY, 0)
	if err != nil {
		return nil, nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxBytes {
		return nil, nil, fmt.Errorf("%s is too large, or is not a regular file", path)
	}
	text, err := io.ReadAll(io.LimitReader(file, info.Size()))
	return text, info, err
}

// splitOptions turns a command line into directives.
func splitOptions(options []string) (directives [][]string) {
	for _, option := range options {
		last := len(directives) - 1
		name, isName := strings.CutPrefix(option, "--")
		// A value may begin with dashes too. Only --save can stand without a value.
		isValue := last >= 0 && (!isName || len(directives[last]) == 1 && directives[last][0] != "save")
		if isValue {
			directives[last] = append(directives[last], option)
		} else if words, _ := splitLine(name); len(words) > 0 && isName {
			directives = append(directives, words)
		} else {
			directives = append(directives, []string{""})
		}
	}
	for i, words := range directives {
		if slices.Equal(words, []string{"save"}) {
			directives[i] = []string{"save", ""}
		}
	}
	return directives
}

const blanks = " \t\r\n"

// splitLine returns the words of a line. A comment has no words. The result is false if the quotes are wrong.
func splitLine(line string) (words []string, ok bool) {
	line = strings.Trim(line, blanks)
	if strings.HasPrefix(line, "#") {
		return nil, true
	}
	for line != "" {
		end := strings.IndexAny(line, blanks+`"'`)
		if end < 0 {
			return append(words, line), true
		}
		word, rest := line[:end], line[end:]
		if rest[0] == '"' || rest[0] == '\'' {
			var quoted string
			if quoted, rest, ok = unquote(rest); !ok {
				return nil, false
			}
			word += quoted
		}
		words, line = append(words, word), strings.TrimLeft(rest, blanks)
	}
	return words, true
}

// unquote decodes the quoted string at the start of text. A blank or the end of the text must follow the closing quote.
func unquote(text string) (value, rest string, ok bool) {
	quote := text[0]
	var decoded []byte
	for i := 1; i < len(text); i++ {
		c, rest := text[i], text[i+1:]
		switch {
		case c == quote:
			return string(decoded), rest, rest == "" || strings.Contains(blanks, rest[:1])
		case c == '\\' && rest != "" && (quote == '"' || rest[0] == quote):
			c, i = rest[0], i+1
			if at := strings.IndexByte("nrtba", c); at >= 0 {
				c = "\n\r\t\b\a"[at]
			} else if c == 'x' && len(rest) > 2 {
				if n, err := strconv.ParseUint(rest[1:3], 16, 8); err == nil {
					c, i = byte(n), i+2
				}
			}
		}
		decoded = append(decoded, c)
	}
	return "", "", false
}
