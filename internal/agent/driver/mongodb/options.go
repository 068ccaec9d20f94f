package mongodb

import (
	_ "embed"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// A server reports only the options that are set.
//
//go:embed options.txt
var optionsText string

// lookUp returns the options in the table for which a test holds, which gets an option's name and its flags.
func lookUp(test func(name string, flags []string) bool) (names []string) {
	for line := range strings.Lines(optionsText) {
		if words := strings.Fields(line); words[0] != "#" && test(words[0], words[1:]) {
			names = append(names, words[0])
		}
	}
	return names
}

func isKnown(option string) bool {
	return len(lookUp(func(name string, _ []string) bool {
		return option == name || strings.HasPrefix(option, strings.TrimSuffix(name, ".")+".") && (strings.HasSuffix(name, ".") || name == "operationProfiling.filter")
	})) > 0
}

// isSection reports whether a name only groups options. The server rejects such a key without a value.
func isSection(key string) bool {
	return !isKnown(key) && len(lookUp(func(name string, _ []string) bool { return strings.HasPrefix(name, key+".") })) > 0
}

// startOptions are the options of the next start, as far as the file and the command line tell.
type startOptions struct {
	file string
	// values has the options by their names in the file. A flag without a value has "true".
	values map[string]flatyaml.Value
	// flagged has the options that the command line sets. A name that ends in a dot stands for all that begin with it.
	flagged []string
	// partial is true if the command line has a flag that the table lacks, or the file takes values from elsewhere.
	partial bool
	// fault is why the server would reject the file. doubt says why the values are unknown.
	fault *needs.Fault
	doubt string
}

var tabIndent = regexp.MustCompile(`(?m)^ *\t[ \t]*[\w.]+:`)

func readOptions(p *needs.Process) *startOptions {
	o := &startOptions{file: p.Next.Path(p.Next.Flag("-f", "--config")), values: map[string]flatyaml.Value{}}
	if o.file != "" {
		o.readFile(p)
	}
	for i, arg := range p.Next.Args {
		flag, _, joined := strings.Cut(arg, "=")
		if name, isFlag := strings.CutPrefix(flag, "--"); isFlag {
			value := "true"
			if joined || i+1 < len(p.Next.Args) && !strings.HasPrefix(p.Next.Args[i+1], "-") {
				value = p.Next.Flag(flag)
			}
			o.flagged = append(o.flagged, o.setFlag(name, flatyaml.Value{Text: value})...)
		} else if strings.HasPrefix(arg, "-v") {
			o.flagged = append(o.flagged, "systemLog.verbosity")
		}
	}
	return o
}

// setFlag sets the options that a flag stands for, and returns their names.
func (o *startOptions) setFlag(flag string, value flatyaml.Value) []string {
	names := lookUp(func(_ string, flags []string) bool { return slices.Contains(flags, flag) })
	if flag == "nounixsocket" {
		value.Text = "false"
	}
	for _, name := range names {
		o.values[name] = value
	}
	o.partial = o.partial || len(names) == 0
	return names
}

func (o *startOptions) readFile(p *needs.Process) {
	text, _, err := p.View.ReadFile(o.file)
	if err != nil {
		o.doubt = "the agent cannot read " + o.file
		return
	}
	if oldFormat.Match(text) {
		o.partial = true
		for i, line := range strings.Split(string(text), "\n") {
			line, _, _ = strings.Cut(line, "#")
			if flag, value, found := strings.Cut(line, "="); found {
				o.flagged = append(o.flagged, o.setFlag(strings.TrimSpace(flag), flatyaml.Value{Text: strings.TrimSpace(value), File: o.file, Line: i + 1})...)
			}
		}
		return
	}
	at := needs.Place{File: o.file}
	values, empty, err := flatyaml.ParseAll(o.file, text)
	sections := slices.DeleteFunc(slices.Sorted(maps.Keys(empty)), func(name string) bool { return !isSection(name) })
	switch {
	case err == nil && len(sections) > 0:
		at.Line = empty[sections[0]].Line
		o.fault = &needs.Fault{Place: at, Fatal: true, Cause: flatyaml.Where(at.File, at.Line) + " has the section " + sections[0] + " with nothing in it",
			Advice: "remove that line, or make it a comment too"}
	case err == nil:
		o.values = values
		o.partial = strings.Contains(string(text), "__rest") || strings.Contains(string(text), "__exec")
		return
	case tabIndent.Match(text):
		at.Line = 1 + strings.Count(string(text[:tabIndent.FindIndex(text)[0]]), "\n")
		o.fault = &needs.Fault{Place: at, Fatal: true, Cause: flatyaml.Where(at.File, at.Line) + " is indented with a tab", Advice: "indent it with spaces"}
	default:
		at.Line = flatyaml.LineOf(err)
		o.fault = &needs.Fault{Place: at, Cause: flatyaml.Where(at.File, at.Line) + " is not valid YAML, or repeats a key", Advice: "correct that file"}
	}
	o.doubt = "the agent cannot interpret " + o.file
}

// oldFormat matches a file whose first option has the form NAME=VALUE.
var oldFormat = regexp.MustCompile(`\A(\s*#.*\n)*\s*\w+\s*=`)

func (o *startOptions) at(name string) needs.Place {
	return needs.Place{Setting: name, File: o.values[name].File, Line: o.values[name].Line}
}

// byFlag reports whether the command line decides an option.
func (o *startOptions) byFlag(option string) bool {
	return slices.ContainsFunc(o.flagged, func(name string) bool {
		return name == option || strings.HasSuffix(name, ".") && strings.HasPrefix(option, name)
	})
}
