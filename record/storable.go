package record

import (
	"fmt"
	"iter"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	// MaxDepth is the maximum nesting depth of external input. Every store supports deeper nesting.
	MaxDepth = 64
	// MaxRecord bounds the record of a node in a run, in bytes of JSON. A rollback and a cleanup may each add as much again.
	MaxRecord = 1 << 20
)

// CheckStorable returns an error if a document from external input cannot be stored. It rejects deep nesting, a JSON size of more
// than about maxBytes, and numbers that are not finite. It also rejects NUL and invalid UTF-8 in keys and strings. BSON does not
// allow NUL in keys.
func CheckStorable(d Document, maxBytes int) error {
	size := 0
	return checkStorable(map[string]any(d), "", 1, &size, maxBytes)
}

func checkStorable(value any, at string, depth int, size *int, most int) error {
	if depth > MaxDepth {
		return fmt.Errorf("%s is nested more than %d levels deep", place(at), MaxDepth)
	}
	*size += 8
	switch v := value.(type) {
	case string:
		*size += len(v)
		if err := CheckText(v); err != nil {
			return fmt.Errorf("%s %w", place(at), err)
		}
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return fmt.Errorf("%s is not a finite number", place(at))
		}
	case map[string]any:
		for key, item := range v {
			*size += len(key)
			if err := CheckText(key); err != nil {
				return fmt.Errorf("a key of %s %w", place(at), err)
			}
			if err := checkStorable(item, at+"."+key, depth+1, size, most); err != nil {
				return err
			}
		}
	case []any:
		for i, item := range v {
			if err := checkStorable(item, fmt.Sprintf("%s[%d]", at, i), depth+1, size, most); err != nil {
				return err
			}
		}
	}
	if *size > most {
		return fmt.Errorf("it is larger than %d bytes", most)
	}
	return nil
}

// Size estimates the JSON size of a document in bytes. It counts 8 for each value, plus the lengths of keys and strings.
func Size(d Document) int { return sizeOf(map[string]any(d)) }

func sizeOf(value any) int {
	size := 8
	switch v := value.(type) {
	case string:
		size += len(v)
	case map[string]any:
		for key, item := range v {
			size += len(key) + sizeOf(item)
		}
	case []any:
		for _, item := range v {
			size += sizeOf(item)
		}
	}
	return size
}

const maxPlace = 100 // bytes

func place(at string) string {
	at = strings.TrimPrefix(at, ".")
	if at == "" {
		return "it"
	}
	if len(at) > maxPlace {
		at = at[:maxPlace] + "…"
	}
	return fmt.Sprintf("%q", at)
}

// CheckText returns an error if text cannot be stored, because it contains a NUL or invalid UTF-8.
func CheckText(text string) error {
	if strings.ContainsRune(text, 0) {
		return fmt.Errorf("contains a NUL")
	}
	if !utf8.ValidString(text) {
		return fmt.Errorf("is not UTF-8")
	}
	return nil
}

// LastLine returns the last non-blank line of a command's output, truncated to the given number of bytes. It removes control
// characters and terminal escape sequences.
func LastLine(output string, most int) string {
	return printedLine(slices.Backward(outputLines(output)), most)
}

// FirstLine returns the first non-blank line of a command's output, cleaned and truncated as by LastLine.
func FirstLine(output string, most int) string {
	return printedLine(slices.All(outputLines(output)), most)
}

func outputLines(output string) []string {
	return strings.FieldsFunc(terminalSequence.ReplaceAllString(output, ""), func(r rune) bool { return r == '\n' || r == '\r' })
}

func printedLine(lines iter.Seq2[int, string], most int) string {
	for _, line := range lines {
		printed := strings.Map(func(r rune) rune {
			if !unicode.IsPrint(r) {
				return ' '
			}
			return r
		}, strings.ToValidUTF8(line, "\uFFFD"))
		if words := strings.Fields(printed); len(words) > 0 {
			return CleanText(strings.Join(words, " "), most)
		}
	}
	return ""
}

// terminalSequence matches ECMA-48 control sequences, control strings such as hyperlinks, and other escape sequences.
var terminalSequence = regexp.MustCompile(`\x1b\[[0-?]*[ -/]*[@-~]|\x1b[\]PX^_][^\a\x1b\n]*\a?|\x1b[ -/]*[0-~]`)

// CleanCause is CleanText for a cause or an advice in an agent's report. It first hides the logins in URLs, because a truncated URL may
// have lost its "@". Hooks, the log, the history and findings all get the result.
func CleanCause(text string, most int) string { return CleanText(WithoutLogins(text), most) }

// CleanText makes external text safe to store. It replaces NUL and invalid UTF-8, and truncates the text to the given number of bytes.
func CleanText(text string, most int) string {
	text = strings.ToValidUTF8(strings.ReplaceAll(text, "\x00", "\uFFFD"), "\uFFFD")
	if len(text) <= most {
		return text
	}
	for most > 0 && !utf8.RuneStart(text[most]) {
		most--
	}
	return text[:most] + "…"
}
