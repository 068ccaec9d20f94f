package expr

import (
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
)

// AwaitsResults reports whether the expression may read the results of any of these stages. A use of "results" that names no stage
// counts as reading all stages. The receiver may be nil.
func (e *Expr) AwaitsResults(stages []string) bool {
	return e.KnownAtRunTime() && len(stages) > 0 && e.mayRead("results", stages...)
}

// AwaitsResults reports whether the template may read the results of any of these stages. The receiver may be nil.
func (t *Template) AwaitsResults(stages []string) bool {
	return t.any(func(e *Expr) bool { return e.AwaitsResults(stages) })
}

// MentionsNode reports whether the expression uses the variable "node", so that its value may differ between nodes.
func (e *Expr) MentionsNode() bool { return e != nil && e.node }

// NeedsFacts reports whether the expression reads any node field other than node.id and node.cluster.
func (e *Expr) NeedsFacts() bool { return e != nil && e.facts }

// NeedsAllNodes reports whether the expression uses the variable "nodes".
func (e *Expr) NeedsAllNodes() bool { return e != nil && e.allNodes }

// MentionsRole reports whether the expression may read the role of a node or a shard.
func (e *Expr) MentionsRole() bool {
	return (e.NeedsFacts() || e.NeedsAllNodes()) && strings.Contains(e.text, "role")
}

// MentionsBefore reports whether the expression uses the variable "before", which holds the node's facts from before the step.
func (e *Expr) MentionsBefore() bool { return e != nil && e.before }

// KnownAtRunTime reports whether the expression uses the variable "results" or the run's id. Neither exists before the run starts.
func (e *Expr) KnownAtRunTime() bool { return e != nil && e.runtime }

// mentions records which variables the expression needs.
func (e *Expr) mentions() {
	uses, cheap := map[string]int{}, 0 // "cheap" counts the uses of node.id and node.cluster, which need no facts
	for _, x := range parts(e.ast.Expr()) {
		uses[x.AsIdent()]++
		if field := fieldOf(x, "node"); field == "id" || field == "cluster" {
			cheap++
		}
	}
	e.node, e.facts, e.allNodes, e.before = uses["node"] > 0, uses["node"] > cheap, uses["nodes"] > 0, uses["before"] > 0
	e.runtime = uses["results"] > 0 || e.mayRead("run", "id")
}

// ReadsVerdict reports whether the expression may read result.exit_code or result.error.
func ReadsVerdict(e *Expr) bool { return e.mayRead("result", "exit_code", "error") }

// mayRead reports whether the expression may read any of these fields of a variable. Every use of the variable counts, unless it
// selects a different field.
func (e *Expr) mayRead(variable string, fields ...string) bool {
	uses, otherFields := 0, 0
	for _, x := range parts(e.ast.Expr()) {
		if x.AsIdent() == variable {
			uses++
		} else if field := fieldOf(x, variable); field != "" && !slices.Contains(fields, field) {
			otherFields++
		}
	}
	return uses > otherFields
}

// MentionsResultsOf reports whether the expression names the results of a stage.
func MentionsResultsOf(e *Expr, stage string) bool {
	return stage != "" && slices.ContainsFunc(parts(e.ast.Expr()), func(x ast.Expr) bool { return fieldOf(x, "results") == stage })
}

// parts returns x and all its subexpressions, in post-order.
func parts(x ast.Expr) (all []ast.Expr) {
	ast.PostOrderVisit(x, ast.NewExprVisitor(func(x ast.Expr) { all = append(all, x) }))
	return all
}

// fieldOf returns the field that x selects from a variable, or "" if x is something else.
func fieldOf(x ast.Expr, variable string) string {
	if x.Kind() != ast.SelectKind || x.AsSelect().Operand().AsIdent() != variable {
		return ""
	}
	return x.AsSelect().FieldName()
}
