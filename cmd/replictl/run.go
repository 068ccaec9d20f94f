package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/watch"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) run() *cobra.Command {
	cmd := group("run", "Start, watch and control runs", t.runStart(), t.runList(), t.runGet(), t.runPlan(), t.runNodes(), t.runEvents(),
		runReport(t), t.runLogs(), t.runWatch(), t.runPause(), t.runResume(), t.runCancel(), t.runApprove(), t.runReject(), runConfirm(t),
		t.runRetry(), t.runResolve())
	cmd.Long = `Start, watch and control runs.

RUN is a run id, a unique prefix of an id, or "last" for the newest run. If --cluster, RCTL_CLUSTER or the context names
a cluster, "last" is the newest run of that cluster.

The same commands work on campaigns. A campaign works on clusters instead of nodes, and starts a child run in each cluster.
If the newest run is a child, "last" means its campaign, unless you give --cluster or may not read the campaign.`
	for _, sub := range cmd.Commands() {
		if usage.FirstArgument(sub) == "RUN" {
			sub.Flags().StringP("cluster", "c", "", "if RUN is \"last\", use the newest run of this `cluster`")
			sub.Args = cobra.MatchAll(sub.Args, clusterOnlyWithLast)
			t.complete.Cluster(sub)
		}
	}
	return cmd
}

// clusterOnlyWithLast rejects --cluster if the run is given by id instead of as "last". The flag would have no effect, although
// the user might expect it to restrict the command.
func clusterOnlyWithLast(cmd *cobra.Command, args []string) error {
	if cmd.Flags().Changed("cluster") && args[0] != lookup.LastRun {
		return usage.WithAdvice(errors.New("--cluster cannot be used with a run id"), "Remove the flag, or write \"last\" instead of the id.")
	}
	return nil
}

// withRun resolves name to a run id, and passes the id and a client to the callback.
func (t *tool) withRun(ctx context.Context, name string, do func(c *client.Client, runID string) error) error {
	c, err := t.conn.Client()
	if err != nil {
		return err
	}
	id, err := t.find.RunID(ctx, c, name)
	if err != nil {
		return err
	}
	return do(c, id)
}

func (t *tool) runGet() *cobra.Command {
	cmd := &cobra.Command{Use: "get RUN", Short: "Show a run", Args: usage.Needs("RUN"),
		RunE: t.onRun(t.showRun)}
	return t.complete.Args(cmd, lookup.Runs)
}

func (t *tool) showRun(ctx context.Context, c *client.Client, runID string) error {
	run, err := c.Run(ctx, runID)
	if err != nil {
		return err
	}
	shown := render.View{Run: run, Wide: t.Wide()}
	if err := watch.ReadNodes(ctx, c, &shown); err != nil {
		return err
	}
	if t.ForPeople() {
		if err := watch.ReadWork(ctx, c, &shown); err != nil {
			return err
		}
		watch.ReadFacts(ctx, c, &shown)
		created, err := c.Created(ctx, runID)
		if err != nil {
			return err
		}
		shown.Disabled, shown.NoProbe = text.CreatedWithout(&created)
	}
	if t.ForPeople() && run.Playbook.Spec["start_check"] != nil {
		const maxCompared = 500
		nodes, err := c.RunNodes(ctx, runID, nil, maxCompared)
		if err != nil {
			return err
		}
		shown.Changed = render.ChangedSettings(&run, nodes)
	}
	shown.Next = render.SuggestionLines(render.AfterRun(shown), t.Width(render.MaxSuggestion))
	overview := render.Overview(shown, t.Width(render.PlainWidth), layout.Unbounded, t.Now())
	if last := render.EndedWithoutWrites(&run); last != "" {
		overview = append(overview, "", last)
	}
	return t.Show(run, layout.Lines(overview...))
}

func (t *tool) runNodes() *cobra.Command {
	var states []string
	var limit int
	cmd := &cobra.Command{Use: "nodes RUN", Short: "List the nodes of a run, or the clusters of a campaign", Args: usage.Needs("RUN"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit < 0 {
				return errNegativeLimit
			}
			return t.withRun(cmd.Context(), args[0], func(c *client.Client, runID string) error {
				items, err := c.RunNodes(cmd.Context(), runID, upper(states), oneMore(limit))
				if err != nil {
					return err
				}
				run, err := c.Run(cmd.Context(), runID)
				if err != nil {
					return err
				}
				items = cutList(t, items, limit, render.Noun(&run)+"s")
				if run.Campaign != nil {
					standings := clusterStandings(cmd.Context(), c, runID, upper(states))
					render.SortClusters(items, standings)
					return t.List(items, render.RunClusters(items, standings))
				}
				slices.SortFunc(items, func(a, b record.RunNode) int { return record.CompareIDs(a.Node, b.Node) })
				return t.List(items, render.RunNodes(items, &run))
			})
		}}
	cmd.Flags().StringSliceVar(&states, "state", nil, "only nodes in these `states`, separated by commas")
	cmd.Flags().IntVar(&limit, "limit", 0, "the maximum `number` of nodes to list; 0 lists all")
	return t.complete.Args(cmd, lookup.Runs)
}

// clusterStandings returns the progress of each cluster in a campaign. It returns nothing if the server is too old or the store
// is unavailable. The caller then falls back to the campaign's own records of the clusters.
func clusterStandings(ctx context.Context, c *client.Client, runID string, states []string) []record.CampaignCluster {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	standings, _ := c.CampaignClusters(ctx, runID, states)
	return standings
}

func runReport(t *tool) *cobra.Command {
	cmd := &cobra.Command{Use: "report RUN", Short: "Print a report in Markdown, for a ticket", Args: usage.Needs("RUN"),
		RunE: t.onRun(func(ctx context.Context, c *client.Client, runID string) error {
			report, err := c.Report(ctx, runID)
			if err != nil {
				return err
			}
			return t.Show(report, report.Markdown)
		})}
	return t.complete.Args(cmd, lookup.Runs)
}

func (t *tool) runEvents() *cobra.Command {
	var after int64
	cmd := &cobra.Command{Use: "events RUN", Short: "List the events of a run", Args: usage.Needs("RUN"),
		RunE: t.onRun(func(ctx context.Context, c *client.Client, runID string) error {
			items, err := c.Events(ctx, runID, after)
			if err != nil {
				return err
			}
			run, err := c.Run(ctx, runID)
			if err != nil {
				return err
			}
			var lines strings.Builder
			(&render.EventPrinter{To: &lines, Campaign: run.Campaign != nil, OneLine: !t.Draws}).PrintAll(items)
			return t.Show(items, lines.String())
		})}
	cmd.Flags().Int64Var(&after, "after", 0, "only the events after this sequence `number`")
	return t.complete.Args(cmd, lookup.Runs)
}

func (t *tool) runWatch() *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{Use: "watch RUN", Short: "Show a run until it ends", Args: usage.Needs("RUN"),
		Long: "Show a run until it ends. A terminal gets a live display, and a file or pipe gets the run's events.\nThe exit code says how the run ended.",
		RunE: t.onRun(func(ctx context.Context, c *client.Client, runID string) error {
			// On a terminal, keep watching a paused run: the person sees the pause, and may wait for a resume.
			return watch.Run(ctx, t.conn, watch.Request{RunID: runID, Timeout: timeout, UntilBlocked: !t.Draws})
		})}
	cmd.Flags().DurationVar(&timeout, "wait-timeout", 0, "exit with code 6 after this long, such as 10m; the run continues")
	return t.complete.Args(cmd, lookup.Runs)
}

// onRun returns the RunE of a command whose first argument names a run.
func (t *tool) onRun(run func(ctx context.Context, c *client.Client, runID string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		return t.withRun(cmd.Context(), args[0], func(c *client.Client, runID string) error { return run(cmd.Context(), c, runID) })
	}
}
