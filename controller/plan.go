package controller

import (
	"context"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/preview"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// planTime bounds the simulation of a plan; what it has come to by then is the plan.
const planTime = 12 * time.Second

// Plan is what the run would do that a request asks for. It is rejected as Start would reject it, except that a cluster may be busy or frozen.
// Nothing is created.
func (c *Controller) Plan(ctx context.Context, request record.Request, start record.RunRequest) (record.Plan, error) {
	return inTerm(ctx, c, func(ctx context.Context, t *term) (record.Plan, error) { return t.plan(ctx, request, start) })
}

// inTerm calls do in the current term. The context of do ends with the term, or with ctx.
func inTerm[T any](ctx context.Context, c *Controller, do func(context.Context, *term) (T, error)) (none T, _ error) {
	t, err := c.current()
	if err != nil {
		return none, err
	}
	type answer struct {
		value T
		err   error
	}
	done := make(chan answer, 1)
	if !t.spawn(func(term context.Context) error {
		term, cancel := context.WithCancel(term)
		defer cancel()
		defer context.AfterFunc(ctx, cancel)()
		value, err := do(term, t)
		done <- answer{value, err}
		return nil
	}) {
		return none, ErrNotLeading
	}
	select {
	case a := <-done:
		return a.value, a.err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

func (t *term) plan(ctx context.Context, request record.Request, start record.RunRequest) (record.Plan, error) {
	p, err := t.prepare(ctx, request, launch{RunRequest: start}, true)
	if err != nil {
		return record.Plan{}, err
	}
	if p.plan != nil {
		return campaignPlan(p), nil
	}
	create, known := p.create, p.known
	behind := t.shared.Capacity.InTheWay(&create.Run)
	simulation, err := preview.New(create, p.spec, t.rules.of(start.Cluster).Document, known, t.grace)
	if err != nil {
		return record.Plan{}, err
	}
	plan, err := t.simulate(ctx, simulation, p.spec, known)
	if err != nil {
		return record.Plan{}, err
	}
	plan.Behind, plan.Warnings = behind, slices.Concat(plan.Warnings, create.Run.Warnings, t.differences(ctx, &plan, p.spec, known))
	plan.WouldWait = t.wouldWait(start, p.spec, known, true)
	return plan, nil
}

// simulate takes a simulation to its end, and adds to its plan what the cluster is like now.
func (t *term) simulate(ctx context.Context, simulation *preview.Simulation, spec *playbook.Spec, known []record.Node) (_ record.Plan, err error) {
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
		return record.Plan{}, ErrNotLeading // nothing says more to whoever asked
	}
	plan := simulation.Plan(stopped)
	for i := range known {
		if known[i].NoProbe {
			plan.NoProbe = append(plan.NoProbe, known[i].NodeID)
		}
	}
	if plan.Disabled, err = t.disabledNodes(ctx, plan.Cluster); err != nil {
		return record.Plan{}, err
	}
	plan.Warnings = append(planWarnings(spec, known), primaryFirst(&plan, spec, known)...)
	if held, until := t.rules.of(plan.Cluster).Freezes.Holding(t.wall()); held != nil {
		plan.Freeze = &record.PlanFreeze{Name: held.Name, Reason: held.Spec.Reason, Until: until}
	}
	return plan, nil
}
