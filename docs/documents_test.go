// Package docs_test checks the manual: it evaluates and validates the examples, and compares the tables with the code.
package docs_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// block is a fenced block of a document.
type block struct {
	file string
	line int // the number of the block's first line of text
	lang string
	text string
}

func (b block) String() string { return fmt.Sprintf("%s:%d", b.file, b.line) }

// pages returns the paths of the manual's pages.
func pages(t *testing.T) []string { return matching(t, "*.md", "*/*.md") }

// files returns the paths of all Markdown files to check, including the READMEs outside the manual.
func files(t *testing.T) []string {
	return append(pages(t), matching(t, "../*.md", "../examples/*/README.md", "../internal/agent/README.md", "../controller/README.md", "../tests/README.md", "../tests/robustness/README.md")...)
}

func matching(t *testing.T, patterns ...string) []string {
	t.Helper()
	var found []string
	for _, pattern := range patterns {
		names, err := filepath.Glob(pattern)
		if err != nil || len(names) == 0 {
			t.Fatalf("no documents match %s: %v", pattern, err)
		}
		found = append(found, names...)
	}
	return found
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// blocks returns the fenced blocks of a document, including indented blocks inside lists.
func blocks(t *testing.T, file string) []block {
	t.Helper()
	var found []block
	var open *block
	indent := ""
	for i, line := range strings.Split(read(t, file), "\n") {
		fence := strings.TrimLeft(line, " ")
		switch {
		case !strings.HasPrefix(fence, "```"):
			if open != nil {
				open.text += strings.TrimPrefix(line, indent) + "\n"
			}
		case open == nil:
			indent = line[:len(line)-len(fence)]
			open = &block{file: file, line: i + 2, lang: strings.TrimPrefix(fence, "```")}
		default:
			found = append(found, *open)
			open = nil
		}
	}
	if open != nil {
		t.Fatalf("%s: the block is not closed", open)
	}
	return found
}

// blocksIn returns the fenced blocks of all documents that are marked with the language lang.
func blocksIn(t *testing.T, lang string) []block {
	t.Helper()
	var found []block
	for _, file := range files(t) {
		for _, b := range blocks(t, file) {
			if b.lang == lang {
				found = append(found, b)
			}
		}
	}
	return found
}

// section returns the text under a heading, including its subsections.
func section(t *testing.T, file, heading string) string {
	t.Helper()
	_, text, found := strings.Cut("\n"+read(t, file), "\n"+heading+"\n")
	if !found {
		t.Fatalf("%s has no heading %q", file, heading)
	}
	level := strings.Count(strings.Fields(heading)[0], "#")
	var b strings.Builder
	fenced := false
	for line := range strings.Lines(text) {
		fenced = fenced != strings.HasPrefix(strings.TrimSpace(line), "```")
		if marks, _, isHeading := strings.Cut(line, "# "); isHeading && !fenced && strings.Trim(marks, "#") == "" && len(marks)+1 <= level {
			break
		}
		b.WriteString(line)
	}
	return b.String()
}
