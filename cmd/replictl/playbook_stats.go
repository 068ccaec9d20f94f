package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/record"
)

// maxStatsRuns is the maximum number of runs that the API includes in statistics.
const maxStatsRuns = 200

func (t *tool) playbookStats() *cobra.Command {
	var options client.StatsOptions
	cmd := &cobra.Command{Use: "stats [PLAYBOOK]", Short: "Show how long the runs of a playbook take, and what fails", Args: usage.Needs("[PLAYBOOK]"),
		Long: `Show how long the last runs of a playbook took, how many failed, and the steps and nodes that failed most. Without a playbook, show
one line per playbook. Only runs that have ended count.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if options.Limit < 1 || options.Limit > maxStatsRuns {
				return exit.Usagef("--limit must be from 1 to %d", maxStatsRuns)
			}
			c, err := t.conn.Client()
			if err != nil {
				return err
			}
			if t.settings.ClusterGiven { // ignore the context's cluster, which would hide most of the history
				options.Cluster = t.settings.Cluster
			}
			if len(args) == 0 {
				return t.statsOfAll(cmd.Context(), c, options)
			}
			stats, err := c.PlaybookStats(cmd.Context(), args[0], options)
			if err == nil && len(stats.Runs) == 0 && options.Cluster != "" && !record.IsPattern(options.Cluster) {
				_, err = c.Nodes(cmd.Context(), options.Cluster) // an unknown cluster is an error, as for "run list"
			}
			if err != nil {
				return err
			}
			return t.Show(stats, render.Stats(&stats, t.Width(0)))
		}}
	cmd.Flags().StringP("cluster", "c", "", "include only runs on this `cluster`")
	cmd.Flags().IntVar(&options.Limit, "limit", 50, "the `number` of recent runs to include")
	return t.complete.Args(cmd, lookup.Playbooks)
}

// statsOfAll prints a line for each playbook.
func (t *tool) statsOfAll(ctx context.Context, c *client.Client, options client.StatsOptions) error {
	playbooks, err := c.Playbooks(ctx)
	if err != nil {
		return err
	}
	options.Brief = t.ForPeople()
	all := make([]record.PlaybookStats, len(playbooks))
	for i := range playbooks {
		if all[i], err = c.PlaybookStats(ctx, playbooks[i].Name, options); err != nil {
			return err
		}
	}
	return t.List(all, render.AllStats(all))
}
