package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

// The run of a campaign has clusters where another run has nodes. This file has what the commands of runs show differently for it.

// noun returns what a run takes.
func noun(run *record.Run) string {
	if run.Campaign != nil {
		return "cluster"
	}
	return "node"
}

// placeText says where a run works.
func placeText(cluster string) string {
	if cluster == record.AllClusters {
		return "all clusters"
	}
	return cluster
}

// selectedText is the clusters of a schedule or a freeze with its selector, which may be empty.
func selectedText(clusters string, selector record.Selector) string {
	if len(selector) == 0 {
		return clusters
	}
	return clusters + " with " + labelsText(selector)
}

func needsText(needs record.WaitReason) string {
	if needs == record.WaitApproval {
		return "waits for an approval"
	}
	return "is paused"
}

// waitsForChild reports whether a campaign cannot go on until a person decides about one of its runs.
func waitsForChild(run *record.Run) bool {
	return run.Waiting != nil && run.Waiting.For == record.WaitChild && field(run.Waiting.Data, "needs") != ""
}

// familyLines say whose child a run is, or what limits a campaign.
func familyLines(run *record.Run) []string {
	switch {
	case run.Parent != nil:
		return []string{"started by stage " + run.Parent.Stage + " of campaign " + run.Parent.Campaign + ", run " + run.Parent.RunID}
	case run.Campaign != nil && len(run.Campaign.Selector) > 0:
		return []string{"selector: " + labelsText(run.Campaign.Selector)}
	}
	return nil
}

// readOpen reads some clusters of a campaign whose runs are open.
func (v *view) readOpen(ctx context.Context, c *client.Client) (err error) {
	if v.open = nil; v.run.Campaign != nil && v.run.Counts[record.NodeRunning] > 0 {
		v.open, err = c.RunNodes(ctx, v.run.ID, []string{string(record.NodeRunning)}, maxUnwell)
	}
	return err
}

// attentionLines name the children that wait for a person.
func attentionLines(run *record.Run) []string {
	if run.Campaign == nil || run.Campaign.AttentionTotal == 0 {
		return nil
	}
	lines, named := []string{""}, run.Campaign.Attention[:min(len(run.Campaign.Attention), maxUnwell)]
	for _, child := range named {
		lines = append(lines, fmt.Sprintf("  %s needs a person: run %s %s", child.Cluster, child.RunID, needsText(child.Needs)))
	}
	if more := run.Campaign.AttentionTotal - len(named); more > 0 {
		lines = append(lines, fmt.Sprintf("  and %d more: replictl run nodes %s --state RUNNING", more, run.ID))
	}
	return lines
}

// openLines name the other open children.
func openLines(v view) []string {
	var lines []string
	for i := range v.open {
		named := func(a record.Attention) bool { return a.Cluster == v.open[i].Node }
		if child := v.open[i].Child(); child != nil && !slices.ContainsFunc(v.run.Campaign.Attention, named) {
			lines = append(lines, fmt.Sprintf("  %s: run %s is %s", v.open[i].Node, child.RunID, cmp.Or(string(child.State), "being started")))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return append([]string{""}, lines...)
}

// afterCampaign is afterRun for a campaign, without its approvals.
func afterCampaign(v view) (all []suggestion) {
	run := &v.run
	add := func(purpose, command string) { all = append(all, suggestion{purpose, command}) }
	if w := run.Waiting; w != nil && w.For == record.WaitHealth {
		add("see the nodes of cluster "+w.Node, "node list --cluster "+w.Node)
		add("accept that cluster as it is", "run resolve "+run.ID+" "+w.Node+" DONE --reason WHY")
	}
	if len(run.Campaign.Attention) > 0 {
		add("see what cluster "+run.Campaign.Attention[0].Cluster+" needs", "run get "+run.Campaign.Attention[0].RunID)
	}
	if at := slices.IndexFunc(v.unwell, func(n record.RunNode) bool { return n.Child() != nil && n.Child().State != "" }); at >= 0 {
		add("see what happened in cluster "+v.unwell[at].Node, "run get "+v.unwell[at].Child().RunID)
	}
	if v.takes(record.Command{Verb: record.VerbRetry}) {
		add("retry the clusters that are not done", "run retry "+run.ID)
		add("retry them with corrected playbooks", "run retry "+run.ID+" --revision latest")
	}
	if v.known().Children().PausedWith > 0 && v.takes(record.Command{Verb: record.VerbResume, All: true}) {
		add("resume it and the runs that were paused with it", "run resume "+run.ID+" --all")
	}
	if run.State == record.RunPaused {
		resume := "resume it"
		if st := run.OpenStage(); st != nil && st.Counts[record.NodeFailed] > 0 {
			resume += " without the clusters that failed"
		}
		add(resume, "run resume "+run.ID)
		add("end it", "run cancel "+run.ID)
	}
	if run.State != record.RunDone {
		add("see each cluster and its run", "run nodes "+run.ID)
	}
	return all
}

// listClusters prints the clusters of a campaign. Those that need a person come first, then those that failed.
func (t *tool) listClusters(items []record.RunNode) error {
	waits := func(n *record.RunNode) bool {
		return n.State == record.NodeRunning && n.Child() != nil && n.Child().Needs != ""
	}
	rank := func(n *record.RunNode) int {
		return slices.Index([]bool{waits(n), slices.Contains(record.UnwellStates[:], n.State), true}, true)
	}
	slices.SortFunc(items, func(a, b record.RunNode) int { return cmp.Or(rank(&a)-rank(&b), record.CompareIDs(a.Node, b.Node)) })
	return t.list(items, table{columns: "CLUSTER\tSTATE\tSTAGE\tRUN\tREASON", text: "REASON", spare: []string{"STAGE"}}, len(items), func(i int) []string {
		n, id, reason := &items[i], "", nodeReason(&items[i])
		if child := n.Child(); child != nil && child.State != "" {
			id = child.RunID
		}
		if waits(n) {
			reason = "its run " + needsText(n.Child().Needs)
		}
		return []string{n.Node, string(n.State), dash(lastStage(n)), dash(id), dash(oneLine(reason))}
	})
}

// childLogs returns what the actions of a campaign's runs have printed, in one cluster or, without a name, in all.
func childLogs(ctx context.Context, c *client.Client, clusters []record.RunNode, name string) ([]actionLog, error) {
	logs := []actionLog{}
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
				for _, log := range logsOf(&nodes[j]) {
					log.Cluster, log.RunID = clusters[i].Node, child.RunID
					logs = append(logs, log)
				}
			}
		}
	}
	return logs, nil
}

// confirmCampaign shows which clusters a campaign would take, and asks.
func (t *tool) confirmCampaign(ctx context.Context, c *client.Client, start record.RunRequest, at time.Time) error {
	plan, err := c.Plan(ctx, start)
	if err != nil || plan.Campaign == nil || plan.Error != nil { // the start is refused with that error
		return err
	}
	t.note("server:    %s", list(t.servers))
	t.note("campaign:  %s revision %d on %s", start.Playbook, start.Revision, placeText(start.Cluster))
	if len(plan.Params) > 0 {
		t.note("params:    %s", asJSON(plan.Params))
	}
	for _, stage := range plan.Campaign.Stages {
		names := make([]string, len(stage.Clusters))
		for i := range names {
			names[i] = stage.Clusters[i].Cluster
		}
		t.note("stage:     %s runs %s in %s: %s", stage.Name, stage.Playbook, number(len(names), "cluster", "s"), dash(list(names)))
	}
	if out := slices.Concat(plan.Campaign.Unselected, plan.Campaign.WithoutNodes); len(out) > 0 {
		t.note("left out:  %s", list(out))
	}
	for i := range plan.Warnings {
		t.note("warning:   %s", plan.Warnings[i].Message)
	}
	if start.OverrideFreeze {
		t.note("freezes:   are overridden in all these clusters")
	}
	if start.OverrideLimit {
		t.note("limit:     it goes on however many nodes are down, and whatever the rules of the clusters say")
	}
	if len(start.Override) > 0 {
		t.note("overrides: %s, in all these clusters", list(record.RuleNames(start.Override)))
	}
	if !at.IsZero() {
		t.note("starts:    %s", atText(at, time.Now()))
		return t.ask(ctx, "Start it then? [y/N] ", "not scheduled")
	}
	return t.ask(ctx, "Start it? [y/N] ", "not started")
}

func writeResolvedCluster(w io.Writer, cluster *record.RunNode) {
	_, _ = fmt.Fprintf(w, "cluster %s: %s; it counts as done with its stage\n", cluster.Node, cluster.State)
}
