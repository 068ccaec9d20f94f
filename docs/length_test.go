package docs_test

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const (
	maxPageWords    = 1500 // with its examples, without its generated parts
	maxSectionWords = 200  // without its fenced blocks
)

var (
	heading       = regexp.MustCompile(`(?m)^#+ .*$`)
	generatedPart = regexp.MustCompile(`(?s)<!-- generated.*?<!-- end.*?-->`)
	tableRow      = regexp.MustCompile(`(?m)^\|.*$`)
	word          = regexp.MustCompile(`\S*[\p{L}\p{N}]\S*`)
)

func TestPagesAndSectionsAreShort(t *testing.T) {
	for _, file := range append(pages(t), "../README.md") {
		text := generatedPart.ReplaceAllString(read(t, file), "")
		if words := len(strings.Fields(text)); words > maxPageWords {
			t.Errorf("%s has %d words: at most %d are allowed", file, words, maxPageWords)
		}
		if strings.HasPrefix(filepath.ToSlash(file), "reference/") {
			continue // its sections are tables to look things up in
		}
		text = unfenced(text)
		if file == "performance.md" { // make figures writes its one table
			text = tableRow.ReplaceAllString(text, "")
		}
		headings := heading.FindAllString(text, -1)
		for i, section := range heading.Split(text, -1)[1:] {
			if words := len(word.FindAllString(section, -1)); words > maxSectionWords {
				t.Errorf("%s: %q has %d words: at most %d are allowed", file, headings[i], words, maxSectionWords)
			}
		}
	}
}

const (
	maxWrittenWords   = 42000 // outside fenced blocks and generated parts
	maxGeneratedWords = 22000
)

var fencedBlock = regexp.MustCompile("(?s)```.*?```")

func TestTheManualIsShort(t *testing.T) {
	written, generated := 0, 0
	for _, file := range pages(t) {
		text := read(t, file)
		written += len(word.FindAllString(fencedBlock.ReplaceAllString(generatedPart.ReplaceAllString(text, ""), ""), -1))
		for _, part := range generatedPart.FindAllString(text, -1) {
			generated += len(strings.Fields(part))
		}
	}
	t.Logf("%d words by hand, %d generated", written, generated)
	if written > maxWrittenWords {
		t.Errorf("the manual has %d words by hand: at most %d are allowed", written, maxWrittenWords)
	}
	if generated > maxGeneratedWords {
		t.Errorf("the manual has %d generated words: at most %d are allowed", generated, maxGeneratedWords)
	}
}
