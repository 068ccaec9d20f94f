// Package text makes the sentences that people read from the codes and data that records hold. Sentences are never stored.
//
// An error, a warning or a wait has two forms. Its explanation has a headline, a cause and advice, and is what the terminal and the page show;
// the files explain*.go word it. Its message is one line, for logs, table cells and hooks. Released messages keep their text, because
// people's alerts match them. A new code needs only an explanation, from which its message is joined.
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

// listOf is List if names are only the first of total.
func listOf(names []string, total int) string {
	names = names[:min(len(names), maxListed)]
	if more := total - len(names); more > 0 && len(names) > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), more)
	}
	return strings.Join(names, ", ")
}

// Time returns t as all texts write it: RFC 3339, in UTC.
func Time(t time.Time) string { return t.UTC().Format(time.RFC3339) }

const maxErrorLength = 300 // characters

// Shorten cuts a text from elsewhere, such as an error of an agent, to 300 characters.
func Shorten(text string) string {
	if runes := []rune(text); len(runes) > maxErrorLength {
		return string(runes[:maxErrorLength-1]) + "…"
	}
	return text
}

// DidYouMean returns the end of a message about an unknown name. It is empty if near is.
func DidYouMean(near string) string {
	if near == "" {
		return ""
	}
	return "; did you mean " + near + "?"
}

// optional returns before and text, or nothing if text is blank.
func optional(before, text string) string {
	if strings.TrimSpace(text) == "" {
		return ""
	}
	return before + text
}
