package playbook

import (
	"slices"

	"cel.dev/cel-go/common/ast"
)

// AwaitsResults reports whether the expression, which may be nil, may read the results of one of these stages.
// Any use of results that does not name its stage counts for all of them.
func (e *Expr) AwaitsResults(stages []string) bool {
	if !e.KnownAtRunTime() || len(stages) == 0 {
		return false
	}
	isResults := func(x ast.Expr) bool { return x.Kind() == ast.IdentKind && x.AsIdent() == "results" }
	uses, others := 0, 0
	ast.PostOrderVisit(e.ast.Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		if isResults(x) {
			uses++
		} else if x.Kind() == ast.SelectKind && isResults(x.AsSelect().Operand()) && !slices.Contains(stages, x.AsSelect().FieldName()) {
			others++
		}
	}))
	return uses > others
}

// AwaitsResults reports whether an expression of the template, which may be nil, may read the results of one of these stages.
func (t *Template) AwaitsResults(stages []string) bool {
	return t.any(func(e *Expr) bool { return e.AwaitsResults(stages) })
}
