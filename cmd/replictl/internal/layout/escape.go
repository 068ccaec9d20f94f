package layout

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Escaped escapes the characters that could move a terminal's cursor, or hide or reverse its text. It writes them as Go does, such as \x1b.
func Escaped(text string) string {
	if !strings.ContainsFunc(text, notPrinted) && utf8.ValidString(text) {
		return text
	}
	var out strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1:
			out.WriteString(`\x` + strconv.FormatUint(uint64(text[0]), 16))
		case notPrinted(r):
			quoted := strconv.QuoteRuneToASCII(r)
			out.WriteString(quoted[1 : len(quoted)-1])
		default:
			out.WriteRune(r)
		}
		text = text[size:]
	}
	return out.String()
}

func notPrinted(r rune) bool { return !unicode.IsPrint(r) }

// EscapedLines is Escaped that keeps line breaks.
func EscapedLines(text string) string { return escapedBetween(text, "\n") }

// EscapedColumns is Escaped that keeps tabs.
func EscapedColumns(text string) string { return escapedBetween(text, "\t") }

func escapedBetween(text, separator string) string {
	parts := strings.Split(text, separator)
	for i := range parts {
		parts[i] = Escaped(parts[i])
	}
	return strings.Join(parts, separator)
}

// ShellWord quotes a word for a shell if it needs quotes.
func ShellWord(word string) string {
	plain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-_./:=,@%+", r)
	}
	if word != "" && !strings.ContainsFunc(word, func(r rune) bool { return !plain(r) }) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
