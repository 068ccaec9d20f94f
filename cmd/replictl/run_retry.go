package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/watch"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) runRetry() *cobra.Command {
	command := record.Command{Verb: record.VerbRetry}
	var wait bool
	var timeout time.Duration
	var revision string
	cmd := &cobra.Command{Use: "retry RUN", Short: "Retry the nodes that are not done, from where they stopped", Args: usage.Needs("RUN"),
		Long: `Retry a run that has ended or is paused. Each node that is not done begins again at the step that failed.

A run that has ended is queued again, and takes these nodes through their remaining stages. A paused run resumes, and
retries the nodes that failed in its current stage. Failures are counted from zero again, and batches restart at the first
batch size. If an action may still be running on a node, use replictl run resolve on that node first.

A retry uses the run's original revision of the playbook. To use another revision after the run has ended, give --revision.
This starts a new run with the same params, in which each unfinished node begins at its first step. The old run is unchanged.

You can retry a campaign while it is still running. Use --node to select clusters. The child runs continue where they
stopped. With --revision latest, the campaign starts new child runs for the unfinished nodes instead, and uses the latest
playbooks from then on.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if timeout < 0 {
				return exit.Usagef("--wait-timeout cannot be negative")
			}
			if err := checkOverride(command.OverrideLimit, command.Override, command.Reason); err != nil {
				return err
			}
			if command.Failed && len(command.Nodes) > 0 {
				return exit.Usagef("--failed and --node cannot be used together")
			}
			if err := readRevision(revision, &command); err != nil {
				return err
			}
			return t.retry(cmd.Context(), args[0], command, wait || timeout > 0, timeout)
		}}
	f := cmd.Flags()
	f.StringArrayVar(&command.Nodes, "node", nil, "retry only this `node` instead of all unfinished nodes; repeatable")
	f.BoolVar(&command.Failed, "failed", false, "retry only the nodes that have failed, not those that the run did not reach")
	f.StringVar(&revision, "revision", "", "retry in a new run with this `revision` of the playbook, a number or latest")
	f.StringVar(&command.Reason, "reason", "", "the reason, recorded with the event")
	overrideFlags(cmd, &command.OverrideLimit, &command.Override)
	f.BoolVarP(&wait, "wait", "w", false, "wait until the run ends")
	f.DurationVar(&timeout, "wait-timeout", 0, "stop waiting and exit with code 6 after this long, such as 10m; the run continues")
	return t.complete.Args(cmd, lookup.Runs)
}

// readRevision parses the value of --revision and stores it in the command.
func readRevision(text string, command *record.Command) (err error) {
	command.Latest = text == "latest"
	if text == "" || command.Latest {
		return nil
	}
	command.Revision, err = strconv.ParseInt(text, 10, 64)
	if err != nil || command.Revision < 1 {
		return exit.Usagef("%q is not a valid --revision\n  Use a number from 1, or latest.", text)
	}
	return nil
}

func (t *tool) retry(ctx context.Context, name string, command record.Command, wait bool, timeout time.Duration) error {
	return t.withRun(ctx, name, func(c *client.Client, runID string) error {
		if command.Revision > 0 {
			if run, err := c.Run(ctx, runID); err == nil && run.Campaign != nil {
				return exit.Usagef("a campaign takes only --revision latest, because it may start several playbooks")
			}
		}
		run, err := c.Command(ctx, runID, command)
		if err != nil {
			return err
		}
		if run.ID != runID {
			return t.showRetried(ctx, c, runID, &run, wait, timeout)
		}
		t.noteNewerRevisions(ctx, c, &run)
		if !wait {
			return t.Show(run, render.Commanded(&run))
		}
		return watch.Run(ctx, t.conn, watch.Request{RunID: runID, After: run.Seq, Timeout: timeout, UntilBlocked: true})
	})
}

// showRetried shows the new run that retry --revision has started.
func (t *tool) showRetried(ctx context.Context, c *client.Client, old string, run *record.Run, wait bool, timeout time.Duration) error {
	applied, _ := c.WarnedPlaybook(ctx, run.Playbook.Name, run.Playbook.Revision) // the retry has succeeded even if this read fails
	t.Warn(slices.Concat(applied.Warnings, run.Warnings))
	if wait {
		return watch.Run(ctx, t.conn, watch.Request{RunID: run.ID, Timeout: timeout, UntilBlocked: true})
	}
	return t.Show(run, "run "+old+" is unchanged; a new run retries its unfinished nodes from their first step\n"+render.Started(run, render.MaxSuggestion))
}

// noteNewerRevisions prints a note if a playbook of the run or campaign has a newer revision.
func (t *tool) noteNewerRevisions(ctx context.Context, c *client.Client, run *record.Run) {
	revisions := map[string]int64{run.Playbook.Name: run.Playbook.Revision}
	subject, purpose := "run", "retry with revision %d after the run has ended"
	if run.Campaign != nil {
		revisions = run.Campaign.Revisions
		subject, purpose = "campaign", "use revision %d"
	}
	for name, kept := range revisions {
		if latest, err := c.Playbook(ctx, name, 0); err == nil && latest.Revision > record.RevisionToStart(name, kept) { // the retry has succeeded even if this read fails
			t.NoteWrapped(fmt.Sprintf("the %s keeps revision %d of playbook %s", subject, kept, name))
			t.Suggest(render.Suggest(fmt.Sprintf(purpose, latest.Revision), "run retry "+run.ID+" --revision latest"))
		}
	}
}
