package playbook

import (
	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/record"
)

type (
	// Expr is a compiled expression. The methods Bool and Value evaluate it, and the method Explain gives the reason for the result.
	// It is safe for concurrent use.
	Expr = expr.Expr
	// Vars are the variables of an expression: `params`, `run`, `cluster`, `node`, `nodes` and `results`. A wait_for can also use
	// `before`.
	Vars = expr.Vars
	// Template is the args of a step: a Document whose strings may contain ${expressions}. Its method Resolve evaluates the
	// expressions.
	Template = expr.Template
	// Message is a human-readable text. It may contain ${expressions} that use `params` and `run`, which its method Text evaluates.
	Message = expr.Message
	// Steps is a cost budget that several evaluations share. The zero value is a full budget.
	Steps = expr.Steps
	// Explanation lists the values that decided a condition.
	Explanation = expr.Explanation
	// NodeReadings are the values that an expression read about one node.
	NodeReadings = expr.NodeReadings
	// Reading is a value that an expression read.
	Reading = expr.Reading
	// ComparedRole is a string that an expression compares with the role of a node.
	ComparedRole = expr.ComparedRole
)

// ErrAbsent is the error of an expression that depends on an unknown fact. Its message names the fact.
var ErrAbsent = expr.ErrAbsent

// ClusterVar returns the value of the variable "cluster" in expressions.
func ClusterVar(id string, labels map[string]string) map[string]any {
	return expr.ClusterVar(id, labels)
}

// Compare orders two results of an order_by expression: false before true, numbers by size, strings by their bytes, lists
// by their first difference. Values of different kinds are an error.
func Compare(a, b any) (int, error) { return expr.Compare(a, b) }

// Where compiles a stored condition that selects the nodes of a run. The condition can use the variables `params`, `run`, `cluster`,
// `node` and `nodes`.
func (s *Spec) Where(text string) (*Expr, record.Problems) {
	return newScope(s.Params, nil).Where(text, true)
}

// ParseWhere compiles a newly submitted condition that selects the nodes of a run. Unlike Spec.Where, it rejects unknown statuses
// and invisible or misleading characters.
func (s *Spec) ParseWhere(text string) (*Expr, record.Problems) {
	return newScope(s.Params, nil).Where(text, false)
}

func newScope(params []Param, stages []expr.Stage) *expr.Scope {
	declared := make([]expr.Param, len(params))
	for i, p := range params {
		declared[i] = expr.Param{Name: p.Name, Type: p.Type}
	}
	return expr.NewScope(declared, stages)
}

// useScope sets what the expressions of the current document can refer to. Call it after advise().
func (w *walk) useScope(scope *expr.Scope) {
	w.exprs = &expr.Reader{Scope: scope, YAML: w.Reader, Newer: w.Reader}
	// A stored document must still load, so the checks that later versions added produce only warnings.
	if w.stored {
		w.exprs.Newer = w.advice
	}
}
