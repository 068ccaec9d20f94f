package playbook

import (
	"fmt"

	"github.com/replicante-io/playbooks/record"
)

// Where compiles the expression that says for which nodes a run of the playbook is, as it is stored. It sees params, run, cluster, node and nodes.
func (s *Spec) Where(text string) (*Expr, record.Problems) {
	e, issues := newScope(s.Params, nil).compile(text, wantBool, 0)
	return where(e, issues)
}

// ParseWhere is Where for an expression that somebody gives now: it also refuses what no node can make true, and characters that nobody
// means. For one that is stored, these are warnings.
func (s *Spec) ParseWhere(text string) (*Expr, record.Problems) {
	e, issues := newScope(s.Params, nil).compile(text, wantBool, 0)
	return where(e, append(issues, e.newlyWrong()...))
}

func where(e *Expr, issues []issue) (*Expr, record.Problems) {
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
