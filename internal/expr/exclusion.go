package expr

import (
	"fmt"
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// This file finds out whether two conditions exclude each other by a fact that can change, as node.role == "primary" and node.role !=
// "primary" do.

// changing lists the facts of a node that may change before the next stage begins.
var changing = []string{"status", "role", "shards", "store_version", "store_id"}

// maxTests bounds the tests in all cases of a condition. A larger condition is not analysed.
const maxTests = 200

// Case is one way in which a condition can be true: all of its tests hold.
type Case []test

// test says that a part of an expression has one of some values or, with not, none of them.
type test struct {
	part   string
	values []string
	not    bool
	fact   string // the first fact in part that may change, such as node.role; "": none
}

// isAbsent stands for the value of an absent part. Neither == nor != holds for it.
const isAbsent = "absent"

// DividingFact returns the changing fact by which two conditions exclude each other. It returns "" if both can be true of one node, or if only
// facts that never change keep them apart.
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

// excludes reports whether two cases cannot both hold, and names the changing fact that keeps them apart. The fact is "" if one that never
// changes does so too.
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

// cases returns all ways in which a condition can have the value want.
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

// both combines each case of first with each case of second.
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

// test returns what must hold for a condition without && and || to have the value want.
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

// changingFact returns the first fact in a part that may change, or "".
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

// ReadsChangingFact reports whether the expression reads a fact of a node that may change during a run.
func ReadsChangingFact(e *Expr) bool { return e.changingFact(e.ast.Expr()) != "" }
