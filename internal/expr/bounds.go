package expr

import (
	"errors"
	"slices"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"

	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// CEL's own cost limit is not enough. It ends an evaluation only after an expensive call, and counts only the outer size of values. For
// example, nodes.map(n, nodes) is cheap, because all its items are the same list. But comparing two such values would take minutes, and
// encoding one would use all memory. So there are three more bounds:
//
//   - Every list and map is measured when an expression builds it (measured).
//   - A call that may be very slow or return a huge result is checked in advance (bounded_functions.go).
//   - Every call is charged for the amount of data that it processes (cost.go).
const (
	maxHeld = 2_000_000 // maximum size of a computed value, as counted by work(); 10,000 nodes count as a few hundred thousand
	maxText = 1 << 20   // maximum length of a computed string, in bytes
)

var (
	errTooLarge = errors.New("builds a value that is too large (more than 2,000,000 parts)")
	errLongText = errors.New("builds a text that is too large (more than 1 MiB)")
	errTooMany  = errors.New("needs too many steps (more than 5,000,000)")
)

// bounds returns the options that keep an expression from taking too much time or memory.
func bounds(checked *ast.AST) ([]cel.ProgramOption, error) {
	if plain(checked) {
		return nil, nil
	}
	patterns, err := fixedPatterns(checked)
	if err != nil {
		return nil, err
	}
	watched := makers(checked)
	options := append(boundedCalls(patterns), costs(checked, patterns)...)
	return append(options,
		cel.CustomDecoratorV2(func(i interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
			if call, is := i.(interpreter.InterpretableCall); is && call.Function() == overloads.Matches {
				return &opaque{i}, nil
			}
			// A field selection on a measured subexpression has the same ID, and must not be wrapped.
			if _, selection := i.(interpreter.InterpretableAttribute); selection || !watched[i.ID()] {
				return i, nil
			}
			call, is := i.(interpreter.InterpretableCall)
			return &measured{i, is && call.Function() == operators.Add}, nil
		})), nil
}

// opaque hides a call of matches() from CEL's optimizer, which would replace the bounded function with its own.
type opaque struct{ interpreter.InterpretableV2 }

// plain reports whether an expression only selects, compares and calculates. The cost of such an expression is limited by its
// length, and tracking the cost would take longer than evaluating it.
func plain(checked *ast.AST) bool {
	return !slices.ContainsFunc(parts(checked.Expr()), func(x ast.Expr) bool {
		return x.Kind() == ast.ComprehensionKind || x.Kind() == ast.CallKind && !plainCall(checked, x)
	})
}

func plainCall(checked *ast.AST, x ast.Expr) bool {
	args := x.AsCall().Args()
	switch name := x.AsCall().FunctionName(); name {
	case operators.Add:
		return scalar(checked, x)
	case operators.Equals, operators.NotEquals:
		return scalar(checked, args[0]) || scalar(checked, args[1]) || text(checked, args[0]) || text(checked, args[1])
	case operators.In:
		return args[1].Kind() == ast.ListKind || checked.GetType(args[1].ID()).Kind() == types.MapKind
	case operators.Negate, operators.LogicalAnd, operators.LogicalOr, operators.LogicalNot, operators.Conditional, operators.Index,
		operators.Subtract, operators.Multiply, operators.Divide, operators.Modulo,
		operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals,
		overloads.Size, overloads.StartsWith, overloads.EndsWith, overloads.Contains:
		return true
	}
	return false
}

func scalar(checked *ast.AST, x ast.Expr) bool {
	switch checked.GetType(x.ID()).Kind() {
	case types.BoolKind, types.IntKind, types.UintKind, types.DoubleKind, types.DurationKind, types.TimestampKind, types.NullTypeKind:
		return true
	}
	return false
}

func text(checked *ast.AST, x ast.Expr) bool {
	return checked.GetType(x.ID()).Kind() == types.StringKind
}

// makers returns the IDs of the subexpressions that build lists and maps.
func makers(checked *ast.AST) map[int64]bool {
	watched := map[int64]bool{}
	accumulators := map[string]bool{}
	ast.PostOrderVisit(checked.Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		if x.Kind() == ast.ComprehensionKind {
			accumulators[x.AsComprehension().AccuVar()] = true
		}
	}))
	// This set contains the operations that append to a macro's result. They are skipped, because the final result is measured.
	growing := map[int64]bool{}
	ast.PostOrderVisit(checked.Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		if x.Kind() == ast.CallKind && x.AsCall().FunctionName() == operators.Add {
			args := x.AsCall().Args()
			if first := args[0]; first.Kind() == ast.IdentKind && accumulators[first.AsIdent()] {
				growing[x.ID()], growing[args[1].ID()] = true, true
			}
		}
	}))
	ast.PostOrderVisit(checked.Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		if scalar(checked, x) || text(checked, x) {
			return
		}
		switch x.Kind() {
		case ast.ComprehensionKind:
			watched[x.ID()] = true
		case ast.ListKind, ast.MapKind, ast.CallKind:
			selects := x.AsCall().FunctionName() == operators.Index || x.AsCall().FunctionName() == operators.Conditional
			watched[x.ID()] = !selects && !growing[x.ID()] && hasVariables(x)
		}
	}))
	return watched
}

func hasVariables(x ast.Expr) bool {
	return slices.ContainsFunc(parts(x), func(x ast.Expr) bool { return x.Kind() == ast.IdentKind })
}

// measured wraps a subexpression, and fails if its result is too large. The measurement itself counts towards the cost.
type measured struct {
	interpreter.InterpretableV2
	sum bool // true if the subexpression is an addition
}

func (m *measured) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	result := m.InterpretableV2.Exec(frame)
	held := work(result, maxHeld)
	if held > maxHeld {
		return types.LabelErrNode(m.ID(), types.WrapErr(errTooLarge))
	}
	if costs := frame.CostTracker(); costs != nil {
		for range held / 4 {
			costs.Qualify(m.ID()) // charges one step; the tracker has no method for adding cost directly
		}
	}
	if list, ok := result.(traits.Lister); ok && m.sum {
		// Flatten the concatenation. CEL only links the two lists, so reading an item of 100 concatenated lists would take 100 steps.
		return types.NewMutableList(types.DefaultTypeAdapter).Add(list).(traits.MutableLister).ToImmutableList()
	}
	return result
}

func (m *measured) Eval(vars interpreter.Activation) ref.Val {
	return interpreter.EvalActivation(vars, m.Exec)
}

// work returns the size of v: one for each value, plus one for each 16 bytes of a string. It stops counting once it exceeds the
// given limit.
func work(v any, most int) int {
	left := most
	weigh(v, &left, 0)
	return most - left
}

// weigh subtracts the size of v from *left, and stops once *left is negative.
func weigh(v any, left *int, depth int) {
	*left--
	if depth > 2*yamltree.MaxDepth {
		*left = -1
	}
	if *left < 0 {
		return
	}
	switch v := v.(type) {
	case map[string]any:
		for key, item := range v {
			*left -= len(key) / textStep
			weigh(item, left, depth+1)
		}
	case record.Document:
		weigh(map[string]any(v), left, depth)
	case string:
		*left -= len(v) / textStep
	case types.String:
		*left -= len(v) / textStep
	case types.Bytes:
		*left -= len(v) / textStep
	case []any:
		for _, item := range v {
			if *left < 0 {
				return
			}
			weigh(item, left, depth+1)
		}
	case traits.Mapper:
		if object, ok := v.Value().(map[string]any); ok {
			weigh(object, left, depth)
			return
		}
		for it := v.Iterator(); *left >= 0 && it.HasNext() == types.True; {
			key := it.Next()
			weigh(key, left, depth+1)
			weigh(v.Get(key), left, depth+1)
		}
	case traits.Lister:
		// Iterate instead of calling Value(), which may copy a list once for every place where the list occurs.
		for it := v.Iterator(); *left >= 0 && it.HasNext() == types.True; {
			weigh(it.Next(), left, depth+1)
		}
	}
}
