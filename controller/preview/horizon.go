package preview

import (
	"slices"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// horizon says which expressions a preview can evaluate. The zero value describes a run that does not exist yet, and so has no id
// and no results.
type horizon struct {
	exists bool
	ahead  []string // the stages that may still produce results
	opened string   // the stage that has chosen its nodes and is still running, if any
}

// horizonOf returns the horizon of an existing run.
func horizonOf(run *record.Run, spec *playbook.Spec, pass record.PassKind, number int) horizon {
	h := horizon{exists: true}
	for i := range spec.Stages {
		if stage := &spec.Stages[i]; stage.Always && pass != record.PassCleanup {
			h.ahead = append(h.ahead, stage.Name)
		}
	}
	for i := range run.Stages {
		st := &run.Stages[i]
		if st.Pass != pass || st.PassNumber != number || st.State != record.StagePending && st.State != record.StageRunning {
			continue
		}
		h.ahead = append(h.ahead, st.Name)
		if st.State == record.StageRunning {
			h.opened = st.Name
		}
	}
	return h
}

// hides reports whether an expression cannot be evaluated yet. The expression may be nil.
func (h horizon) hides(expr *playbook.Expr) bool {
	if !h.exists {
		return expr.KnownAtRunTime()
	}
	return expr.AwaitsResults(h.ahead)
}

// known returns the expression if it can be evaluated now, and otherwise nil.
func (h horizon) known(expr *playbook.Expr) *playbook.Expr {
	if h.hides(expr) {
		return nil
	}
	return expr
}

// args returns a step's arguments, leaving expressions that cannot be evaluated yet as literal text. It also returns the paths of
// those expressions.
func (h horizon) args(args *playbook.Template) (*playbook.Template, []string) {
	if h.exists && !args.AwaitsResults(h.ahead) {
		return args, nil
	}
	return args.Known()
}

// hiddenTargets returns which of a stage's keys "targets" and "groups" cannot be evaluated yet. The stage's own results do not
// matter, because a stage selects its nodes before it produces results.
func (h horizon) hiddenTargets(stage *playbook.Stage) []string {
	if stage.Name == h.opened {
		return nil
	}
	h.ahead = slices.DeleteFunc(slices.Clone(h.ahead), func(name string) bool { return name == stage.Name })
	var keys []string
	if h.hides(stage.Targets) {
		keys = append(keys, "targets")
	}
	if stage.Groups != nil && h.hides(stage.Groups.By) {
		keys = append(keys, "groups")
	}
	return keys
}
