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
	"github.com/replicante-io/playbooks/api/internal/limit"
	"github.com/replicante-io/playbooks/api/internal/problem"
	"github.com/replicante-io/playbooks/api/internal/view"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/text"
)

const (
	// briefNodes is how many nodes of each stage keep their steps in a brief plan.
	briefNodes = 1000
	// If a plan took longer than cheapPlan, it is reused for planReuse times as long as it took. So the watchers of a large run take only a small
	// share of a processor, however many they are.
	cheapPlan = 100 * time.Millisecond
	planReuse = 10
	// maxKeptPlans bounds how many plans are kept for that.
	maxKeptPlans = 4
)

func (s *server) registerRunPlan() {
	s.runPlans.known, s.runPlans.fresh = make(limit.Places, 1), make(limit.Places, maxPlans)
	register(s, onLeader(huma.Operation{OperationID: "plan-run", Method: http.MethodPost, Path: "/runs/{id}/plan",
		Summary: "Plan the rest of a run: what it will still do, and what has changed since its request. Nothing is changed"}),
		onRun(s, access.Read, func(in *runPlanInput) string { return in.ID }), s.planRun)
}

type runPlanInput struct {
	ID   string `path:"id"`
	Body *struct {
		Fresh bool `json:"fresh,omitempty" doc:"Ask all agents first. It needs the right to approve or to start the run."`
		Brief bool `json:"brief,omitempty" doc:"Only the first 1,000 nodes of each stage have their steps."`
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
	if in.Body != nil && in.Body.Brief {
		plan.Stages = briefStages(plan.Stages)
	}
	return &oneOutput[record.Plan]{Body: text.ForPlan(s.rights.VisiblePlan(ctx, plan))}, nil
}

// briefStages returns stages in which only the first nodes have their steps. It leaves its argument unchanged.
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

// runPlans makes the plans of existing runs. It has its own places, so that open pages never delay the plan of a start or of an approval.
type runPlans struct {
	known, fresh limit.Places
	flights      singleflight.Group

	mu   sync.Mutex
	kept map[string]record.Plan // by position
}

// positionOf returns a key that changes when an earlier plan of the run would mislead. Further batches of the open stage do not change it.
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
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout) // the first caller may leave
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
