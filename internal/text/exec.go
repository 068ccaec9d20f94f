package text

import (
	"cmp"

	"github.com/replicante-io/playbooks/record"
)

var execReasons = map[record.ExecResult]string{
	record.ExecUnsupported: "its agent does not support the exec command; upgrade it",
	record.ExecUnreachable: "its agent is not registered; start it, or forget the node",
	record.ExecNotAsked:    "the time was over before its turn; choose fewer nodes, or a shorter timeout",
}

// ExplainExec fills in a default reason for each answer that has none.
func ExplainExec(exec *record.Exec) {
	for i := range exec.Answers {
		a := &exec.Answers[i]
		a.Reason = cmp.Or(a.Reason, execReasons[a.Result])
	}
}
