// Package planner assembles the plan that `replictl plan` shows, for a requested run or for the rest of an existing run. It reads the
// current state of the cluster, and adds warnings, holds and freezes to the predictions of two other packages.
//
// Package preview simulates the run's batches, and package restartimpact says what the restarts would do to the servers. Package verdict
// judges the result. A plan covers one run. For the future starts of schedules, see package agenda.
package planner

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/internal/restartimpact"
	"github.com/replicante-io/playbooks/controller/internal/runners"
	"github.com/replicante-io/playbooks/controller/internal/start"
	"github.com/replicante-io/playbooks/controller/preview"
	"github.com/replicante-io/playbooks/internal/verdict"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Planner makes plans. It changes no run, and is safe for concurrent use.
type Planner struct {
	Store    store.Store
	Fleet    *start.Fleet
	Selector *start.NodeSelector
	Starter  *start.Starter
	Runners  *runners.Pool
}

// planTime limits the simulation for a plan. After this time, the plan shows only the part simulated so far.
const planTime = 12 * time.Second

// ForRequest returns the plan of the run that a request would start.
func (p *Planner) ForRequest(ctx context.Context, req start.Request) (record.Plan, error) {
	return decided(p.forRequest(ctx, req))
}

// decided adds the verdict to a plan that is otherwise complete.
func decided(plan record.Plan, err error) (record.Plan, error) {
	if err != nil {
		return record.Plan{}, err
	}
	plan.Verdict = verdict.Of(&plan)
	return plan, nil
}

func (p *Planner) forRequest(ctx context.Context, req start.Request) (record.Plan, error) {
	d, err := p.Starter.DryRun(ctx, req)
	if err != nil {
		return record.Plan{}, err
	}
	if d.CampaignPlan != nil {
		return campaignPlan(d), nil
	}
	create, known := d.Commit, d.Nodes
	behind := p.Fleet.Capacity.InTheWay(&create.Run)
	simulation, err := preview.New(create, d.Spec, p.Fleet.Rules.For(req.Cluster).Document, known, p.Fleet.Grace)
	if err != nil {
		return record.Plan{}, err
	}
	plan, err := p.simulate(ctx, simulation, d.Spec, known)
	if err != nil {
		return record.Plan{}, err
	}
	plan.Behind, plan.Warnings = behind, slices.Concat(plan.Warnings, create.Run.Warnings, p.differences(ctx, &plan, d.Spec, known))
	plan.WouldWait = p.Fleet.FirstWait(req.RunRequest, d.Spec, known)
	plan.Objections = slices.DeleteFunc(plan.Objections, func(e record.Error) bool { // omit those that are overridden, or that repeat WouldWait
		return create.Run.Overrides(record.RuleUnsafeToStop) ||
			plan.WouldWait != nil && plan.WouldWait.Cause() == record.WaitCause(e.Code) && record.KeyNext.Get(plan.WouldWait.Data) == record.KeyNext.Get(e.Data)
	})
	explainObjections(&plan, known)
	plan.Forecast, plan.Error = create.Run.Forecast, cmp.Or(d.BadStart, plan.Error)
	preview.JudgeHandOvers(&plan, d.Spec, known, d.Installed)
	preview.MarkUncertain(&plan, d.Spec)
	record.SortWarnings(plan.Warnings)
	plan.Overridden = slices.DeleteFunc(slices.Clone(record.Rules), func(rule record.Rule) bool { return !create.Run.Overrides(rule) })
	if plan.Freeze != nil {
		plan.Freeze.Overridden = req.OverrideFreeze
	}
	holds, err := store.Holds(ctx, p.Store, req.Cluster)
	plan.Holds = slices.SortedFunc(maps.Values(holds), func(a, b *record.Hold) int { return record.CompareIDs(a.Node, b.Node) })[:min(len(holds), maxListed)]
	return plan, err
}

// ForNode returns what a restart would do to one node.
func (p *Planner) ForNode(ctx context.Context, key record.NodeKey) (record.StartReport, error) {
	nodes := slices.DeleteFunc(p.Fleet.Inventory.Known(key.Cluster), func(n record.Node) bool { return n.NodeID != key.Node })
	if len(nodes) == 0 {
		return record.StartReport{}, store.ErrNotFound
	}
	return *restartimpact.Ask(ctx, p.Fleet.Inventory, nodes)[key.Node], nil
}

// simulate runs a simulation to its end, and adds the current state of the cluster to the resulting plan.
func (p *Planner) simulate(ctx context.Context, simulation *preview.Simulation, spec *playbook.Spec, known []record.Node) (_ record.Plan, err error) {
	simulating, cancel := context.WithTimeout(ctx, planTime)
	defer cancel()
	var stopped *record.Error
	for simulation.Step() {
		if simulating.Err() != nil {
			stopped = &record.Error{Code: record.CodePlanTime, Data: record.Document{"within": planTime.String()}}
			break
		}
	}
	if ctx.Err() != nil {
		return record.Plan{}, runners.ErrNotLeading // a caller that is still waiting should ask the next leader
	}
	plan := simulation.Plan(stopped)
	p.addNeighbours(&plan, spec, known)
	plan.NodeCount, plan.Products = len(known), record.Products(known)
	plan.OtherWork, plan.Objections = otherWork(&plan, spec, known), unsafeToStop(&plan, spec, known)
	for i := range known {
		if known[i].NoProbe {
			plan.NoProbe = append(plan.NoProbe, known[i].NodeID)
		}
	}
	if plan.Disabled, err = p.Selector.DisabledNodes(ctx, plan.Cluster); err != nil {
		return record.Plan{}, err
	}
	plan.Warnings = append(planWarnings(spec, known), primaryFirst(&plan, spec, known)...)
	if held, until := p.Fleet.Rules.ActiveFreeze(plan.Cluster); held != nil {
		plan.Freeze = &record.PlanFreeze{Name: held.Name, Reason: held.Spec.Reason, Until: until}
	}
	return plan, nil
}

// campaignPlan returns the plan of a campaign.
func campaignPlan(d *start.Draft) record.Plan {
	r := &d.Commit.Run
	return record.Plan{
		Cluster: r.Cluster, Playbook: record.PlanPlaybook{Name: r.Playbook.Name, Version: r.Playbook.Version, Revision: r.Playbook.Revision},
		Params: r.Params, Where: r.Where, Only: r.Nodes, ObservedTS: r.CreatedTS, Stages: []record.PlanStage{}, Campaign: d.CampaignPlan, Error: d.CampaignError,
		Warnings: r.Warnings,
		Approval: d.Spec.Approval.Planned(playbook.Vars{"params": r.Params}),
	}
}
