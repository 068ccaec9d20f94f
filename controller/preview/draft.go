package preview

import (
	"cmp"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// maxArgs bounds the arguments that a plan holds, in bytes.
const maxArgs = 16 << 20

// draft is a plan under construction. Each commit of the simulation adds to it.
type draft struct {
	record.Plan
	spec      *playbook.Spec
	described map[string]record.PlanStage // the stages before the simulation, by name
	stages    map[stageID]int             // the index in Stages
	batches   map[batchID]int             // the index in Batches
	placed    map[entryID]bool
	latest    map[nodeInStage]position // the position of each node in its last batch of a stage
	failed    map[string]bool          // by node
	args      int                      // the size of all arguments so far, in bytes
	ending    bool                     // true if the run exists and has already failed or been cancelled
}

type stageID struct {
	name   string
	pass   record.PassKind
	number int
}

type batchID struct {
	stage  stageID
	group  string
	number int
}

type entryID struct {
	node  string
	stage stageID
}

type nodeInStage struct{ node, stage string }

type position struct{ stage, batch, node int }

func newDraft(plan record.Plan, spec *playbook.Spec) *draft {
	d := &draft{
		Plan: plan, spec: spec, described: map[string]record.PlanStage{}, stages: map[stageID]int{}, batches: map[batchID]int{},
		placed: map[entryID]bool{}, latest: map[nodeInStage]position{}, failed: map[string]bool{},
	}
	for i, stage := range plan.Stages {
		d.described[stage.Name], d.stages[stageID{stage.Name, stage.Pass, 1}] = stage, i
	}
	return d
}

// add adds the decisions of one Apply to the draft.
func (d *draft) add(r *ledger.Records, commit *record.Commit, started []policy.ActionOrder) {
	for i := range commit.Events {
		switch event := &commit.Events[i]; event.Type {
		case record.EventStageStarted:
			d.addStage(r, stageOf(event))
		case record.EventBatchStarted:
			d.addBatch(event)
		}
	}
	for i := range commit.Nodes {
		d.addNode(&commit.Nodes[i])
	}
	for i := range commit.Events {
		if event := &commit.Events[i]; event.Type == record.EventStepSkipped {
			d.addStep(event.Node, event.Stage, record.PlanNodeStep{Step: event.Step, Skipped: true})
		}
	}
	for i := range started {
		a := &started[i].Action
		step := record.PlanNodeStep{Step: a.Step, ArgsLeftOut: true}
		if size := record.Size(a.Args); d.args+size <= maxArgs {
			d.args += size
			step.Args, step.ArgsLeftOut = a.Args, false
		}
		d.addStep(started[i].Node, a.Stage, step)
	}
}

func stageOf(event *record.Event) stageID {
	kind, later := event.Data["pass"].(string)
	if !later {
		return stageID{event.Stage, record.PassMain, 1}
	}
	number, _ := event.Data["pass_number"].(int64)
	return stageID{event.Stage, record.PassKind(kind), int(number)}
}

// listStage adds a stage's description to the draft, unless it is already there.
func (d *draft) listStage(id stageID) {
	if _, known := d.stages[id]; known {
		return
	}
	stage := d.described[id.name]
	stage.Pass = id.pass
	if d.RunID != "" {
		stage.PassNumber = id.number
	}
	if id.pass == record.PassRollback {
		stage = record.PlanStage{Name: stage.Name, Pass: id.pass, PassNumber: id.number, Steps: stage.Rollback, Health: stage.Health,
			OnFailure: string(playbook.FailureContinue), Batches: []record.PlanBatch{}}
	}
	d.stages[id], d.Stages = len(d.Stages), append(d.Stages, stage)
}

func (d *draft) addStage(r *ledger.Records, id stageID) {
	d.listStage(id)
	if id.pass == record.PassRollback {
		d.Stages[d.stages[id]].Total = r.StageRecord(id.name, id.pass, id.number).Total
		return
	}
	stage, rec := &d.Stages[d.stages[id]], r.StageRecord(id.name, id.pass, id.number)
	spec := &d.spec.Stages[slices.IndexFunc(d.spec.Stages, func(s playbook.Stage) bool { return s.Name == id.name })]
	stage.Total, stage.MaxFailures = rec.Total, spec.MaxFailures.Of(rec.Total)
	if !spec.Always {
		stage.DefaultLimit = choose.DefaultLimit(spec, ledger.Budget{Total: stage.Total, Allowed: stage.MaxFailures})
	}
	if spec.Groups != nil {
		stage.AtOnce = max(1, spec.Groups.AtOnce.Of(len(rec.Groups)))
		for _, g := range rec.Groups {
			stage.Groups = append(stage.Groups, g.Key)
		}
	}
}

func (d *draft) addBatch(event *record.Event) {
	group, _ := event.Data["group"].(string)
	number, _ := event.Data["batch"].(int64)
	id := batchID{stageOf(event), group, int(number)}
	stage := &d.Stages[d.stages[id.stage]]
	d.batches[id] = len(stage.Batches)
	stage.Batches = append(stage.Batches, record.PlanBatch{Group: group, Batch: id.number, Nodes: []record.PlanNode{}})
}

// addNode adds a node to its batches. A failed node is listed as undecided, because in a simulation only a missing fact or an
// unresponsive agent can fail a node. A former primary that must not start is the exception, and fails the plan.
func (d *draft) addNode(n *record.RunNode) {
	last := ""
	for i := range n.Stages {
		entry := &n.Stages[i]
		id := entryID{n.Node, stageID{entry.Name, entry.Pass, entry.PassNumber}}
		last = entry.Name
		if at, known := d.batches[batchID{id.stage, entry.Group, entry.Batch}]; known && !d.placed[id] {
			batch := &d.Stages[d.stages[id.stage]].Batches[at]
			d.placed[id], d.latest[nodeInStage{n.Node, entry.Name}] = true, position{d.stages[id.stage], at, len(batch.Nodes)}
			batch.Nodes = append(batch.Nodes, record.PlanNode{Node: n.Node, Steps: []record.PlanNodeStep{}})
		}
	}
	if n.State == record.NodeFailed && !d.failed[n.Node] {
		d.failed[n.Node] = true
		if n.Error != nil && n.Error.Code == record.CodePrimaryReplaced {
			d.Error = cmp.Or(d.Error, n.Error)
			return
		}
		d.Undecided = append(d.Undecided, record.PlanUndecided{Node: n.Node, Stage: last, Error: withoutWait(n.Error)})
	}
}

// withoutWait removes the simulated waiting time from an error.
func withoutWait(err *record.Error) *record.Error {
	if err == nil || err.Data["waited"] == nil {
		return err
	}
	now := *err
	now.Data = maps.Clone(err.Data)
	delete(now.Data, "waited")
	return &now
}

func (d *draft) addStep(node, stage string, step record.PlanNodeStep) {
	if at, known := d.latest[nodeInStage{node, stage}]; known {
		n := &d.Stages[at.stage].Batches[at.batch].Nodes[at.node]
		n.Steps = append(n.Steps, step)
	}
}

// finish completes the plan from the last records of the simulation. Call it once.
func (d *draft) finish(r *ledger.Records, seen *choose.Facts, stopped *record.Error) record.Plan {
	d.Error = cmp.Or(d.Error, stopped)
	if d.Error == nil && d.isNewProblem(r.Run.Error) {
		d.Error = r.Run.Error
	}
	d.dropHidden()
	d.Error = d.allowForUndecided(d.Error)
	for i := range d.Stages {
		d.finishStage(&d.Stages[i], r, seen)
	}
	complete := !slices.ContainsFunc(d.Stages, func(stage record.PlanStage) bool { return len(stage.AtRunTime) > 0 })
	for _, n := range r.Nodes {
		if n.LeftOut() == record.CauseSubset {
			d.LeftOut = append(d.LeftOut, n.ID())
		} else if complete && n.State == record.NodeSkipped && n.LeftOut() == "" {
			d.Untouched = append(d.Untouched, n.ID())
		}
	}
	if c := r.Run.Conclusion; complete && c != nil && len(c.LeftOut) > 0 {
		d.Conclusion = &record.Conclusion{LeftOut: c.LeftOut}
	}
	return d.Plan
}

// isNewProblem reports whether the simulated run's final error predicts a new problem, rather than repeating a known one.
func (d *draft) isNewProblem(err *record.Error) bool {
	return err != nil && !d.ending && err.Code != record.CodeNodesFailed && (d.RunID == "" || err.Code != record.CodeNodesLeft)
}

func (d *draft) finishStage(stage *record.PlanStage, r *ledger.Records, seen *choose.Facts) {
	for _, batch := range stage.Batches {
		for i := range batch.Nodes {
			addSkippedFollowUps(&batch.Nodes[i], stage.Steps)
			if fact := seen.Node(batch.Nodes[i].Node); fact != nil {
				batch.Nodes[i].Role, batch.Nodes[i].InPlace = fact.Role, fact.Upkeep != nil && fact.Upkeep.StopsInPlace
				batch.Nodes[i].Down = fact.Status == record.StatusUnavailable && !d.failed[fact.NodeID]
			}
		}
		slices.SortFunc(batch.Nodes, func(a, b record.PlanNode) int { return record.CompareIDs(a.Node, b.Node) })
	}
	failures, guarded := 0, stage.Guard != nil && stage.Guard.Error != nil // a failing guard blocks the run before any node can fail
	if rules := d.Rules; rules != nil && rules.Guard != nil && rules.Guard.Error != nil && !rules.Overridden {
		guarded = guarded || stage.Health != nil && stage.Pass != record.PassCleanup
	}
	for _, u := range d.Undecided {
		if u.Stage == stage.Name {
			stage.Undecided++
			if !guarded || choose.UndecidedTarget(u.Error) {
				failures++
			}
		}
	}
	stage.Stops = failures > stage.MaxFailures && stage.OnFailure != string(playbook.FailureContinue)
	if rec := r.StageRecord(stage.Name, stage.Pass, max(1, stage.PassNumber)); rec != nil {
		stage.Error = d.allowForUndecided(rec.Error)
	}
}

// addSkippedFollowUps lists the follow-up steps that a node does not run. The engine skips such steps without an event.
func addSkippedFollowUps(n *record.PlanNode, steps []record.PlanStep) {
	index := func(name string) int {
		return slices.IndexFunc(n.Steps, func(s record.PlanNodeStep) bool { return s.Step == name })
	}
	for i, step := range steps {
		if i == 0 || !(&playbook.Step{Action: step.Action}).IsFollowUp() || index(step.Name) >= 0 {
			continue
		}
		if before := index(steps[i-1].Name); before >= 0 {
			n.Steps = slices.Insert(n.Steps, before+1, record.PlanNodeStep{Step: step.Name, Skipped: true})
		}
	}
}

// allowForUndecided softens the error of a stage that has too few targets, because undecided nodes may turn out to be targets.
func (d *draft) allowForUndecided(err *record.Error) *record.Error {
	if err == nil || err.Code != record.CodeNoTargets && err.Code != record.CodePickTooFew {
		return err
	}
	name, _ := err.Data["stage"].(string)
	inStage, before := d.countUndecided(name)
	undecided, data := inStage+before, record.Document{"stage": name}
	if undecided == 0 {
		return err
	}
	if err.Code == record.CodePickTooFew {
		picked, _ := err.Data["picked"].(int64)
		nodes, _ := err.Data["nodes"].(int64)
		least, _ := err.Data["at_least"].(int64)
		data["at_least"], data["picked"] = least, picked
		if picked+undecided < least {
			data["picked"], data["nodes"] = picked+undecided, nodes+before
			return &record.Error{Code: err.Code, Data: data}
		}
	}
	data["undecided"] = undecided
	return &record.Error{Code: record.CodePlanUndecided, Data: data}
}

// countUndecided counts the undecided nodes of a stage, and of the stages before it.
func (d *draft) countUndecided(stage string) (inStage, before int64) {
	index := func(name string) int {
		return slices.IndexFunc(d.Stages, func(s record.PlanStage) bool { return s.Name == name })
	}
	for _, u := range d.Undecided {
		if u.Stage == stage {
			inStage++
		} else if index(u.Stage) < index(stage) {
			before++
		}
	}
	return inStage, before
}
