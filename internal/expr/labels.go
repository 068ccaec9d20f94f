package expr

import (
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
)

// Labels returns the names of the cluster's labels that the expression reads, unless it also tests whether the cluster has them. The
// receiver may be nil.
func (e *Expr) Labels() (read []string) {
	if e == nil {
		return nil
	}
	var tested []string
	isLabels := func(x ast.Expr) bool { return fieldOf(x, "cluster") == "labels" }
	literal := func(x ast.Expr) (name string) {
		if x.Kind() == ast.LiteralKind {
			name, _ = x.AsLiteral().Value().(string)
		}
		return name
	}
	for _, x := range parts(e.ast.Expr()) {
		switch field, call := x.AsSelect(), x.AsCall(); {
		case x.Kind() == ast.SelectKind && isLabels(field.Operand()) && field.IsTestOnly():
			tested = append(tested, field.FieldName())
		case x.Kind() == ast.SelectKind && isLabels(field.Operand()):
			read = append(read, field.FieldName())
		case call.FunctionName() == operators.In && isLabels(call.Args()[1]):
			tested = append(tested, literal(call.Args()[0]))
		case call.FunctionName() == operators.Index && isLabels(call.Args()[0]):
			read = append(read, literal(call.Args()[1]))
		}
	}
	return slices.DeleteFunc(read, func(name string) bool { return name == "" || slices.Contains(tested, name) })
}

// Labels is Expr.Labels for all expressions of a template. The receiver may be nil.
func (t *Template) Labels() (read []string) {
	if t != nil {
		for _, e := range t.exprs {
			read = append(read, e.Labels()...)
		}
	}
	return read
}
