package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/text"
)

// Start is a run request that the user is asked to confirm.
type Start struct {
	record.RunRequest
	Servers     []string
	TypedParams []string  // as name=value
	At          time.Time // zero if the run starts at once
}

// OfPlaybook summarises a playbook run for the confirmation prompt: the nodes, their order, and other runs that may block it. The
// argument "stages" comes from the plan, and is nil if no plan is available.
func (s *Start) OfPlaybook(applied *record.Playbook, nodes []record.Node, stages []record.PlanStage, open []record.Run) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	names, disabled, unreachable, noted := []string{}, []string{}, []string{}, []string{}
	for _, node := range nodes {
		if node.Disabled {
			disabled = append(disabled, nodeAndReason(node))
			continue
		}
		names = append(names, node.NodeID)
		if !node.Present || node.Status == record.StatusUnreachable {
			unreachable = append(unreachable, nodeAndReason(node))
		} else if node.StatusReason != "" {
			noted = append(noted, nodeAndReason(node))
		}
	}
	add("server:    %s", text.List(s.Servers))
	add("playbook:  %s revision %d %s", applied.Name, applied.Revision, applied.Version)
	if len(s.TypedParams) > 0 {
		add("params:    %s", strings.Join(s.TypedParams, " "))
	}
	add("cluster:   %s", s.Cluster)
	add("nodes:     %d: %s", len(names), text.List(names))
	if len(disabled) > 0 {
		add("left out:  %s", text.List(disabled))
	}
	if s.Where != "" {
		add("where:     %s", s.Where)
	}
	if len(s.Nodes) > 0 {
		add("only:      %s", text.List(s.Nodes))
	}
	if len(unreachable) > 0 {
		add("           %d of them unreachable: %s", len(unreachable), text.List(unreachable))
	}
	if len(noted) > 0 {
		add("           %d of them with a warning: %s", len(noted), text.List(noted))
	}
	for i := range stages {
		if stage := &stages[i]; stage.Total > 0 || len(stage.AtRunTime) > 0 {
			add("stage:     %s: %s", stage.Name, order(stage))
			if primaries := plannedNodes(stage, stage.HandsOver); len(primaries) > 0 {
				add("           with a hand-over of the primary role on %s", text.List(primaries))
			}
			if primaries := plannedNodes(stage, stage.StopsPrimary); len(primaries) > 0 {
				add("           with a stop of the primary on %s, without a hand-over", text.List(primaries))
			}
		}
	}
	if s.OverrideFreeze {
		add("freezes:   are overridden")
	}
	if s.OverrideLimit {
		add("limit:     overridden; the run continues no matter how many nodes are down")
	}
	if len(s.Override) > 0 {
		add("overrides: %s", text.List(record.RuleNames(s.Override)))
	}
	if !s.At.IsZero() { // omit the other runs, which may have ended by the scheduled time
		return append(lines, "starts:    "+Ahead(s.At, time.Now()))
	}
	for _, run := range open {
		add("other run: %s of %s is %s", run.ID, run.Playbook.Name, run.State)
	}
	if len(open) > 0 && s.IfBusy == "fail" {
		add("           with --if-busy fail the start is refused if one of them is in the way")
	} else if len(open) > 0 {
		add("           the new run waits in the queue while one of them is in the way")
	}
	return lines
}

// order lists the first batches of a stage, in the order in which they open.
func order(stage *record.PlanStage) string {
	const maxBatches, batchWidth = 8, 40
	if len(stage.Batches) == 0 || slices.Contains(stage.AtRunTime, "order_by") {
		return "the order of its nodes is known at run time"
	}
	var batches []string
	for _, batch := range stage.Batches[:min(len(stage.Batches), maxBatches)] {
		batches = append(batches, fitting(batchNames(&batch), batchWidth))
	}
	if more := len(stage.Batches) - len(batches); more > 0 {
		batches = append(batches, fmt.Sprintf("%d more", more))
	}
	if stage.AtOnce > 1 {
		return fmt.Sprintf("%s (%d groups at a time)", strings.Join(batches, "; "), stage.AtOnce)
	}
	return strings.Join(batches, "; then ")
}

// plannedNodes returns the names of a stage's matching nodes.
func plannedNodes(stage *record.PlanStage, matches func(*record.PlanNode) bool) (nodes []string) {
	for _, batch := range stage.Batches {
		for _, n := range batch.Nodes {
			if matches(&n) {
				nodes = append(nodes, n.Node)
			}
		}
	}
	return nodes
}

// OfCampaign summarises a campaign for the confirmation prompt, with the clusters of each stage.
func (s *Start) OfCampaign(plan *record.Plan) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	add("server:    %s", text.List(s.Servers))
	add("campaign:  %s revision %d on %s", s.Playbook, s.Revision, Place(s.Cluster))
	if len(plan.Params) > 0 {
		add("params:    %s", layout.JSON(plan.Params))
	}
	if plan.Where != "" {
		add("where:     %s", plan.Where)
	}
	for _, stage := range plan.Campaign.Stages {
		names := make([]string, len(stage.Clusters))
		for i := range names {
			names[i] = stage.Clusters[i].Cluster
		}
		add("stage:     %s runs %s in %s: %s", stage.Name, stage.Playbook, text.Plural(len(names), "cluster"), layout.Dash(text.List(names)))
	}
	if out := slices.Concat(plan.Campaign.Unselected, plan.Campaign.WithoutNodes); len(out) > 0 {
		add("left out:  %s", text.List(out))
	}
	for i := range plan.Warnings {
		lines = append(lines, Message("warning:   ", plan.Warnings[i].Explained())...)
	}
	if s.OverrideFreeze {
		add("freezes:   are overridden in all these clusters")
	}
	if s.OverrideLimit {
		add("limit:     overridden; the runs ignore nodes that are down, and the clusters' rules")
	}
	if len(s.Override) > 0 {
		add("overrides: %s, in all these clusters", text.List(record.RuleNames(s.Override)))
	}
	if !s.At.IsZero() {
		add("starts:    %s", Ahead(s.At, time.Now()))
	}
	return lines
}

// nodeAndReason returns the name of a node with the reason for its status.
func nodeAndReason(node record.Node) string {
	if node.StatusReason == "" {
		return node.NodeID
	}
	return node.NodeID + " (" + layout.Cut(node.StatusReason, 160) + ")"
}
