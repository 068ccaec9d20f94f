// Package text turns the codes and data in records into human-readable messages. The messages themselves are never stored.
//
// The files explain*.go word each error, warning and wait once, as an explanation with a headline, a cause and advice. The terminal
// and the web page show it. The message is the same text in one line, for logs and hooks. Wording may change in any version.
//
// The functions whose names begin with For return a copy of a record with its texts filled in. They never change their argument, which may be shared.
package text

import (
	"fmt"
	"strings"
	"time"
)

// Plural returns a count with its noun: "1 node", "3 nodes".
func Plural[N int | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

const maxListed = 10

// List joins the first ten names, and says how many more there are.
func List(names []string) string { return listOf(names, len(names)) }

// listOf joins the first ten names, and says how many more there are. The argument total is the full count, because the list may
// already be truncated.
func listOf(names []string, total int) string {
	names = names[:min(len(names), maxListed)]
	if more := total - len(names); more > 0 && len(names) > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), more)
	}
	return strings.Join(names, ", ")
}

// Time formats t as RFC 3339 in UTC, the format that all messages use.
func Time(t time.Time) string { return t.UTC().Format(time.RFC3339) }

const maxErrorLength = 300 // characters

// Shorten truncates external text, such as an agent's error, to 300 characters.
func Shorten(text string) string {
	if runes := []rune(text); len(runes) > maxErrorLength {
		return string(runes[:maxErrorLength-1]) + "…"
	}
	return text
}

// DidYouMean returns the suffix "; did you mean NEAR?", or "" if there is no suggestion.
func DidYouMean(near string) string {
	if near == "" {
		return ""
	}
	return "; did you mean " + near + "?"
}

// optional returns the text with the given prefix, or "" if the text is blank.
func optional(before, text string) string {
	if strings.TrimSpace(text) == "" {
		return ""
	}
	return before + text
}
