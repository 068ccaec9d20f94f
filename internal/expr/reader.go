package expr

import (
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Reader compiles the expressions and templates in the YAML of one document.
type Reader struct {
	Scope *Scope
	// The YAML reader collects ordinary problems. The Newer reader collects problems that earlier versions did not detect, which
	// are only warnings in a stored document.
	YAML, Newer *yamltree.Reader
	Roles       []ComparedRole // collected from all expressions read so far
}

// ComparedRole is a string that an expression compares with the role of a node.
type ComparedRole struct {
	Role string
	Path string // the expression's path, such as spec.stages[0].targets
}

// Expr reads an expression of the stage with this index. It returns nil if v is missing or invalid.
func (r *Reader) Expr(v yamltree.Value, k Kind, stage int) *Expr {
	if !v.Given() {
		return nil
	}
	if !v.IsString() {
		if v.IsBool() || v.IsList() || v.IsMapping() {
			r.YAML.WrongType(v, "an expression in quotes")
		} else {
			r.YAML.WrongType(v, "an expression")
		}
		return nil
	}
	r.YAML.CheckLoneTag(v)
	text := v.Text()
	if strings.HasPrefix(strings.TrimSpace(text), "${") {
		r.YAML.Add(v, CodeBadExpression, "is already an expression; write it without ${ and }")
		return nil
	}
	return r.compile(v, text, 0, k, stage)
}

// compile compiles the expression text, which starts at character index "from" within v.
func (r *Reader) compile(v yamltree.Value, text string, from int, k Kind, stage int) *Expr {
	e, issues := r.Scope.compile(text, k, stage)
	for _, i := range issues {
		r.YAML.AddInside(v, from+i.character, i.code, "%s", i.message)
	}
	for _, i := range e.newlyWrong() {
		r.Newer.AddInside(v, from+i.character, i.code, "%s", i.message)
	}
	for _, role := range e.Roles() {
		r.Roles = append(r.Roles, ComparedRole{role, v.Path()})
	}
	return e
}

// Where compiles the condition that selects the nodes of a run. A stored condition is exempt from checks that earlier versions did
// not have.
func (s *Scope) Where(text string, stored bool) (*Expr, record.Problems) {
	e, issues := s.compile(text, ForNode, 0)
	if !stored {
		issues = append(issues, e.newlyWrong()...)
	}
	var problems record.Problems
	for _, i := range issues {
		problems = append(problems, record.Problem{Path: "where", Code: i.code,
			Message: fmt.Sprintf("where, character %d: %s", i.character+1, i.message)})
	}
	if len(problems) > 0 {
		return nil, problems
	}
	return e, nil
}
