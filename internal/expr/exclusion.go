package expr

import (
	"fmt"
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// This file detects two conditions that are mutually exclusive because of a fact that can change. An example is node.role ==
// "primary" and node.role != "primary".

// changing lists the facts of a node that may change before the next stage begins.
var changing = []string{"status", "role", "shards", "store_version", "store_id"}

// maxTests limits the total number of tests in a condition's cases. A larger condition is not analysed.
const maxTests = 200

// Case is one way in which a condition can be true: all of its tests hold.
type Case []test

// test requires a subexpression to have one of the listed values. If the field "not" is set, it must have none of them.
type test struct {
	part   string
	values []string
	not    bool
	fact   string // the first changeable fact in the subexpression, such as node.role; empty if there is none
}

// isAbsent represents the value of an absent subexpression. Neither == nor != is true for it.
const isAbsent = "absent"

// DividingFact returns the changeable fact that makes two conditions mutually exclusive. It returns "" if one node can satisfy both
// conditions, or if only constant facts separate them.
func DividingFact(a, b []Case) string {
	by := ""
	for _, x := range a {
		for _, y := range b {
			fact, excluded := excludes(x, y)
			if !excluded {
				return ""
			}
			if by == "" {
				by = fact
			}
		}
	}
	return by
}

// excludes reports whether two cases are mutually exclusive, and returns the changeable fact that separates them. The fact is empty
// if a constant fact also separates them.
func excludes(a, b Case) (fact string, excluded bool) {
	for _, x := range a {
		for _, y := range b {
			if x.part != y.part || !disjoint(x, y) {
				continue
			}
			if x.fact == "" {
				return "", true
			}
			fact = x.fact
		}
	}
	return fact, fact != ""
}

func disjoint(x, y test) bool {
	if x.not {
		x, y = y, x
	}
	return !x.not && !slices.ContainsFunc(x.values, func(value string) bool { return slices.Contains(y.values, value) != y.not })
}

// Cases returns all ways in which the expression can be true, or nil if there are too many.
func Cases(e *Expr) []Case {
	c := &caseFinder{Expr: e, left: maxTests}
	found := c.cases(e.ast.Expr(), true)
	if c.left >= 0 {
		return found
	}
	return nil
}

// caseFinder finds the cases of a condition. It gives up after maxTests.
type caseFinder struct {
	*Expr
	left int
}

// cases returns all ways in which a condition can evaluate to the wanted value.
func (c *caseFinder) cases(x ast.Expr, want bool) []Case {
	c.left--
	if c.left < 0 || x.Kind() == ast.LiteralKind && x.AsLiteral() == types.Bool(!want) {
		return nil
	}
	if x.Kind() == ast.CallKind {
		args := x.AsCall().Args()
		switch x.AsCall().FunctionName() {
		case operators.LogicalNot:
			return c.cases(args[0], !want)
		case operators.LogicalAnd, operators.LogicalOr:
			first, second := c.cases(args[0], want), c.cases(args[1], want)
			if (x.AsCall().FunctionName() == operators.LogicalAnd) == want {
				return c.both(first, second)
			}
			return append(first, second...)
		case operators.Conditional:
			return append(c.both(c.cases(args[0], true), c.cases(args[1], want)), c.both(c.cases(args[0], false), c.cases(args[2], want))...)
		}
	}
	return []Case{{c.test(x, want)}}
}

// both returns the logical AND of two lists of cases, by combining every pair.
func (c *caseFinder) both(first, second []Case) []Case {
	var all []Case
	for _, x := range first {
		for _, y := range second {
			c.left -= len(x) + len(y)
			if c.left < 0 {
				return nil
			}
			all = append(all, slices.Concat(x, y))
		}
	}
	return all
}

// test converts the condition x, which contains no && or ||, to a struct of type "test". If the argument "want" is false, the
// result represents the negation of x.
func (e *Expr) test(x ast.Expr, want bool) test {
	t := test{part: e.unparse(x), values: []string{"true"}, not: !want, fact: e.changingFact(x)}
	switch x.Kind() {
	case ast.SelectKind:
		if x.AsSelect().IsTestOnly() {
			t.part, t.values, t.not = e.unparse(x.AsSelect().Operand())+"."+x.AsSelect().FieldName(), nil, want
		}
	case ast.CallKind:
		args := x.AsCall().Args()
		switch x.AsCall().FunctionName() {
		case operators.NotEquals:
			t.not = want
			fallthrough
		case operators.Equals:
			of, with := args[0], args[1]
			if of.Kind() == ast.LiteralKind {
				of, with = with, of
			}
			if with.Kind() != ast.LiteralKind {
				t.part = e.unparse(of) + " == " + e.unparse(with)
				break
			}
			t.part, t.values = e.unparse(of), []string{e.unparse(with)}
		case operators.In:
			if args[1].Kind() != ast.ListKind || slices.ContainsFunc(args[1].AsList().Elements(), func(x ast.Expr) bool { return x.Kind() != ast.LiteralKind }) {
				break
			}
			t.part, t.values = e.unparse(args[0]), nil
			for _, item := range args[1].AsList().Elements() {
				t.values = append(t.values, e.unparse(item))
			}
		case operators.GreaterEquals: // the opposite of <
			t.part, t.not = e.unparse(args[0])+" < "+e.unparse(args[1]), want
		case operators.Greater:
			t.part, t.not = e.unparse(args[0])+" <= "+e.unparse(args[1]), want
		}
	}
	if t.not || t.values == nil {
		t.values = append(t.values, isAbsent)
	}
	return t
}

func (e *Expr) unparse(x ast.Expr) string { return unparse(e.ast, x, fmt.Sprint("part ", x.ID())) }

// changingFact returns the first changeable fact that a subexpression reads, or "".
func (e *Expr) changingFact(part ast.Expr) string {
	fact := ""
	ast.PostOrderVisit(part, ast.NewExprVisitor(func(x ast.Expr) {
		if x.Kind() == ast.SelectKind && fact == "" && slices.Contains(changing, x.AsSelect().FieldName()) &&
			e.ast.GetType(x.AsSelect().Operand().ID()).TypeName() == typeNode {
			fact = e.unparse(x.AsSelect().Operand()) + "." + x.AsSelect().FieldName()
		}
	}))
	return fact
}
