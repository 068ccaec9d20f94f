package expr

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

const (
	maxReadings    = 8   // maximum number of values per explanation, and per node
	maxNodes       = 3   // maximum number of nodes in an explanation
	maxReadingText = 200 // maximum length of a value or its name, in bytes
	maxShownItems  = 5   // maximum number of list items shown
)

// Explanation lists the values that decided a condition.
type Explanation struct {
	// Nodes lists the first few nodes that determined the result, such as the nodes that fail the test in nodes.all. NodeCount
	// counts all such nodes.
	Nodes     []NodeReadings
	NodeCount int
	Readings  []Reading // values that do not belong to one of these nodes
}

// NodeReadings are the values that an expression read about one node.
type NodeReadings struct {
	Node     string
	Readings []Reading
}

// Reading is a value that an expression read, named as in the expression. The field Value is nil for an absent value. Any other
// value becomes a bool, an int64, a float64 or a string.
type Reading struct {
	Name  string
	Value any
}

// Explain says why a condition is true, false or undecided. For && and ||, it covers only the operands that determined the result.
//
// *left is a cost budget that several explanations may share. If it is used up, the explanation is empty.
func (e *Expr) Explain(v Vars, left *int) Explanation {
	x := &explainer{expr: e, left: left, labels: map[string]string{}}
	x.into = &x.found.Readings
	x.explainOutcome(e.ast.Expr(), variables(v), x.outcome(e.ast.Expr(), variables(v)))
	return x.found
}

// outcome is the value of a condition.
type outcome int

const (
	isFalse outcome = iota
	isTrue
	isNeither // the condition depends on an absent fact, or its evaluation fails
)

func (o outcome) not() outcome {
	switch o {
	case isFalse:
		return isTrue
	case isTrue:
		return isFalse
	}
	return isNeither
}

type explainer struct {
	expr   *Expr
	left   *int
	found  Explanation
	into   *[]Reading        // the list that new readings are appended to
	labels map[string]string // display names for macro variables that iterate over items other than nodes
}

// bound is a CEL activation extended with the loop variable of a macro.
type bound struct {
	cel.Activation
	name  string
	value ref.Val
}

func (b bound) ResolveName(name string) (any, bool) {
	if name == b.name {
		return b.value, true
	}
	return b.Activation.ResolveName(name)
}

func (b bound) Parent() cel.Activation { return b.Activation }

// eval evaluates a part of the expression.
func (x *explainer) eval(part ast.Expr, vars cel.Activation) (ref.Val, error) {
	if *x.left <= 0 {
		return nil, errTooLarge
	}
	program, err := x.expr.partProgram(part)
	if err != nil {
		return nil, err
	}
	result, details, err := program.Eval(vars)
	*x.left--
	if details != nil && details.ActualCost() != nil {
		*x.left -= int(min(*details.ActualCost(), maxCost))
	}
	return result, err
}

// partProgram compiles a subexpression, and caches the program.
func (e *Expr) partProgram(part ast.Expr) (cel.Program, error) {
	if known, ok := e.parts.Load(part.ID()); ok {
		return known.(cel.Program), nil
	}
	checked := ast.NewCheckedAST(ast.NewAST(part, e.ast.SourceInfo()), e.ast.TypeMap(), e.ast.ReferenceMap())
	program, err := plan(e.env, checked)
	if err != nil {
		return nil, err
	}
	e.parts.Store(part.ID(), program)
	return program, nil
}

func (x *explainer) outcome(condition ast.Expr, vars cel.Activation) outcome {
	result, err := x.eval(condition, vars)
	switch {
	case err == nil && result == types.True:
		return isTrue
	case err == nil && result == types.False:
		return isFalse
	}
	return isNeither
}

// explainOutcome records the values that determined a condition's outcome.
func (x *explainer) explainOutcome(condition ast.Expr, vars cel.Activation, what outcome) {
	switch condition.Kind() {
	case ast.CallKind:
		args := condition.AsCall().Args()
		switch condition.AsCall().FunctionName() {
		case operators.LogicalAnd, operators.LogicalOr:
			for _, arg := range args {
				if x.outcome(arg, vars) == what { // this operand determined the result
					x.explainOutcome(arg, vars, what)
				}
			}
			return
		case operators.LogicalNot:
			x.explainOutcome(args[0], vars, what.not())
			return
		case operators.Conditional:
			chosen := x.outcome(args[0], vars)
			x.explainOutcome(args[0], vars, chosen)
			if chosen != isNeither {
				x.explainOutcome(args[2-int(chosen)], vars, what)
			}
			return
		}
		explained := x.size(condition.AsCall(), vars)
		if explained {
			return
		}
	case ast.ComprehensionKind:
		if test := x.test(condition); test != nil {
			x.items(condition, test, vars, what)
			return
		}
	}
	x.read(condition, vars)
}

// test returns the condition that the macro all(), exists() or exists_one() applies to each item. It returns nil for other macros.
func (x *explainer) test(macro ast.Expr) ast.Expr {
	call, ok := x.expr.ast.SourceInfo().GetMacroCall(macro.ID())
	if !ok || macro.AsComprehension().HasIterVar2() || macro.AsComprehension().LoopStep().Kind() != ast.CallKind {
		return nil
	}
	args := macro.AsComprehension().LoopStep().AsCall().Args()
	switch call.AsCall().FunctionName() {
	case operators.All, operators.Exists:
		return args[1] // result && test, result || test
	case operators.ExistsOne, "existsOne":
		return args[0] // test ? result + 1 : result
	}
	return nil
}

// size explains a condition such as nodes.filter(…).size() >= 2. If too few items pass the filter, it records the failing items. If
// too many pass, it records the passing items. It returns false for any other kind of condition.
func (x *explainer) size(condition ast.CallExpr, vars cel.Activation) bool {
	function, args := condition.FunctionName(), condition.Args()
	if !slices.Contains([]string{operators.Greater, operators.GreaterEquals, operators.Less, operators.LessEquals, operators.Equals}, function) {
		return false
	}
	for i, arg := range args {
		filter := x.filterIn(arg)
		if filter == nil {
			continue
		}
		size, _ := x.eval(arg, vars)
		other, _ := x.eval(args[1-i], vars)
		have, ok := size.(types.Int)
		limit, ok2 := other.(types.Int)
		if !ok || !ok2 {
			return false
		}
		// atLimit is true if, at the limit, one more item would change the result of the comparison.
		atLimit := (function == operators.Greater || function == operators.LessEquals) == (i == 0)
		what := isTrue
		if have < limit || have == limit && atLimit {
			what = isFalse
		}
		x.items(filter, filter.AsComprehension().LoopStep().AsCall().Args()[0], vars, what)
		return true
	}
	return false
}

// filterIn returns the filter call in a subexpression such as list.filter(…).size(), or nil for any other subexpression.
func (x *explainer) filterIn(part ast.Expr) ast.Expr {
	if part.Kind() != ast.CallKind || part.AsCall().FunctionName() != "size" {
		return nil
	}
	of := part.AsCall().Target()
	if !part.AsCall().IsMemberFunction() {
		of = part.AsCall().Args()[0]
	}
	if call, ok := x.expr.ast.SourceInfo().GetMacroCall(of.ID()); !ok || call.AsCall().FunctionName() != operators.Filter {
		return nil
	}
	return of
}

// items records the list items that determined the outcome of a macro.
func (x *explainer) items(macro, test ast.Expr, vars cel.Activation, what outcome) {
	loop := macro.AsComprehension()
	list, err := x.eval(loop.IterRange(), vars)
	items, ok := list.(traits.Lister)
	if err != nil || !ok {
		x.read(loop.IterRange(), vars)
		return
	}
	var matching, others []bound
	for it := items.Iterator(); it.HasNext() == types.True && *x.left > 0; {
		b := bound{vars, loop.IterVar(), it.Next()}
		if x.outcome(test, b) == what {
			matching = append(matching, b)
		} else {
			others = append(others, b)
		}
	}
	call, _ := x.expr.ast.SourceInfo().GetMacroCall(macro.ID())
	if macro := call.AsCall().FunctionName(); what == isFalse && (macro == operators.ExistsOne || macro == "existsOne") && len(others) > 0 {
		matching, what = others, isTrue // more than one item passes the test
	}
	if len(matching) == 0 {
		x.read(loop.IterRange(), vars)
		return
	}
	nodes := x.isNodes(loop.IterRange()) && x.into == &x.found.Readings
	if nodes {
		x.found.NodeCount += len(matching)
	}
	for i, b := range matching {
		switch {
		case !nodes && len(*x.into) >= maxReadings, nodes && len(x.found.Nodes) >= maxNodes:
			return
		case nodes:
			x.node(test, b, what)
		default:
			x.item(test, b, what, x.name(loop.IterRange())+"["+itemName(b.value, i)+"]")
		}
	}
}

// node records the values that determined the test's outcome for one node.
func (x *explainer) node(test ast.Expr, b bound, what outcome) {
	of := NodeReadings{Node: itemName(b.value, 0)}
	x.into = &of.Readings
	x.explainOutcome(test, b, what)
	x.into = &x.found.Readings
	x.found.Nodes = append(x.found.Nodes, of)
}

func (x *explainer) item(test ast.Expr, b bound, what outcome, label string) {
	labels := x.labels
	x.labels = maps.Clone(labels)
	x.labels[b.name] = label
	x.explainOutcome(test, b, what)
	x.labels = labels
}

// itemName returns the id of an item or, if it has none, its index.
func itemName(item ref.Val, at int) string {
	if id, ok := objectOf(item)["id"].(string); ok && id != "" {
		return id
	}
	return strconv.Itoa(at)
}

func (x *explainer) isNodes(list ast.Expr) bool {
	t := x.expr.ast.GetType(list.ID())
	return t.Kind() == types.ListKind && len(t.Parameters()) == 1 && t.Parameters()[0].TypeName() == typeNode
}

// read records the values that a subexpression refers to. The result of a macro counts as one value.
func (x *explainer) read(part ast.Expr, vars cel.Activation) {
	switch {
	case isPath(part), part.Kind() == ast.ComprehensionKind, part.Kind() == ast.SelectKind && part.AsSelect().IsTestOnly():
		x.note(part, vars)
	case part.Kind() == ast.SelectKind:
		x.read(part.AsSelect().Operand(), vars)
	case part.Kind() == ast.ListKind:
		for _, item := range part.AsList().Elements() {
			x.read(item, vars)
		}
	case part.Kind() == ast.CallKind:
		if part.AsCall().IsMemberFunction() {
			x.read(part.AsCall().Target(), vars)
		}
		for _, arg := range part.AsCall().Args() {
			x.read(arg, vars)
		}
	}
}

func (x *explainer) note(part ast.Expr, vars cel.Activation) {
	name := record.CleanText(x.name(part), maxReadingText)
	if len(*x.into) >= maxReadings || slices.ContainsFunc(*x.into, func(r Reading) bool { return r.Name == name }) {
		return
	}
	result, err := x.eval(part, vars)
	if errors.Is(err, errTooLarge) {
		return
	}
	r := Reading{Name: name}
	if err == nil {
		r.Value = x.shown(result, 0)
	}
	*x.into = append(*x.into, r)
}

// isPath reports whether a subexpression is a variable, optionally followed by field selections and indexes.
func isPath(part ast.Expr) bool {
	switch part.Kind() {
	case ast.IdentKind:
		return true
	case ast.SelectKind:
		return !part.AsSelect().IsTestOnly() && isPath(part.AsSelect().Operand())
	case ast.CallKind:
		call := part.AsCall()
		return call.FunctionName() == operators.Index && isPath(call.Args()[0])
	}
	return false
}

// name returns the display name of a subexpression.
func (x *explainer) name(part ast.Expr) string {
	switch {
	case part.Kind() == ast.IdentKind && x.labels[part.AsIdent()] != "":
		return x.labels[part.AsIdent()]
	case part.Kind() == ast.SelectKind && !part.AsSelect().IsTestOnly():
		return x.name(part.AsSelect().Operand()) + "." + part.AsSelect().FieldName()
	}
	return unparse(x.expr.ast, part, x.expr.text)
}

// shown converts a value to the form in which it is stored and shown.
func (x *explainer) shown(v ref.Val, depth int) any {
	switch v := v.(type) {
	case types.Bool:
		return bool(v)
	case types.Int:
		return int64(v)
	case types.Double:
		return float64(v)
	case types.String:
		return record.CleanText(string(v), maxReadingText)
	case types.Duration:
		return yamltree.FormatDuration(v.Duration)
	case types.Timestamp:
		return v.Time.UTC().Format(time.RFC3339Nano)
	case types.Null:
		return "null"
	case traits.Mapper:
		if id := objectOf(v)["id"]; id != nil {
			return x.shownText(id)
		}
		return "a map of " + fmt.Sprint(v.Size().Value())
	case traits.Lister:
		return x.shownList(v, depth)
	}
	return x.shownText(v.Value())
}

func (x *explainer) shownText(value any) string {
	return record.CleanText(fmt.Sprint(value), maxReadingText)
}

func (x *explainer) shownList(list traits.Lister, depth int) any {
	if depth > 2 {
		return "a list"
	}
	var items []string
	size := 0
	for it := list.Iterator(); it.HasNext() == types.True; size++ {
		if item := it.Next(); len(items) < maxShownItems {
			items = append(items, fmt.Sprint(x.shown(item, depth+1)))
		}
	}
	if more := size - len(items); more > 0 {
		items = append(items, fmt.Sprintf("and %d more", more))
	}
	return x.shownText("[" + strings.Join(items, ", ") + "]")
}
