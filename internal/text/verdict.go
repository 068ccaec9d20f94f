package text

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/verdict"
	"github.com/replicante-io/playbooks/record"
)

var verdictWords = map[record.Verdict]string{
	record.VerdictReady: "ready", record.VerdictWouldWait: "would wait now", record.VerdictRefused: "refused",
	record.VerdictWouldFail: "would fail", record.VerdictIncomplete: "the plan is not complete",
}

// SummarizePlan words the verdict of a plan, and what package verdict gives as its reasons and warnings. The plan must have its texts
// (see ForPlan).
func SummarizePlan(plan *record.Plan) *record.PlanSummary {
	r := verdict.Explain(plan)
	s := &record.PlanSummary{Verdict: r.Verdict, Reasons: explainItems(plan, &r, r.Reasons), Warnings: explainItems(plan, &r, r.Warnings),
		Folded: explainItems(plan, &r, r.Folded), LeftOut: leftOutOfPlan(plan)}
	for _, item := range r.NotChecked {
		s.NotChecked = append(s.NotChecked, notChecked(item.Gap)+SomeNodes(item.Gap.SomeNodes, plan.Forecast.Nodes)+
			cmp.Or(when(item.SameCause, ". "+sameCause), ": "+item.Gap.Why))
	}
	s.NotChecked = append(s.NotChecked, values{"Nodes": List(plan.NoProbe)}.sentences("No probe checks the health of {Nodes}.")...)

	answer := cmp.Or(verdictWords[s.Verdict], string(s.Verdict)) // a later leader may have more verdicts
	switch {
	case plan.RunID == "":
		answer += when(s.Verdict == record.VerdictReady && len(s.Warnings) > 0, ", with "+Plural(len(s.Warnings), "warning"))
		answer += when(s.Verdict == record.VerdictReady, optional("; the run first starts what is down: ", List(r.StartedFirst)))
	case s.Verdict != "":
		answer += " (run " + plan.RunID + ")"
	case len(plan.Stages) == 0 && (plan.Campaign == nil || len(plan.Campaign.Stages) == 0):
		answer = "run " + plan.RunID + " has no further stage"
	default:
		answer = "what run " + plan.RunID + " will still do"
	}
	s.Headline = Operation(plan.Playbook.Name, plan.Cluster, plan.Params) + planSize(plan) + ": " + answer
	return s
}

// Refused returns the headline for a request that was refused without a plan.
func Refused(start record.RunRequest) string {
	return Operation(start.Playbook, start.Cluster, start.Params) + ": " + verdictWords[record.VerdictRefused]
}

// operations has the titles of the built-in playbooks. The first complete template is used.
var operations = map[string][]string{
	"builtin.restart":        {"Restart of {Place}"},
	"builtin.reboot":         {"Reboot of {Place}"},
	"builtin.patch":          {"Patching of {Place}"},
	"builtin.hold":           {"Hold in {Place}"},
	"builtin.upgrade":        {"Upgrade of {Place} to {version}", "Upgrade of {Place}"},
	"builtin.upgrade-series": {"Upgrade of {Place} from {from} to {to}", "Upgrade of {Place}"},
	"builtin.switchover":     {"Switchover of {Place} to {to}", "Switchover of {Place}"},
}

// Operation names a run by what it does, such as "Restart of orders" or "backup on orders".
func Operation(playbook, cluster string, params map[string]any) string {
	return cmp.Or(values(params).with("Place", Place(cluster)).headline(operations[playbook]...).Headline, playbook+" on "+Place(cluster))
}

// Place names the cluster of a run, or says "all clusters".
func Place(cluster string) string {
	return cmp.Or(when(cluster == record.AllClusters, "all clusters"), cluster)
}

// planSize returns a suffix such as " (Redis 7.0, 3 nodes)", or "" if the size is unknown.
func planSize(plan *record.Plan) string {
	if plan.Campaign != nil {
		clusters := map[string]bool{}
		for _, stage := range plan.Campaign.Stages {
			for _, c := range stage.Clusters {
				clusters[c.Cluster] = true
			}
		}
		return " (" + Plural(len(clusters), "cluster") + ")"
	}
	return when(plan.NodeCount > 0, " ("+strings.Join(append(slices.Clone(plan.Products), Plural(plan.NodeCount, "node")), ", ")+")")
}

// leftOutOfPlan says which nodes or clusters are in no batch, and why.
func leftOutOfPlan(plan *record.Plan) (lines []string) {
	var groups []string
	add := func(names []string, count int, why string) {
		if count > 0 {
			groups = append(groups, listOf(names, count)+" ("+why+")")
		}
	}
	for _, n := range plan.Disabled[:min(len(plan.Disabled), maxListed)] {
		add([]string{n.NodeID}, 1, "disabled"+optional(" by ", n.DisabledBy)+optional(": ", n.Reason))
	}
	if more := len(plan.Disabled) - maxListed; more > 0 {
		groups = append(groups, Plural(more, "more disabled node"))
	}
	switch {
	case plan.Campaign != nil:
		add(plan.Campaign.Unselected, len(plan.Campaign.Unselected), "not selected by any stage")
		add(plan.Campaign.WithoutNodes, len(plan.Campaign.WithoutNodes), "no nodes")
	case plan.Conclusion != nil:
		lines = slices.Clone(plan.Conclusion.Notes)
		for _, o := range plan.Conclusion.LeftOut {
			if o.Code != record.CauseDisabled {
				add(o.Nodes, o.Count, OmissionReason(o))
			}
		}
	default:
		picks := slices.ContainsFunc(plan.Stages, func(st record.PlanStage) bool { return st.Pick != nil })
		add(plan.LeftOut, len(plan.LeftOut), omissionReasons[record.CauseSubset])
		add(plan.Untouched, len(plan.Untouched), "not selected"+when(picks, " or picked")+" by any stage")
	}
	return slices.Concat(values{"Groups": strings.Join(groups, "; ")}.sentences("Left out: {Groups}."), lines, unappliedChanges(plan.Forecast))
}

// ForecastGaps says what a forecast could not check before its run, and which changes its run leaves unapplied. The argument may be nil.
func ForecastGaps(f *record.Forecast) (lines []string) {
	for _, gap := range cmp.Or(f, &record.Forecast{}).NotChecked {
		lines = append(lines, notChecked(&gap)+SomeNodes(gap.SomeNodes, f.Nodes)+" before the run: "+gap.Why)
	}
	return append(lines, unappliedChanges(f)...)
}

func notChecked(gap *record.ForecastGap) string {
	return cmp.Or(when(gap.Key == record.ReasonNoHandOver, "Not fully checked on "), "Settings not checked on ")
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
