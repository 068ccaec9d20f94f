// Package layout makes text fit a terminal: it escapes, cuts and wraps lines, aligns tables, and writes JSON and YAML. It knows no records.
package layout

import (
	"strings"
	"unicode"

	"github.com/mattn/go-runewidth"
)

// Cut makes text one line that takes at most width columns of a terminal.
func Cut(text string, width int) string {
	text = Escaped(strings.Map(func(r rune) rune {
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

// Wrap makes text lines that take at most width columns of a terminal, broken between words; at most so many, 0 for as many as there
// are. Those after the first are indented more.
func Wrap(text string, width, most int) []string {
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
		case most > 0 && len(lines) >= most-1:
			return append(lines, Cut(line+" "+strings.Join(words[i:], " "), width))
		default:
			lines = append(lines, line)
			line = indent + "  " + word
		}
		for most == Unbounded && runewidth.StringWidth(line) > width && len(indent)+3 < width { // a word that is longer than a line
			first := runewidth.Truncate(line, width, "")
			lines = append(lines, first)
			line = indent + "  " + line[len(first):]
		}
		if most != Unbounded {
			line = Cut(line, width)
		}
	}
	return append(lines, line)
}

// OneLine is text as one line of any width.
func OneLine(text string) string { return Cut(text, 6*len(text)) }

// Unbounded lets Wrap make as many lines as the text needs.
const Unbounded = 0

// Lines ends each line with a line break, and joins them.
func Lines(lines ...string) string {
	return strings.Join(append(lines[:len(lines):len(lines)], ""), "\n")
}
