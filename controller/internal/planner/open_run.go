package planner

import (
	"cmp"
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

// ForRun returns the plan for the rest of an existing run. If fresh is set, it first checks the status of all nodes.
func (p *Planner) ForRun(ctx context.Context, runID string, fresh bool) (record.Plan, error) {
	return decided(p.forRun(ctx, runID, fresh))
}

func (p *Planner) forRun(ctx context.Context, runID string, fresh bool) (record.Plan, error) {
	progress, err := p.progress(ctx, runID)
	if err != nil {
		return record.Plan{}, err
	}
	r := &progress.Run
	plan := record.Plan{
		RunID: r.ID, Cluster: r.Cluster, Playbook: record.PlanPlaybook{Name: r.Playbook.Name, Version: r.Playbook.Version, Revision: r.Playbook.Revision},
		Params: r.Params, Where: r.Where, Only: r.Nodes, ObservedTS: progress.Now, Stages: []record.PlanStage{},
	}
	if r.State.Final() {
		return plan, nil
	}
	if progress.Spec, err = playbook.LoadCopy(r); err != nil {
		return record.Plan{}, fmt.Errorf("load the playbook of run %s: %w", runID, err)
	}
	progress.Spec = progress.Spec.WithParams(r.Params)
	latest, err := p.Store.Playbook(ctx, r.Playbook.Name, 0)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return record.Plan{}, fmt.Errorf("read playbook %s: %w", r.Playbook.Name, err)
	}
	if r.Campaign != nil {
		p.planCampaignRun(&plan, progress)
		plan.Changes, plan.Warnings = preview.Changes(r, nil, nil, latest.Revision), p.Starter.OpenCampaigns(r, plan.Campaign)
		return plan, nil
	}
	known := p.Fleet.Inventory.EnabledNodes(r.Cluster)
	if fresh {
		known = p.Fleet.Inventory.CheckOnce(ctx, r.Cluster, known)
	}
	simulation, err := preview.Continue(progress, p.Fleet.Rules.For(r.Cluster).Document, known, p.Fleet.Grace)
	if err != nil {
		return record.Plan{}, err
	}
	if plan, err = p.simulate(ctx, simulation, progress.Spec, known); err != nil {
		return record.Plan{}, err
	}
	explainObjections(&plan, known)
	if r.State == record.RunPendingApprove {
		plan.Behind = p.Fleet.Capacity.InTheWay(r)
		plan.Forecast = r.Forecast
	}
	plan.Warnings = slices.Concat(plan.Warnings, record.RulesChanged(r.Playbook.Name, r.Playbook.Revision, r.Playbook.Spec), p.Starter.OpenCampaigns(r, nil))
	if fresh {
		plan.Warnings = append(plan.Warnings, p.differences(ctx, &plan, progress.Spec, known)...)
		predicted := p.Fleet.Forecast(ctx, &record.Commit{Run: *r, Nodes: progress.Nodes}, progress.Spec, known)
		plan.Forecast, plan.Error = predicted.Forecast, cmp.Or(predicted.Refusal, plan.Error)
		plan.Warnings = append(plan.Warnings, predicted.Warnings...)
		preview.JudgeHandOvers(&plan, progress.Spec, known, predicted.Installed())
	}
	if r.OverrideFreeze {
		plan.Freeze = nil
	}
	disabled := slices.DeleteFunc(p.Fleet.Inventory.Known(r.Cluster), func(n record.Node) bool { return !n.Disabled })
	plan.Changes = preview.Changes(r, progress.Nodes, slices.Concat(known, disabled), latest.Revision)
	return plan, nil
}

// progress returns the committed records of a run, and leaves Spec unset. The nodes may be missing if the run has ended.
func (p *Planner) progress(ctx context.Context, runID string) (preview.Progress, error) {
	progress := preview.Progress{Now: p.Fleet.Clock.Now()}
	runner, err := p.Runners.Get(runID)
	if err != nil {
		return progress, err
	}
	if runner != nil {
		progress.Run, progress.Nodes = runner.Records()
		return progress, nil
	}
	if progress.Run, err = p.Store.Run(ctx, runID); err != nil {
		return progress, fmt.Errorf("read run %s: %w", runID, err)
	}
	if !progress.Run.State.Final() {
		return progress, fmt.Errorf("run %s is being taken over: %w", runID, store.ErrUnavailable)
	}
	return progress, nil
}

// planCampaignRun adds a campaign's pending stages to a plan. It selects clusters by their current labels.
func (p *Planner) planCampaignRun(plan *record.Plan, progress preview.Progress) {
	r, about := &progress.Run, *progress.Run.Campaign
	trial := record.Commit{Run: record.Run{ID: r.ID, Cluster: r.Cluster, Playbook: r.Playbook, Params: r.Params, Nodes: r.Nodes, RequestedBy: r.RequestedBy,
		OverrideFreeze: r.OverrideFreeze, OverrideLimit: r.OverrideLimit, Override: r.Override, State: record.RunPending, CreatedTS: progress.Now, Campaign: &about}}
	plan.Campaign, plan.Error = campaign.Create(&trial, progress.Spec, p.Fleet)
	plan.Campaign.Stages = slices.DeleteFunc(plan.Campaign.Stages, func(stage record.PlanCampaignStage) bool {
		return r.Outcome != "" || slices.ContainsFunc(r.Stages, func(st record.RunStage) bool { return st.Name == stage.Name && st.State != record.StagePending })
	})
	if r.State == record.RunPendingApprove {
		plan.Approval = progress.Spec.Approval.Planned(playbook.Vars{"params": r.Params})
	}
}

// Turns returns what each cluster of a campaign waits for, if its child run has not started yet.
func (p *Planner) Turns(ctx context.Context, runID string) (map[string]record.Turn, error) {
	progress, err := p.progress(ctx, runID)
	if err != nil || progress.Run.Campaign == nil || progress.Run.State.Final() {
		return nil, err
	}
	spec, err := playbook.Load(progress.Run.Playbook.Spec)
	if err != nil {
		return nil, fmt.Errorf("load the campaign of run %s: %w", runID, err)
	}
	if _, err := p.Fleet.Prepare(ctx, progress.Run.Campaign.Revisions); err != nil {
		return nil, err
	}
	engine, err := campaign.Load(progress.Run, spec, progress.Nodes, p.Fleet)
	if err != nil {
		return nil, err
	}
	turns := engine.Turns(progress.Now)
	for _, turn := range turns {
		if turn.Wait == nil || turn.Wait.For != record.WaitQueue {
			continue
		}
		if other, _ := p.Runners.Get(record.KeyRun.Get(turn.Wait.Data)); other != nil {
			record.KeyNeeds.Set(turn.Wait.Data, new(other.Committed()).HeldUpBy())
		}
	}
	return turns, nil
}
