package start

import (
	"context"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/preview"
	"github.com/replicante-io/playbooks/internal/verdict"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// foresightTime limits the simulation at a start. A failure that lies further ahead, in a cluster of thousands of nodes, refuses nothing.
const foresightTime = time.Second

// refuseCertainFailure returns a rejection if the plan of a draft has the verdict would_fail. A failure that may not happen becomes a
// warning of the run.
func (s *Starter) refuseCertainFailure(ctx context.Context, d *Draft) error {
	plan, err := s.foresee(ctx, d)
	if plan == nil {
		return err
	}
	certain, uncertain := verdict.Failures(plan)
	if certain != nil {
		return &record.RejectedError{Code: record.CodeWouldFail, Data: foreseen(certain)}
	}
	if uncertain != nil {
		d.Commit.Run.Warnings = append(d.Commit.Run.Warnings, record.Error{Code: record.CodeMayFail, Data: foreseen(uncertain)})
	}
	return nil
}

func foreseen(failure *record.Error) record.Document {
	return record.Document{"error": map[string]any{"code": failure.Code, "data": map[string]any(failure.Data)}}
}

// foresee returns as much of a draft's plan as shows its failures, or nil if it can have none.
func (s *Starter) foresee(ctx context.Context, d *Draft) (*record.Plan, error) {
	if d.CampaignPlan != nil {
		return &record.Plan{Campaign: d.CampaignPlan, Approval: d.Spec.Approval.Planned(playbook.Vars{"params": d.params})}, nil
	}
	if d.req.Hold != nil || !slices.ContainsFunc(d.Spec.Stages, dependsOnNodes) {
		return nil, nil
	}
	simulation, err := preview.New(d.Commit, d.Spec, s.fleet.Rules.For(d.req.Cluster).Document, d.Nodes, s.fleet.Grace)
	if err != nil {
		return nil, err
	}
	for began := time.Now(); simulation.Step(); {
		if ctx.Err() != nil || time.Since(began) > foresightTime {
			break
		}
	}
	plan := simulation.Plan(nil)
	plan.Behind = s.fleet.Capacity.InTheWay(&d.Commit.Run)
	preview.JudgeHandOvers(&plan, d.Spec, d.Nodes, d.Installed)
	preview.MarkUncertain(&plan, d.Spec)
	return &plan, ctx.Err()
}

// dependsOnNodes reports whether the nodes' facts can make a simulation of a stage fail.
func dependsOnNodes(stage playbook.Stage) bool {
	return stage.Targets != nil || stage.Pick != nil || stage.Groups != nil || stage.OrderBy != nil ||
		slices.ContainsFunc(stage.Steps, func(step playbook.Step) bool {
			return step.When != nil || step.Args.NeedsFacts() || step.Args.NeedsAllNodes() || record.AllowedBy[step.Action] != ""
		})
}
