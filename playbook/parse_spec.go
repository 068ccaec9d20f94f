package playbook

import (
	"slices"
	"strconv"

	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/keys"
	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// playbook parses a Playbook document. It also returns the YAML value of the name, if the name is valid.
func (w *walk) playbook(root yamltree.Value) (p *Playbook, name yamltree.Value) {
	w.rollback = false
	o, ok := w.Object(root, playbookKeys)
	p = &Playbook{}
	if !ok {
		return p, name
	}
	w.constant(o, "apiVersion")
	if !w.kind(o) {
		return p, name // the document is not a playbook, so its keys are not checked
	}
	if v := o.Get("metadata"); v.Given() {
		name = w.metadata(v, p)
	}
	if v := o.Get("spec"); v.Given() {
		p.Spec = w.spec(v)
		if v.IsMapping() {
			p.Document = w.storedSpec(v)
			p.Document["defaults"] = int64(DefaultsNow) // a stored spec without the key has the first defaults
		}
	}
	o.End()
	return p, name
}

// constant reads a key that has only one valid value.
func (w *walk) constant(o *object, key string) {
	v, want := o.Get(key), keys.As[keys.Choice](o.table.Key(key))[0]
	if text, ok := w.String(v, maxLine); ok && text != want {
		w.Add(v, yamltree.CodeBadValue, "must be %s, not %s", want, yamltree.Quote(text))
	}
}

// kind validates the key "kind", once all kinds except Playbook have been ruled out. It reports whether the author may have meant a
// playbook.
func (w *walk) kind(o *object) bool {
	v := o.Get("kind")
	text, ok := w.String(v, maxLine)
	if !ok || text == kindPlaybook {
		return !v.Given() || ok
	}
	kinds := []string{kindPlaybook, kindSchedule, kindFreeze, kindCluster, kindCampaign}
	w.Add(v, yamltree.CodeBadValue, "must be Playbook, Schedule, Freeze, Cluster or Campaign, not %s%s", yamltree.Quote(text), spelling.Hint(text, kinds))
	return spelling.Nearest(text, kinds) == kindPlaybook
}

func (w *walk) spec(v yamltree.Value) *Spec {
	spec := &Spec{}
	o, ok := w.Object(v, specKeys)
	if !ok {
		return spec
	}
	defer o.End()
	w.advise()
	// A stored document must still load, so the checks that later versions added produce only warnings.
	if w.stored {
		w.Newer = w.advice
	}
	w.defaultsVersion(o)
	spec.Description, _ = o.Text("description")
	names := map[string]int{}
	o.List("params", func(_ int, v yamltree.Value) {
		spec.Params = append(spec.Params, w.param(v, names))
	})
	w.params = spec.Params
	spec.Concurrency = choice[record.Concurrency](o, "concurrency")
	spec.Membership = w.membership(o.Get("membership"))
	spec.Windows = w.windows(o.Get("windows"))
	w.useScope(newScope(spec.Params, stageNames(o.Get("stages"))))
	w.exprs.Scope.Effects = effects
	spec.Approval = w.approval(o, -1)
	names = map[string]int{}
	var targets []yamltree.Value
	o.List("stages", func(i int, v yamltree.Value) {
		spec.Stages, targets = append(spec.Stages, w.stage(v, i, names)), append(targets, v.Child("targets"))
	})
	spec.Maintenance = w.maintenance(o, spec.Concurrency)
	spec.Timeout = o.Duration("timeout")
	spec.StartCheck = o.Bool("start_check")
	spec.FinalCheck = o.Duration("final_check")
	spec.Together = w.together(o.Get("together"), spec.Stages)
	w.someStage(o.Get("stages"), spec.Stages)
	w.warnOfDividedStages(spec, targets)
	spec.warnings, spec.roles = w.advice.Problems(), w.exprs.Roles
	return spec
}

// defaultsVersion checks the key "defaults". Only a stored spec may have the first version.
func (w *walk) defaultsVersion(spec *object) {
	switch v := spec.Get("defaults"); {
	case w.firstDefaults:
	case v.Given() && v.Text() == "1":
		w.Add(v, yamltree.CodeBadValue, "version 1 no longer exists, because its batches could take every healthy copy of a shard; remove this line, and check the plan")
	case v.Given() && v.Text() != strconv.Itoa(DefaultsNow):
		w.Add(v, yamltree.CodeBadValue, "must be %d; you can also remove this line", DefaultsNow)
	default:
		spec.Int("defaults") // refuses a quoted number
	}
}

func (w *walk) membership(v yamltree.Value) MembershipPolicy {
	m := MembershipPolicy{Added: AddedInclude, Removed: RemovedPause}
	if !v.Given() {
		return m
	}
	o, ok := w.Object(v, membershipKeys)
	if !ok {
		return m
	}
	defer o.End()
	return MembershipPolicy{Added: choice[AddedPolicy](o, "added"), Removed: choice[RemovedPolicy](o, "removed"), Grace: o.Duration("grace")}
}

// stageNames returns the names of the stages and their steps. It includes invalid stages, so that one problem does not also break every
// expression that refers to the stage.
func stageNames(v yamltree.Value) []expr.Stage {
	name := func(v yamltree.Value) string {
		if name := v.Child("name"); name.IsString() {
			return name.Text()
		}
		return ""
	}
	var stages []expr.Stage
	for _, stage := range v.Items() {
		named := expr.Stage{Name: name(stage)}
		for _, step := range slices.Concat(stage.Child("steps").Items(), stage.Child("rollback").Items()) {
			named.Steps = append(named.Steps, name(step))
		}
		stages = append(stages, named)
	}
	return stages
}
