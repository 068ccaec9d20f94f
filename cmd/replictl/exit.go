package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

// Exit codes.
const (
	exitDone        = 0   // Done. With `--wait`, the run ended `DONE`.
	exitError       = 1   // An error.
	exitUsage       = 2   // Wrong usage.
	exitFailed      = 3   // The run ended `FAILED`.
	exitCancelled   = 4   // The run ended `CANCELLED`.
	exitNoServer    = 5   // No server could answer.
	exitNotFinished = 6   // The run has not ended. It is paused, waits for an approval, or `--wait-timeout` has passed.
	exitInterrupted = 130 // Interrupted with Ctrl-C. The run continues.
)

// exit is an error that decides the exit code. One without err is not printed. Next is what can be typed next.
type exit struct {
	code int
	err  error
	next []suggestion
}

func (e *exit) Error() string {
	if e.err == nil {
		return ""
	}
	return e.err.Error()
}

func (e *exit) Unwrap() error { return e.err }

func usagef(format string, args ...any) error {
	return &exit{code: exitUsage, err: fmt.Errorf(format, args...)}
}

// exitOf is the exit of a command that waited for run.
func exitOf(run record.Run) error {
	switch run.State {
	case record.RunDone:
		return nil
	case record.RunFailed:
		return &exit{code: exitFailed}
	case record.RunCancelled:
		return &exit{code: exitCancelled}
	}
	return &exit{code: exitNotFinished}
}

// flagWords is a message of the API in the words of the command line.
func flagWords(message string) string {
	return strings.NewReplacer("query.state: ", "--state: ", "query.selector: ", "--selector: ", "if_busy: fail", "--if-busy fail",
		"query.permission: expected value to be", "PERMISSION must be", "body.role: expected value to be", "ROLE must be").Replace(message)
}

// conclude prints the error that cmd ended with, with what can be typed next, and returns the exit code.
func (t *tool) conclude(ctx context.Context, cmd *cobra.Command, err error) int {
	if err == nil {
		return exitDone
	}
	var chosen *exit
	if errors.As(err, &chosen) {
		if chosen.err != nil {
			t.noteWrapped("replictl: " + chosen.err.Error())
		}
		t.suggest(chosen.next)
		return chosen.code
	}
	if ctx.Err() != nil {
		return exitInterrupted
	}
	var answer *client.Error
	answered := errors.As(err, &answer)
	switch {
	case errors.Is(err, client.ErrNoServer) && answered:
		t.noteWrapped("replictl: " + err.Error())
		t.noteWrapped("Tried " + list(t.servers) + ". A control plane answers but cannot do this now: its /readyz lists what is missing.")
		if answer.Code == "" {
			t.noteProxy()
		}
		return exitNoServer
	case errors.Is(err, client.ErrNoServer):
		t.noteWrapped("replictl: " + err.Error())
		t.noteWrapped("Tried " + list(t.servers) + ". Is a control plane running at this address? Give another one with --server, RCTL_SERVER or a context.")
		t.noteProxy()
		return exitNoServer
	case answered:
		for _, p := range answer.Problems {
			if p.Line > 0 { // the message names the others
				t.noteWrapped(fmt.Sprintf("%s:%d:%d: %s", cmp.Or(p.File, "playbook"), p.Line, p.Column, p.Message))
			}
		}
	}
	if !answered {
		t.noteWrapped("replictl: " + flagWords(err.Error()))
		return exitError
	}
	corrected := t.correct(ctx, cmd, answer.Code)
	t.noteWrapped("replictl: " + corrected.apply(flagWords(err.Error())))
	if answer.Code == "" { // it is not in the form of the API's errors
		t.noteProxy()
	}
	if corrected.next == nil {
		corrected.next = afterError(answer.Code, cmd.CommandPath(), t.subjects(cmd), t.settings.cluster)
	}
	t.suggest(corrected.next)
	return exitError
}

// subjects returns the arguments of cmd as another command has to name the same things.
func (t *tool) subjects(cmd *cobra.Command) []string {
	if firstArgument(cmd) == "RUN" && cmd.Flags().Arg(0) == lastRun && cmd.Flags().Changed("cluster") {
		return []string{lastRun + " --cluster " + t.settings.cluster}
	}
	return cmd.Flags().Args()
}
