package render

import (
	"regexp"

	"github.com/mattn/go-runewidth"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
)

// Suggestion is a command that replictl suggests to the user as a next step.
type Suggestion struct{ purpose, command string }

// Suggest returns the suggestion to type "replictl COMMAND" for a purpose, such as "watch it".
func Suggest(purpose, command string) Suggestion { return Suggestion{purpose, command} }

func (s Suggestion) String() string { return "to " + s.purpose + ": replictl " + s.command }

// shellWord matches a word of a command line, with its quoted parts. Between quotes, a line cannot be continued.
var shellWord = regexp.MustCompile(`(?:'[^']*'|\\.|\S)+`)

// Lines wraps a suggestion to the given width, or returns one line if the width is 0. A long command gets its own line and
// continues after a backslash, so that it can still be copied.
func (s Suggestion) Lines(width int) []string {
	if whole := "  " + s.String(); width == 0 || runewidth.StringWidth(whole) <= width {
		return []string{whole}
	}
	lines := layout.Wrap("  to "+s.purpose+":", width, layout.Unbounded)
	line := "    replictl"
	for _, word := range shellWord.FindAllString(s.command, -1) {
		if runewidth.StringWidth(line+" "+word+` \`) > width {
			lines = append(lines, line+` \`)
			line = "     "
		}
		line += " " + word
	}
	return append(lines, line)
}

// SuggestionLines formats suggestions for the end of a run's overview. It truncates lines that exceed width.
func SuggestionLines(suggestions []Suggestion, width int) []string {
	lines := []string{}
	for i, s := range suggestions {
		if i == 0 {
			lines = append(lines, "")
		}
		for _, line := range s.Lines(width) {
			lines = append(lines, layout.Cut(line, width))
		}
	}
	return lines
}

// Suggestions formats suggestions for the given width. Unlike SuggestionLines, it never truncates them.
func Suggestions(width int, suggestions ...Suggestion) (text string) {
	for _, s := range suggestions {
		text += layout.Lines(s.Lines(width)...)
	}
	return text
}
