// Package restartimpact answers what a restart would do to each server: which settings would change, and whether the server would lose
// data or fail to start. It asks the agents, and combines their predictions into a record.Forecast. A predicted harm can refuse a run.
//
// It simulates neither a run (see package preview) nor schedules (see package agenda). Package planner puts its result into a plan.
package restartimpact

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

// timeout is how long a forecast waits for the agents. A slower agent still checks its node before the stop.
const timeout = 4 * time.Second

// maxOthers limits how many nodes outside a run are asked for their predictions.
const maxOthers = 50

// agents asks the agents of nodes for their predictions. The result omits the nodes whose agents do not respond.
type agents interface {
	AskRestarts(ctx context.Context, nodes []record.Node, inPlace map[string]bool) map[string]*record.StartReport
}

// Ask returns a prediction for each node. If an agent gives none, the report says why.
func Ask(ctx context.Context, a agents, nodes []record.Node) map[string]*record.StartReport {
	return ask(ctx, a, nodes, nil)
}

func ask(ctx context.Context, a agents, nodes []record.Node, inPlace map[string]bool) map[string]*record.StartReport {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	reports := a.AskRestarts(ctx, slices.DeleteFunc(slices.Clone(nodes), func(n record.Node) bool { return !CanAsk(&n, record.FeatureStartCheck) }), inPlace)
	for i := range nodes {
		if n := &nodes[i]; reports[n.NodeID] == nil {
			reports[n.NodeID] = Unanswered(n, record.FeatureStartCheck, timeout)
		}
	}
	return reports
}

// CanAsk reports whether a request that needs a feature of the agent can succeed.
func CanAsk(n *record.Node, feature string) bool { return whyNotAsked(n, feature) == nil }

// Unanswered returns the report for a node that was not asked, or that has not answered in time.
func Unanswered(n *record.Node, feature string, within time.Duration) *record.StartReport {
	return cmp.Or(whyNotAsked(n, feature), notChecked(record.ReasonAgentUnreachable, "the agent did not answer within "+within.String()))
}

func whyNotAsked(n *record.Node, feature string) *record.StartReport {
	switch {
	case !n.Present || n.Disabled || n.Status == record.StatusUnreachable:
		return notChecked(record.ReasonAgentUnreachable, "the agent is not connected")
	case !slices.Contains(n.Kinds, feature):
		return notChecked("", "the agent has no driver")
	case n.Hangs:
		return notChecked(record.ReasonNoAnswer, "the server does not answer")
	}
	return nil
}

func notChecked(key record.ReasonKey, why string) *record.StartReport {
	return &record.StartReport{NotChecked: why, NotCheckedKey: key}
}

// Result is the forecast for a run.
type Result struct {
	Forecast *record.Forecast
	// Announced has record.RunNode.Announced for each node.
	Announced map[string][]int
	// Refusal is the first harm that blocks the run, or nil. Warnings lists the other kinds of harm.
	Refusal  *record.Error
	Warnings []record.Error
	// Refusals has Refusal, and the Warnings that block the run too. An override accepts them all.
	Refusals []record.Error

	reports map[string]*record.StartReport
}

// WithCaveats returns a copy of the nodes in which the caveats of the predictions replace the older ones about the next start.
func (r *Result) WithCaveats(known []record.Node) []record.Node {
	known = slices.Clone(known)
	for i := range known {
		if n, report := &known[i], r.reports[known[i].NodeID]; report != nil && cmp.Or(report.NotCheckedKey, record.ReasonNoHandOver) == record.ReasonNoHandOver && n.Upkeep != nil {
			n.Upkeep = new(*n.Upkeep) // the inventory shares it
			n.Upkeep.Caveats = append(slices.DeleteFunc(slices.Clone(n.Upkeep.Caveats), func(c record.Caveat) bool { return c.Key.OfNextStart() }), report.Caveats...)
			// Another series is among the harms.
			n.Upkeep.Caveats = slices.DeleteFunc(n.Upkeep.Caveats, func(c record.Caveat) bool { return c.Key == record.ReasonOtherSeries })
		}
	}
	return known
}

// Installed returns the release of each node whose next start would run another version.
func (r *Result) Installed() map[string]release.Release {
	installed := map[string]release.Release{}
	for node, report := range r.reports {
		if report.NextVersion != "" {
			installed[node] = release.Release{Product: report.NextProduct, Version: report.NextVersion}
		}
	}
	return installed
}

// Stop is the first step of a run that stops a node's server.
type Stop struct {
	Action    string
	Check     record.StartCheck // which harms refuse it
	MayRepair bool              // true if a harm refuses only this step, and not the run, because an earlier step may repair it
	InPlace   bool              // true if a primary gets no hand-over
}

// finding is a harm on one node.
type finding struct {
	node string
	record.Harm
}

// ForRun asks the agents what the run's restarts would do. The argument stops has the known nodes that the run may stop.
func ForRun(ctx context.Context, a agents, run *record.Run, known []record.Node, stops map[string]Stop) Result {
	var targets, others []record.Node
	restarted, inPlace := map[string]bool{}, map[string]bool{}
	for _, n := range known {
		if stop, stopped := stops[n.NodeID]; stopped {
			restarted[n.NodeID], inPlace[n.NodeID] = true, stop.InPlace
			targets = append(targets, n)
		} else if run.Hold == nil { // a hold stops one node, whose driver can judge the limits by itself
			others = append(others, n)
		}
	}
	// The other nodes show whether the run leaves a change unapplied, and they must match a new limit too.
	others = others[:min(len(others), maxOthers)]
	reports := ask(ctx, a, slices.Concat(targets, others), inPlace)
	result := Result{Forecast: combine(reports, others), Announced: map[string][]int{}, reports: reports}
	found, judged := judgeLimits(known, reports, restarted, run.Params[record.ParamPrimaryFirst] == true)
	unknown := slices.ContainsFunc(targets, func(n record.Node) bool { return len(reports[n.NodeID].Limits) == 0 })
	for _, n := range targets {
		result.Announced[n.NodeID] = result.Forecast.Rows(reports[n.NodeID])
		for _, harm := range reports[n.NodeID].HarmsOf(stops[n.NodeID].Action) {
			if harm.Kind == record.HarmDropsDuty && mayTakeUp(harm, &n, targets, reports) {
				continue
			}
			// A driver judges limits as if its server restarted now, whereas judgeLimits knows the order of the run. A node with
			// unknown limits may resolve the harm by restarting earlier. The agent checks again before the stop.
			if harm.Kind != record.HarmReplicaLimit || !judged[n.NodeID] && !unknown {
				found = append(found, finding{n.NodeID, harm})
			}
		}
	}
	found = append(found, findClashes(targets, reports)...)
	strays := run.AwaitedStrays(known)
	result.addHarms(slices.DeleteFunc(found, func(f finding) bool { return strays[f.node] }), stops)
	repeatable := slices.DeleteFunc(record.FewUnpredicted(record.UnpredictedIn(known)), func(c record.UnpredictedChange) bool {
		return !slices.ContainsFunc(targets, func(n record.Node) bool { return n.MayRepeat(c) })
	})
	if len(repeatable) > 0 {
		warning := record.UnpredictedError(repeatable)
		warning.Data["earlier"] = true
		result.Warnings = append(result.Warnings, *warning)
	}
	return result
}

// ForNodes returns what a restart of each node would change, and a warning for each harm. Unlike ForRun, it assumes no order.
func ForNodes(ctx context.Context, a agents, nodes []record.Node) (*record.Forecast, []record.Error) {
	reports := Ask(ctx, a, nodes)
	var found []finding
	for i := range nodes {
		for _, harm := range reports[nodes[i].NodeID].Harms {
			found = append(found, finding{nodes[i].NodeID, harm})
		}
	}
	var result Result
	result.addHarms(found, nil)
	return record.NewForecast(reports), result.Warnings
}

// addHarms adds the refusal, and a warning for each other harm. Harms that can lose data come first. The refusal counts all nodes with
// the same kind of harm and setting, whereas a warning counts only the nodes with an equal cause.
func (r *Result) addHarms(found []finding, stops map[string]Stop) {
	const maxWarnings = 10
	refusesStop := func(f finding) bool { return stops[f.node].Check.Refuses(f.Harm) }
	refusesRun := func(f finding) bool { return refusesStop(f) && !stops[f.node].MayRepair }
	at := slices.IndexFunc(found, func(f finding) bool { return refusesRun(f) && f.Kind == record.HarmNoHandOver }) // no override lifts it
	if at < 0 {
		at = slices.IndexFunc(found, refusesRun)
	}
	if at >= 0 {
		kind := found[at].Kind
		r.Refusal, found = merge(found, found[at], sameKind)
		if (kind == record.HarmAgainstData || kind == record.HarmAgainstMembers) && len(stops) > 1 && r.Refusal.Data["count"] == int64(len(stops)) {
			r.Refusal.Data["on_all"] = true
		}
		r.Refusals = append(r.Refusals, *r.Refusal)
	}
	for _, f := range worstFirst(found, maxWarnings) {
		var warning *record.Error
		warning, found = merge(found, f, sameHarm)
		if refusesRun(f) {
			r.Refusals = append(r.Refusals, *warning)
		} else if refusesStop(f) {
			warning.Data["at_stop"] = true
		}
		r.Warnings = append(r.Warnings, *warning)
	}
}

func sameHarm(a, b record.Harm) bool { return a == b }
func sameKind(a, b record.Harm) bool { return a.Kind == b.Kind && a.Setting == b.Setting }

// worstFirst returns up to the given number of different harms. It picks one harm of each kind and setting before it picks a second
// cause, so that many nodes with similar harms cannot crowd out another harm.
func worstFirst(found []finding, most int) (picked []finding) {
	rank := func(f finding) int {
		if record.RefuseDataLoss.Refuses(f.Harm) {
			return 0
		}
		return 1
	}
	worse := func(a, b finding) int { return cmp.Compare(rank(a), rank(b)) }
	found = slices.SortedStableFunc(slices.Values(found), worse)
	for _, same := range []func(a, b record.Harm) bool{sameKind, sameHarm} {
		for _, f := range found {
			if len(picked) < most && !slices.ContainsFunc(picked, func(p finding) bool { return same(p.Harm, f.Harm) }) {
				picked = append(picked, f)
			}
		}
	}
	slices.SortStableFunc(picked, worse)
	return picked
}

// merge returns an error that describes one finding and names some nodes with the same harm. It also returns the remaining findings.
func merge(found []finding, first finding, same func(a, b record.Harm) bool) (*record.Error, []finding) {
	var others record.SomeNodes
	counted := map[string]bool{first.node: true}
	found = slices.DeleteFunc(found, func(f finding) bool {
		merges := same(f.Harm, first.Harm)
		if merges && !counted[f.node] {
			counted[f.node] = true
			others.Add(f.node)
		}
		return merges
	})
	named := []any{}
	for _, id := range others.Nodes {
		named = append(named, id)
	}
	err := &record.Error{Code: record.CodeBadStart, Data: first.Data(first.node)}
	err.Data["others"], err.Data["count"] = named, int64(others.Count+1)
	return err, found
}

// combine returns the forecast for the nodes that are not among the others. It returns nil if there is nothing to say.
func combine(reports map[string]*record.StartReport, others []record.Node) *record.Forecast {
	var leftOut record.SomeNodes
	reports = maps.Clone(reports)
	for _, n := range others {
		if len(reports[n.NodeID].Changes) > 0 {
			leftOut.Add(n.NodeID)
		}
		delete(reports, n.NodeID)
	}
	f := record.NewForecast(reports)
	if leftOut.Count > 0 {
		f.LeftOut = &leftOut
	} else if f.Nodes == 0 {
		return nil
	}
	return f
}
