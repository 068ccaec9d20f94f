package verdict

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// maxFindings limits the findings that a plan shows.
const maxFindings = 5

// arrange puts the plan's own items, the cluster's findings and the gaps of the forecast into the lists of a result.
func arrange(plan *record.Plan, reasons, warnings []Item) (r Result) {
	t := newTold()
	r.Reasons, warnings = t.addAll(reasons), t.addAll(warnings)
	var urgent, others []Item
	for _, f := range plan.Condition.Problems() {
		item := Item{Kind: Finding, Finding: &f}
		switch cause, nodes := t.knows(&f); {
		case supersedes(plan, &f):
		case tellsSplit(plan, &f):
			r.Folded = append(r.Folded, item)
		case f.Code == record.FindingWritesDown || f.Code == record.FindingShardSplit:
			urgent = append(urgent, item)
		case nodes:
			r.Folded = append(r.Folded, item)
		default:
			item.SameCause = cause
			t.addFinding(&f)
			others = append(others, item)
		}
	}
	count := len(urgent) + len(others)
	urgent = urgent[:min(len(urgent), maxFindings)]
	others = others[:min(len(others), maxFindings-len(urgent))]
	if count > maxFindings {
		others = append(others, Item{Kind: MoreFindings, Count: count - maxFindings})
	}
	r.Warnings = slices.Concat(urgent, warnings, others, t.addAll(passingObjections(plan)))
	for _, gap := range cmp.Or(plan.Forecast, &record.Forecast{}).NotChecked {
		r.NotChecked = append(r.NotChecked, Item{Kind: Gap, Gap: &gap, SameCause: t.knowsGap(&gap)})
	}
	return r
}

// tellsSplit reports whether a finding is about a split for which the plan has its own wait or warning.
func tellsSplit(plan *record.Plan, f *record.ClusterFinding) bool {
	return f.Code == record.FindingShardSplit && (plan.WouldWait != nil && plan.WouldWait.IsSplit() && word(plan.WouldWait.Data, "shard") == f.Shard ||
		slices.ContainsFunc(plan.Warnings, func(w record.Error) bool { return w.Code == record.CauseSplit && word(w.Data, "shard") == f.Shard }))
}

// supersedes reports whether a plan has its own answer to a finding. For example, the plan asks each server afresh how it would start,
// whereas the finding lasts for some seconds after a repair.
func supersedes(plan *record.Plan, f *record.ClusterFinding) bool {
	if f.Code == record.FindingNodeDisabled {
		return len(plan.Disabled) > 0
	}
	if f.Code != record.FindingBadStart || plan.RunID != "" || plan.Forecast == nil || f.MoreNodes > 0 {
		return false
	}
	asked := forecastNodes(plan)
	return !slices.ContainsFunc(f.Nodes, func(node string) bool {
		return !asked[node] || slices.ContainsFunc(plan.Forecast.NotChecked, func(gap record.ForecastGap) bool {
			return gap.Count > len(gap.Nodes) || slices.Contains(gap.Nodes, node)
		})
	})
}

// forecastNodes returns the nodes whose next start a plan asks about. It does not ask about a node that a user's command restarts.
func forecastNodes(plan *record.Plan) map[string]bool {
	nodes := map[string]bool{}
	for _, stage := range plan.Stages {
		if !slices.ContainsFunc(stage.Steps, func(step record.PlanStep) bool { return slices.Contains(record.StopActions, step.Action) }) {
			continue
		}
		for _, batch := range stage.Batches {
			for _, n := range batch.Nodes {
				nodes[n.Node] = true
			}
		}
	}
	return nodes
}
