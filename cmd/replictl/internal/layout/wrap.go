// Package layout makes text fit a terminal: it escapes, truncates and wraps lines, aligns tables, and writes JSON and YAML.
// It knows nothing about runs, nodes or other records.
package layout

import (
	"strings"
	"unicode"

	"github.com/mattn/go-runewidth"

	"github.com/replicante-io/playbooks/internal/escape"
)

// Cut returns text as one escaped line of at most width columns.
func Cut(text string, width int) string {
	text = escape.Text(strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) {
			return ' '
		}
		return r
	}, text))
	if runewidth.StringWidth(text) <= width {
		return strings.TrimRight(text, " ")
	}
	return runewidth.Truncate(text, max(width, 0), "…")
}

// Wrap word-wraps text to width, and indents continuation lines. Text that needs more than maxLines lines is truncated.
func Wrap(text string, width, maxLines int) []string {
	text = OneLine(text)
	if runewidth.StringWidth(text) <= width {
		return []string{text}
	}
	indent := text[:len(text)-len(strings.TrimLeft(text, " "))]
	line, lines := indent, []string{}
	words := strings.Fields(text)
	for i, word := range words {
		longer := line + word
		if i > 0 {
			longer = strings.TrimRight(line, " ") + " " + word
		}
		switch {
		case i == 0 || runewidth.StringWidth(longer) <= width:
			line = longer
		case maxLines > 0 && len(lines) >= maxLines-1:
			return append(lines, Cut(line+" "+strings.Join(words[i:], " "), width))
		default:
			lines = append(lines, line)
			line = indent + "  " + word
		}
		for maxLines == Unbounded && runewidth.StringWidth(line) > width && len(indent)+3 < width { // a word that is longer than a line
			first := runewidth.Truncate(line, width, "")
			lines = append(lines, first)
			line = indent + "  " + line[len(first):]
		}
		if maxLines != Unbounded {
			line = Cut(line, width)
		}
	}
	return append(lines, line)
}

// OneLine returns text as one escaped line of any width.
func OneLine(text string) string { return Cut(text, 6*len(text)) }

// Unbounded lets Wrap make as many lines as the text needs.
const Unbounded = 0

// Lines ends each line with a line break, and joins them.
func Lines(lines ...string) string {
	return strings.Join(append(lines[:len(lines):len(lines)], ""), "\n")
}
