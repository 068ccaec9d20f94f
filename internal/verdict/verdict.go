// Package verdict decides what a plan means: whether its run would begin, what the reasons are, and what else needs attention. It reads
// codes, nodes and cause IDs, and never a sentence. Package text words the result.
package verdict

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// Kind says which part of a plan an Item stands for, and which of the item's fields are set.
type Kind int

// The kinds of items.
const (
	Error            Kind = iota // Error is an error, a warning, an objection or other work.
	PassingObjection             // Error is an objection, and the run first starts a server that is down.
	ClusterGuard                 // Error says why the cluster's guard is not true.
	StageGuard                   // Error says why the guard of Stage is not true.
	Wait                         // Wait is what the run would wait for first.
	Queue                        // The run would wait for Plan.Behind.
	Approval                     // The run would wait for Plan.Approval.
	Freeze                       // The cluster has Plan.Freeze.
	Hold                         // Hold has taken a node.
	UndecidedNodes               // Stage cannot decide about the nodes in Undecided.
	RefusedClusters              // A campaign's run would be refused in Clusters.
	BlockedClusters              // None of the Clusters of a campaign's first Stage can begin.
	Finding                      // Finding is a problem of the cluster.
	MoreFindings                 // The cluster has Count further problems.
	Gap                          // The forecast has Gap.
)

// Item is one thing that a plan tells. Treat what it points to as immutable.
type Item struct {
	Kind      Kind
	Error     *record.Error
	Wait      *record.Wait
	Hold      *record.Hold
	Finding   *record.ClusterFinding
	Gap       *record.ForecastGap
	Undecided []record.PlanUndecided
	Clusters  []record.PlanCluster
	Stage     string
	Stops     bool // the undecided nodes would stop the run
	Count     int
	// Uncertain is true for a failure that an earlier step, an earlier run or waiting could remove.
	Uncertain bool

	// SameCause is true if an earlier item gives the whole cause.
	SameCause bool
	// Shortened is true if an earlier item gives the status of some nodes. Error, Wait and Undecided are then copies without texts, and
	// the data of those nodes has KeyTold.
	Shortened bool
}

// Result is what a plan means. Its lists are in the order in which a person should read them.
type Result struct {
	// Verdict is empty in the plan of an existing run, unless that run would fail or the plan is incomplete.
	Verdict record.Verdict
	// Reasons explain the verdict. Warnings has everything else that needs attention.
	Reasons, Warnings []Item
	// NotChecked has the gaps of the forecast.
	NotChecked []Item
	// Folded has the items that the other lists explain or repeat.
	Folded []Item
	// StartedFirst names the nodes that are down, and whose servers the run would start at once.
	StartedFirst []string
}

// Of returns the verdict of a plan. It needs neither the plan's texts nor its Condition.
func Of(plan *record.Plan) record.Verdict {
	verdict := record.VerdictReady
	if all := levels(plan); len(all) > 0 {
		verdict = all[0].verdict
	}
	if plan.RunID != "" && verdict != record.VerdictWouldFail && verdict != record.VerdictIncomplete {
		return ""
	}
	return verdict
}

// Explain returns the verdict of a plan with its reasons and warnings.
func Explain(plan *record.Plan) Result {
	var reasons, lesser []Item
	for i, l := range levels(plan) {
		if i == 0 {
			reasons = l.items
		} else {
			lesser = append(lesser, l.items...)
		}
	}
	r := arrange(plan, reasons, append(lesser, warnings(plan)...))
	r.Verdict, r.StartedFirst = cmp.Or(plan.Verdict, Of(plan)), startedFirst(plan)
	return r
}

// level has the items that lead to one verdict.
type level struct {
	verdict record.Verdict
	items   []Item
}

// levels returns the levels that have items, the worst first.
func levels(plan *record.Plan) []level {
	refusals, failures, gaps := planErrors(plan)
	failures = slices.DeleteFunc(failures, func(item Item) bool { return item.Uncertain })
	all := []level{{record.VerdictRefused, refusals}, {record.VerdictWouldFail, failures}, {record.VerdictIncomplete, gaps}, {record.VerdictWouldWait, waits(plan)}}
	return slices.DeleteFunc(all, func(l level) bool { return len(l.items) == 0 })
}

// planErrors returns why the run would be refused, why it would fail, and why the plan is incomplete.
func planErrors(plan *record.Plan) (refusals, failures, gaps []Item) {
	add := func(e *record.Error) {
		switch item := (Item{Kind: Error, Error: e}); {
		case e == nil:
		case slices.Contains([]string{record.CodePlanTime, record.CodePlanEndless, record.CodePlanUndecided}, e.Code):
			gaps = append(gaps, item)
		case plan.RunID == "" && (e.Code == record.CodeBadStart || plan.Campaign != nil):
			refusals = append(refusals, item)
		default:
			item.Uncertain = record.KeyUncertain.Get(e.Data)
			failures = append(failures, item)
		}
	}
	add(plan.Error)
	if f := plan.Freeze; f != nil && !f.Overridden && plan.RunID == "" {
		refusals = append(refusals, Item{Kind: Freeze})
	}
	for i := range plan.Stages {
		st := &plan.Stages[i]
		add(st.Error)
		if st.Stops {
			failures = append(failures, undecidedNodes(plan, st)...)
		}
	}
	for i, st := range cmp.Or(plan.Campaign, &record.PlanCampaign{}).Stages {
		if refused := refusedClusters(&st); len(refused) > st.MaxFailures {
			lasting := func(c record.PlanCluster) bool { return c.Error.Code == record.CodeBadParams }
			later := plan.RunID == "" && (i > 0 || plan.Approval != nil) && !slices.ContainsFunc(refused, lasting)
			failures = append(failures, Item{Kind: RefusedClusters, Clusters: refused, Uncertain: later})
		}
	}
	return refusals, failures, gaps
}

// Failures returns the first failure of a plan that is certain, and the first that is not. Each may be nil.
func Failures(plan *record.Plan) (certain, uncertain *record.Error) {
	_, failures, _ := planErrors(plan)
	for _, item := range failures {
		err := item.Error
		switch item.Kind {
		case UndecidedNodes:
			at := slices.IndexFunc(item.Undecided, func(u record.PlanUndecided) bool { return !isUncertain(u) })
			err = item.Undecided[max(at, 0)].Error
		case RefusedClusters:
			err = item.Clusters[0].Error
		}
		if item.Uncertain {
			uncertain = cmp.Or(uncertain, err)
		} else {
			certain = cmp.Or(certain, err)
		}
	}
	return certain, uncertain
}

func isUncertain(u record.PlanUndecided) bool {
	return u.Error != nil && record.KeyUncertain.Get(u.Error.Data)
}

// waits returns what the run would wait for if the cluster stayed as it is.
func waits(plan *record.Plan) (items []Item) {
	if plan.Behind != "" {
		items = append(items, Item{Kind: Queue})
	}
	w := cmp.Or(plan.WouldWait, &record.Wait{})
	if plan.WouldWait != nil && w.For != record.WaitApproval && (w.For != record.WaitFreeze || plan.Freeze == nil) {
		items = append(items, Item{Kind: Wait, Wait: w})
	}
	if plan.Approval != nil {
		items = append(items, Item{Kind: Approval})
	} else if w.For == record.WaitApproval {
		items = append(items, Item{Kind: Wait, Wait: w})
	}
	if f := plan.Freeze; f != nil && !f.Overridden && plan.RunID != "" {
		items = append(items, Item{Kind: Freeze})
	}
	obstacles := plan.OtherWork
	if startedFirst(plan) == nil {
		obstacles = slices.Concat(obstacles, plan.Objections)
	}
	for _, e := range obstacles {
		awaited := w.Cause() == record.WaitCause(e.Code) && w.Node == record.KeyNext.Get(e.Data)
		if !awaited && !slices.Contains(plan.Overridden, record.Rule(e.Code)) {
			items = append(items, Item{Kind: Error, Error: &e})
		}
	}
	if c := plan.Campaign; c != nil && len(c.Stages) > 0 {
		first := c.Stages[0].Clusters
		if len(first) > 0 && !slices.ContainsFunc(first, func(c record.PlanCluster) bool { return c.Waiting == nil }) {
			items = append(items, Item{Kind: BlockedClusters, Stage: c.Stages[0].Name, Clusters: first})
		}
	}
	return items
}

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
func passingObjections(plan *record.Plan) (items []Item) {
	if startedFirst(plan) == nil {
		return nil
	}
	for i := range plan.Objections {
		items = append(items, Item{Kind: PassingObjection, Error: &plan.Objections[i]})
	}
	return items
}

// warnings returns the items that never decide the verdict, apart from findings and passing objections.
func warnings(plan *record.Plan) (items []Item) {
	wait := cmp.Or(plan.WouldWait, &record.Wait{})
	_, items, _ = planErrors(plan)
	items = slices.DeleteFunc(items, func(item Item) bool { return !item.Uncertain })
	for _, w := range plan.Warnings {
		if awaited := w.Code == record.CauseSplit && wait.IsSplit() && wait.Data["shard"] == w.Data["shard"]; !awaited {
			items = append(items, Item{Kind: Error, Error: &w})
		}
	}
	if slices.Contains(plan.Overridden, record.RuleOtherWork) {
		for _, work := range plan.OtherWork {
			items = append(items, Item{Kind: Error, Error: &work})
		}
	}
	if f := plan.Freeze; f != nil && f.Overridden {
		items = append(items, Item{Kind: Freeze})
	}
	for _, h := range plan.Holds {
		if h.RunID != wait.HoldRun() {
			items = append(items, Item{Kind: Hold, Hold: h})
		}
	}
	if r := plan.Rules; r != nil && !r.Overridden && r.Guard != nil && r.Guard.Error != nil && wait.For != record.WaitGuard {
		items = append(items, Item{Kind: ClusterGuard, Error: r.Guard.Error})
	}
	for i := range plan.Stages {
		st := &plan.Stages[i]
		if g := st.Guard; g != nil && g.Error != nil && (wait.For != record.WaitGuard || wait.Stage != st.Name) {
			items = append(items, Item{Kind: StageGuard, Stage: st.Name, Error: g.Error})
		}
		if !st.Stops {
			items = append(items, undecidedNodes(plan, st)...)
		}
	}
	for _, st := range cmp.Or(plan.Campaign, &record.PlanCampaign{}).Stages {
		if refused := refusedClusters(&st); len(refused) > 0 && len(refused) <= st.MaxFailures {
			items = append(items, Item{Kind: RefusedClusters, Clusters: refused})
		}
	}
	return items
}

// undecidedNodes returns one item for the nodes for which a stage's expressions cannot be evaluated, or none.
func undecidedNodes(plan *record.Plan, st *record.PlanStage) []Item {
	nodes := slices.DeleteFunc(slices.Clone(plan.Undecided), func(u record.PlanUndecided) bool { return u.Stage != st.Name })
	if len(nodes) == 0 {
		return nil
	}
	uncertain := !slices.ContainsFunc(nodes, func(u record.PlanUndecided) bool { return !isUncertain(u) })
	return []Item{{Kind: UndecidedNodes, Stage: st.Name, Stops: st.Stops, Undecided: nodes, Uncertain: uncertain}}
}

func refusedClusters(st *record.PlanCampaignStage) []record.PlanCluster {
	return slices.DeleteFunc(slices.Clone(st.Clusters), func(c record.PlanCluster) bool { return c.Error == nil })
}
