package conf

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Opaque is a part of the configuration that CONFIG GET does not show, and that this package cannot fully validate.
type Opaque struct {
	Directive string // user, rename-command, loadmodule or aclfile
	File      string // the file of the last line, or "" if there are no such lines
	// Digest depends only on the words of the lines. It must stay on the node, because the lines may contain passwords.
	Digest string
	// Changed is the last time at which the lines can have changed.
	Changed time.Time
	// ByServer is true if the server could have written the lines in this form.
	ByServer bool
}

// Opaque returns one part for each directive, even if the files lack that directive. It returns nil if some lines could not be read.
func (f *Files) Opaque() (parts []Opaque) {
	if slices.ContainsFunc(f.directives, func(d directive) bool { return d.name == "" }) {
		return nil
	}
	for _, name := range []string{"user", "rename-command", "loadmodule"} {
		part := Opaque{Directive: name, Changed: f.Changed, ByServer: true}
		var lines []string
		for _, d := range f.directives {
			if d.name == name && d.File != "" {
				part.File, lines = d.File, append(lines, fmt.Sprintf("%q", d.args))
				part.ByServer = part.ByServer && (name != "user" || isSavedUser(d.args))
			}
		}
		slices.Sort(lines) // CONFIG REWRITE changes their order
		part.Digest = digest(strings.Join(lines, "\n"))
		parts = append(parts, part)
	}
	return append(parts, f.aclFile())
}

func (f *Files) aclFile() Opaque {
	part := Opaque{Directive: "aclfile", ByServer: true}
	if name, _ := f.Last("aclfile"); name != "" {
		part.File = f.path(name)
		part.Changed = f.view.Changed(part.File)
		text, _, err := f.view.ReadFile(part.File)
		part.Digest = digest(string(text))
		if err != nil {
			part.Digest = digest(part.Changed.UTC().String())
		}
	}
	return part
}

// Users returns the rules of each user in the files and in the aclfile. The result is false if some of them could not be read.
func (f *Files) Users() (rules map[string][]string, complete bool) {
	rules, complete = map[string][]string{}, f.Opaque() != nil
	f.Each("user", func(args []string, _ Place) { rules[args[0]] = args[1:] })
	if name, _ := f.Last("aclfile"); name != "" {
		text, _, err := f.view.ReadFile(f.path(name))
		complete = complete && err == nil
		for line := range strings.Lines(string(text)) {
			if words := strings.Fields(line); len(words) > 1 && words[0] == "user" {
				rules[words[1]] = words[2:]
			}
		}
	}
	return rules, complete
}

func digest(text string) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(text))) }

// isSavedUser reports whether the arguments of a user line have the form that CONFIG REWRITE gives them.
func isSavedUser(args []string) bool {
	return len(args) > 1 && (args[1] == "on" || args[1] == "off") && (slices.Contains(args, "+@all") || slices.Contains(args, "-@all")) &&
		!slices.ContainsFunc(args, func(word string) bool { return strings.HasPrefix(word, ">") })
}
