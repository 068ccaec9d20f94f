package preview

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// describe returns the part of a plan that needs no simulation: what the playbook says, and whether its checks hold now.
func describe(run record.Run, nodes []record.RunNode, spec *playbook.Spec, cluster *playbook.Cluster, seen *choose.Facts, h horizon) record.Plan {
	v := choose.NewView(&ledger.New(run, spec).Records)
	v.SetCluster(cluster)
	plan := record.Plan{
		Cluster: run.Cluster, Params: run.Params, Where: run.Where, Only: run.Nodes, ObservedTS: run.CreatedTS,
		Playbook: record.PlanPlaybook{Name: run.Playbook.Name, Version: run.Playbook.Version, Revision: run.Playbook.Revision},
		Approval: spec.Approval.Planned(v.RunVars()), Together: spec.Together, Windows: describeWindows(spec.Windows, run.CreatedTS),
		Rules: describeRules(v, cluster, seen),
	}
	if m := spec.Maintenance; m != nil {
		plan.Maintenance = &record.PlanMaintenance{
			Enter: record.PlanSwitch{Steps: describeSteps(m.Enter.Steps, h), Pick: m.Enter.Pick},
			Exit:  record.PlanSwitch{Steps: describeSteps(m.Exit.Steps, h), Pick: m.Exit.Pick},
		}
	}
	var requested []string
	for i := range nodes {
		if n := &nodes[i]; n.State != record.NodeSkipped && seen.Node(n.Node) != nil {
			requested = append(requested, n.Node)
		}
	}
	slices.SortFunc(requested, record.CompareIDs)
	for _, pass := range []record.PassKind{record.PassMain, record.PassCleanup} {
		for i := range spec.Stages {
			if stage := &spec.Stages[i]; stage.Always == (pass == record.PassCleanup) {
				described := describeStage(v, stage, pass, seen, h)
				described.Health = describeHealth(v, stage, seen, requested)
				plan.Stages = append(plan.Stages, described)
			}
		}
	}
	return plan
}

// describeRules returns nil for a cluster without rules.
func describeRules(v *choose.View, cluster *playbook.Cluster, seen *choose.Facts) *record.PlanRules {
	if cluster == nil || len(cluster.Windows) == 0 && cluster.MaxUnavailable == nil && cluster.Guard == nil {
		return nil
	}
	return &record.PlanRules{
		Windows: describeWindows(cluster.Windows, v.Run.CreatedTS), MaxUnavailable: choose.ClusterLimit(cluster, len(seen.Nodes)),
		Guard: describeGuard(v, cluster.Guard, seen), Overridden: v.Run.OverrideLimit,
	}
}

func describeStage(v *choose.View, stage *playbook.Stage, pass record.PassKind, seen *choose.Facts, h horizon) record.PlanStage {
	d := record.PlanStage{
		Name: stage.Name, Pass: pass, Approval: stage.Approval.Planned(v.RunVars()), OnFailure: string(stage.OnFailure),
		AtRunTime: h.hiddenTargets(stage), Batches: []record.PlanBatch{}, BatchPause: durationText(stage.BatchPause),
		Steps: describeSteps(stage.Steps, h), Rollback: describeSteps(stage.Rollback, h),
		Guard:          describeGuard(v, stage.Guard, seen),
		MaxUnavailable: choose.MaxUnavailable(stage, len(seen.Nodes)),
		KeepsCopies:    choose.Ruled(stage) && (stage.MinHealthyCopies > 0 || sharded(seen)),
	}
	for i := range d.Steps {
		d.Steps[i].Effect, d.Steps[i].Guessed = describeEffect(&stage.Steps[i], seen)
	}
	if h.hides(stage.OrderBy) {
		d.AtRunTime = append(d.AtRunTime, "order_by")
	}
	if stage.Pick != nil {
		d.Pick = &record.PlanPick{Count: stage.Pick.Count, AtLeast: stage.Pick.AtLeast}
	}
	return d
}

// describeEffect returns how a step takes nodes out of service. If the effect has to be guessed for any node, it returns that guess.
func describeEffect(step *playbook.Step, seen *choose.Facts) (effect record.Effect, guessed bool) {
	for _, fact := range seen.Nodes {
		if e, guess := choose.EffectOf(step, fact); guess {
			return e, true
		} else if e != record.EffectNone {
			effect = max(effect, e)
		}
	}
	return effect, false
}

// durationText returns "" for a duration that is not set.
func durationText(d time.Duration) string {
	if d <= 0 {
		return ""
	}
	return d.String()
}

func sharded(seen *choose.Facts) bool {
	for _, fact := range seen.Nodes {
		if len(fact.Shards)+len(fact.LastShards)+fact.MinHealthyCopies > 0 {
			return true
		}
	}
	return false
}

func describeSteps(steps []playbook.Step, h horizon) []record.PlanStep {
	var all []record.PlanStep
	for _, step := range steps {
		d := record.PlanStep{Name: step.Name, Action: step.Action, Timeout: step.Timeout.String(), Always: step.Always,
			LostAfter: durationText(step.LostAfter), Sleep: durationText(step.Sleep)}
		if step.When != nil {
			d.When = step.When.String()
		}
		if step.WaitFor != nil {
			d.WaitFor = step.WaitFor.String()
		}
		if h.hides(step.When) {
			d.AtRunTime = append(d.AtRunTime, "when")
		}
		_, places := h.args(step.Args)
		for _, place := range places {
			d.AtRunTime = append(d.AtRunTime, "args."+place)
		}
		all = append(all, d)
	}
	return all
}

func describeWindows(windows calendar.Windows, now time.Time) *record.PlanWindows {
	if len(windows) == 0 {
		return nil
	}
	d := &record.PlanWindows{}
	for _, w := range windows {
		d.Windows = append(d.Windows, record.Window{Cron: w.Cron.String(), For: w.For.String(), TimeZone: w.Cron.Zone()})
	}
	if windows.Open(now) {
		d.ClosesTS = new(windows.Closes(now))
	} else if opens, found := windows.Opens(now); found {
		d.OpensTS = &opens
	}
	return d
}

// describeCheck lists the parts of a check, which may be nil. The second result is false if a part can be evaluated only at run time.
func describeCheck(check *playbook.Check) (parts []record.PlanCheck, known bool) {
	if check == nil {
		return nil, true
	}
	for _, part := range check.Parts {
		parts = append(parts, record.PlanCheck{Name: part.Name, Check: part.String()})
	}
	return parts, !slices.ContainsFunc(check.Parts, func(part playbook.CheckPart) bool { return part.KnownAtRunTime() })
}

func describeGuard(v *choose.View, guard *playbook.Guard, seen *choose.Facts) *record.PlanGuard {
	if guard == nil {
		return nil
	}
	parts, known := describeCheck(guard.Check)
	d := &record.PlanGuard{Checks: parts, Timeout: guard.Timeout.String(), OnTimeout: string(guard.OnTimeout)}
	if known {
		d.Error = choose.Check(v, guard.Check, nil, seen)
		d.Holds = new(d.Error == nil)
	}
	return d
}

func describeHealth(v *choose.View, stage *playbook.Stage, seen *choose.Facts, requested []string) *record.PlanHealth {
	if stage.Health == nil {
		return nil
	}
	parts, known := describeCheck(stage.Health.Check)
	d := &record.PlanHealth{Checks: parts, Timeout: stage.Health.Timeout.String(), Settle: durationText(stage.Health.Settle)}
	for _, settle := range stage.Health.LaterSettles {
		d.LaterSettles = append(d.LaterSettles, settle.String())
	}
	if known && !stage.Targets.KnownAtRunTime() {
		d.Error = firstUnhealthy(v, stage, seen, requested)
		d.Holds = new(d.Error == nil)
	}
	return d
}

// firstUnhealthy returns the error of the first requested target that fails the stage's health check, or nil.
func firstUnhealthy(v *choose.View, stage *playbook.Stage, seen *choose.Facts, requested []string) *record.Error {
	for _, id := range requested {
		n := &ledger.Node{RunNode: record.RunNode{Node: id}}
		switch matches, err := v.Matches(stage.Targets, n, seen); {
		case err != nil || !matches:
		case stage.Health.Check != nil:
			if why := choose.Check(v, stage.Health.Check, n, seen); why != nil {
				return why
			}
		case seen.Node(id).Status != record.StatusHealthy:
			return &record.Error{Code: record.CauseStatus, Data: choose.WithStatus(record.Document{"node": id}, seen.Node(id))}
		}
	}
	return nil
}
