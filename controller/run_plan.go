package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/controller/campaign"
	"github.com/replicante-io/playbooks/controller/preview"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// PlanRun returns what a run will still do, and what has changed since its request. With fresh, it asks all agents of the cluster first;
// otherwise it uses what they last reported. The plan of a run that has ended has no stages. Nothing is changed.
func (c *Controller) PlanRun(ctx context.Context, runID string, fresh bool) (record.Plan, error) {
	return inTerm(ctx, c, func(ctx context.Context, t *term) (record.Plan, error) { return t.planRun(ctx, runID, fresh) })
}

func (t *term) planRun(ctx context.Context, runID string, fresh bool) (record.Plan, error) {
	p, err := t.progress(ctx, runID)
	if err != nil {
		return record.Plan{}, err
	}
	r := &p.Run
	plan := record.Plan{
		RunID: r.ID, Cluster: r.Cluster, Playbook: record.PlanPlaybook{Name: r.Playbook.Name, Version: r.Playbook.Version, Revision: r.Playbook.Revision},
		Params: r.Params, Where: r.Where, Only: r.Nodes, ObservedTS: p.Now, Stages: []record.PlanStage{},
	}
	if r.State.Final() {
		return plan, nil
	}
	if p.Spec, err = playbook.Load(r.Playbook.Spec); err != nil {
		return record.Plan{}, fmt.Errorf("load the playbook of run %s: %w", runID, err)
	}
	p.Spec = p.Spec.WithParams(r.Params)
	latest, err := t.shared.Store.Playbook(ctx, r.Playbook.Name, 0)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return record.Plan{}, fmt.Errorf("read playbook %s: %w", r.Playbook.Name, err)
	}
	if r.Campaign != nil {
		t.planCampaignRun(&plan, p)
		plan.Changes, plan.Warnings = preview.Changes(r, nil, nil, latest.Revision), t.openCampaigns(r, plan.Campaign)
		return plan, nil
	}
	known := t.enabledNodes(r.Cluster)
	if fresh {
		known = t.look(ctx, r.Cluster, known)
	}
	simulation, err := preview.Continue(p, t.rules.of(r.Cluster).Document, known, t.grace)
	if err != nil {
		return record.Plan{}, err
	}
	if plan, err = t.simulate(ctx, simulation, p.Spec, known); err != nil {
		return record.Plan{}, err
	}
	if r.State == record.RunPendingApprove {
		plan.Behind = t.shared.Capacity.InTheWay(r)
	}
	plan.Warnings = append(plan.Warnings, t.openCampaigns(r, nil)...)
	if fresh {
		plan.Warnings = append(plan.Warnings, t.differences(ctx, &plan, p.Spec, known)...)
	}
	if r.OverrideFreeze {
		plan.Freeze = nil
	}
	disabled := slices.DeleteFunc(t.shared.Inventory.Known(r.Cluster), func(n record.Node) bool { return !n.Disabled })
	plan.Changes = preview.Changes(r, p.Nodes, slices.Concat(known, disabled), latest.Revision)
	return plan, nil
}

// progress returns the records of a run as of its last commit, without its Spec. Of a run that has ended it may return no nodes.
func (t *term) progress(ctx context.Context, runID string) (preview.Progress, error) {
	p := preview.Progress{Now: t.shared.Clock.Now()}
	runner, err := t.runnerOf(runID)
	if err != nil {
		return p, err
	}
	if runner != nil {
		p.Run, p.Nodes = runner.Records()
		return p, nil
	}
	if p.Run, err = t.shared.Store.Run(ctx, runID); err != nil {
		return p, fmt.Errorf("read run %s: %w", runID, err)
	}
	if !p.Run.State.Final() {
		return p, fmt.Errorf("run %s is being taken over: %w", runID, store.ErrUnavailable)
	}
	return p, nil
}

// planCampaignRun adds to a plan the stages of a campaign that have not begun, by the labels that clusters have now.
func (t *term) planCampaignRun(plan *record.Plan, p preview.Progress) {
	r, about := &p.Run, *p.Run.Campaign
	trial := record.Commit{Run: record.Run{ID: r.ID, Cluster: r.Cluster, Playbook: r.Playbook, Params: r.Params, Nodes: r.Nodes, RequestedBy: r.RequestedBy,
		OverrideFreeze: r.OverrideFreeze, OverrideLimit: r.OverrideLimit, Override: r.Override, State: record.RunPending, CreatedTS: p.Now, Campaign: &about}}
	plan.Campaign, plan.Error = campaign.Create(&trial, p.Spec, t.children)
	plan.Campaign.Stages = slices.DeleteFunc(plan.Campaign.Stages, func(stage record.PlanCampaignStage) bool {
		return r.Outcome != "" || slices.ContainsFunc(r.Stages, func(st record.RunStage) bool { return st.Name == stage.Name && st.State != record.StagePending })
	})
	if r.State == record.RunPendingApprove {
		plan.Approval = p.Spec.Approval.Planned(playbook.Vars{"params": r.Params})
	}
}

// keepBaselines records what the nodes of a new run are like, if somebody will have to approve the run or one of its stages.
// Nodes and known are in the same order.
func keepBaselines(nodes []record.RunNode, known []record.Node, spec *playbook.Spec) {
	if spec.Approval == nil && !slices.ContainsFunc(spec.Stages, func(s playbook.Stage) bool { return s.Approval != nil }) {
		return
	}
	for i := range known {
		nodes[i].Baseline = new(known[i].Baseline())
	}
}
