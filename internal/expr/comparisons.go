package expr

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// statuses lists every status that a node can have.
var statuses = []string{string(record.StatusHealthy), string(record.StatusUnhealthy), string(record.StatusUnavailable), string(record.StatusJoining),
	string(record.StatusLeaving), string(record.StatusNotInCluster), string(record.StatusUnknown), string(record.StatusUnreachable)}

// otherStatuses maps the status names of other tools to ours.
var otherStatuses = map[string][]record.Status{
	"UP": healthy, "ONLINE": healthy, "READY": healthy, "OK": healthy, "RUNNING": healthy, "ALIVE": healthy, "ACTIVE": healthy, "AVAILABLE": healthy, "GREEN": healthy,
	"DOWN": down, "OFFLINE": down, "DEAD": down, "STOPPED": down, "INACTIVE": down, "LOST": down,
	"FAILED": unhealthy, "DEGRADED": unhealthy, "SICK": unhealthy, "YELLOW": unhealthy, "RED": unhealthy, "NOT_READY": unhealthy, "NOTREADY": unhealthy,
	"STARTING": joining, "SYNCING": joining, "RECOVERING": joining, "BOOTSTRAPPING": joining,
}

var (
	healthy   = []record.Status{record.StatusHealthy}
	unhealthy = []record.Status{record.StatusUnhealthy}
	joining   = []record.Status{record.StatusJoining}
	down      = []record.Status{record.StatusUnavailable, record.StatusUnreachable} // the datastore or the agent does not answer
)

// otherRoles are roles that people mistake for statuses.
var otherRoles = []string{"PRIMARY", "SECONDARY", "MASTER", "REPLICA", "SLAVE", "LEADER", "FOLLOWER", "STANDBY", "ARBITER"}

// source says which node fact a subexpression evaluates to.
type source struct {
	fact string   // "status", "role", or empty for anything else
	also []string // other possible results, such as "none" in has(node.role) ? node.role : "none"
}

// comparison is a comparison between a node fact and a string literal.
type comparison struct {
	fact     string
	with     string
	operator string
	left     string // the fact as it was written
	text     int64  // the ID of the string literal
}

// comparer finds the comparisons of an expression.
type comparer struct {
	checked *ast.AST
	found   []comparison
}

func comparisons(checked *ast.AST) []comparison {
	c := &comparer{checked: checked}
	c.visit(checked.Expr(), map[string]source{})
	return c.found
}

// visit finds the comparisons in a subexpression. vars maps the variables of the enclosing macros to the facts that they hold.
func (c *comparer) visit(x ast.Expr, vars map[string]source) {
	switch x.Kind() {
	case ast.CallKind:
		call := x.AsCall()
		if call.IsMemberFunction() {
			c.visit(call.Target(), vars)
		}
		for _, arg := range call.Args() {
			c.visit(arg, vars)
		}
		c.compare(call, vars)
	case ast.ComprehensionKind:
		loop := x.AsComprehension()
		c.visit(loop.IterRange(), vars)
		inner := maps.Clone(vars)
		inner[loop.IterVar()], inner[loop.IterVar2()], inner[loop.AccuVar()] = c.items(loop.IterRange(), vars), source{}, source{}
		c.visit(loop.LoopStep(), inner)
		c.visit(loop.Result(), inner)
	case ast.ListKind:
		for _, item := range x.AsList().Elements() {
			c.visit(item, vars)
		}
	case ast.MapKind:
		for _, entry := range x.AsMap().Entries() {
			c.visit(entry.AsMapEntry().Key(), vars)
			c.visit(entry.AsMapEntry().Value(), vars)
		}
	case ast.SelectKind:
		c.visit(x.AsSelect().Operand(), vars)
	}
}

// compare records the string literals that a call compares with a fact. A literal can stand alone, or be a list item or a map key.
func (c *comparer) compare(call ast.CallExpr, vars map[string]source) {
	function, args := call.FunctionName(), call.Args()
	switch function {
	case operators.Equals, operators.NotEquals:
		c.note(function, args[0], c.source(args[0], vars), args[1])
		c.note(function, args[1], c.source(args[1], vars), args[0])
	case operators.In:
		c.note(function, args[0], c.source(args[0], vars), textsOf(args[1])...)
		c.note(function, args[1], c.items(args[1], vars), args[0])
	case operators.Index: // indexing a map such as {"HEALTHY": 0}
		c.note(function, args[1], c.source(args[1], vars), textsOf(args[0])...)
	}
}

// textsOf returns the items of a list literal, or the keys of a map literal.
func textsOf(x ast.Expr) []ast.Expr {
	switch x.Kind() {
	case ast.ListKind:
		return x.AsList().Elements()
	case ast.MapKind:
		var keys []ast.Expr
		for _, entry := range x.AsMap().Entries() {
			keys = append(keys, entry.AsMapEntry().Key())
		}
		return keys
	}
	return nil
}

func (c *comparer) note(operator string, left ast.Expr, of source, with ...ast.Expr) {
	if of.fact == "" || len(with) == 0 {
		return
	}
	written := unparse(c.checked, left, "node."+of.fact)
	for _, x := range with {
		if text, ok := literalText(x); ok && !slices.Contains(of.also, text) {
			c.found = append(c.found, comparison{of.fact, text, operator, written, x.ID()})
		}
	}
}

func literalText(x ast.Expr) (string, bool) {
	if x.Kind() != ast.LiteralKind {
		return "", false
	}
	text, ok := x.AsLiteral().(types.String)
	return string(text), ok
}

// source returns the fact that a subexpression evaluates to.
func (c *comparer) source(x ast.Expr, vars map[string]source) source {
	switch x.Kind() {
	case ast.IdentKind:
		return vars[x.AsIdent()]
	case ast.SelectKind:
		field := x.AsSelect().FieldName()
		if !x.AsSelect().IsTestOnly() && (field == "status" || field == "role") && c.checked.GetType(x.AsSelect().Operand().ID()).TypeName() == typeNode {
			return source{fact: field}
		}
	case ast.CallKind:
		if args := x.AsCall().Args(); x.AsCall().FunctionName() == operators.Conditional {
			return c.either(args[1], args[2], vars)
		}
	}
	return source{}
}

// either returns the fact that a conditional evaluates to, given its two branches.
func (c *comparer) either(a, b ast.Expr, vars map[string]source) source {
	first, second := c.source(a, vars), c.source(b, vars)
	if text, ok := literalText(a); ok {
		return source{second.fact, append(slices.Clone(second.also), text)}
	}
	if text, ok := literalText(b); ok {
		return source{first.fact, append(slices.Clone(first.also), text)}
	}
	if first.fact != second.fact {
		return source{}
	}
	return source{first.fact, slices.Concat(first.also, second.also)}
}

// items returns the fact that a list's items contain, such as the status in nodes.map(n, n.status).
func (c *comparer) items(x ast.Expr, vars map[string]source) source {
	switch x.Kind() {
	case ast.CallKind:
		if call := x.AsCall(); call.IsMemberFunction() && slices.Contains([]string{"distinct", "sort", "reverse"}, call.FunctionName()) {
			return c.items(call.Target(), vars)
		}
	case ast.ComprehensionKind:
		loop := x.AsComprehension()
		step := loop.LoopStep()
		if step.Kind() == ast.CallKind && step.AsCall().FunctionName() == operators.Conditional { // the macro has a filter
			step = step.AsCall().Args()[1]
		}
		if step.Kind() != ast.CallKind || step.AsCall().FunctionName() != operators.Add {
			return source{}
		}
		added := step.AsCall().Args()[1]
		if added.Kind() != ast.ListKind || len(added.AsList().Elements()) != 1 {
			return source{}
		}
		inner := maps.Clone(vars)
		inner[loop.IterVar()] = c.items(loop.IterRange(), vars)
		return c.source(added.AsList().Elements()[0], inner)
	}
	return source{}
}

// whyImpossible explains why no node can have the compared status. It returns "" if the status is possible.
func (c comparison) whyImpossible() string {
	if c.fact != "status" || slices.Contains(statuses, c.with) {
		return ""
	}
	name := strings.ToUpper(strings.TrimSpace(c.with))
	message := "there is no status " + yamltree.Quote(c.with)
	// The suffix is missing if c.left is a macro variable that iterates over statuses.
	of, selected := strings.CutSuffix(c.left, ".status")
	meant := otherStatuses[strings.NewReplacer(" ", "_", "-", "_").Replace(name)]
	switch {
	case name == "" && selected:
		return fmt.Sprintf("a status is never empty; write has(%s) to ask whether it is known", c.left)
	case name == "":
		return "a status is never empty"
	case slices.Contains(statuses, name):
		return message + "; did you mean " + name + "?"
	case slices.Contains(otherRoles, name) && selected:
		return message + "; a role is in " + of + ".role"
	case len(meant) == 1:
		return message + "; write " + string(meant[0])
	case len(meant) == 2 && (c.operator == operators.Equals || c.operator == operators.NotEquals):
		either := fmt.Sprintf(`%s in ["%s", "%s"]`, c.left, meant[0], meant[1])
		if c.operator == operators.NotEquals {
			either = "!(" + either + ")"
		}
		return message + "; write " + either
	case len(meant) == 2:
		return fmt.Sprintf("%s; write %s and %s", message, meant[0], meant[1])
	}
	return message + yamltree.DidYouMean(c.with, statuses)
}

// Roles returns the distinct strings that the expression compares with the role of a node.
func (e *Expr) Roles() []string {
	if e == nil {
		return nil
	}
	var roles []string
	for _, c := range e.compared {
		if c.fact == "role" && !slices.Contains(roles, c.with) {
			roles = append(roles, c.with)
		}
	}
	return roles
}

// unknownStatuses returns an issue for each comparison with a status that does not exist.
func (e *Expr) unknownStatuses() []issue {
	var issues []issue
	for _, c := range e.compared {
		if len(issues) == maxUnknownStatuses {
			break
		}
		if message := c.whyImpossible(); message != "" {
			issues = append(issues, issue{character(e.text, e.ast.SourceInfo().GetStartLocation(c.text)), CodeUnknownStatus, message})
		}
	}
	return issues
}
