package api

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/sync/singleflight"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/record"
)

const (
	// briefNodes is how many nodes of each stage keep their steps in a brief plan.
	briefNodes = 1000
	// A plan that took longer than cheapPlan to compute is cached. Its lifetime is the computation time multiplied by planReuse.
	// This keeps CPU usage low, no matter how many users watch a large run.
	cheapPlan = 100 * time.Millisecond
	planReuse = 10
	// maxKeptPlans is the maximum number of cached plans.
	maxKeptPlans = 4
)

func (s *server) registerRunPlan() {
	s.runPlans.known, s.runPlans.fresh = make(limit.Slots, 1), make(limit.Slots, maxPlans)
	register(s, onLeader(huma.Operation{OperationID: "plan-run", Method: http.MethodPost, Path: "/runs/{id}/plan",
		Summary: "Plan the remaining work of a run, and show what has changed since the run was requested. This is read-only"}),
		onRun(s, access.Read, func(in *runPlanInput) string { return in.ID }), s.planRun)
}

type runPlanInput struct {
	ID   string `path:"id"`
	Body *struct {
		Fresh bool `json:"fresh,omitempty" doc:"Query all agents first. Requires permission to approve or start the run."`
		Brief bool `json:"brief,omitempty" doc:"Include the steps of only the first 1,000 nodes of each stage."`
	} `nameHint:"RunPlanRequest"`
}

func (s *server) planRun(ctx context.Context, in *runPlanInput) (*oneOutput[record.Plan], error) {
	run, err := s.runs.Run(ctx, in.ID)
	if err != nil {
		return nil, problem.NoRun(in.ID, err)
	}
	fresh := in.Body != nil && in.Body.Fresh
	if fresh && s.rights.Allow(ctx, access.Start, view.TargetOf(&run)) != nil {
		if err := s.rights.Allow(ctx, access.Approve, view.TargetOf(&run)); err != nil {
			return nil, err
		}
	}
	c, err := s.leader.leading()
	if err != nil {
		return nil, err
	}
	plan, err := s.runPlans.get(ctx, c, &run, fresh)
	if err != nil {
		return nil, problem.NoRun(in.ID, fmt.Errorf("plan run %s: %w", in.ID, err))
	}
	if plan, err = s.clusters.Conditions.ShowPlan(ctx, plan); err != nil { // needs the steps of all nodes
		return nil, err
	}
	if in.Body != nil && in.Body.Brief {
		plan.Stages = briefStages(plan.Stages)
	}
	return &oneOutput[record.Plan]{Body: plan}, nil
}

// briefStages returns a copy of the stages in which only the first briefNodes nodes of each stage keep their steps.
func briefStages(stages []record.PlanStage) []record.PlanStage {
	stages = slices.Clone(stages)
	for i := range stages {
		batches, seen := slices.Clone(stages[i].Batches), 0
		for j := range batches {
			nodes := slices.Clone(batches[j].Nodes)
			for k := range nodes {
				seen++
				if seen > briefNodes {
					nodes[k].Steps = []record.PlanNodeStep{}
				}
			}
			batches[j].Nodes = nodes
		}
		stages[i].Batches = batches
	}
	return stages
}

// runPlans computes the plans of existing runs. It has separate concurrency limits, so that open web pages never delay the plan for
// a start or an approval.
type runPlans struct {
	known, fresh limit.Slots
	flights      singleflight.Group

	mu   sync.Mutex
	kept map[string]record.Plan // cached plans, keyed by positionOf
}

// positionOf returns the cache key of a run's plan. The key changes whenever a cached plan would be misleading, but stays the same
// from one batch of a stage to the next.
func positionOf(run *record.Run) string {
	return fmt.Sprint(run.ID, run.State, run.Pass, run.PassNumber, run.StageIndex, run.Outcome, run.OpenStage() != nil, run.LastCommand)
}

// get returns the plan of a run. Concurrent callers share it, and must not change it.
func (p *runPlans) get(ctx context.Context, c controller, run *record.Run, fresh bool) (record.Plan, error) {
	position, room := positionOf(run), p.fresh
	if !fresh {
		p.mu.Lock()
		plan, found := p.kept[position]
		p.mu.Unlock()
		if found {
			return plan, nil
		}
		room = p.known
	}
	plan, err, _ := p.flights.Do(fmt.Sprint(position, fresh), func() (any, error) {
		// Ignore this caller's cancellation, because other callers may be waiting for the same result.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout)
		defer cancel()
		waiting, stop := context.WithTimeout(ctx, limit.ReadTimeout)
		defer stop()
		if !room.Take(waiting) {
			return nil, errManyPlans
		}
		defer room.Leave()
		began := time.Now()
		plan, err := c.PlanRun(ctx, run.ID, fresh)
		if took := time.Since(began); err == nil && !fresh && took > cheapPlan {
			p.keep(position, plan, planReuse*took)
		}
		return plan, err
	})
	if err != nil {
		return record.Plan{}, err
	}
	return plan.(record.Plan), nil
}

func (p *runPlans) keep(position string, plan record.Plan, life time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.kept == nil {
		p.kept = map[string]record.Plan{}
	}
	maps.DeleteFunc(p.kept, func(_ string, earlier record.Plan) bool { return earlier.RunID == plan.RunID })
	if len(p.kept) >= maxKeptPlans {
		return
	}
	p.kept[position] = plan
	time.AfterFunc(life, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.kept, position)
	})
}
