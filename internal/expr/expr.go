// Package expr compiles and evaluates the expressions and templates of playbooks, and the expressions over an agent's readings. It is the
// only package that knows CEL.
//
// A Scope defines what the expressions of one document can refer to, and a Reader compiles them from YAML. Every evaluation has
// limits on time and memory: see bounds.go. An expression that depends on an absent fact is neither true nor false: see ErrAbsent.
//
// Package playbook re-exports some of these types as aliases, so their exported methods are public API. Helpers that only the parser needs
// are therefore functions, not methods. The tests are in internal/agent/health and in playbook, because they embed expressions in documents.
package expr

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
	"cel.dev/cel-go/parser"

	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

const (
	MaxLength          = 4096   // maximum length of an expression, in characters
	maxExpressions     = 20_000 // maximum number of expressions in a playbook
	maxUnknownStatuses = 20     // maximum number of unknown statuses reported per expression
	maxErrorText       = 1024   // maximum length of a CEL error in bytes; such errors may quote values
	// maxCost limits the cost of one evaluation, in steps. A filter over 10,000 nodes costs a few hundred thousand.
	maxCost = 5_000_000
	// maxValue limits the size of an expression's result. Each value and each byte of a string counts as one.
	maxValue = 1 << 20
)

// ErrAbsent is the error of an expression that depends on an unknown fact. Its message names the fact.
var ErrAbsent = errors.New("a fact is absent")

// absent is the ErrAbsent for one fact.
type absent struct{ fact string }

func (a *absent) Error() string        { return a.fact + " is absent" }
func (a *absent) Is(target error) bool { return target == ErrAbsent }

// Vars are the variables of an expression: "params", "run", "cluster", "node", "nodes" and "results". A wait_for expression also
// has "before". The values have the same types as in a Document, except that a param may also be a time.Duration.
//
// A fact that is missing, nil or "" is absent. A missing variable is empty. A variable may be a func() any, which is called only if the
// expression mentions it.
type Vars = map[string]any

// Expr is a compiled expression. Any number of goroutines may evaluate it at the same time.
type Expr struct {
	text     string
	program  cel.Program
	ast      *ast.AST
	node     bool
	facts    bool
	allNodes bool
	runtime  bool
	before   bool
	compared []comparison
	readings bool // true if the expression uses an agent's readings, so every missing value is an absent fact

	env   *cel.Env
	parts sync.Map // caches the programs of subexpressions by AST ID, for Explain
}

// String returns the expression as written.
func (e *Expr) String() string { return e.text }

// Bool evaluates a condition. The error is ErrAbsent if the result depends on an absent fact.
func (e *Expr) Bool(v Vars) (bool, error) { return e.truth(v, nil) }

func (e *Expr) truth(v Vars, within *Steps) (bool, error) {
	result, err := e.eval(v, within)
	if err != nil {
		return false, err
	}
	truth, ok := result.(types.Bool)
	if !ok {
		return false, fmt.Errorf("expression %s returns %s, not true or false", yamltree.Quote(e.text), typeName(result))
	}
	return bool(truth), nil
}

// Value evaluates an expression. The result is a value that a Document can hold, a uint64, a time.Duration or a time.Time. The
// error is ErrAbsent if the result depends on an absent fact.
func (e *Expr) Value(v Vars) (any, error) { return e.value(v, new(maxValue), nil) }

func (e *Expr) value(v Vars, left *int, within *Steps) (any, error) {
	result, err := e.eval(v, within)
	if err != nil {
		return nil, err
	}
	plain, err := native(result, left, 0)
	if err != nil {
		return nil, fmt.Errorf("expression %s: %w", yamltree.Quote(e.text), err)
	}
	return plain, nil
}

func (e *Expr) eval(v Vars, within *Steps) (ref.Val, error) {
	if within.Spent() {
		return nil, fmt.Errorf("expression %s %w", yamltree.Quote(e.text), errTooManyInAll)
	}
	result, details, err := e.program.Eval(variables(v))
	within.spend(details)
	if err == nil {
		return result, nil
	}
	if gone, ok := errors.AsType[*absent](err); ok {
		return nil, gone
	}
	if failure, ok := errors.AsType[*types.Err](err); ok {
		if fact := e.missingFact(failure); fact != "" {
			return nil, &absent{fact: fact}
		}
	}
	return nil, e.failure(err)
}

// failure turns a CEL error into a readable error. If a limit stopped the evaluation, it names the offending subexpression.
func (e *Expr) failure(err error) error {
	var cancelled interpreter.EvalCancelledError
	if errors.As(err, &cancelled) && cancelled.Cause == interpreter.CostLimitExceeded {
		return fmt.Errorf("expression %s %w; simplify it", yamltree.Quote(e.text), errTooMany)
	}
	var failure *types.Err
	for _, bound := range []error{errTooLarge, errLongText, errTooMany, ErrLongPattern} {
		if errors.Is(err, bound) && errors.As(err, &failure) {
			return fmt.Errorf("expression %s: %s %w; simplify it", yamltree.Quote(e.text), yamltree.Quote(e.written(failure)), bound)
		}
	}
	message := err.Error()
	if len(message) > maxErrorText {
		return fmt.Errorf("expression %s: %s…", yamltree.Quote(e.text), strings.ToValidUTF8(message[:maxErrorText], ""))
	}
	return fmt.Errorf("expression %s: %w", yamltree.Quote(e.text), err)
}

// written returns the source text of the subexpression that failed.
func (e *Expr) written(failure *types.Err) string { return unparse(e.ast, e.place(failure), e.text) }

// unparse returns the source text of a subexpression, or fallback if CEL cannot produce it.
func unparse(tree *ast.AST, part ast.Expr, fallback string) string {
	text, err := parser.Unparse(part, tree.SourceInfo())
	if err != nil {
		return fallback
	}
	return text
}

func (e *Expr) place(failure *types.Err) ast.Expr {
	place := e.ast.Expr()
	ast.PostOrderVisit(e.ast.Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		if x.ID() == failure.NodeID() {
			place = x
		}
	}))
	return place
}

// variables adapts Vars to CEL.
type variables Vars

func (v variables) ResolveName(name string) (any, bool) {
	found := v[name]
	if found == nil {
		switch name {
		case "params", "run", "cluster", "results", "node", "before", "result":
			return noObject, true
		case "nodes":
			return []any{}, true
		}
		return nil, false
	}
	if lazy, ok := found.(func() any); ok {
		return lazy(), true
	}
	if document, ok := found.(record.Document); ok {
		return map[string]any(document), true
	}
	return found, true
}

func (v variables) Parent() cel.Activation { return nil }

// missingFact returns the absent fact that made an evaluation fail, or "" if it failed for another reason. A missing key or index
// in "node", "nodes" or "results" counts as an absent fact, because it may appear later. A missing key in params is a real error.
func (e *Expr) missingFact(failure *types.Err) string {
	// CEL does not export the types of these errors.
	text := failure.Error()
	if !strings.HasPrefix(text, "no such key: ") && !strings.HasPrefix(text, "index out of bounds: ") {
		return ""
	}
	if !e.aboutFacts(e.place(failure), 0) {
		return ""
	}
	written := e.written(failure)
	if key, missing := strings.CutPrefix(text, "no such key: "); missing && strings.HasSuffix(written, "."+key) {
		return written
	}
	return written + " (" + text + ")"
}

// aboutFacts reports whether x comes from "node", "nodes" or "results", directly or through the variables of macros.
func (e *Expr) aboutFacts(x ast.Expr, depth int) bool {
	if depth > 10 || e.readings {
		return true
	}
	ranges := map[string]ast.Expr{}
	ast.PostOrderVisit(e.ast.Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		if x.Kind() == ast.ComprehensionKind {
			ranges[x.AsComprehension().IterVar()] = x.AsComprehension().IterRange()
			ranges[x.AsComprehension().IterVar2()] = x.AsComprehension().IterRange()
		}
	}))
	return slices.ContainsFunc(parts(x), func(x ast.Expr) bool {
		name := x.AsIdent()
		from, looped := ranges[name]
		return slices.Contains([]string{"node", "nodes", "before", "results", "result"}, name) || looped && name != "" && e.aboutFacts(from, depth+1)
	})
}
