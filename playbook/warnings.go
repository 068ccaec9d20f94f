package playbook

import (
	"slices"

	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/playbook/internal/expr"
	"github.com/replicante-io/playbooks/record"
)

// Warnings are what is probably wrong with the playbook, although it is accepted. Their codes are stable. Of a spec that was loaded they have
// no lines and columns.
func (s *Spec) Warnings() record.Problems { return slices.Clone(s.warnings) }

// Roles are all roles with which the playbook compares those of nodes. Datastores name their roles themselves, so only their nodes can tell
// which of these exist.
func (s *Spec) Roles() []ComparedRole { return slices.Clone(s.roles) }

// warnOfDividedStages looks for stages whose targets divide the nodes by something that can change before the second one begins: a node may then
// match neither or both.
func (w *walk) warnOfDividedStages(spec *Spec, targets []yamltree.Value) {
	stages := spec.Stages
	cases := make([][]expr.Case, len(stages))
	for i := range stages {
		if s := &stages[i]; s.Targets != nil && !s.Always && s.Pick == nil {
			cases[i] = expr.Cases(s.Targets)
		}
		for j := range i {
			fact := expr.DividingFact(cases[j], cases[i])
			if fact == "" || expr.MentionsResultsOf(stages[i].Targets, stages[j].Name) || slices.Contains(spec.TogetherWith(stages[i].Name), stages[j].Name) {
				continue
			}
			w.advice.Add(targets[i], codeDividedStages, "stages %s and %s divide the nodes by %s, which can change in between: a node may then match "+
				"neither when its turn comes, or both; write one stage, with order_by for the order, and when for steps that only some nodes need", stages[j].Name, stages[i].Name, fact)
			break
		}
	}
}
