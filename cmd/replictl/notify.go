package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
)

func (t *tool) notify() *cobra.Command {
	return group("notify", "List and retry undelivered notifications", t.notifyList(), t.notifyRetry())
}

func (t *tool) notifyList() *cobra.Command {
	cmd := &cobra.Command{Use: "list [HOOK]", Short: "List the runs whose events have not reached a hook", Args: usage.Needs("[HOOK]"),
		Long: `List the runs whose events have not reached a hook yet.

TRYING: the events are being sent, or will be tried again.
UNDELIVERED: the hook did not accept them for a day. replictl notify retry sends them again, as long as the run is kept.`,
		RunE: t.calling(func(ctx context.Context, c *client.Client, args []string) error {
			items, err := c.Notifications(ctx, strings.Join(args, ""))
			if err != nil {
				return err
			}
			return t.List(items, render.Deliveries(items))
		})}
	return t.complete.Args(cmd, lookup.Hooks)
}

func (t *tool) notifyRetry() *cobra.Command {
	cmd := &cobra.Command{Use: "retry HOOK [RUN]", Short: "Send undelivered events to a hook again", Args: usage.Needs("HOOK", "[RUN]"),
		Long: `Send undelivered events to a hook again, for one run or for all runs. Events that are waiting for a retry are sent now.
The hook may receive some events twice, with the same ids.`,
		RunE: t.calling(func(ctx context.Context, c *client.Client, args []string) error {
			runs, err := t.runsToResend(ctx, c, args)
			if err != nil {
				return err
			}
			for _, run := range runs {
				if err := c.RetryNotification(ctx, run, args[0]); err != nil {
					return err
				}
			}
			return t.List(runs, layout.List(layout.Table{Columns: "RUN\tHOOK\tSTATE", Runs: true}, runs, func(run *string) []string { return []string{*run, args[0], "TRYING"} }))
		})}
	return t.complete.Args(cmd, lookup.Hooks, lookup.Runs)
}

// runsToResend returns the run named in args. If args names only a hook, it returns all runs with pending events for that hook.
func (t *tool) runsToResend(ctx context.Context, c *client.Client, args []string) ([]string, error) {
	if len(args) == 2 {
		run, err := t.find.RunID(ctx, c, args[1])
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
