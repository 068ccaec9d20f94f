package expr

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"

	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Problems of playbooks and schedules.
const (
	CodeUnknownParam  = "unknown_param"  // An expression or a request uses a param that the playbook does not declare.
	CodeBadExpression = "bad_expression" // An expression or a template does not compile.
	CodeUnknownStatus = "unknown_status" // An expression tests for a node status that does not exist, such as `HELTHY`. In a document that is already stored, this is only a warning.
)

// issue is a problem at one character of an expression, counted from 0.
type issue struct {
	character int
	code      string
	message   string
}

// compile compiles an expression of a stage.
func (s *Scope) compile(text string, k Kind, stage int) (*Expr, []issue) {
	s.left--
	s.bytes -= len(text)
	switch {
	case strings.TrimSpace(text) == "":
		return nil, []issue{{0, yamltree.CodeMissing, "the expression is empty"}}
	case utf8.RuneCountInString(text) > MaxLength:
		return nil, []issue{{0, yamltree.CodeTooLarge, fmt.Sprintf("the expression is longer than %d characters", MaxLength)}}
	case s.left < 0 || s.bytes < 0:
		return nil, []issue{{0, yamltree.CodeTooLarge, fmt.Sprintf("the playbook has more than %d expressions, or more than %d bytes of expressions", maxExpressions, record.MaxPlaybookText)}}
	}
	env := s.env(k)
	clear(s.missed)
	checked, bad := env.Parse(text)
	if bad.Err() == nil {
		if issues := refuse(text, checked.NativeRep(), s.usesHidden); len(issues) > 0 {
			return nil, issues
		}
		checked, bad = env.Check(checked)
	}
	if bad.Err() != nil {
		return nil, s.explain(text, bad.Errors(), k)
	}
	if !k.allows(checked.OutputType()) {
		return nil, []issue{{0, yamltree.CodeWrongType, fmt.Sprintf("must be %s, but the expression returns %s", wantedOf[k], withArticle(cel.FormatCELType(checked.OutputType())))}}
	}
	e := &Expr{text: text, ast: checked.NativeRep(), readings: k.overReadings()}
	if k == forMessage {
		if issues := refuse(text, e.ast, beyondMessage); len(issues) > 0 {
			return nil, issues
		}
	}
	if issues := refuse(text, e.ast, func(x ast.Expr) string { return s.tooEarly(x, stage) }); len(issues) > 0 {
		return nil, issues
	}
	program, err := plan(env, e.ast)
	if err != nil {
		return nil, []issue{{0, CodeBadExpression, err.Error()}}
	}
	e.program, e.env = program, env
	e.mentions()
	e.compared = comparisons(e.ast)
	if k == ForExpect && (e.NeedsFacts() || e.NeedsAllNodes()) {
		return nil, []issue{{0, CodeBadExpression, "expect sees result, params, run, results, node.id and node.cluster, and no facts of nodes; check those with health"}}
	}
	return e, nil
}

// plan builds the program for a checked expression, with limits on time and memory.
func plan(env *cel.Env, checked *ast.AST) (cel.Program, error) {
	options, err := bounds(checked)
	if err != nil {
		return nil, fmt.Errorf("matches %w", err)
	}
	return env.PlanProgram(checked, append(options, cel.EvalOptions(cel.OptOptimize))...)
}

// refuse calls why() on every subexpression, and returns an issue for each non-empty message.
func refuse(text string, tree *ast.AST, why func(ast.Expr) string) (issues []issue) {
	for _, x := range parts(tree.Expr()) {
		if message := why(x); message != "" {
			issues = append(issues, issue{character(text, tree.SourceInfo().GetStartLocation(x.ID())), CodeBadExpression, message})
		}
	}
	return issues
}

// usesHidden refuses a variable that the scope hides.
func (s *Scope) usesHidden(x ast.Expr) string {
	if why := s.hidden[x.AsIdent()]; why != "" {
		return "cannot use " + x.AsIdent() + ": " + why
	}
	return ""
}

// tooEarly rejects a reference to the results of a later stage.
func (s *Scope) tooEarly(x ast.Expr, stage int) string {
	if name := fieldOf(x, "results"); name != "" && slices.IndexFunc(s.stages, func(n Stage) bool { return n.Name == name }) > stage {
		return "stage " + name + " runs after this one, so it has no results yet"
	}
	return ""
}

// character converts a CEL source location to a character index in the text.
func character(text string, place common.Location) int {
	line, before := 1, 0
	for _, r := range text {
		if line >= place.Line() {
			break
		}
		before++
		if r == '\n' {
			line++
		}
	}
	return before + max(0, place.Column())
}

// beyondMessage rejects the variables "nodes" and "results" in a message. Their values would be stale by the time a person reads
// the message.
func beyondMessage(x ast.Expr) string {
	if name := x.AsIdent(); name == "nodes" || name == "results" {
		return "an approval message can use only params and run, not " + name
	}
	return ""
}

// newlyWrong returns the issues that earlier versions did not report.
func (e *Expr) newlyWrong() []issue {
	if e == nil {
		return nil
	}
	return append(misleading(e.text), e.unknownStatuses()...)
}

// quotedTwice matches a string literal with typographic quotes just inside its own quotes.
var quotedTwice = regexp.MustCompile(`"[“”„‘’‚«»][^"]*[“”„‘’‚«»]"|'[“”„‘’‚«»][^']*[“”„‘’‚«»]'`)

// misleading finds invisible and confusable characters. These can occur only in string literals, because anywhere else they cause
// a compile error.
func misleading(text string) []issue {
	if at, problem := yamltree.Invisible(text); at >= 0 {
		return []issue{{at, yamltree.CodeEncoding, problem}}
	}
	if found := quotedTwice.FindStringIndex(text); found != nil {
		return []issue{{utf8.RuneCountInString(text[:found[0]]) + 1, CodeBadExpression, "the typographic quotes are part of this text; remove them"}}
	}
	return nil
}

// Kind is the purpose of an expression. It determines the available variables and the required result type.
type Kind int

const (
	ForNode    Kind = iota // a condition about a node
	ForGuard               // a condition about the cluster; it cannot use the variable "node"
	ForOrder               // for order_by
	ForGroup               // for groups.by
	forArgs                // for the args of a step
	ForExpect              // a condition about a finished action; it can use "result", node.id and node.cluster
	forMessage             // for messages, which can use only the variables "params" and "run"
	ForEffect              // a condition about a node after an action; it can also use the variable "before"

	// These kinds are for the health expressions in an agent's config file. They need a scope from NewReadingScope.
	ForStatus
	ForObjection
	ForText
	ForCount
	ForShards
	ForAttribute
)

func (k Kind) overReadings() bool { return k >= ForStatus }

var wantedOf = map[Kind]string{
	ForNode:    "true or false",
	ForGuard:   "true or false",
	ForExpect:  "true or false",
	ForEffect:  "true or false",
	ForOrder:   "a value that can be ordered (bool, number, string, duration, timestamp, or a list of those)",
	ForGroup:   "a string, an integer or a boolean",
	forArgs:    "a JSON value",
	forMessage: "a JSON value",

	ForStatus:    "a status, or true or false",
	ForObjection: "a reason, or true or false",
	ForText:      "a string or an integer",
	ForCount:     "an integer",
	ForShards:    "a list",
	ForAttribute: "a JSON value",
}

func (k Kind) allows(t *cel.Type) bool {
	switch t.Kind() {
	case types.DynKind, types.AnyKind, types.TypeParamKind:
		return true // checked when it is evaluated
	case types.BoolKind:
		return k != ForText && k != ForCount && k != ForShards
	}
	switch k {
	case ForOrder:
		if t.Kind() == types.ListKind {
			return slices.IndexFunc(t.Parameters(), func(t *cel.Type) bool { return !ForOrder.allows(t) }) < 0
		}
		return slices.Contains([]types.Kind{types.IntKind, types.UintKind, types.DoubleKind, types.StringKind,
			types.TimestampKind, types.DurationKind}, t.Kind())
	case ForStatus, ForObjection:
		return t.Kind() == types.StringKind
	case ForCount:
		return t.Kind() == types.IntKind
	case ForShards:
		return t.Kind() == types.ListKind
	case ForGroup, ForText:
		return t.Kind() == types.StringKind || t.Kind() == types.IntKind
	case forArgs, forMessage, ForAttribute:
		return t.Kind() != types.BytesKind && t.Kind() != types.TypeKind && t.Kind() != types.OpaqueKind
	}
	return false
}
