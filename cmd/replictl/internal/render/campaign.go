package render

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

func needsText(needs record.WaitReason) string {
	if needs == record.WaitApproval {
		return "waits for an approval"
	}
	return "is paused"
}

// waitsForChild reports whether a campaign cannot go on until a person decides about one of its runs.
func waitsForChild(run *record.Run) bool {
	return run.Waiting != nil && run.Waiting.For == record.WaitChild && Field(run.Waiting.Data, "needs") != ""
}

// campaignLines shows the parent campaign of a child run. For a campaign, it shows the cluster selector.
func campaignLines(run *record.Run) []string {
	switch {
	case run.Parent != nil:
		return []string{"started by stage " + run.Parent.Stage + " of campaign " + run.Parent.Campaign + ", run " + run.Parent.RunID}
	case run.Campaign != nil && len(run.Campaign.Selector) > 0:
		return []string{"selector: " + Labels(run.Campaign.Selector)}
	}
	return nil
}

// campaignColumn returns the CAMPAIGN column of "run list", which marks campaigns and their child runs.
func campaignColumn(run *record.Run) string {
	switch {
	case run.Parent != nil:
		return "child of " + run.Parent.Campaign + ", stage " + run.Parent.Stage
	case run.Campaign == nil:
		return "-"
	case run.Campaign.AttentionTotal > 0:
		return "a person is needed in " + text.Plural(run.Campaign.AttentionTotal, "cluster")
	}
	return "yes (NODES counts clusters)"
}

// attentionLines lists the child runs that are waiting for an operator.
func attentionLines(run *record.Run) []string {
	if run.Campaign == nil || run.Campaign.AttentionTotal == 0 {
		return nil
	}
	lines, named := []string{""}, run.Campaign.Attention[:min(len(run.Campaign.Attention), MaxProblemNodes)]
	for _, child := range named {
		lines = append(lines, fmt.Sprintf("  %s needs a person: run %s %s", child.Cluster, child.RunID, needsText(child.Needs)))
	}
	if more := run.Campaign.AttentionTotal - len(named); more > 0 {
		lines = append(lines, fmt.Sprintf("  and %d more: replictl run nodes %s --state RUNNING", more, run.ID))
	}
	return lines
}

// openLines lists a campaign's unfinished child runs, except for those that attentionLines already shows.
func openLines(v View) []string {
	var lines []string
	for i := range v.Open {
		named := func(a record.Attention) bool { return a.Cluster == v.Open[i].Node }
		if child := v.Open[i].Child(); child != nil && !slices.ContainsFunc(v.Run.Campaign.Attention, named) {
			lines = append(lines, fmt.Sprintf("  %s: run %s is %s", v.Open[i].Node, child.RunID, cmp.Or(string(child.State), "being started")))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return append([]string{""}, lines...)
}

// needsPerson reports whether the child run in a campaign's cluster is waiting for an operator.
func needsPerson(n *record.RunNode) bool {
	return n.State == record.NodeRunning && n.Child() != nil && n.Child().Needs != ""
}

// SortClusters sorts a campaign's clusters into the same order as the "standings" slice. If that slice is empty, clusters that
// need an operator come first, followed by failed clusters.
func SortClusters(clusters []record.RunNode, standings []record.CampaignCluster) {
	places := map[string]int{}
	for i := range standings {
		places[standings[i].Cluster] = i
	}
	rank := func(n *record.RunNode) int {
		return slices.Index([]bool{needsPerson(n), slices.Contains(record.UnwellStates[:], n.State), true}, true)
	}
	slices.SortFunc(clusters, func(a, b record.RunNode) int {
		return cmp.Or(places[a.Node]-places[b.Node], rank(&a)-rank(&b), record.CompareIDs(a.Node, b.Node))
	})
}

// RunClusters lists the clusters of a campaign. The REASON column comes from the "standings" slice, if available.
func RunClusters(items []record.RunNode, standings []record.CampaignCluster) layout.Listing {
	reasons := map[string]string{}
	for i := range standings {
		reasons[standings[i].Cluster] = standings[i].Message
	}
	as := layout.Table{Columns: "CLUSTER\tSTATE\tSTAGE\tRUN\tREASON", Text: "REASON", Spare: []string{"STAGE"}}
	return layout.List(as, items, func(n *record.RunNode) []string {
		id, reason := "", nodeReason(n)
		if child := n.Child(); child != nil && child.State != "" {
			id = child.RunID
		}
		if needsPerson(n) {
			reason = "its run " + needsText(n.Child().Needs)
		}
		return []string{n.Node, string(n.State), layout.Dash(lastStage(n)), layout.Dash(id), layout.Dash(layout.OneLine(cmp.Or(reasons[n.Node], reason)))}
	})
}
