package preview

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A simulation assumes that facts never change. So a failure that it finds is certain only if nothing can change the facts before the run
// gets there: no earlier run, no wait, and no earlier step of a user's playbook.

// MarkUncertain adds record.KeyUncertain to each failure in the plan of a new run that may not happen. The plan must have its Behind.
func MarkUncertain(plan *record.Plan, spec *playbook.Spec) {
	mark := func(err *record.Error, stage string) *record.Error {
		if err == nil || err.Code == record.CodeBadStart || !mayPass(plan, spec, err, stage) {
			return err
		}
		marked := record.Error{Code: err.Code, Data: record.Document{}}
		maps.Copy(marked.Data, err.Data)
		record.KeyUncertain.Set(marked.Data, true)
		return &marked
	}
	if plan.Error != nil {
		stage, _ := plan.Error.Data["stage"].(string)
		plan.Error = mark(plan.Error, stage)
	}
	for i := range plan.Stages {
		plan.Stages[i].Error = mark(plan.Stages[i].Error, plan.Stages[i].Name)
	}
	for i, u := range plan.Undecided {
		plan.Undecided[i].Error = mark(u.Error, u.Stage)
	}
}

// mayPass reports whether a failure in a stage may not happen. If the stage is not known, any step may precede the failure.
func mayPass(plan *record.Plan, spec *playbook.Spec, err *record.Error, name string) bool {
	at := slices.IndexFunc(spec.Stages, func(s playbook.Stage) bool { return s.Name == name })
	switch {
	case slices.Contains([]string{record.CodeFactsAbsent, record.CodeUndecidable, record.CodeUnreachable}, err.Code): // the run waits for these
		return true
	case at >= 0 && err.Code == record.CodeNoTargets && !choose.ReadsFacts(spec.Stages[at].Targets):
		return false
	case plan.Behind != "" || plan.Approval != nil || closed(plan.Windows) || plan.Rules != nil && closed(plan.Rules.Windows):
		return true
	case record.IsBuiltin(plan.Playbook.Name):
		return false
	}
	for i := range spec.Stages {
		stage := &spec.Stages[i]
		steps := stage.Steps
		if i == at {
			steps = steps[:max(0, slices.IndexFunc(steps, func(s playbook.Step) bool { return s.Name == err.Data["step"] }))]
		}
		earlier := at < 0 || i <= at || spec.Stages[at].Always
		if earlier && (stage.Approval != nil || slices.ContainsFunc(steps, func(s playbook.Step) bool { return changesFacts(&s, err) })) {
			return true
		}
	}
	return spec.Maintenance != nil && (at < 0 || err.Data["step"] != nil)
}

func closed(windows *record.PlanWindows) bool { return windows != nil && windows.ClosesTS == nil }

// changesFacts reports whether a step may change the facts of a failure in a way that the plan does not know. It follows the releases
// through the built-in actions.
func changesFacts(step *playbook.Step, err *record.Error) bool {
	return err.Code != record.CodeStrandsReplica || record.AllowedBy[step.Action] == "" && !step.IsFollowUp()
}
