package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) runPlan() *cobra.Command {
	var fresh bool
	cmd := &cobra.Command{Use: "plan RUN", Short: "Show what a run will still do, and what has changed since its request", Args: needs("RUN"),
		Long: `Show the batches that a run has not opened yet, with their steps, and what has changed in the cluster since the run was
requested. The plan assumes that the run goes on now, and that nothing fails. Whoever may read a run may see its plan.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return t.withRun(cmd.Context(), args[0], func(c *client.Client, runID string) error {
				plan, err := c.PlanRun(cmd.Context(), runID, fresh)
				if err != nil {
					return err
				}
				return t.writePlan(plan)
			})
		}}
	cmd.Flags().BoolVar(&fresh, "fresh", false, "ask all agents first; it needs the right to approve or to start the run")
	return t.completing(cmd, runNames)
}

// runPlanLines are what only the plan of an existing run has.
func runPlanLines(plan *record.Plan) []string {
	if plan.RunID == "" {
		return nil
	}
	if len(plan.Stages) == 0 && (plan.Campaign == nil || len(plan.Campaign.Stages) == 0) {
		return []string{"run " + plan.RunID + " has no further stage"}
	}
	lines, changes := []string{"what run " + plan.RunID + " will still do"}, plan.Changes
	if changes == nil {
		return lines
	}
	if changes.Total == 0 && changes.NodesCompared {
		return append(lines, "changed since the request: nothing")
	}
	shown := changes.Items[:min(len(changes.Items), maxPlanNodes)]
	for i := range shown {
		lines = append(lines, "changed since the request: "+shown[i].Message)
	}
	if more := changes.Total - len(shown); more > 0 {
		lines = append(lines, fmt.Sprintf("  … and %d more", more))
	}
	return lines
}
