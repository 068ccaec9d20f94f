// Package exit defines the exit codes of replictl, and an error type that carries an exit code.
package exit

import (
	"errors"
	"fmt"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/record"
)

// Exit codes.
const (
	Done        = 0   // Done. With `--wait`, the run ended `DONE`, and no work is left.
	Error       = 1   // An error.
	Usage       = 2   // Wrong usage.
	Failed      = 3   // The run ended `FAILED`, or `exec` did not succeed everywhere.
	Cancelled   = 4   // The run ended `CANCELLED`.
	NoServer    = 5   // No server could answer.
	NotFinished = 6   // The run has not ended. It is paused or waiting for an approval, or `--wait-timeout` has passed.
	Skipped     = 7   // The run ended `DONE`, but has [skipped a node that needed the work](builtin.md#the-end-of-a-run), such as the primary of plain replication.
	Busy        = 75  // A hold could not be granted immediately, and `--no-wait` was given.
	TimedOut    = 124 // The `--timeout` of a hold or a release has passed.
	Interrupted = 130 // Interrupted with Ctrl-C. The run continues.
)

// Status is an error that decides the exit code. If Err is nil, no message is printed. The field Next lists suggested commands.
type Status struct {
	Code int
	Err  error
	Next []render.Suggestion
}

func (e *Status) Error() string {
	if e.Err == nil {
		return ""
	}
	return e.Err.Error()
}

func (e *Status) Unwrap() error { return e.Err }

// Usagef returns a Status with the code Usage.
func Usagef(format string, args ...any) error {
	return &Status{Code: Usage, Err: fmt.Errorf(format, args...)}
}

// Of returns the exit status for a command that has waited for the given run. It returns nil if the run is DONE, and has left no work.
func Of(run record.Run) error {
	switch run.State {
	case record.RunDone:
		if run.Conclusion.Undone() {
			return &Status{Code: Skipped}
		}
		return nil
	case record.RunFailed:
		return &Status{Code: Failed}
	case record.RunCancelled:
		return &Status{Code: Cancelled}
	}
	return &Status{Code: NotFinished}
}

// Failure returns a Status with the code Error, the given message, and suggested next commands.
func Failure(message string, next ...render.Suggestion) error {
	return &Status{Code: Error, Err: errors.New(message), Next: next}
}
