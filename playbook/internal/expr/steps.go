package expr

import (
	"errors"

	"cel.dev/cel-go/cel"

	"github.com/replicante-io/playbooks/record"
)

// maxStepsInAll bounds evaluations that belong together: some ten seconds of a processor.
const maxStepsInAll = 50_000_000

var errTooManyInAll = errors.New("needs too many steps in all (more than 50,000,000); simplify it: one that goes through nodes " +
	"for each node takes a hundred times as long where there are ten times as many")

// Steps bounds the steps of evaluations that belong together, such as those of an expression for every node of a cluster. The zero value has
// taken none. It is not safe for concurrent use.
type Steps struct{ taken uint64 }

// Bool is Expr.Bool within the steps that are left.
func (s *Steps) Bool(e *Expr, v Vars) (bool, error) { return e.truth(v, s) }

// Value is Expr.Value within the steps that are left.
func (s *Steps) Value(e *Expr, v Vars) (any, error) { return e.value(v, new(maxValue), s) }

// Resolve is Template.Resolve within the steps that are left.
func (s *Steps) Resolve(t *Template, v Vars) (record.Document, []record.SecretRef, error) {
	return t.resolve(v, s)
}

// Many reports whether so many steps were taken, some second of a processor, that what can wait should.
func (s *Steps) Many() bool { return s.taken >= maxCost }

// Spent reports whether no steps are left.
func (s *Steps) Spent() bool { return s != nil && s.taken >= maxStepsInAll }

// spend counts an evaluation. Of an expression whose length bounds its cost nothing is known.
func (s *Steps) spend(details *cel.EvalDetails) {
	if s == nil {
		return
	}
	s.taken++
	if details != nil && details.ActualCost() != nil {
		s.taken += *details.ActualCost()
	}
}
