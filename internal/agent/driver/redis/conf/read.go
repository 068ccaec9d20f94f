// Package conf reads the configuration of Redis and Valkey as a starting server does. It talks to no server.
//
// No message of this package quotes a file, because any line may contain a password.
package conf

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// These limits apply to all files of a server together.
const (
	maxBytes = 4 << 20
	maxFiles = 5000
)

// Start describes how a server is started.
type Start struct {
	Version Version
	File    string   // the main file, or ""
	Options []string // the arguments after the file, such as "--port", "7000"
	Dir     string   // the working directory, or "" if it is unknown
	// View is that of the server's process, through which all files are read.
	View machine.View
	// MainText, if not nil, replaces the content of the main file.
	MainText []byte
}

// Place is a line of a file, or a whole file if Line is 0. The zero Place is the command line.
type Place struct {
	File string
	Line int
	// Joined is true if the line lacks its line end, and so continues with the first line of the next file of a pattern.
	Joined bool
}

func (p Place) String() string {
	switch {
	case p.File == "":
		return "the command line"
	case p.Line == 0:
		return p.File
	case p.Joined:
		return fmt.Sprintf("line %d of %s (which lacks its line end, and so runs into the next included file)", p.Line, p.File)
	}
	return fmt.Sprintf("line %d of %s", p.Line, p.File)
}

// Problem is an error in the configuration, or a part that the reader cannot judge.
type Problem struct {
	Place
	Setting string // empty unless the line names a known setting
	What    string // continues a sentence that begins with the place
	Fatal   bool   // true if the server would certainly not start
	// Word is the first word of a line with an unknown directive. It could be a part of a password, and so must stay on the node.
	Word string
}

// directive is one line. A directive without a name stands for lines that could not be read.
type directive struct {
	Place
	name         string
	args         []string
	afterInclude bool // true if the same file, or an earlier file of the same pattern, has an include above this line
}

// Files is the content of a server's files and command line, in the order in which the server reads them.
type Files struct {
	Paths   []string  // the files that were read
	Changed time.Time // the last change of any of these files
	// Dir is the working directory after the last line. It is relative if it depends on an unknown Start.Dir.
	Dir string

	sought                []string // see Sought
	main                  string   // the path of the main file, or ""
	mainText              []byte   // see Start
	version               Version
	view                  machine.View
	directives            []directive
	problems              []Problem
	including             []openInclude
	swallowed             map[string]Place // see Swallowed
	bytes, files, entries int
	generated             Place // the comment below which CONFIG REWRITE appends its lines
}

// openInclude is an include whose files are being read, with the working directory at that time.
type openInclude struct {
	Place
	dir string
}

// Read reads the main file, the files that it includes, and the command line.
func Read(start Start) *Files {
	f := &Files{version: start.Version, view: start.View, mainText: start.MainText, Dir: filepath.Clean(start.Dir), swallowed: map[string]Place{}}
	included := false
	if start.File != "" {
		f.main = f.path(start.File)
		included = f.readFiles(Place{}, f.main)
	}
	for _, words := range splitOptions(start.Options) {
		included = f.add(Place{}, words, included)
	}
	return f
}

// Sought returns the paths and patterns of the configuration files. They need not exist.
func (f *Files) Sought() []string {
	const mostWatched = 400
	return f.sought[:min(len(f.sought), mostWatched)]
}

// Each calls do with the arguments and the place of each directive that has a name.
func (f *Files) Each(name string, do func(args []string, at Place)) {
	for _, d := range f.directives {
		if d.name == name && len(d.args) > 0 {
			do(d.args, d.Place)
		}
	}
}

// FirstWord returns the first argument of the last directive that has one of the names, in lower case. It returns "" if there is none.
func (f *Files) FirstWord(names ...string) string {
	word, _ := f.Last(names...)
	return strings.ToLower(word)
}

// Last returns the first argument and the place of the last directive that has one of the names. The argument is "" if there is none.
func (f *Files) Last(names ...string) (argument string, at Place) {
	for _, d := range slices.Backward(f.directives) {
		if slices.Contains(names, d.name) && len(d.args) > 0 {
			return d.args[0], d.Place
		}
	}
	return "", Place{}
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

// readFiles reads the files that the given place names, and reports whether they have an include. The server joins the files of a
// pattern without a separator, so a last line without a line end continues in the next file.
func (f *Files) readFiles(from Place, paths ...string) (included bool) {
	var at Place    // where the current line begins
	var line string // the current line so far
	for _, path := range paths {
		place := Place{File: path}
		for part := range strings.Lines(f.content(path, from)) {
			place.Line++
			if strings.Trim(line, blanks) == "" {
				at = place
			} else if strings.Trim(part, blanks) != "" {
				at.Joined = true
				if words, _ := splitLine(part); isComment(line) && len(words) > 0 {
					f.swallowed[strings.ToLower(words[0])] = at
				}
			}
			line += part
			if strings.HasSuffix(line, "\n") {
				included, line = f.addLine(at, line, included), ""
			}
		}
	}
	return f.addLine(at, line, included)
}

// content returns the text of a file that the given place names. It records a problem if the file cannot be read.
func (f *Files) content(path string, from Place) string {
	f.files++
	if f.files > maxFiles || f.bytes > maxBytes {
		f.skip(Problem{Place: from, What: "includes too many files"})
		return ""
	}
	f.sought = append(f.sought, path)
	text, _, err := f.view.ReadFile(path)
	if path == f.main && f.mainText != nil {
		text, err = f.mainText, nil
	}
	switch {
	case err == nil:
		f.Paths, f.bytes = append(f.Paths, path), f.bytes+len(text)
		f.noteChange(path)
	case errors.Is(err, fs.ErrNotExist):
		f.skip(Problem{Place: from, What: "names a configuration file that does not exist", Fatal: true})
	case errors.Is(err, fs.ErrPermission) && f.view.Exact:
		f.skip(Problem{Place: Place{File: path}, What: "is not readable for the server's user", Fatal: true})
	default:
		if info, err := f.view.Stat(path); err != nil || !info.IsDir() { // the server reads a directory as an empty file
			f.skip(Problem{Place: Place{File: path}, What: "cannot be read by the agent"})
		}
	}
	return string(text)
}

// addLine records a line. It reports whether the text that contains the line has had an include so far.
func (f *Files) addLine(at Place, line string, included bool) bool {
	if strings.HasPrefix(line, rewriteMark) {
		f.generated = at
	}
	if strings.HasPrefix(line, "\ufeff") {
		f.skip(Problem{Place: at, What: "begins with an invisible byte order mark (BOM)", Fatal: true})
	} else if words, ok := splitLine(line); !ok {
		// Valkey has relaxed the rule that a space must follow a closing quote.
		fatal := !f.version.Valkey || strings.Count(line, `"`)+strings.Count(line, "'") == 1
		f.skip(Problem{Place: at, What: "has unbalanced quotes", Fatal: fatal})
	} else if len(words) > 0 {
		return f.add(at, words, included)
	}
	return included
}

// Swallowed returns the comment that hides the directive of a setting, because the comment lacks its line end.
func (f *Files) Swallowed(name string) (comment Place, found bool) {
	t := tableFor(f.version)
	for alias, comment := range f.swallowed {
		if t.find(alias).name == name {
			return comment, true
		}
	}
	return Place{}, false
}

// noteChange advances f.Changed.
func (f *Files) noteChange(path string) {
	if changed := f.view.Changed(path); changed.After(f.Changed) {
		f.Changed = changed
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
		if open := (openInclude{at, f.Dir}); slices.Contains(f.including, open) {
			f.skip(Problem{Place: at, What: "includes its own file, directly or through others, which crashes the server", Fatal: true})
		} else {
			f.including = append(f.including, open)
			f.include(d.args[0], at)
			f.including = f.including[:len(f.including)-1]
		}
		return true
	case d.name == "dir" && len(d.args) == 1:
		f.Dir = f.path(d.args[0])
		if !filepath.IsAbs(f.Dir) {
			break
		}
		if resolved, err := f.view.Resolve(f.Dir); err == nil {
			f.Dir = resolved
		} else {
			f.skip(Problem{Place: at, Setting: "dir", What: "names a directory that cannot be found", Fatal: errors.Is(err, fs.ErrNotExist)})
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
	case !isPattern(name) || f.version.Major < 7 || f.files > maxFiles:
		f.readFiles(at, path)
		return
	}
	f.files++
	matches, err := f.glob(name)
	if errors.Is(err, errPattern) {
		f.skip(Problem{Place: at, What: "includes a pattern that the agent does not understand"})
	} else if err != nil {
		f.skip(Problem{Place: at, What: "includes files that the agent cannot list"})
	} else {
		f.sought = append(f.sought, path)
	}
	f.readFiles(at, matches...)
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

func isComment(line string) bool { return strings.HasPrefix(strings.TrimLeft(line, blanks), "#") }

// splitLine returns the words of a line. A comment has no words. The result is false if the quotes are wrong.
func splitLine(line string) (words []string, ok bool) {
	if isComment(line) {
		return nil, true
	}
	line = strings.Trim(line, blanks)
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

// RejectsPassword returns the line of the user "default" if that line has other passwords than the given one. Such a line overrides
// requirepass, and CONFIG REWRITE adds it by itself.
func (f *Files) RejectsPassword(password string) (rule Place, rejects bool) {
	accepting := []string{"nopass", ">" + password, fmt.Sprintf("#%x", sha256.Sum256([]byte(password)))}
	for _, d := range slices.Backward(f.directives) {
		if d.name == "user" && len(d.args) > 0 && d.args[0] == "default" {
			return d.Place, !slices.ContainsFunc(d.args, func(word string) bool { return slices.Contains(accepting, word) })
		}
	}
	return Place{}, false
}
