package expr

import (
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
)

// AwaitsResults reports whether the expression, which may be nil, may read the results of one of these stages.
// Any use of results that does not name its stage counts for all of them.
func (e *Expr) AwaitsResults(stages []string) bool {
	if !e.KnownAtRunTime() || len(stages) == 0 {
		return false
	}
	isResults := func(x ast.Expr) bool { return x.Kind() == ast.IdentKind && x.AsIdent() == "results" }
	uses, others := 0, 0
	ast.PostOrderVisit(e.ast.Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		if isResults(x) {
			uses++
		} else if x.Kind() == ast.SelectKind && isResults(x.AsSelect().Operand()) && !slices.Contains(stages, x.AsSelect().FieldName()) {
			others++
		}
	}))
	return uses > others
}

// AwaitsResults reports whether an expression of the template, which may be nil, may read the results of one of these stages.
func (t *Template) AwaitsResults(stages []string) bool {
	return t.any(func(e *Expr) bool { return e.AwaitsResults(stages) })
}

// MentionsNode reports whether the expression mentions node, so that it may come out differently for each.
func (e *Expr) MentionsNode() bool { return e != nil && e.node }

// NeedsFacts reports whether the expression mentions more of node than its id and cluster.
func (e *Expr) NeedsFacts() bool { return e != nil && e.facts }

// NeedsAllNodes reports whether the expression mentions nodes.
func (e *Expr) NeedsAllNodes() bool { return e != nil && e.allNodes }

// MentionsRole reports whether the expression may read the role of a node or a shard.
func (e *Expr) MentionsRole() bool {
	return (e.NeedsFacts() || e.NeedsAllNodes()) && strings.Contains(e.text, "role")
}

// MentionsBefore reports whether the expression mentions before: what the node was like before the first attempt of its step.
func (e *Expr) MentionsBefore() bool { return e != nil && e.before }

// KnownAtRunTime reports whether the expression mentions what there is only once a run has begun: results, or the id of the run.
func (e *Expr) KnownAtRunTime() bool { return e != nil && e.runtime }

// mentions records which variables the expression needs.
func (e *Expr) mentions() {
	nodes, cheap, runs, known := 0, 0, 0, 0 // known are fields of run that are known before it begins
	ast.PostOrderVisit(e.ast.Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		switch x.Kind() {
		case ast.IdentKind:
			switch x.AsIdent() {
			case "node":
				nodes++
			case "nodes":
				e.allNodes = true
			case "before":
				e.before = true
			case "run":
				runs++
			case "results":
				e.runtime = true
			}
		case ast.SelectKind:
			of, field := x.AsSelect().Operand(), x.AsSelect().FieldName()
			switch {
			case of.Kind() != ast.IdentKind:
			case of.AsIdent() == "node" && (field == "id" || field == "cluster"):
				cheap++
			case of.AsIdent() == "run" && field != "id":
				known++
			}
		}
	}))
	e.node, e.facts, e.runtime = nodes > 0, nodes > cheap, e.runtime || runs > known
}

// ReadsVerdict reports whether the expression may read result.exit_code or result.error. Any use of result but for another field counts.
func ReadsVerdict(e *Expr) bool {
	uses, otherFields := 0, 0
	isResult := func(x ast.Expr) bool { return x.Kind() == ast.IdentKind && x.AsIdent() == "result" }
	ast.PostOrderVisit(e.ast.Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		if isResult(x) {
			uses++
		} else if x.Kind() == ast.SelectKind && isResult(x.AsSelect().Operand()) && !slices.Contains([]string{"exit_code", "error"}, x.AsSelect().FieldName()) {
			otherFields++
		}
	}))
	return uses > otherFields
}

// MentionsResultsOf reports whether the expression names the results of a stage.
func MentionsResultsOf(e *Expr, stage string) bool {
	found := false
	ast.PostOrderVisit(e.ast.Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		if x.Kind() == ast.SelectKind && x.AsSelect().FieldName() == stage {
			of := x.AsSelect().Operand()
			found = found || of.Kind() == ast.IdentKind && of.AsIdent() == "results"
		}
	}))
	return found
}
