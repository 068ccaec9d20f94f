package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// maxStatsRuns is the most runs that the API makes statistics of.
const maxStatsRuns = 200

func (t *tool) playbookStats() *cobra.Command {
	var options client.StatsOptions
	cmd := &cobra.Command{Use: "stats [PLAYBOOK]", Short: "Show how long the runs of a playbook take, and what fails", Args: needs("[PLAYBOOK]"),
		Long: `Show how long the last runs of a playbook took, how many failed, and the steps and nodes that failed most. Without a playbook, show
one line for each. Only runs that have ended count.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if options.Limit < 1 || options.Limit > maxStatsRuns {
				return usagef("--limit must be from 1 to %d", maxStatsRuns)
			}
			c, err := t.client()
			if err != nil {
				return err
			}
			if t.settings.clusterGiven { // the cluster of a context would hide most of the history
				options.Cluster = t.settings.cluster
			}
			if len(args) == 0 {
				return t.statsOfAll(cmd.Context(), c, options)
			}
			stats, err := c.PlaybookStats(cmd.Context(), args[0], options)
			if err == nil && len(stats.Runs) == 0 && options.Cluster != "" && !record.IsPattern(options.Cluster) {
				_, err = c.Nodes(cmd.Context(), options.Cluster) // a cluster that is not known is an error, as for run list
			}
			if err != nil {
				return err
			}
			width := 0
			if t.draws {
				width, _ = t.size()
			}
			return t.one(stats, func(w io.Writer) { _, _ = io.WriteString(w, statsText(&stats, width)) })
		}}
	cmd.Flags().StringP("cluster", "c", "", "only runs on this `cluster` count")
	cmd.Flags().IntVar(&options.Limit, "limit", 50, "the `number` of last runs that count")
	return t.completing(cmd, playbookNames)
}

// statsOfAll prints a line for each playbook.
func (t *tool) statsOfAll(ctx context.Context, c *client.Client, options client.StatsOptions) error {
	playbooks, err := c.Playbooks(ctx)
	if err != nil {
		return err
	}
	options.Brief = t.format == "table"
	all := make([]record.PlaybookStats, len(playbooks))
	for i := range playbooks {
		if all[i], err = c.PlaybookStats(ctx, playbooks[i].Name, options); err != nil {
			return err
		}
	}
	return t.list(all, table{columns: "PLAYBOOK\tRUNS\tFAILED\tUSUAL\tLAST\tENDED", spare: []string{"ENDED"}}, len(all), func(i int) []string {
		stats := &all[i]
		if len(stats.Runs) == 0 {
			return []string{stats.Playbook, "0", "-", "-", "-", "-"}
		}
		usual := "-"
		if stats.Usual != nil {
			usual = tookText(stats.Usual.MedianMS)
		}
		return []string{stats.Playbook, strconv.Itoa(len(stats.Runs)), failedText(stats), usual, string(stats.Runs[0].State), when(stats.Runs[0].EndTS)}
	})
}

// statsText shows the statistics of a playbook. Its tables fit a terminal of this width; 0 is any width.
func statsText(stats *record.PlaybookStats, width int) string {
	if len(stats.Runs) == 0 {
		return "no run of playbook " + stats.Playbook + ofCluster(stats.Cluster) + " has ended yet\n"
	}
	lines := [][]string{{"Playbook:", stats.Playbook}}
	if stats.Cluster != "" {
		lines = append(lines, []string{"Cluster:", stats.Cluster})
	}
	usual := "unknown: no run is DONE"
	if u := stats.Usual; u != nil {
		usual = fmt.Sprintf("%s (median of %s, from %s to %s)", tookText(u.MedianMS), number(u.Runs, "run", "s"), tookText(u.ShortestMS), tookText(u.LongestMS))
	}
	out := rows(append(lines,
		[]string{"Runs:", fmt.Sprintf("%d since %s: %d DONE, %d FAILED, %d CANCELLED",
			len(stats.Runs), when(&stats.Runs[len(stats.Runs)-1].CreatedTS), stats.Done, stats.Failed, stats.Cancelled)},
		[]string{"Failed:", failedText(stats)},
		[]string{"Usual:", usual},
		[]string{"Ends:", endsText(stats.Runs) + "  (oldest first; # DONE, ! FAILED, x CANCELLED)"}))
	var steps, nodes [][]string
	for _, step := range stats.Steps {
		steps = append(steps, []string{dash(step.Stage), cmp.Or(step.Step, "("+step.Code+")"), strconv.Itoa(step.Runs), strconv.Itoa(step.Nodes), failureText(step.Last.Error)})
	}
	for _, node := range stats.Nodes {
		nodes = append(nodes, []string{node.Node, node.Cluster, strconv.Itoa(node.Runs), node.Last.RunID, failureText(node.Last.Error)})
	}
	if len(steps) > 0 {
		out += "\nSteps that fail most:\n" + table{columns: "STAGE\tSTEP\tRUNS\tNODES\tLAST ERROR", text: "LAST ERROR"}.fitted(steps, width) +
			"\nNodes that fail most:\n" + table{columns: "NODE\tCLUSTER\tRUNS\tLAST RUN\tLAST ERROR", text: "LAST ERROR"}.fitted(nodes, width)
	}
	if stats.Truncated {
		out += "\nA run had more failed nodes than are counted here.\n"
	}
	return out
}

func failedText(stats *record.PlaybookStats) string {
	return fmt.Sprintf("%d (%.0f%%)", stats.Failed, 100*stats.FailedShare)
}

// endsText has a mark for the end of each run, the oldest first.
func endsText(runs []record.RunSummary) string {
	marks := map[record.RunState]byte{record.RunDone: '#', record.RunFailed: '!', record.RunCancelled: 'x'}
	var text strings.Builder
	for i := range slices.Backward(runs) {
		text.WriteByte(cmp.Or(marks[runs[i].State], otherMark))
	}
	return text.String()
}

// tookText is a duration in whole seconds, or in milliseconds if it is less than a second.
func tookText(ms int64) string {
	took := time.Duration(ms) * time.Millisecond
	if took >= time.Second {
		took = took.Round(time.Second)
	}
	return yamltree.FormatDuration(took)
}

func failureText(err *record.Error) string {
	if err == nil {
		return "-"
	}
	return oneLine(cmp.Or(err.Message, err.Code))
}
