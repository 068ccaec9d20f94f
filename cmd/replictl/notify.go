package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
)

func (t *tool) notify() *cobra.Command {
	return group("notify", "List and retry undelivered notifications", t.notifyList(), t.notifyRetry())
}

func (t *tool) notifyList() *cobra.Command {
	cmd := &cobra.Command{Use: "list [HOOK]", Short: "List the runs whose events have not reached a hook", Args: needs("[HOOK]"),
		Long: `List the runs whose events have not reached a hook yet.

TRYING: the events are being sent, or will be tried again.
UNDELIVERED: the hook did not accept them for a day. replictl notify retry sends them again, as long as the run is kept.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			items, err := c.Notifications(cmd.Context(), first(args))
			if err != nil {
				return err
			}
			return t.list(items, table{columns: "HOOK\tRUN\tCLUSTER\tPLAYBOOK\tEVENTS\tSTATE\tSINCE\tTRIES\tREASON", text: "REASON",
				spare: []string{"EVENTS", "TRIES", "PLAYBOOK"}}, len(items), func(i int) []string {
				d := &items[i]
				row := []string{d.Hook, d.RunID, d.Cluster, d.Playbook}
				if u := d.Undelivered; u != nil {
					return append(row, seqs(u.From, u.To), "UNDELIVERED", when(&u.SinceTS), strconv.Itoa(u.Attempts), dash(u.Reason))
				}
				return append(row, seqs(d.Seq+1, d.Until), "TRYING", when(&d.SinceTS), strconv.Itoa(d.Attempts), dash(d.Reason))
			})
		}}
	return t.completing(cmd, hookNames)
}

func first(args []string) string {
	if len(args) == 0 {
		return ""
	}
	return args[0]
}

// seqs are the numbers of events, from one to another.
func seqs(from, to int64) string {
	if from == to {
		return strconv.FormatInt(from, 10)
	}
	return fmt.Sprintf("%d-%d", from, to)
}

func (t *tool) notifyRetry() *cobra.Command {
	cmd := &cobra.Command{Use: "retry HOOK [RUN]", Short: "Send undelivered events to a hook again", Args: needs("HOOK", "[RUN]"),
		Long: `Send undelivered events to a hook again, of one run or of all runs. Events that wait for their next try are sent now.
The hook may receive some events twice, with the same ids.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			runs, err := t.untold(cmd.Context(), c, args)
			if err != nil {
				return err
			}
			for _, run := range runs {
				if err := c.RetryNotification(cmd.Context(), run, args[0]); err != nil {
					return err
				}
			}
			return t.list(runs, table{columns: "RUN\tHOOK\tSTATE", runs: true}, len(runs), func(i int) []string { return []string{runs[i], args[0], "TRYING"} })
		}}
	return t.completing(cmd, hookNames, runNames)
}

// untold returns the runs whose events are sent to a hook again.
func (t *tool) untold(ctx context.Context, c *client.Client, args []string) ([]string, error) {
	if len(args) == 2 {
		run, err := t.runID(ctx, c, args[1])
		return []string{run}, err
	}
	items, err := c.Notifications(ctx, args[0])
	if err != nil {
		return nil, err
	}
	if len(items) == 0 {
		return nil, fmt.Errorf("hook %s has no pending events", args[0])
	}
	runs := make([]string, len(items))
	for i := range items {
		runs[i] = items[i].RunID
	}
	return runs, nil
}

// hookNames are the hooks that have pending events.
func hookNames(ctx context.Context, _ *tool, c *client.Client, _ []string) ([]string, error) {
	items, err := c.Notifications(ctx, "")
	var found []string
	for i := range items {
		found = append(found, items[i].Hook)
	}
	slices.Sort(found)
	return slices.Compact(found), err
}
