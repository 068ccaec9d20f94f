// Package escape makes untrusted text safe to print on a terminal, and to paste into a shell.
package escape

import (
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Text escapes the characters that could move a terminal's cursor, or hide or reverse its text. It uses Go escape sequences, such
// as \x1b.
func Text(text string) string {
	if !strings.ContainsFunc(text, Needed) && utf8.ValidString(text) {
		return text
	}
	var out strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1:
			out.WriteString(`\x` + strconv.FormatUint(uint64(text[0]), 16))
		case Needed(r):
			quoted := strconv.QuoteRuneToASCII(r)
			out.WriteString(quoted[1 : len(quoted)-1])
		default:
			out.WriteRune(r)
		}
		text = text[size:]
	}
	return out.String()
}

// Needed reports whether a character has to be escaped.
func Needed(r rune) bool { return !unicode.IsPrint(r) }

// Lines escapes unprintable characters, but keeps line breaks.
func Lines(text string) string { return between(text, "\n", Text) }

// Columns escapes unprintable characters, but keeps tabs.
func Columns(text string) string { return between(text, "\t", Text) }

func between(text, separator string, escape func(string) string) string {
	parts := strings.Split(text, separator)
	for i := range parts {
		parts[i] = escape(parts[i])
	}
	return strings.Join(parts, separator)
}

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// Shell joins words into a command line, and quotes those that a POSIX shell would split or expand. Use it for each value in a printed
// command. Only validated names, such as those of clusters, nodes, runs and playbooks, can do without it.
func Shell(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		if !plainWord.MatchString(word) {
			word = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
		quoted[i] = word
	}
	return strings.Join(quoted, " ")
}

// Writer wraps a writer, and escapes everything written to it. It keeps line breaks and tabs. A character that is split over two
// writes is escaped byte by byte.
func Writer(out io.Writer) io.Writer { return writer{out} }

type writer struct{ out io.Writer }

func (w writer) Write(data []byte) (int, error) {
	if _, err := io.WriteString(w.out, between(string(data), "\n", Columns)); err != nil {
		return 0, err
	}
	return len(data), nil
}
