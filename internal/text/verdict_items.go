package text

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/internal/verdict"
	"github.com/replicante-io/playbooks/record"
)

const sameCause = "Its cause is given above."

// explainItems words the items of one of a result's lists.
func explainItems(plan *record.Plan, r *verdict.Result, items []verdict.Item) (all []record.Explanation) {
	for _, item := range items {
		if a := AudienceOf(plan.Playbook.Name); item.Shortened { // the item is a copy without texts
			item.Error, item.Wait = a.ForError(item.Error), a.ForWait(item.Wait)
			for i := range item.Undecided {
				item.Undecided[i].Error = a.ForError(item.Undecided[i].Error)
			}
		}
		e := *explainItem(plan, r, &item)
		switch {
		case !item.SameCause:
		case item.Kind == verdict.Finding: // an agent's advice has come with the cause
			e = record.Explanation{Headline: e.Headline, Cause: []string{sameCause}, Advice: when(values(item.Finding.Data).text("advice") == "", e.Advice)}
		case len(e.Cause) > 1, item.Kind == verdict.Wait, item.Kind == verdict.Error:
			e.Cause = []string{sameCause}
		}
		if item.Uncertain {
			e.Cause = append(slices.Clip(e.Cause), mayPass)
		}
		all = append(all, e)
	}
	return all
}

func explainItem(plan *record.Plan, r *verdict.Result, item *verdict.Item) *record.Explanation {
	switch item.Kind {
	case verdict.PassingObjection:
		e := *item.Error.Explained()
		e.Advice, e.Command = "The run starts "+List(r.StartedFirst)+" first. If the objection remains after that, the run waits.", ""
		return &e
	case verdict.ClusterGuard:
		return below("the guard of the cluster is not true now", "", item.Error.Explained())
	case verdict.StageGuard:
		return below("stage "+item.Stage+" would wait if it began now", "", item.Error.Explained())
	case verdict.Wait:
		return item.Wait.Explained()
	case verdict.Queue:
		return explainQueue(values{"run": plan.Behind}).done()
	case verdict.Approval:
		return explainPlanApproval(plan.Approval)
	case verdict.Freeze:
		return explainPlanFreeze(plan)
	case verdict.Hold:
		return ForOpenHold(item.Hold).Explanation
	case verdict.UndecidedNodes:
		return explainUndecidedNodes(item)
	case verdict.RefusedClusters:
		return explainRefusedClusters(item.Clusters)
	case verdict.BlockedClusters:
		return below("no cluster of stage "+item.Stage+" can begin now", item.Clusters[0].Cluster, item.Clusters[0].Waiting.Explained())
	case verdict.Finding:
		return cmp.Or(item.Finding.Explanation, &record.Explanation{Headline: item.Finding.Summary})
	case verdict.Gap:
		return &record.Explanation{Headline: "settings are not checked on " + SomeNodes(item.Gap.SomeNodes, plan.Forecast.Nodes) + ": " + item.Gap.Why}
	case verdict.MoreFindings:
		return &record.Explanation{Headline: "the cluster has " + Plural(item.Count, "more problem"), Advice: "To see them all: replictl doctor -c " + plan.Cluster}
	}
	return item.Error.Explained()
}

// below returns an explanation under a new headline. The former headline is labelled with the cluster, unless that is empty.
func below(headline, cluster string, e *record.Explanation) *record.Explanation {
	return &record.Explanation{Headline: headline, Cause: draft{Explanation: *e}.linesAbout("Cluster", cluster), Advice: e.Advice, Command: e.Command}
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

func explainPlanApproval(a *record.PlanApproval) *record.Explanation {
	return values{"message": a.Message, "timeout": a.Timeout, "then": a.OnTimeout}.
		headline(when(a.Confirmation, "an operator has to confirm the run"), "an approver has to approve the run").cause("{message}").
		advice("Without a decision within {timeout}, the answer is: {then}.").done()
}

// explainUndecidedNodes names the nodes for which a stage's expressions cannot be evaluated.
func explainUndecidedNodes(item *verdict.Item) *record.Explanation {
	var nodes, causes []string
	for i, u := range item.Undecided {
		nodes = append(nodes, u.Node)
		if i < verdict.MaxExplained {
			causes = append(causes, draft{Explanation: *u.Error.Explained()}.linesAbout("Node", u.Node)...)
		}
	}
	return values{"stage": item.Stage, "Nodes": List(nodes)}.headline("stage {stage} cannot decide about {Nodes} now").causeLines(causes...).
		advice("The run waits for such a node, and fails it if the problem persists.", when(item.Stops, "The run then stops in this stage.")).done()
}

func explainRefusedClusters(refused []record.PlanCluster) *record.Explanation {
	var names []string
	for _, c := range refused {
		names = append(names, c.Cluster)
	}
	return below("the run would be refused in "+List(names), names[0], refused[0].Error.Explained())
}
