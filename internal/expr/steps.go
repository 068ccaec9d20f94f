package expr

import (
	"errors"

	"cel.dev/cel-go/cel"

	"github.com/replicante-io/playbooks/record"
)

// maxStepsInAll is the size of a Steps budget. It corresponds to about ten seconds of CPU time.
const maxStepsInAll = 50_000_000

var errTooManyInAll = errors.New("needs too many steps in all (more than 50,000,000); simplify it: an expression that loops over all nodes " +
	"for each node has a quadratic cost")

// Steps is a cost budget that several evaluations share, for example when one expression is evaluated for every node. The zero
// value is a full budget. It is not safe for concurrent use.
type Steps struct{ taken uint64 }

// Bool evaluates a condition, and charges its cost to the budget.
func (s *Steps) Bool(e *Expr, v Vars) (bool, error) { return e.truth(v, s) }

// Value evaluates an expression, and charges its cost to the budget.
func (s *Steps) Value(e *Expr, v Vars) (any, error) { return e.value(v, new(maxValue), s) }

// Resolve evaluates a template, and charges its cost to the budget.
func (s *Steps) Resolve(t *Template, v Vars) (record.Document, []record.SecretRef, error) {
	return t.resolve(v, s)
}

// Many reports whether the evaluations have used about a second of CPU time. The caller should then defer work that is not urgent.
func (s *Steps) Many() bool { return s.taken >= maxCost }

// Spent reports whether no steps are left.
func (s *Steps) Spent() bool { return s != nil && s.taken >= maxStepsInAll }

// spend charges an evaluation to the budget. A simple expression (see plain()) does not track its cost, and counts as one step.
func (s *Steps) spend(details *cel.EvalDetails) {
	if s == nil {
		return
	}
	s.taken++
	if details != nil && details.ActualCost() != nil {
		s.taken += *details.ActualCost()
	}
}
