package render

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// AllStats lists statistics with one line per playbook.
func AllStats(items []record.PlaybookStats) layout.Listing {
	as := layout.Table{Columns: "PLAYBOOK\tRUNS\tFAILED\tUSUAL\tLAST\tENDED", Spare: []string{"ENDED"}}
	return layout.List(as, items, func(stats *record.PlaybookStats) []string {
		if len(stats.Runs) == 0 {
			return []string{stats.Playbook, "0", "-", "-", "-", "-"}
		}
		usual := "-"
		if stats.Usual != nil {
			usual = tookText(stats.Usual.MedianMS)
		}
		return []string{stats.Playbook, strconv.Itoa(len(stats.Runs)), failedText(stats), usual, string(stats.Runs[0].State), layout.When(stats.Runs[0].EndTS)}
	})
}

// Stats shows the statistics of a playbook. It fits its tables to width; 0 is unlimited.
func Stats(stats *record.PlaybookStats, width int) string {
	if len(stats.Runs) == 0 {
		return "no run of playbook " + stats.Playbook + OfCluster(stats.Cluster) + " has ended yet\n"
	}
	lines := [][]string{{"Playbook:", stats.Playbook}}
	if stats.Cluster != "" {
		lines = append(lines, []string{"Cluster:", stats.Cluster})
	}
	usual := "unknown: no run is DONE"
	if u := stats.Usual; u != nil {
		usual = fmt.Sprintf("%s (median of %s, from %s to %s)", tookText(u.MedianMS), text.Plural(u.Runs, "run"), tookText(u.ShortestMS), tookText(u.LongestMS))
	}
	out := layout.Rows(append(lines,
		[]string{"Runs:", fmt.Sprintf("%d since %s: %d DONE, %d FAILED, %d CANCELLED",
			len(stats.Runs), layout.When(&stats.Runs[len(stats.Runs)-1].CreatedTS), stats.Done, stats.Failed, stats.Cancelled)},
		[]string{"Failed:", failedText(stats)},
		[]string{"Usual:", usual},
		[]string{"Ends:", endsText(stats.Runs) + "  (oldest first; # DONE, ! FAILED, x CANCELLED)"}))
	var steps, nodes [][]string
	for _, step := range stats.Steps {
		steps = append(steps, []string{layout.Dash(step.Stage), cmp.Or(step.Step, "("+step.Code+")"), strconv.Itoa(step.Runs), strconv.Itoa(step.Nodes), failureText(step.Last.Error)})
	}
	for _, node := range stats.Nodes {
		nodes = append(nodes, []string{node.Node, node.Cluster, strconv.Itoa(node.Runs), node.Last.RunID, failureText(node.Last.Error)})
	}
	if len(steps) > 0 {
		out += "\nSteps that fail most:\n" + layout.Table{Columns: "STAGE\tSTEP\tRUNS\tNODES\tLAST ERROR", Text: "LAST ERROR"}.Fitted(steps, width) +
			"\nNodes that fail most:\n" + layout.Table{Columns: "NODE\tCLUSTER\tRUNS\tLAST RUN\tLAST ERROR", Text: "LAST ERROR"}.Fitted(nodes, width)
	}
	if stats.Truncated {
		out += "\nA run had more failed nodes than are counted here.\n"
	}
	return out
}

func failedText(stats *record.PlaybookStats) string {
	return fmt.Sprintf("%d (%.0f%%)", stats.Failed, 100*stats.FailedShare)
}

// endsText returns one symbol per run for its outcome, oldest run first.
func endsText(runs []record.RunSummary) string {
	marks := map[record.RunState]byte{record.RunDone: '#', record.RunFailed: '!', record.RunCancelled: 'x'}
	var text strings.Builder
	for i := range slices.Backward(runs) {
		text.WriteByte(cmp.Or(marks[runs[i].State], otherMark))
	}
	return text.String()
}
