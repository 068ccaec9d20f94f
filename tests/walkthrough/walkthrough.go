// Package walkthrough reads the pages that people follow step by step, so that tests can run their commands and compare the output.
//
// A step is an "sh" code block. A first line such as "# On core-1, core-2 and core-3" names the step's machines. A "text" block
// after the step shows its expected output. A step without such a block must print nothing.
package walkthrough

import (
	"fmt"
	"io/fs"
	"regexp"
	"strings"

	playbooks "github.com/replicante-io/playbooks"
)

// Admin is the reader's own machine. A step runs there unless it names other machines.
const Admin = "admin"

// Block is a fenced block of a page.
type Block struct {
	Place    string // page and line
	Section  string // the heading above it
	Language string
	Text     string
}

// Blocks returns the fenced blocks of all pages that match the patterns. A pattern is relative to the folder "docs".
func Blocks(patterns ...string) ([]Block, error) {
	var all []Block
	for _, pattern := range patterns {
		pages, err := fs.Glob(playbooks.Documents, "docs/"+pattern)
		if err != nil || len(pages) == 0 {
			return nil, fmt.Errorf("no page matches docs/%s", pattern)
		}
		for _, page := range pages {
			text, err := playbooks.Documents.ReadFile(page)
			if err != nil {
				return nil, err
			}
			all = append(all, parse(page, string(text))...)
		}
	}
	return all, nil
}

func parse(page, text string) []Block {
	var (
		all             []Block
		open            *Block
		section, indent string
	)
	for i, line := range strings.Split(text, "\n") {
		before, language, fence := strings.Cut(line, "```")
		fence = fence && strings.TrimSpace(before) == ""
		switch {
		case fence && open == nil:
			open, indent = &Block{Place: fmt.Sprintf("%s:%d", page, i+1), Section: section, Language: language}, before
		case fence:
			all, open = append(all, *open), nil
		case open != nil:
			open.Text += strings.TrimPrefix(line, indent) + "\n"
		case strings.HasPrefix(line, "#"):
			section = strings.TrimLeft(line, "# ")
		}
	}
	return all
}

var (
	heredoc = regexp.MustCompile(`(?ms)^cat >>? (\S+) <<'?EOF'?\n(.*?)^EOF\n`)
	comment = regexp.MustCompile(`(^| {2,})#.*`)
)

// Commands returns the block's command lines. It omits comments, and the contents of files that the block writes with cat.
func (b Block) Commands() []string {
	var all []string
	for line := range strings.Lines(heredoc.ReplaceAllString(b.Text, "")) {
		if line = strings.TrimSpace(comment.ReplaceAllString(line, "")); line != "" {
			all = append(all, line)
		}
	}
	return all
}

// File returns the contents of a file that a page writes with cat. Shell variables are not expanded.
func File(page, name string) (string, error) {
	blocks, err := Blocks(page)
	if err != nil {
		return "", err
	}
	for _, b := range blocks {
		for _, found := range heredoc.FindAllStringSubmatch(b.Text, -1) {
			if found[1] == name {
				return found[2], nil
			}
		}
	}
	return "", fmt.Errorf("docs/%s does not write %s", page, name)
}

// Step is a block that readers paste into a shell. Its Text is prefixed with the exports of earlier steps on the same machine.
type Step struct {
	Block
	Machines []string
	Shown    string // the expected output on the first machine
}

var (
	machine = regexp.MustCompile(`[a-z]+-[0-9]`)
	export  = regexp.MustCompile(`(?m)^export .*\n`)
)

// Steps returns the steps of a page. The page's path is relative to the folder "docs".
func Steps(page string) ([]Step, error) {
	blocks, err := Blocks(page)
	if err != nil {
		return nil, err
	}
	var steps []Step
	exported := map[string]string{}
	for i, b := range blocks {
		if b.Language != "sh" {
			continue
		}
		step := Step{Block: b, Machines: []string{Admin}}
		if first, _, _ := strings.Cut(b.Text, "\n"); strings.HasPrefix(first, "# On ") && machine.MatchString(first) {
			step.Machines = machine.FindAllString(first, -1)
		}
		step.Text = exported[step.Machines[0]] + b.Text
		exported[step.Machines[0]] += strings.Join(export.FindAllString(b.Text, -1), "")
		if i+1 < len(blocks) && blocks[i+1].Language == "text" {
			step.Shown = blocks[i+1].Text
		}
		steps = append(steps, step)
	}
	if len(steps) == 0 {
		return nil, fmt.Errorf("docs/%s has no steps", page)
	}
	return steps, nil
}

// On adapts the step to one of its machines, and sets the shell variable N to that machine's number.
func (s Step) On(name string) Step {
	s.Text = strings.Replace(s.Text, "\nN=1\n", "\nN="+name[len(name)-1:]+"\n", 1)
	s.Shown = strings.ReplaceAll(s.Shown, s.Machines[0], name)
	s.Machines = []string{name}
	return s
}

// Replace returns a copy of the step with names replaced, for example to repeat it on another node. It takes old/new pairs, like
// strings.NewReplacer.
func (s Step) Replace(pairs ...string) Step {
	replacer := strings.NewReplacer(pairs...)
	s.Text, s.Shown = replacer.Replace(s.Text), replacer.Replace(s.Shown)
	s.Machines = strings.Fields(replacer.Replace(strings.Join(s.Machines, " ")))
	return s
}

var check = regexp.MustCompile(`^(N=|export |curl |replictl (node list|audit))`)

// IsCheck reports whether the step is read-only. Such a step may need to be repeated until it prints the expected output.
func (s Step) IsCheck() bool {
	for _, c := range s.Commands() {
		if !check.MatchString(c) {
			return false
		}
	}
	return true
}

var remote = regexp.MustCompile(`root@(\S+)\.example:(\S*)`)

// CopyLocally replaces the scp commands in a script with cp. The callback path() maps a machine's file to a local path. A relative
// file name refers to root's home directory.
func CopyLocally(script string, path func(machine, file string) string) string {
	return remote.ReplaceAllStringFunc(strings.ReplaceAll(script, "scp ", "cp "), func(target string) string {
		parts := remote.FindStringSubmatch(target)
		return path(parts[1], parts[2])
	})
}
