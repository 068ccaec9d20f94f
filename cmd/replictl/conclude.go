package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/text"
)

// flagWords replaces the names of API fields in a message with the names of flags and arguments.
func flagWords(message string) string {
	return strings.NewReplacer("query.state: ", "--state: ", "query.selector: ", "--selector: ", "if_busy: fail", "--if-busy fail",
		"query.permission: expected value to be", "PERMISSION must be", "body.role: expected value to be", "ROLE must be").Replace(message)
}

// conclude prints the error that cmd ended with, suggests what to type next, and returns the exit code.
func (t *tool) conclude(ctx context.Context, cmd *cobra.Command, err error) int {
	if err == nil {
		return exit.Done
	}
	if chosen, ok := errors.AsType[*exit.Status](err); ok {
		if chosen.Err != nil {
			t.NoteWrapped("replictl: " + chosen.Err.Error())
		}
		t.Suggest(chosen.Next...)
		return chosen.Code
	}
	if ctx.Err() != nil {
		return exit.Interrupted
	}
	var answer *client.Error
	answered := errors.As(err, &answer)
	switch {
	case errors.Is(err, client.ErrNoServer) && answered:
		t.NoteWrapped("replictl: " + err.Error())
		t.NoteWrapped("Tried " + text.List(t.settings.Servers) + ". A control plane answers, but cannot serve this request now. Its /readyz endpoint lists what is missing.")
		if answer.Code == "" {
			t.conn.NoteProxy()
		}
		return exit.NoServer
	case errors.Is(err, client.ErrNoServer):
		t.NoteWrapped("replictl: " + err.Error())
		t.NoteWrapped("Tried " + text.List(t.settings.Servers) + ". Is a control plane running at this address? Set another address with --server, RCTL_SERVER or a context.")
		t.conn.NoteProxy()
		return exit.NoServer
	case !answered:
		t.NoteWrapped("replictl: " + flagWords(err.Error()))
		return exit.Error
	}
	for _, p := range answer.Problems {
		if p.Line > 0 { // problems without a line number are already in the message
			t.NoteWrapped(fmt.Sprintf("%s:%d:%d: %s", cmp.Or(p.File, "playbook"), p.Line, p.Column, p.Message))
		}
	}
	corrected := t.find.Correct(ctx, cmd, answer.Code)
	message := corrected.Apply(err.Error())
	namesFlag := answer.Code == "bad_request" && flagWords(message) != message
	if answer.Explanation != nil && message == answer.Message && !namesFlag {
		t.NoteWrapped(flagWords(strings.Join(render.Message("replictl: ", answer.Explanation), "\n")))
	} else { // the server sent no explanation, or replictl has added details that the explanation lacks
		t.NoteWrapped("replictl: " + flagWords(message))
	}
	if answer.Code == "" { // API errors always have a code, so this response may come from a proxy
		t.conn.NoteProxy()
	}
	if own, ok := errors.AsType[*hinted](err); ok {
		t.NoteLines(own.notes)
		if own.next != nil {
			corrected.Next = own.next
		}
	}
	if corrected.Next == nil {
		corrected.Next = render.AfterError(answer.Code, cmd.CommandPath(), t.subjects(cmd), t.settings.Cluster)
	}
	t.Suggest(corrected.Next...)
	return exit.Error
}

// subjects returns the arguments of cmd for use in a suggested command. The argument "last" keeps its --cluster flag, so that
// the suggestion refers to the same run.
func (t *tool) subjects(cmd *cobra.Command) []string {
	if usage.FirstArgument(cmd) == "RUN" && cmd.Flags().Arg(0) == lookup.LastRun && cmd.Flags().Changed("cluster") {
		return []string{lookup.LastRun + " --cluster " + escape.Shell(t.settings.Cluster)}
	}
	var quoted []string
	for _, arg := range cmd.Flags().Args() {
		quoted = append(quoted, escape.Shell(arg))
	}
	return quoted
}
