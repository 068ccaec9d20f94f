package expr

import (
	"errors"

	"cel.dev/cel-go/cel"

	"github.com/replicante-io/playbooks/record"
)

// maxStepsInAll bounds evaluations that belong together. It is about ten seconds of processor time.
const maxStepsInAll = 50_000_000

var errTooManyInAll = errors.New("needs too many steps in all (more than 50,000,000); simplify it: one that goes through nodes " +
	"for each node takes a hundred times as long where there are ten times as many")

// Steps is one budget for many evaluations, such as those of one expression for every node of a cluster. The zero value is a full budget. It
// is not safe for concurrent use.
type Steps struct{ taken uint64 }

// Bool is Expr.Bool within the budget.
func (s *Steps) Bool(e *Expr, v Vars) (bool, error) { return e.truth(v, s) }

// Value is Expr.Value within the budget.
func (s *Steps) Value(e *Expr, v Vars) (any, error) { return e.value(v, new(maxValue), s) }

// Resolve is Template.Resolve within the budget.
func (s *Steps) Resolve(t *Template, v Vars) (record.Document, []record.SecretRef, error) {
	return t.resolve(v, s)
}

// Many reports whether the evaluations have taken about a second of processor time. Work that can wait should then wait.
func (s *Steps) Many() bool { return s.taken >= maxCost }

// Spent reports whether no steps are left.
func (s *Steps) Spent() bool { return s != nil && s.taken >= maxStepsInAll }

// spend counts an evaluation. A plain expression does not track its cost, and counts as one step.
func (s *Steps) spend(details *cel.EvalDetails) {
	if s == nil {
		return
	}
	s.taken++
	if details != nil && details.ActualCost() != nil {
		s.taken += *details.ActualCost()
	}
}
