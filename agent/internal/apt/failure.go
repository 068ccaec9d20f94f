package apt

import (
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// failure is the error of a failed apt or dpkg command.
type failure struct {
	end     error // how the command ended, such as "exit status 100"
	printed string
}

// Error returns the errors that the program printed, or its exit status if it printed none.
func (f *failure) Error() string {
	if lines := errorLines(f.printed); len(lines) > 0 {
		return quote(lines)
	}
	return f.end.Error()
}

func (f *failure) Unwrap() error { return f.end }

// errorLines returns the errors that apt and dpkg have printed. dpkg gives the reason on the line after its error.
func errorLines(printed string) (found []string) {
	lines := strings.Split(printed, "\n")
	for i, line := range lines {
		switch {
		case strings.HasPrefix(line, "dpkg: error") && strings.HasSuffix(line, ":") && i+1 < len(lines):
			found = append(found, line+lines[i+1])
		case strings.HasPrefix(line, "E: "), strings.HasPrefix(line, "dpkg: error"), strings.HasPrefix(line, "dpkg-query: "), strings.Contains(line, " Depends: "):
			found = append(found, line)
		}
	}
	return found
}

// quote joins the first few lines from apt for an error message. The action's output has all lines.
func quote(lines []string) string {
	const maxLines, maxLength = 3, 600
	var quoted []string
	for _, line := range lines {
		line = strings.TrimPrefix(strings.TrimPrefix(line, "E: "), "W: ")
		line = record.CleanText(record.WithoutLogins(strings.TrimRight(strings.Join(strings.Fields(line), " "), ".")), maxLength)
		if len(quoted) < maxLines && !slices.Contains(quoted, line) {
			quoted = append(quoted, line)
		}
	}
	return strings.Join(quoted, "; ")
}
