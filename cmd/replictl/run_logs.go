package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/watch"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) runLogs() *cobra.Command {
	var follow, full bool
	cmd := &cobra.Command{Use: "logs RUN [NODE]", Short: "Show what the actions of a run printed and returned", Args: usage.Needs("RUN", "[NODE]"),
		Long: `Show each action of a run, or of one of its nodes: how it ended, the last part of its standard output and error, and its
payload. For an attempt that was retried, only the result is kept. For a campaign, NODE is a cluster.

--follow and --full read the output from NODE's agent instead. By default, an agent keeps the last 10 MiB of each attempt
for a day. With these flags, the action's stdout and stderr both go to standard output. replictl's own notes begin with ==>
and go to standard error.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if (follow || full) && len(args) < 2 {
				return exit.Usagef("--follow and --full are for one node\n  Name the node, as in: replictl run logs RUN NODE --follow")
			}
			return t.withRun(cmd.Context(), args[0], func(c *client.Client, runID string) error {
				if follow || full {
					return watch.Output(cmd.Context(), t.conn, runID, args[1], follow)
				}
				nodes, err := c.RunNodes(cmd.Context(), runID, nil, 0)
				if err != nil {
					return err
				}
				logs, known := []render.ActionLog{}, len(args) == 1
				for i := range nodes {
					if len(args) == 1 || nodes[i].Node == args[1] {
						known, logs = true, append(logs, render.LogsOf(&nodes[i])...)
					}
				}
				run, err := c.Run(cmd.Context(), runID)
				if err != nil {
					return err
				}
				if !known {
					return lookup.NoRun(fmt.Sprintf("run %s has no %s %q", runID, render.Noun(&run), args[1]))
				}
				if run.Campaign != nil {
					if logs, err = childLogs(cmd.Context(), c, nodes, strings.Join(args[1:], "")); err != nil {
						return err
					}
				}
				return t.Show(logs, render.Logs(logs, t.Format == "wide"))
			})
		}}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "print the output of NODE as it is written, until the run is done with the node")
	cmd.Flags().BoolVar(&full, "full", false, "print all output that the agent of NODE has kept so far")
	return t.complete.Args(cmd, lookup.Runs, lookup.RunNodes)
}

// childLogs returns the logs of a campaign's child runs in the named cluster, or in all clusters if name is empty.
func childLogs(ctx context.Context, c *client.Client, clusters []record.RunNode, name string) ([]render.ActionLog, error) {
	logs := []render.ActionLog{}
	for i := range clusters {
		for _, child := range clusters[i].Children {
			if child.State == "" || name != "" && clusters[i].Node != name {
				continue
			}
			nodes, err := c.RunNodes(ctx, child.RunID, nil, 0)
			if err != nil {
				return nil, fmt.Errorf("read run %s of cluster %s: %w", child.RunID, clusters[i].Node, err)
			}
			for j := range nodes {
				for _, log := range render.LogsOf(&nodes[j]) {
					log.Cluster, log.RunID = clusters[i].Node, child.RunID
					logs = append(logs, log)
				}
			}
		}
	}
	return logs, nil
}
