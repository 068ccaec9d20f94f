package main

import (
	"errors"

	"github.com/spf13/cobra"
)

func (t *tool) run() *cobra.Command {
	cmd := group("run", "Start, watch and control runs", t.runStart(), t.runList(), t.runGet(), t.runPlan(), t.runNodes(), t.runEvents(),
		t.runLogs(), t.runWatch(), t.runPause(), t.runResume(), t.runCancel(), t.runApprove(), t.runReject(),
		t.runRetry(), t.runResolve())
	cmd.Long = `Start, watch and control runs.

RUN is the id of a run, a unique prefix of an id, or "last". "last" is the newest run; if --cluster or the settings name
a cluster, it is the newest run of that cluster. If a campaign has started that run, "last" is the campaign,
unless you give --cluster or may not read the campaign.

The run of a campaign takes the same commands. Its nodes are clusters, and each gets a run of its own: a child.`
	for _, sub := range cmd.Commands() {
		if firstArgument(sub) == "RUN" {
			sub.Flags().StringP("cluster", "c", "", "the `cluster` whose newest run is meant by last")
			sub.Args = cobra.MatchAll(sub.Args, clusterOnlyWithLast)
			t.completeCluster(sub)
		}
	}
	return cmd
}

// clusterOnlyWithLast rejects --cluster beside the id of a run, which it would seem to confine to that cluster.
func clusterOnlyWithLast(cmd *cobra.Command, args []string) error {
	if cmd.Flags().Changed("cluster") && args[0] != lastRun {
		return errors.New("--cluster only chooses which run is last; leave it out with the id of a run")
	}
	return nil
}
