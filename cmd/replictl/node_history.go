package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/record"
)

func (t *tool) nodeHistory() *cobra.Command {
	var limit int
	cmd := &cobra.Command{Use: "history NODE [--cluster C]", Short: "List what runs did to a node, newest first", Args: needs("NODE"),
		Long: "List the runs that acted on a node or failed it, with the steps that ran there. To see their output: replictl run logs.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit < 0 {
				return errNegativeLimit
			}
			c, cluster, err := t.clientOfCluster(cmd.Context())
			if err != nil {
				return err
			}
			if t.format != "table" && !cmd.Flags().Changed("limit") {
				limit = 0 // a program would take what was cut for all
			}
			items, err := c.NodeRuns(cmd.Context(), cluster, args[0], oneMore(limit))
			if err != nil {
				return err
			}
			items = cutList(t, items, limit, "runs")
			as := table{columns: "RUN\tPLAYBOOK\tSTATE\tSTARTED\tTOOK\tBY\tSTEPS", runs: true, text: "STEPS", spare: []string{"TOOK", "BY"}}
			return t.list(items, as, len(items), func(i int) []string {
				r, took := &items[i], "-"
				if r.StartTS != nil && r.EndTS != nil {
					took = tookText(r.EndTS.Sub(*r.StartTS).Milliseconds())
				}
				return []string{r.RunID, r.Playbook, string(r.State), when(cmp.Or(r.StartTS, &r.CreatedTS)), took, dash(r.RequestedBy), nodeStepsText(r)}
			})
		}}
	cmd.Flags().IntVar(&limit, "limit", 100, "the maximum `number` of runs to list; 0 lists all, as -o json and -o yaml do")
	return t.completing(cmd, nodeNames)
}

// nodeStepsText names the steps that ran on a node, and then its error: "drain, restart (FAILED, 3 attempts); step restart failed: …".
func nodeStepsText(r *record.NodeRun) string {
	var steps []string
	if earlier := r.StepsTotal - len(r.Steps); earlier > 0 {
		steps = append(steps, number(earlier, "earlier step", "s"))
	}
	for _, step := range r.Steps {
		var notes []string
		if step.Rollback {
			notes = append(notes, "rollback")
		}
		if step.State != record.ActionDone {
			notes = append(notes, string(step.State))
		}
		if step.Attempts > 1 {
			notes = append(notes, number(step.Attempts, "attempt", "s"))
		}
		if len(notes) > 0 {
			step.Step = fmt.Sprintf("%s (%s)", step.Step, strings.Join(notes, ", "))
		}
		steps = append(steps, step.Step)
	}
	text := cmp.Or(strings.Join(steps, ", "), "none")
	if r.Error != nil {
		text += "; " + failureText(r.Error)
	}
	return text
}
