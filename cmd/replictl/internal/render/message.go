package render

import (
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/record"
)

// Message returns the lines of a message: the label with the headline, then the cause and the advice, indented below the label.
func Message(label string, e *record.Explanation) []string {
	indent := label[:len(label)-len(strings.TrimLeft(label, " "))] + "  "
	lines := []string{label + layout.OneLine(e.Headline)}
	for _, detail := range e.Details() {
		lines = append(lines, indent+layout.OneLine(detail))
	}
	return lines
}

// withoutRepeats returns e without the sentences that another message on the same screen already shows. This includes a cause in e
// that consists of the other message's headline, with or without the given label.
func withoutRepeats(e, other *record.Explanation, label string) *record.Explanation {
	rest := *e
	at := slices.IndexFunc(e.Cause, func(line string) bool { return strings.EqualFold(strings.TrimPrefix(line, label), other.Headline+".") })
	if at < 0 {
		return e
	}
	end := at + 1
	for end < len(e.Cause) && slices.Contains(other.Cause, e.Cause[end]) {
		end++
	}
	rest.Cause = slices.Concat(e.Cause[:at], e.Cause[end:])
	if len(rest.Cause) > 0 && strings.HasPrefix(rest.Cause[0], "… and ") { // drop "… and N more", because the list that it continued was removed
		rest.Cause = rest.Cause[1:]
	}
	rest.Advice = strings.TrimSpace(strings.TrimPrefix(e.Advice, other.Advice))
	return &rest
}

// messages returns the lines of several messages with the same label.
func messages(label string, all []record.Explanation) (lines []string) {
	for i := range all {
		lines = append(lines, Message(label, &all[i])...)
	}
	return lines
}

// paragraphs joins the sections that are not empty, with an empty line between them.
func paragraphs(sections ...[]string) (lines []string) {
	for _, section := range sections {
		if len(lines) > 0 && len(section) > 0 {
			lines = append(lines, "")
		}
		lines = append(lines, section...)
	}
	return lines
}
