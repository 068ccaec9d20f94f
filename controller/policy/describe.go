package policy

import (
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// describe is what a playbook says, before anything is decided, and whether its guards hold on what was seen.
func describe(run *record.Run, spec *playbook.Spec, seen *facts) planned {
	p := &Engine{run: *run, spec: spec}
	d := planned{
		Plan: record.Plan{Cluster: run.Cluster, Params: run.Params, Where: run.Where, Only: run.Nodes, ObservedTS: run.CreatedTS,
			Playbook: record.PlanPlaybook{Name: run.Playbook.Name, Version: run.Playbook.Version, Revision: run.Playbook.Revision},
			Approval: p.describeApproval(spec.Approval), Together: spec.Together, Windows: describeWindows(spec.Windows, run.CreatedTS), Stages: []record.PlanStage{}},
		spec: map[string]*record.PlanStage{}, limits: map[string]playbook.Amount{}, open: map[stagePass]int{}, batch: map[batchKey]int{},
		most: map[string]func(int) int{}, placed: map[nodePass]bool{}, at: map[nodeStage]place{}, failed: map[string]bool{},
	}
	for _, of := range slices.Concat(mainPass(spec).stages, cleanupPass(spec, 1).stages) {
		stage := p.describeStage(of.Stage)
		p.look(of.Stage, stage.Guard, seen)
		p.lookHealth(of.Stage, stage.Health, seen)
		stage.KeepsCopies = spec.Defaults >= 2 && of.Health != nil && !of.Always && seen.sharded()
		if original := *of.Stage; !of.Always && limitedByDefault(spec, &original) {
			d.most[stage.Name] = func(total int) int { return defaultMost(&original, total, 0) }
		}
		if of.MaxUnavailable != nil {
			stage.MaxUnavailable = max(1, of.MaxUnavailable.Of(len(seen.nodes)))
		}
		d.spec[stage.Name], d.limits[stage.Name] = &stage, of.MaxFailures
		d.open[stagePass{stage.Name, stage.Pass, 1}] = len(d.Stages)
		d.Stages = append(d.Stages, stage)
	}
	return d
}

func (p *Engine) describeApproval(approval *playbook.Approval) *record.PlanApproval {
	if approval == nil {
		return nil
	}
	described := &record.PlanApproval{Message: approval.Message.Known().Text(p.runVars())}
	if approval.Timeout > 0 {
		described.Timeout, described.OnTimeout = approval.Timeout.String(), string(approval.OnTimeout)
	}
	return described
}

func (p *Engine) describeStage(stage *playbook.Stage) record.PlanStage {
	d := record.PlanStage{
		Name: stage.Name, Pass: passKindOf(stage), Approval: p.describeApproval(stage.Approval), OnFailure: string(stage.OnFailure),
		AtRunTime: unplanable(stage), Batches: []record.PlanBatch{}, Steps: []record.PlanStep{},
	}
	if stage.OrderBy.KnownAtRunTime() {
		d.AtRunTime = append(d.AtRunTime, "order_by")
	}
	if stage.BatchPause > 0 {
		d.BatchPause = stage.BatchPause.String()
	}
	if stage.Pick != nil {
		d.Pick = &record.PlanPick{Count: stage.Pick.Count, AtLeast: stage.Pick.AtLeast}
	}
	if guard := stage.Guard; guard != nil {
		d.Guard = &record.PlanGuard{Checks: describeCheck(guard.Check), Timeout: guard.Timeout.String(), OnTimeout: string(guard.OnTimeout)}
	}
	if health := stage.Health; health != nil {
		d.Health = &record.PlanHealth{Checks: describeCheck(health.Check), Timeout: health.Timeout.String()}
		if health.Settle > 0 {
			d.Health.Settle = health.Settle.String()
		}
	}
	d.Steps = append(d.Steps, describeSteps(stage.Steps)...)
	d.Rollback = describeSteps(stage.Rollback)
	return d
}

func describeSteps(steps []playbook.Step) []record.PlanStep {
	var described []record.PlanStep
	for i := range steps {
		step := &steps[i]
		one := record.PlanStep{Name: step.Name, Action: step.Action, Timeout: step.Timeout.String()}
		if step.When != nil {
			one.When = step.When.String()
		}
		if step.WaitFor != nil {
			one.WaitFor = effectText(step.WaitFor)
		}
		if step.When.KnownAtRunTime() {
			one.AtRunTime = append(one.AtRunTime, "when")
		}
		_, places := step.Args.Known()
		for _, place := range places {
			one.AtRunTime = append(one.AtRunTime, "args."+place)
		}
		described = append(described, one)
	}
	return described
}

// describeWindows says when batches may open, as of now.
func describeWindows(windows calendar.Windows, now time.Time) *record.PlanWindows {
	if len(windows) == 0 {
		return nil
	}
	described := &record.PlanWindows{}
	for _, w := range windows {
		described.Windows = append(described.Windows, record.Window{Cron: w.Cron.String(), For: w.For.String(), TimeZone: w.Cron.Zone()})
	}
	if windows.Open(now) {
		closes := windows.Closes(now)
		described.ClosesTS = &closes
	} else if opens, found := windows.Opens(now); found {
		described.OpensTS = &opens
	}
	return described
}

// passKindOf is the pass in which a stage runs for the nodes that are known.
func passKindOf(stage *playbook.Stage) record.PassKind {
	if stage.Always {
		return record.PassCleanup
	}
	return record.PassMain
}

func describeCheck(check *playbook.Check) []record.PlanCheck {
	if check == nil {
		return nil
	}
	parts := make([]record.PlanCheck, len(check.Parts))
	for i, part := range check.Parts {
		parts[i] = record.PlanCheck{Name: part.Name, Check: part.String()}
	}
	return parts
}

// look says of a stage's guard whether it holds on what was seen.
func (p *Engine) look(stage *playbook.Stage, guard *record.PlanGuard, seen *facts) {
	if guard == nil || slices.ContainsFunc(stage.Guard.Check.Parts, func(part playbook.CheckPart) bool { return part.KnownAtRunTime() }) {
		return
	}
	nobody := &node{} // a guard is about no node of its own
	why := p.unmetCheck(stage.Guard.Check, nobody, seen)
	holds := why == nil
	if guard.Holds = &holds; !holds {
		left := maxExplainSteps
		guard.Error = p.explain(why, nobody, seen, &left)
	}
}

// lookHealth says of a stage's health check whether it holds now for each node that the stage is for, and why not for the first one.
func (p *Engine) lookHealth(stage *playbook.Stage, health *record.PlanHealth, seen *facts) {
	check := stage.Health
	if health == nil || stage.Targets.KnownAtRunTime() ||
		check.Check != nil && slices.ContainsFunc(check.Check.Parts, func(part playbook.CheckPart) bool { return part.KnownAtRunTime() }) {
		return
	}
	holds := true
	health.Holds = &holds
	for _, name := range slices.SortedFunc(maps.Keys(seen.nodes), record.CompareIDs) {
		fact := seen.nodes[name]
		n := &node{rec: record.RunNode{Node: name}, fact: *fact}
		if matches, err := p.matches(stage.Targets, n, seen); err != nil || !matches {
			continue
		}
		var why *unmet
		if check.Check != nil {
			why = p.unmetCheck(check.Check, n, seen)
		} else if fact.Status != record.StatusHealthy {
			why = &unmet{cause: statusCause(fact)}
			why.cause.Data["node"] = name
		}
		if why != nil {
			left := maxExplainSteps
			holds, health.Error = false, p.explain(why, n, seen, &left)
			return
		}
	}
}

// matches reports whether a stage with these targets is for a node.
func (p *Engine) matches(targets *playbook.Expr, n *node, seen *facts) (bool, error) {
	if targets == nil {
		return true, nil
	}
	return p.steps.Bool(targets, p.vars(n, seen))
}

// sharded reports whether a node reports shards.
func (f *facts) sharded() bool {
	for _, fact := range f.nodes {
		if len(fact.Shards)+len(fact.LastShards) > 0 {
			return true
		}
	}
	return false
}
