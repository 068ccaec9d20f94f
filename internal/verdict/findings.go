package verdict

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// A plan gives a cause as a finding, and folds what the repair of that finding would end. In doubt, it folds nothing.

// maxFindings limits the findings that a plan shows.
const maxFindings = 5

// arrange puts the plan's own items, the cluster's findings and the gaps of the forecast into the lists of a result.
func arrange(plan *record.Plan, reasons, warnings []Item) (r Result) {
	problems := slices.DeleteFunc(slices.Clone(plan.Condition.Problems()), func(f record.ClusterFinding) bool { return supersedes(plan, &f) })
	findings := record.Fold(problems)
	shown, t := familyOf(findings[:min(len(findings), maxFindings)], problems), newTold()

	// The reasons begin with the findings behind them, as far as that keeps the findings in their order.
	for len(findings) > 0 && len(r.Reasons) < maxFindings && standsOut(&findings[0]) && !tellsSplit(plan, &findings[0]) {
		cause := familyOf(findings[:1], problems)
		if !slices.ContainsFunc(reasons, cause.contributesTo) {
			break
		}
		r.Reasons, findings = append(r.Reasons, Item{Kind: Finding, Finding: &findings[0]}), findings[1:]
		t.addFamily(cause)
	}
	room := maxFindings - len(r.Reasons)
	// The first reason that follows from findings stays, because it says what the run would do about them.
	kept := slices.IndexFunc(reasons, shown.explains) + 1
	r.Reasons = slices.Concat(r.Reasons, t.addAll(reasons[:kept]), t.addAll(r.fold(reasons[kept:], shown)))

	var more int
	addFindings := func(findings []record.ClusterFinding) {
		for i := range findings {
			f, whole := &findings[i], standsOut(&findings[i])
			switch cause, nodes := t.knows(f); {
			case tellsSplit(plan, f), nodes && !whole:
				r.Folded = append(r.Folded, Item{Kind: Finding, Finding: f})
			case room == 0:
				more++
			default:
				r.Warnings, room = append(r.Warnings, Item{Kind: Finding, Finding: f, SameCause: cause && !whole}), room-1
				t.addFamily(familyOf(findings[i:i+1], problems))
			}
		}
	}
	first := len(slices.DeleteFunc(slices.Clone(findings), func(f record.ClusterFinding) bool { return !urgent(&f) }))
	addFindings(findings[:first])
	r.Warnings = append(r.Warnings, t.addAll(r.fold(warnings, shown))...)
	addFindings(findings[first:])
	if more > 0 {
		r.Warnings = append(r.Warnings, Item{Kind: MoreFindings, Count: more})
	}
	r.Warnings = append(r.Warnings, t.addAll(r.fold(passingObjections(plan), shown))...)

	var gaps, effects []Item
	for _, gap := range cmp.Or(plan.Forecast, &record.Forecast{}).NotChecked {
		gaps = append(gaps, Item{Kind: Gap, Gap: &gap, SameCause: t.knowsGap(&gap)})
	}
	r.NotChecked = r.fold(gaps, shown)
	for _, f := range shown.effects {
		effects = append(effects, Item{Kind: Finding, Finding: f})
	}
	r.Folded = append(effects, r.Folded...)
	return r
}

// fold moves the items that the findings explain to r.Folded, and returns the others.
func (r *Result) fold(items []Item, shown *family) (remaining []Item) {
	for _, item := range items {
		if shown.explains(item) {
			item.SameCause = false
			r.Folded = append(r.Folded, item)
		} else {
			remaining = append(remaining, item)
		}
	}
	return remaining
}

// urgent reports whether a finding says that clients suffer now.
func urgent(f *record.ClusterFinding) bool {
	return f.Means(record.FindingWritesDown) || f.Means(record.FindingShardSplit)
}

// standsOut reports whether a finding says more than the status of its nodes, which is all that a wait would say.
func standsOut(f *record.ClusterFinding) bool {
	return urgent(f) || f.Code == record.FindingServerDown || slices.Contains(f.Explains, record.FindingNoFailover)
}

// family has some findings, and the findings that they explain, directly or not.
type family struct {
	causes, effects []*record.ClusterFinding
	status          statuses
}

// familyOf returns the family of some of the problems. A problem comes after the one that explains it.
func familyOf(causes, problems []record.ClusterFinding) *family {
	m, ids := &family{status: statuses{}}, map[string]bool{}
	for i := range causes {
		m.causes, ids[causes[i].ID] = append(m.causes, &causes[i]), true
	}
	for i := range problems {
		if f := &problems[i]; f.ExplainedBy != "" && ids[f.ExplainedBy] {
			m.effects, ids[f.ID] = append(m.effects, f), true
		}
	}
	for _, f := range slices.Concat(m.causes, m.effects) {
		m.status.addFinding(f)
	}
	return m
}

// explains reports whether the repair of the findings would end an item.
func (m *family) explains(item Item) bool {
	if item.Kind == Gap {
		return m.status.explainGap(item.Gap)
	}
	if causes := item.explainedBy(); causes != nil {
		return all(causes, m.has)
	}
	nodes := item.missingNodes()
	return nodes != nil && all(nodes, func(node any) bool { return m.hasStatus(object(node)) })
}

// contributesTo reports whether one of the findings is among the causes of an item.
func (m *family) contributesTo(item Item) (found bool) {
	for _, data := range item.documents() {
		visit(data, func(node record.Document) { found = found || m.hasStatus(node) })
	}
	return found || slices.ContainsFunc(item.explainedBy(), m.has)
}

// has reports whether an entry of record.KeyExplainedBy is part of a finding.
func (m *family) has(cause any) bool {
	code, node := record.FindingCode(word(object(cause), "finding")), word(object(cause), "node")
	return slices.ContainsFunc(slices.Concat(m.causes, m.effects), func(f *record.ClusterFinding) bool { return f.Code == code && slices.Contains(f.Nodes, node) })
}

// hasStatus reports whether a finding is about the status that a node has in the data of an item.
func (m *family) hasStatus(node record.Document) bool {
	status := m.status[nodeOf(node)]
	return status != "" && status == record.Status(word(node, "status"))
}

// explainedBy returns the problems whose repair would end an objection, or the wait for one. It returns nil if none are known.
func (i Item) explainedBy() []any {
	switch i.Kind {
	case Wait:
		return record.KeyExplainedBy.Get(i.Wait.Data)
	case Error, PassingObjection:
		return record.KeyExplainedBy.Get(i.Error.Data)
	}
	return nil
}

// missingNodes returns the nodes whose return would end the wait for a limit. It returns nil for any other item, if the wait names
// only some of those nodes, or if more than its status keeps one of them out of service.
func (i Item) missingNodes() []any {
	if i.Kind != Wait {
		return nil
	}
	data := i.Wait.Data
	var missing int
	switch i.Wait.Cause() {
	case record.CauseMaxUnavailable:
		missing = number(data, "out")
	case record.CauseCopies:
		missing = number(data, "needed") + 1 - number(data, "healthy")
	default:
		return nil
	}
	named := record.KeyNamed.Get(data)
	if len(named) < max(missing, 1) || slices.ContainsFunc(named, func(node any) bool { return word(object(node), "run") != "" || object(node)["disabled"] == true }) {
		return nil
	}
	return named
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
	if word(f.Data, "harm") == string(record.HarmNoHandOver) {
		return plan.RunID == ""
	}
	if key := record.ReasonKey(word(f.Data, "key")); f.Code == record.FindingBadBoot || key.OfNextStart() && plan.RunID == "" {
		return true // the plan has a warning for each such cause that concerns its steps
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
