package installer

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// Failure is the error of a command that has run and failed.
type Failure struct {
	End    error    // how the command ended, such as "exit status 100"
	Errors []string // the errors that the command has printed
}

// Error returns the errors that the program printed, or its exit status if it printed none.
func (f *Failure) Error() string {
	if len(f.Errors) > 0 {
		return quote(f.Errors)
	}
	return f.End.Error()
}

func (f *Failure) Unwrap() error { return f.End }

// Failed reports whether err wraps a Failure.
func Failed(err error) bool { return errors.As(err, new(*Failure)) }

// RefreshFailed returns the error of an Update. The reasons are the lines about the sources that have failed. They are empty if err has
// another cause.
func (t *Tool) RefreshFailed(err error, reasons []string) error {
	if len(reasons) == 0 {
		return fmt.Errorf("%s cannot refresh its package lists: %w. Correct the cause, and retry the run", t.Name, err)
	}
	return fmt.Errorf("%s cannot refresh a source: %s. Correct the source and retry the run, or start a run with -p skip_failed_sources=true", t.Name, quote(reasons))
}

// WarnOfSkipped warns of the sources that an Update has skipped.
func (t *Tool) WarnOfSkipped(sources []string) {
	t.Action.WarnOf(errors.New(t.Name + " cannot refresh " + strings.Join(sources, ", ") + ", so the run has skipped the updates from there"))
}

// quote joins the first few lines for an error message. The action's output has all lines.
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
