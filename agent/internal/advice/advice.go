// Package advice keeps track of the part of an agent's message that tells the operator what to do.
//
// A message has the form "cause; advice", which logs, repliagent check and older control planes show as it is. Its author marks the
// advice with New. However the message is wrapped or joined later, Split can then send cause and advice as separate fields.
package advice

import (
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

type clauseError string

func (c clauseError) Error() string { return string(c) }

// New returns a clause such as "correct datastore.unit". Put it after "; " in the format of fmt.Errorf (with %w), or of a driver's Mark,
// Degrade or Warn.
func New(format string, args ...any) error { return clauseError(fmt.Sprintf(format, args...)) }

// In returns the clauses that the values are or wrap.
func In(values ...any) (clauses []string) {
	for _, value := range values {
		switch value := value.(type) {
		case clauseError:
			clauses = append(clauses, string(value))
		case interface{ Unwrap() error }:
			clauses = append(clauses, In(value.Unwrap())...)
		case interface{ Unwrap() []error }:
			for _, err := range value.Unwrap() {
				clauses = append(clauses, In(err)...)
			}
		}
	}
	return clauses
}

// Split moves the clauses that a message contains into the advice, each once. A clause that would exceed record.MaxAdvice stays in the
// cause.
func Split(message string, clauses []string) record.Reason {
	var cause strings.Builder
	var found []string
	for {
		before, rest, more := strings.Cut(message, "; ")
		cause.WriteString(before)
		if !more {
			return record.Reason{Cause: cause.String(), Advice: strings.Join(found, "; ")}
		}
		clause := leading(rest, clauses)
		switch {
		case slices.Contains(found, clause):
		case clause != "" && len(strings.Join(append(found, clause), "; ")) <= record.MaxAdvice:
			found = append(found, clause)
		default:
			cause.WriteString("; " + clause)
		}
		message = rest[len(clause):]
	}
}

// leading returns the longest clause with which a text begins, or "".
func leading(text string, clauses []string) (longest string) {
	for _, clause := range clauses {
		if rest, found := strings.CutPrefix(text, clause); found && len(clause) > len(longest) && (rest == "" || strings.ContainsAny(rest[:1], ";:,)\n")) {
			longest = clause
		}
	}
	return longest
}
