package playbook

import (
	"slices"

	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Warnings returns the likely mistakes in the accepted playbook. Their codes are stable. They have no lines and columns if the spec came from
// Load.
func (s *Spec) Warnings() record.Problems { return slices.Clone(s.warnings) }

// Roles returns the strings that the playbook compares with node roles. The parser cannot validate them, because each datastore
// defines its own roles.
func (s *Spec) Roles() []ComparedRole { return slices.Clone(s.roles) }

// warnOfDividedStages warns if the targets of two stages divide the nodes by a fact that can change between them. A node may then match
// neither stage, or both.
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
