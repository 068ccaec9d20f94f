package text

import (
	"cmp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

var verdictWords = map[record.Verdict]string{
	record.VerdictReady: "ready", record.VerdictWouldWait: "would wait now", record.VerdictRefused: "refused",
	record.VerdictWouldFail: "would fail", record.VerdictIncomplete: "the plan is not complete",
}

// SummarizePlan returns the verdict of a plan with its reasons and warnings. The plan must have its texts (see ForPlan).
func SummarizePlan(plan *record.Plan) *record.PlanSummary {
	s, seen := &record.PlanSummary{LeftOut: leftOutOfPlan(plan)}, &shownCauses{}
	refusals, failures, gaps := planErrors(plan)
	for _, level := range []struct {
		verdict record.Verdict
		reasons []*record.Explanation
	}{{record.VerdictRefused, refusals}, {record.VerdictWouldFail, failures}, {record.VerdictIncomplete, gaps}, {record.VerdictWouldWait, planWaits(plan)}} {
		switch fresh := seen.addAll(level.reasons); {
		case len(fresh) == 0:
		case s.Verdict == "":
			s.Verdict, s.Reasons = level.verdict, fresh
		default:
			s.Warnings = append(s.Warnings, fresh...)
		}
	}
	s.Warnings = append(s.Warnings, seen.addAll(planWarnings(plan))...)
	urgent, others := planFindings(plan, seen)
	s.Warnings = slices.Concat(urgent, s.Warnings, others, seen.addAll(passingObjections(plan)))
	s.NotChecked = append(notChecked(plan.Forecast, "", seen), values{"Nodes": List(plan.NoProbe)}.sentences("No probe checks the health of {Nodes}.")...)

	s.Verdict = cmp.Or(s.Verdict, record.VerdictReady)
	answer := verdictWords[s.Verdict]
	switch {
	case plan.RunID == "":
		answer += when(s.Verdict == record.VerdictReady && len(s.Warnings) > 0, ", with "+Plural(len(s.Warnings), "warning"))
		answer += when(s.Verdict == record.VerdictReady, optional("; the run first starts what is down: ", List(startedFirst(plan))))
	case len(failures)+len(gaps) > 0:
		answer += " (run " + plan.RunID + ")"
	case len(plan.Stages) == 0 && (plan.Campaign == nil || len(plan.Campaign.Stages) == 0):
		s.Verdict, answer = "", "run "+plan.RunID+" has no further stage"
	default:
		s.Verdict, answer = "", "what run "+plan.RunID+" will still do"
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
	"builtin.restart":    {"Restart of {Place}"},
	"builtin.reboot":     {"Reboot of {Place}"},
	"builtin.patch":      {"Patching of {Place}"},
	"builtin.hold":       {"Hold in {Place}"},
	"builtin.upgrade":    {"Upgrade of {Place} to {version}", "Upgrade of {Place}"},
	"builtin.switchover": {"Switchover of {Place} to {to}", "Switchover of {Place}"},
}

// Operation names a run by what it does, such as "Restart of orders" or "backup on orders".
func Operation(playbook, cluster string, params map[string]any) string {
	return cmp.Or(values(params).with("Place", Place(cluster)).headline(operations[playbook]...).Headline, playbook+" on "+Place(cluster))
}

// Place names the cluster of a run, or says "all clusters".
func Place(cluster string) string {
	return cmp.Or(when(cluster == record.AllClusters, "all clusters"), cluster)
}

// planSize returns a suffix such as " (Redis 7.0, 3 nodes)", or "" if the plan comes from an older replicore.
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

// planErrors returns why the run would be refused, why it would fail, and why the plan is incomplete.
func planErrors(plan *record.Plan) (refusals, failures, gaps []*record.Explanation) {
	add := func(e *record.Error) {
		switch {
		case e == nil:
		case slices.Contains([]string{record.CodePlanTime, record.CodePlanEndless, record.CodePlanUndecided}, e.Code):
			gaps = append(gaps, e.Explained())
		case plan.RunID == "" && (e.Code == record.CodeBadStart || plan.Campaign != nil):
			refusals = append(refusals, e.Explained())
		default:
			failures = append(failures, e.Explained())
		}
	}
	add(plan.Error)
	if f := plan.Freeze; f != nil && !f.Overridden && plan.RunID == "" {
		refusals = append(refusals, explainPlanFreeze(plan))
	}
	for i := range plan.Stages {
		st := &plan.Stages[i]
		add(st.Error)
		if st.Stops {
			failures = append(failures, explainUndecidedNodes(plan, st))
		}
	}
	for _, st := range cmp.Or(plan.Campaign, &record.PlanCampaign{}).Stages {
		if refused := refusedClusters(&st); len(refused) > st.MaxFailures {
			failures = append(failures, explainRefusedClusters(refused))
		}
	}
	return refusals, failures, gaps
}

// planWaits returns what the run would wait for if the cluster stayed as it is.
func planWaits(plan *record.Plan) (waits []*record.Explanation) {
	if plan.Behind != "" {
		waits = append(waits, explainQueue(values{"run": plan.Behind}).done())
	}
	w := cmp.Or(plan.WouldWait, &record.Wait{})
	if plan.WouldWait != nil && w.For != record.WaitApproval && (w.For != record.WaitFreeze || plan.Freeze == nil) {
		waits = append(waits, w.Explained())
	}
	if a := plan.Approval; a != nil {
		waits = append(waits, values{"message": a.Message, "timeout": a.Timeout, "then": a.OnTimeout}.
			headline(when(a.Confirmation, "an operator has to confirm the run"), "an approver has to approve the run").cause("{message}").
			advice("Without a decision within {timeout}, the answer is: {then}.").done())
	} else if w.For == record.WaitApproval {
		waits = append(waits, w.Explained())
	}
	if f := plan.Freeze; f != nil && !f.Overridden && plan.RunID != "" {
		waits = append(waits, explainPlanFreeze(plan))
	}
	obstacles := plan.OtherWork
	if startedFirst(plan) == nil {
		obstacles = slices.Concat(obstacles, plan.Objections)
	}
	for _, e := range obstacles {
		awaited := w.Cause() == record.WaitCause(e.Code) && w.Node == record.KeyNext.Get(e.Data)
		if !awaited && !slices.Contains(plan.Overridden, record.Rule(e.Code)) {
			waits = append(waits, e.Explained())
		}
	}
	if c := plan.Campaign; c != nil && len(c.Stages) > 0 {
		first := c.Stages[0].Clusters
		if len(first) > 0 && !slices.ContainsFunc(first, func(c record.PlanCluster) bool { return c.Waiting == nil }) {
			waits = append(waits, below("no cluster of stage "+c.Stages[0].Name+" can begin now", "Cluster "+first[0].Cluster, first[0].Waiting.Explained()))
		}
	}
	return waits
}

// startedFirst returns the nodes that are down, and whose servers the run would start at once.
func startedFirst(plan *record.Plan) (nodes []string) {
	at := slices.IndexFunc(plan.Stages, func(st record.PlanStage) bool { return len(st.Batches) > 0 })
	if at < 0 || plan.WouldWait != nil {
		return nil
	}
	for _, n := range plan.Stages[at].Batches[0].Nodes {
		if plan.Stages[at].Revives(&n) {
			nodes = append(nodes, n.Node)
		}
	}
	return nodes
}

// passingObjections returns the objections to a stop if the run begins with a node that is down. Its start usually ends them.
func passingObjections(plan *record.Plan) (warnings []*record.Explanation) {
	down := startedFirst(plan)
	if down == nil {
		return nil
	}
	for _, e := range plan.Objections {
		warning := *e.Explained()
		warning.Advice, warning.Command = "The run starts "+List(down)+" first. If the objection remains after that, the run waits.", ""
		warnings = append(warnings, &warning)
	}
	return warnings
}

func planWarnings(plan *record.Plan) (warnings []*record.Explanation) {
	wait := cmp.Or(plan.WouldWait, &record.Wait{})
	for _, w := range plan.Warnings {
		if awaited := w.Code == record.CauseSplit && wait.IsSplit() && wait.Data["shard"] == w.Data["shard"]; !awaited {
			warnings = append(warnings, w.Explained())
		}
	}
	if slices.Contains(plan.Overridden, record.RuleOtherWork) {
		for _, work := range plan.OtherWork {
			warnings = append(warnings, work.Explained())
		}
	}
	if f := plan.Freeze; f != nil && f.Overridden {
		warnings = append(warnings, explainPlanFreeze(plan))
	}
	for _, h := range plan.Holds {
		if h.RunID != wait.HoldRun() {
			warnings = append(warnings, ForOpenHold(h).Explanation)
		}
	}
	if r := plan.Rules; r != nil && !r.Overridden && r.Guard != nil && r.Guard.Error != nil && wait.For != record.WaitGuard {
		warnings = append(warnings, below("the guard of the cluster is not true now", "", r.Guard.Error.Explained()))
	}
	for i := range plan.Stages {
		st := &plan.Stages[i]
		if g := st.Guard; g != nil && g.Error != nil && (wait.For != record.WaitGuard || wait.Stage != st.Name) {
			warnings = append(warnings, below("stage "+st.Name+" would wait if it began now", "", g.Error.Explained()))
		}
		if !st.Stops {
			warnings = append(warnings, explainUndecidedNodes(plan, st))
		}
	}
	for _, st := range cmp.Or(plan.Campaign, &record.PlanCampaign{}).Stages {
		if refused := refusedClusters(&st); len(refused) > 0 && len(refused) <= st.MaxFailures {
			warnings = append(warnings, explainRefusedClusters(refused))
		}
	}
	return warnings
}

// below returns an explanation under a new headline. The label, which may be empty, precedes its former headline.
func below(headline, label string, e *record.Explanation) *record.Explanation {
	return &record.Explanation{Headline: headline, Cause: draft{Explanation: *e}.lines(label), Advice: e.Advice, Command: e.Command}
}

func explainPlanFreeze(plan *record.Plan) *record.Explanation {
	f := plan.Freeze
	v := values{"name": f.Name, "reason": f.Reason, "What": cmp.Or(when(plan.RunID != "", "batches"), "runs")}
	if f.Until != nil {
		v["Until"] = Time(*f.Until)
	}
	return v.headline(when(f.Overridden, "the run overrides freeze {name}"), "freeze {name} blocks new {What} until {Until}", "freeze {name} blocks new {What}").
		cause("Reason: {reason}.").advice(when(!f.Overridden && plan.RunID == "", "Start the run after the freeze has ended.")).done()
}

// explainUndecidedNodes names the nodes for which a stage's expressions cannot be evaluated. It returns nil if there are none.
func explainUndecidedNodes(plan *record.Plan, st *record.PlanStage) *record.Explanation {
	const maxExplained = 3
	var nodes, causes []string
	for _, u := range plan.Undecided {
		if u.Stage != st.Name {
			continue
		}
		nodes = append(nodes, u.Node)
		if len(nodes) <= maxExplained {
			causes = append(causes, draft{Explanation: *u.Error.Explained()}.lines("Node "+u.Node)...)
		}
	}
	if nodes == nil {
		return nil
	}
	return values{"stage": st.Name, "Nodes": List(nodes)}.headline("stage {stage} cannot decide about {Nodes} now").causeLines(causes...).
		advice("The run waits for such a node, and fails it if the problem persists.", when(st.Stops, "The run then stops in this stage.")).done()
}

func refusedClusters(st *record.PlanCampaignStage) []record.PlanCluster {
	return slices.DeleteFunc(slices.Clone(st.Clusters), func(c record.PlanCluster) bool { return c.Error == nil })
}

func explainRefusedClusters(refused []record.PlanCluster) *record.Explanation {
	var names []string
	for _, c := range refused {
		names = append(names, c.Cluster)
	}
	return below("the run would be refused in "+List(names), "Cluster "+names[0], refused[0].Error.Explained())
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
