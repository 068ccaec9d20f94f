package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/text"
)

// plainWidth is the width of a picture that goes to no terminal; maxSuggestion is that of its hints, whose commands are copied.
const (
	plainWidth    = 160
	maxSuggestion = 1000
)

func (t *tool) runGet() *cobra.Command {
	cmd := &cobra.Command{Use: "get RUN", Short: "Show a run", Args: needs("RUN"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return t.withRun(cmd.Context(), args[0], func(c *client.Client, runID string) error {
				return t.showRun(cmd.Context(), c, runID)
			})
		}}
	return t.completing(cmd, runNames)
}

func (t *tool) showRun(ctx context.Context, c *client.Client, runID string) error {
	run, err := c.Run(ctx, runID)
	if err != nil {
		return err
	}
	shown := view{run: run}
	if err := shown.readUnwell(ctx, c); err != nil {
		return err
	}
	if t.format == "table" {
		created, err := c.Created(ctx, runID)
		if err != nil {
			return err
		}
		shown.disabled, shown.noProbe = text.CreatedWithout(&created)
	}
	return t.one(run, func(w io.Writer) {
		width, hintWidth := plainWidth, maxSuggestion
		if t.draws {
			width, _ = t.size()
			hintWidth = width
		}
		for _, line := range draw(shown, width, unboundedLines, t.now()) {
			_, _ = fmt.Fprintln(w, line)
		}
		for _, line := range suggestionLines(afterRun(shown), hintWidth) {
			_, _ = fmt.Fprintln(w, line)
		}
	})
}
