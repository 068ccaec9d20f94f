package text

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// One fault, such as a wrong password, reaches a plan as a wait, a false guard, a finding and a gap in the forecast. The summary gives
// its cause once.

// shownCauses remembers the explanations that a summary has so far.
type shownCauses struct {
	whole  []string // each explanation as one text
	causes []string // the lines of their causes
}

// mentions reports whether the summary already has a cause as an agent has worded it.
func (s *shownCauses) mentions(cause string) bool {
	cause = strings.ToLower(strings.TrimRight(cmp.Or(queryError(cause), cause), ". "))
	return cause != "" && slices.ContainsFunc(s.whole, func(shown string) bool { return strings.Contains(strings.ToLower(shown), cause) })
}

// addAll returns the explanations that are neither nil nor shown yet. One whose whole cause has been shown keeps its headline and advice.
func (s *shownCauses) addAll(all []*record.Explanation) (fresh []record.Explanation) {
	for _, e := range all {
		if e == nil || slices.Contains(s.whole, e.String()) {
			continue
		}
		shown := *e
		shown.Cause = slices.DeleteFunc(slices.Clone(e.Cause), func(line string) bool { return s.mentions(queryError(line)) })
		if len(e.Cause) > 1 && !slices.ContainsFunc(e.Cause, func(line string) bool { return !slices.Contains(s.causes, line) }) {
			shown.Cause = []string{sameCause}
		}
		s.whole, s.causes, fresh = append(s.whole, e.String()), append(s.causes, e.Cause...), append(fresh, shown)
	}
	return fresh
}

const sameCause = "The cause is the same as above."

// planFindings returns the cluster's problems that the summary does not tell yet. The urgent ones say that clients suffer now.
func planFindings(plan *record.Plan, seen *shownCauses) (urgent, others []record.Explanation) {
	const maxShown = 5
	for _, f := range plan.Condition.Problems() {
		e := *cmp.Or(f.Explanation, &record.Explanation{Headline: f.Summary})
		known := seen.mentions(values(f.Data).text("cause"))
		switch {
		case supersedes(plan, &f):
		case seen.mentions(e.Headline) && (known || f.Code == record.FindingShardSplit):
		case f.Code == record.FindingWritesDown || f.Code == record.FindingShardSplit:
			urgent = append(urgent, e)
		case !known:
			others = append(others, seen.addAll([]*record.Explanation{&e})...)
		case !seen.namesAll(f.Nodes, values(f.Data).text("cause")):
			others = append(others, record.Explanation{Headline: e.Headline, Cause: []string{sameCause}, Advice: when(!seen.mentions(e.Advice), e.Advice)})
		}
	}
	count := len(urgent) + len(others)
	urgent = urgent[:min(len(urgent), maxShown)]
	others = others[:min(len(others), maxShown-len(urgent))]
	if count > maxShown {
		others = append(others, record.Explanation{Headline: "the cluster has " + Plural(count-maxShown, "more problem"),
			Advice: "To see them all: replictl doctor -c " + plan.Cluster})
	}
	return urgent, others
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

// namesAll reports whether each node is named in an explanation with the given cause.
func (s *shownCauses) namesAll(nodes []string, cause string) bool {
	var words []string
	for _, shown := range s.whole {
		if (&shownCauses{whole: []string{shown}}).mentions(cause) {
			for word := range strings.FieldsSeq(shown) {
				words = append(words, strings.Trim(word, ".,:;()"))
			}
		}
	}
	return !slices.ContainsFunc(nodes, func(node string) bool { return !slices.Contains(words, node) })
}

// ForecastGaps says what a forecast could not check before its run, and which changes its run leaves unapplied. The argument may be nil.
func ForecastGaps(f *record.Forecast) []string {
	return append(notChecked(f, " before the run", &shownCauses{}), unappliedChanges(f)...)
}

func notChecked(f *record.Forecast, moment string, seen *shownCauses) (lines []string) {
	for _, gap := range cmp.Or(f, &record.Forecast{}).NotChecked {
		lines = append(lines, "Settings not checked on "+SomeNodes(gap.SomeNodes, f.Nodes)+moment+cmp.Or(when(seen.mentions(gap.Why), ". "+sameCause), ": "+gap.Why))
	}
	return lines
}

func unappliedChanges(f *record.Forecast) []string {
	if f == nil || f.LeftOut == nil {
		return nil
	}
	return []string{"The run leaves out " + SomeNodes(*f.LeftOut, 0) + ", where a restart would change settings. See replictl node get."}
}

// SomeNodes names some nodes out of a total, as in "db-1, db-2" or "all 3".
func SomeNodes(some record.SomeNodes, total int) string {
	if some.Count == total && total > 2 {
		return fmt.Sprintf("all %d", total)
	}
	return listOf(some.Nodes, some.Count)
}

func queryError(message string) string {
	_, why, _ := strings.Cut(message, " cannot be queried: ")
	return why
}
