// Package preview simulates a run. It answers which stages, batches and steps the run would go through, as a record.Plan. To find out, it
// runs the real engine over a run that is never stored.
//
// It does no I/O: package planner supplies the facts and completes the plan. It knows neither what a restart does to a server (see
// package restartimpact) nor when schedules start runs (see package agenda).
//
// The simulation assumes that facts never change, every action succeeds, every guard and health check passes, every window is open,
// and every approval is given. Locks are granted up to the cluster's max_unavailable, as if no node were down.
package preview

import (
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

const (
	// maxIdle is how many times the simulated clock may advance without any change before the run counts as endless.
	maxIdle = 20
	// A simulation takes at most stepsPerNode steps for each node and stage, plus extraSteps.
	stepsPerNode = 20
	extraSteps   = 1000
)

// Simulation is a preview in progress.
type Simulation struct {
	engine  *policy.Engine
	facts   *choose.Facts
	assumed *choose.Facts // the facts that the simulated run gets
	draft   *draft
	now     time.Time
	effects policy.Effects
	asked   []policy.FactRequest // the active requests for facts
	due     []policy.FactRequest // the requests to answer in the next step
	started []policy.ActionOrder // actions that have not ended
	locked  map[string]bool
	steps   int
	idle    int // the number of simulation steps since the last change
}

// New starts a preview of the run that a commit would create. The argument known holds the current facts of the nodes. The cluster
// document may be nil. New modifies neither the commit nor spec.
func New(create *record.Commit, spec *playbook.Spec, cluster *playbook.Cluster, known []record.Node, grace time.Duration) (*Simulation, error) {
	run, config := create.Run, policy.Config{Grace: grace, Simulated: true, Cluster: assumedCluster(cluster)}
	assumed := assumedSpec(spec, limits(cluster, &run))
	s := &Simulation{facts: choose.NewFacts(0, known), now: run.CreatedTS, locked: map[string]bool{}}
	s.draft = newDraft(describe(run, create.Nodes, spec, cluster, s.facts, horizon{}), spec)
	run.State, run.Where, run.Waiting, run.ApprovalUntil, run.Stages = record.RunPending, "", nil, nil, policy.NewStages(assumed)
	run.Counts, run.Warnings = maps.Clone(run.Counts), slices.Clone(run.Warnings)
	var err error
	if s.engine, err = policy.Load(config, run, assumed, slices.Clone(create.Nodes), known); err != nil {
		return nil, err
	}
	s.begin(known)
	return s, nil
}

// withoutFailedStarts returns the nodes without the proofs that earlier starts have failed. The start in this run may be the cure.
func withoutFailedStarts(known []record.Node) []record.Node {
	known = slices.Clone(known)
	for i := range known {
		if n := &known[i]; n.FailedStart() != nil {
			n.Upkeep = new(*n.Upkeep)
			n.Upkeep.FailedStart = nil
		}
	}
	return known
}

func (s *Simulation) begin(known []record.Node) {
	s.assumed = s.facts
	if slices.ContainsFunc(known, func(n record.Node) bool { return n.FailedStart() != nil }) {
		known = withoutFailedStarts(known)
		s.assumed = choose.NewFacts(0, known)
	}
	s.take(s.engine.Resume(s.now))
	members := policy.Members{Complete: true, Present: slices.DeleteFunc(slices.Clone(known), func(n record.Node) bool { return !n.Present })}
	s.apply(append([]policy.Input{members, policy.Admit{}}, s.answers()...)...)
}

// limits reports whether the cluster's max_unavailable applies to a run.
func limits(cluster *playbook.Cluster, run *record.Run) bool {
	return cluster != nil && cluster.MaxUnavailable != nil && !run.Overrides(record.RuleLimit)
}

// assumedCluster returns the cluster document for a simulation. It keeps only the settings that affect batches.
func assumedCluster(cluster *playbook.Cluster) *playbook.Cluster {
	if cluster == nil {
		return nil
	}
	assumed := &playbook.Cluster{Labels: cluster.Labels, MaxUnavailable: cluster.MaxUnavailable}
	if cluster.Guard != nil {
		assumed.Guard = &playbook.Guard{Check: &playbook.Check{}}
	}
	return assumed
}

// assumedSpec returns the playbook for a simulation. It omits the stages whose targets are known only at run time. The argument
// limited is true if the cluster's max_unavailable applies to the run.
func assumedSpec(spec *playbook.Spec, limited bool) *playbook.Spec {
	assumed := &playbook.Spec{Membership: spec.Membership, Together: spec.Together, FinalCheck: spec.FinalCheck}
	for i := range spec.Stages {
		if stage := &spec.Stages[i]; len(horizon{}.hiddenTargets(stage)) == 0 {
			assumed.Stages = append(assumed.Stages, assumedStage(stage, limited && choose.Ruled(stage), horizon{}))
		}
	}
	return assumed
}

// assumedStage returns a stage for a simulation. It keeps the keys that affect batches, and drops those that can block or fail a run.
func assumedStage(s *playbook.Stage, limited bool, h horizon) playbook.Stage {
	stage := playbook.Stage{
		Name: s.Name, Always: s.Always, Targets: s.Targets, AllowEmpty: s.AllowEmpty, Groups: s.Groups, Pick: s.Pick, OrderBy: h.known(s.OrderBy),
		Batch: s.Batch, Spread: s.Spread, MinHealthyCopies: s.MinHealthyCopies, MaxFailures: s.MaxFailures, OnFailure: playbook.FailureContinue,
		Steps: assumedSteps(s.Steps, h), BatchPause: min(s.BatchPause, time.Minute), // the simulation would treat a long pause as endless
	}
	// Replace the guard with an empty guard. It always passes, but the groups still share their facts as in a real run.
	if s.Guard != nil {
		stage.Guard = &playbook.Guard{Check: &playbook.Check{}}
	}
	if limited { // the lower of the two limits determines the batch size
		stage.MaxUnavailable = s.MaxUnavailable
	}
	if s.Health != nil {
		stage.Health = &playbook.Health{Timeout: s.Health.Timeout, Interval: s.Health.Interval}
	}
	return stage
}

// assumedSteps returns the steps that a simulation runs. A wait becomes an action without a kind, so the plan lists it for each node.
func assumedSteps(steps []playbook.Step, h horizon) (assumed []playbook.Step) {
	for _, step := range steps {
		args, _ := h.args(step.Args)
		assumed = append(assumed, playbook.Step{Name: step.Name, Action: step.Action, Args: args, When: h.known(step.When), Timeout: max(step.Timeout, step.Sleep), Sleep: step.Sleep})
	}
	return assumed
}

// Step advances the simulation. It returns false at the end.
func (s *Simulation) Step() bool {
	r := s.engine.Records()
	if r.Ended() || s.draft.Error != nil {
		return false
	}
	s.steps++
	inputs := s.answers()
	stuck := len(inputs) == 0 && !s.effects.Continue && !s.passTime()
	if stuck || s.steps > extraSteps+stepsPerNode*len(r.Nodes)*max(1, len(r.Spec.Stages)) {
		s.draft.Error = endless(r, s.steps)
		return false
	}
	if len(inputs) == 0 {
		inputs = s.answers()
	}
	s.apply(inputs...)
	return !r.Ended()
}

// Plan returns the result so far. The argument stopped is the reason why the caller ended the simulation early, or nil.
func (s *Simulation) Plan(stopped *record.Error) record.Plan {
	return s.draft.finish(s.engine.Records(), s.facts, stopped)
}

func endless(r *ledger.Records, steps int) *record.Error {
	data := record.Document{"steps": int64(steps)}
	if st := r.Stage(); st != nil {
		data["stage"] = st.Name
	}
	if w := r.Run.Waiting; w != nil {
		data["wait"] = map[string]any{"for": string(w.For), "stage": w.Stage, "node": w.Node, "data": map[string]any(w.Data)}
	}
	return &record.Error{Code: record.CodePlanEndless, Data: data}
}

func (s *Simulation) apply(inputs ...policy.Input) {
	commit, effects, _ := s.engine.Apply(s.now, inputs)
	s.take(commit, effects)
}

func (s *Simulation) take(commit record.Commit, effects policy.Effects) {
	if !commit.Empty() {
		s.idle = 0
	}
	for _, key := range effects.CancelFacts {
		s.asked = slices.DeleteFunc(s.asked, func(r policy.FactRequest) bool { return r.Key == key })
	}
	for _, id := range effects.UnlockNodes {
		delete(s.locked, id)
	}
	s.effects, s.due = effects, effects.RequestFacts
	s.asked, s.started = append(s.asked, s.due...), append(s.started, effects.StartActions...)
	s.draft.add(s.engine.Records(), &commit, effects.StartActions)
}

// answers returns the inputs that arrive without the clock advancing. Lock and fact requests are answered first, and then all
// actions end together. So concurrent groups all open a batch before any batch ends.
func (s *Simulation) answers() []policy.Input {
	var inputs []policy.Input
	for _, request := range s.effects.LockNodes {
		inputs = append(inputs, policy.LockAnswer{LockRequest: request, Answer: s.lock(request.Request)})
	}
	for _, request := range s.due {
		inputs = append(inputs, policy.Assumed{Key: request.Key, ID: request.ID, Seen: s.assumed})
	}
	s.effects.LockNodes, s.due = nil, nil
	if len(inputs) > 0 || s.effects.Continue {
		return inputs
	}
	for i := range s.started {
		inputs = append(inputs, policy.Ended{Node: s.started[i].Node, ActionID: s.started[i].Action.ID, State: record.ActionDone})
	}
	s.started = s.started[:0]
	return inputs
}

// lock grants as many locks as the request's limit allows.
func (s *Simulation) lock(request reservation.Request) (answer reservation.Answer) {
	for _, id := range request.Nodes {
		if request.Limit != nil && !s.locked[id] && len(s.locked) >= request.Limit.Most {
			break
		}
		s.locked[id], answer.Locked = true, append(answer.Locked, id)
	}
	if len(answer.Locked) == 0 {
		for _, id := range slices.Sorted(maps.Keys(s.locked)) {
			answer.Out = append(answer.Out, reservation.Out{Node: id, Holder: reservation.Holder{RunID: "preview"}})
		}
	}
	return answer
}

// passTime moves on to the next moment at which something may change. It returns false if nothing ever will.
func (s *Simulation) passTime() bool {
	wake := s.effects.WakeAt
	s.idle++
	if s.idle > maxIdle || wake == nil && len(s.asked) == 0 {
		return false
	}
	s.now = s.now.Add(max(s.engine.Grace(), choose.FactsTimeout)) // facts never change, so only the end of a wait matters
	if wake != nil && wake.Before(s.now) {
		s.now = *wake
	}
	s.due = slices.Clone(s.asked)
	return true
}
