package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/internal/text"
)

func (t *tool) notify() *cobra.Command {
	return group("notify", "Test hooks, and list and retry undelivered notifications", t.notifyTest(), t.notifyList(), t.notifyRetry())
}

func (t *tool) notifyTest() *cobra.Command {
	cmd := &cobra.Command{Use: "test HOOK", Short: "Send a test message to a hook, and print the answer", Args: usage.Needs("HOOK"),
		Long: `Let the leader send a message that is marked as a test. PagerDuty gets an incident with the severity info, which is resolved at
once. Alertmanager gets a silence of one minute that matches no alert.

The exit code is 1 if the receiver does not take the message.`,
		RunE: t.calling(func(ctx context.Context, c *client.Client, args []string) error {
			result, err := c.TestHook(ctx, args[0])
			if err != nil {
				return err
			}
			if err := t.Show(result, render.HookTest(&result)); err != nil || result.Delivered {
				return err
			}
			return &exit.Status{Code: exit.Error}
		})}
	return t.complete.Args(cmd, lookup.Hooks)
}

func (t *tool) notifyList() *cobra.Command {
	cmd := &cobra.Command{Use: "list [HOOK]", Short: "List all that has not reached a hook", Args: usage.Needs("[HOOK]"),
		Long: `List all that has not reached a hook yet: the events of runs, and the messages about findings, outages and schedules.

TRYING: the events are being sent, or will be tried again.
UNDELIVERED: the hook has refused a run's events, or has not taken them for a day. replictl notify retry sends them again, as long as
the run is kept.`,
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
		Long: `Send undelivered events to a hook again, for one run or for all that notify list shows. Events that are waiting for a retry are sent now.
The hook may receive some events twice, with the same ids.`,
		RunE: t.calling(func(ctx context.Context, c *client.Client, args []string) error {
			runs, others, err := t.toResend(ctx, c, args)
			if err != nil {
				return err
			}
			for _, run := range runs {
				if err := c.RetryNotification(ctx, run, args[0]); err != nil {
					return err
				}
			}
			if others > 0 {
				if err := c.RetryHook(ctx, args[0]); err != nil {
					return err
				}
				t.NoteWrapped(fmt.Sprintf("Sending hook %s again: %s about findings, outages or schedules.", args[0], text.Plural(others, "message")))
			}
			if len(runs) == 0 && t.ForPeople() {
				return nil
			}
			return t.List(runs, layout.List(layout.Table{Columns: "RUN\tHOOK\tSTATE", Runs: true}, runs, func(run *string) []string { return []string{*run, args[0], "TRYING"} }))
		})}
	return t.complete.Args(cmd, lookup.Hooks, lookup.Runs)
}

// toResend returns the run named in args. If args names only a hook, it returns all runs with pending events for that hook, and counts the
// messages that belong to no run.
func (t *tool) toResend(ctx context.Context, c *client.Client, args []string) (runs []string, others int, err error) {
	if len(args) == 2 {
		run, err := t.find.RunID(ctx, c, args[1])
		return []string{run}, 0, err
	}
	items, err := c.Notifications(ctx, args[0])
	if err != nil {
		return nil, 0, err
	}
	if len(items) == 0 {
		return nil, 0, fmt.Errorf("hook %s has no pending events", args[0])
	}
	runs = []string{}
	for _, item := range items {
		if item.RunID != "" {
			runs = append(runs, item.RunID)
		}
	}
	return runs, len(items) - len(runs), nil
}
