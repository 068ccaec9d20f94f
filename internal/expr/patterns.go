package expr

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"sync"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// maxPattern limits the instructions in a compiled regular expression. In the worst case, a match runs every instruction for every
// byte of the text.
const maxPattern = 5_000

// ErrLongPattern is the error of a pattern that would take too long to match.
var ErrLongPattern = errors.New("has a pattern that is too large (more than 5,000 instructions)")

// Pattern is a compiled regular expression.
type Pattern struct {
	text string
	size int // number of instructions in the compiled pattern
	*regexp.Regexp
}

// patterns are the regular expressions of one expression.
type patterns struct {
	fixed map[string]*Pattern // patterns written as string literals
	mu    sync.Mutex
	last  *Pattern // caches the last pattern that was computed at run time
}

// fixedPatterns compiles the patterns that are literals in an expression.
func fixedPatterns(checked *ast.AST) (*patterns, error) {
	p := &patterns{fixed: map[string]*Pattern{}}
	var bad error
	ast.PostOrderVisit(checked.Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		if x.Kind() != ast.CallKind || x.AsCall().FunctionName() != overloads.Matches {
			return
		}
		args := x.AsCall().Args()
		if text, ok := literalText(args[len(args)-1]); ok && bad == nil {
			p.fixed[text], bad = CompilePattern(text)
		}
	}))
	return p, bad
}

// CompilePattern compiles a regular expression, unless it is too large.
func CompilePattern(text string) (*Pattern, error) {
	if len(text) > maxPattern {
		return nil, ErrLongPattern
	}
	parsed, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, err
	}
	size := instructions(parsed)
	if size > maxPattern {
		return nil, ErrLongPattern
	}
	compiled, err := regexp.Compile(text)
	if err != nil {
		return nil, err
	}
	return &Pattern{text, size, compiled}, nil
}

// instructions estimates the size of a compiled regular expression. The compiler expands a repetition such as x{5} into copies.
func instructions(r *syntax.Regexp) int {
	size := 1 + len(r.Rune)
	for _, sub := range r.Sub {
		size = min(size+instructions(sub), 2*maxPattern)
	}
	if r.Op == syntax.OpRepeat {
		size *= max(1, r.Min, r.Max)
	}
	return min(size, 2*maxPattern)
}

func (p *patterns) get(text string) (*Pattern, error) {
	if fixed := p.fixed[text]; fixed != nil {
		return fixed, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last != nil && p.last.text == text {
		return p.last, nil
	}
	compiled, err := CompilePattern(text)
	if err == nil {
		p.last = compiled
	}
	return compiled, err
}

func (p *patterns) matches(text, by ref.Val) ref.Val {
	in, ok1 := text.(types.String)
	written, ok2 := by.(types.String)
	if !ok1 || !ok2 {
		return types.NoSuchOverloadErr()
	}
	compiled, err := p.get(string(written))
	switch {
	case errors.Is(err, ErrLongPattern):
		return types.WrapErr(err)
	case err != nil:
		return types.WrapErr(fmt.Errorf("matches: %w", err))
	case compiled.steps(in) > maxCost:
		return types.WrapErr(errTooMany)
	}
	return types.Bool(compiled.MatchString(string(in)))
}

// steps returns the worst-case cost of matching text, in which every instruction runs for every byte.
func (p *Pattern) steps(text types.String) int { return p.size + p.size*len(text)/textStep }

// steps returns the cost of a finished call of matches().
func (p *patterns) steps(args []ref.Val) int {
	text, ok1 := args[0].(types.String)
	written, ok2 := args[1].(types.String)
	if !ok1 || !ok2 {
		return 1
	}
	if compiled, err := p.get(string(written)); err == nil {
		return compiled.steps(text)
	}
	return maxPattern
}
