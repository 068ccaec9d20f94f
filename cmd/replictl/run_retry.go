package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) runRetry() *cobra.Command {
	command := record.Command{Verb: record.VerbRetry}
	var wait bool
	var timeout time.Duration
	var revision string
	cmd := &cobra.Command{Use: "retry RUN", Short: "Retry the nodes that are not done, from where they stopped", Args: needs("RUN"),
		Long: `Retry a run that has ended or is paused. Each node that is not done begins again at the step that failed.

A run that has ended is queued again, and takes these nodes through their remaining stages. A paused run puts back the
nodes that failed in its open stage, and resumes. Budgets start again from zero, and batches start again at the first size.
If an action may still be running on a node, resolve that node first.

The run keeps its revision of the playbook. With --revision, a run that has ended stays as it is. A new run of that
revision then takes the nodes that are not done, each from its first step, with the same params.

A campaign can be retried while it runs, and --node names its clusters. Their runs continue where they stopped. With
--revision latest, the same campaign starts new runs for their unfinished nodes, and uses the latest playbooks from then on.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if timeout < 0 {
				return usagef("--wait-timeout cannot be negative")
			}
			if err := checkOverride(command.OverrideLimit, command.Override, command.Reason); err != nil {
				return err
			}
			if command.Failed && len(command.Nodes) > 0 {
				return usagef("--failed and --node exclude each other")
			}
			if revision != "" {
				if _, err := revisionOf(revision); err != nil {
					return err
				}
			}
			return t.retry(cmd.Context(), args[0], command, revision, wait || timeout > 0, timeout)
		}}
	f := cmd.Flags()
	f.StringArrayVar(&command.Nodes, "node", nil, "a `node` to retry; repeatable; without it, all nodes that are not done")
	f.BoolVar(&command.Failed, "failed", false, "retry only the nodes that have failed, not those that the run did not reach")
	f.StringVar(&revision, "revision", "", "retry in a new run with this `revision` of the playbook, a number or latest")
	f.StringVar(&command.Reason, "reason", "", "the reason, recorded with the event")
	overrideFlags(cmd, &command.OverrideLimit, &command.Override)
	f.BoolVarP(&wait, "wait", "w", false, "wait until the run ends")
	f.DurationVar(&timeout, "wait-timeout", 0, "how long to wait, such as 10m; then the run continues (exit code 6)")
	return t.completing(cmd, runNames)
}

func (t *tool) retry(ctx context.Context, name string, command record.Command, revision string, wait bool, timeout time.Duration) error {
	return t.withRun(ctx, name, func(c *client.Client, runID string) error {
		run, err := c.Run(ctx, runID)
		if err != nil {
			return err
		}
		if revision != "" && run.Campaign == nil {
			started, is, err := t.retryWith(ctx, c, runID, revision, command)
			switch {
			case err != nil:
				return err
			case is && wait:
				return t.wait(ctx, c, started.ID, timeout, true)
			case is:
				return t.writeRetried(runID, &started)
			}
		}
		if run.Campaign != nil {
			run, err = t.retryCampaign(ctx, c, runID, command, revision)
		} else if run, err = c.Command(ctx, runID, command); err == nil {
			t.noteNewerRevision(ctx, c, &run)
		}
		if err != nil {
			return err
		}
		if !wait {
			return t.one(run, func(w io.Writer) { writeRun(w, &run) })
		}
		return t.waitAfter(ctx, c, runID, run.Seq, timeout, true)
	})
}

// noteNewerRevision says that a run keeps the revision that it began with where its playbook has been corrected since.
func (t *tool) noteNewerRevision(ctx context.Context, c *client.Client, run *record.Run) {
	latest, err := c.Playbook(ctx, run.Playbook.Name, 0)
	if err != nil || latest.Revision <= run.Playbook.Revision { // the retry has succeeded, whatever can be read
		return
	}
	t.noteWrapped(fmt.Sprintf("the run keeps revision %d of playbook %s; to have revision %d do what it leaves, once it has ended: replictl run retry %s --revision latest",
		run.Playbook.Revision, latest.Name, latest.Revision, run.ID))
}
