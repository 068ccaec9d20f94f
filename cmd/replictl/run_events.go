package main

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) runEvents() *cobra.Command {
	var after int64
	cmd := &cobra.Command{Use: "events RUN", Short: "List the events of a run", Args: needs("RUN"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return t.withRun(cmd.Context(), args[0], func(c *client.Client, runID string) error {
				items, err := c.Events(cmd.Context(), runID, after)
				if err != nil {
					return err
				}
				run, err := c.Run(cmd.Context(), runID)
				if err != nil {
					return err
				}
				return t.one(items, func(w io.Writer) { (&eventPrinter{to: w, campaign: run.Campaign != nil}).printAll(items) })
			})
		}}
	cmd.Flags().Int64Var(&after, "after", 0, "only the events after this `number`")
	return t.completing(cmd, runNames)
}

// printAll prints events, one per line. A run that at once waits for something else has not continued.
func (p *eventPrinter) printAll(items []record.Event) {
	for i, event := range items {
		if !endsWait(event) || i == len(items)-1 || items[i+1].Type != record.EventRunWaiting {
			p.print(event)
		}
	}
	p.flush()
}
