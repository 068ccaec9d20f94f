package text

import (
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// NodeStatus explains why a node has its status. The headline is the cause. It returns nil if the node reports no reason.
func NodeStatus(n *record.Node) *record.Explanation {
	if n.StatusReason == "" {
		return nil
	}
	return ExplainLine(n.StatusReason)
}

// reported appends an agent's message, d.data[key], to the cause. If the message ends with an instruction, that instruction becomes
// the advice. A cause from the server's log gets a line of its own.
func (d draft) reported(key string) draft {
	logged, message := cutLogCause(d.data.text(key))
	report := ExplainLine(message)
	return d.causeLines(values{"Logged": logged, "Report": report.Headline}.sentences("The server's log reports {Logged}.", "The agent reports: {Report}.")...).
		adviceText(report.Advice)
}

// quoted works like reported, but keeps the agent's instruction on a line of its own in the cause. Use it if the instruction may end
// with a command, which further advice would spoil.
func (d draft) quoted(key string) draft {
	report := draft{data: d.data}.reported(key)
	return d.causeLines(report.Details()...)
}

// cutLogCause separates the cause that a server's log reports from the rest of an agent's message. The cause may be empty.
func cutLogCause(message string) (cause, rest string) {
	logged, found := strings.CutPrefix(message, record.LogReports)
	if !found {
		return "", message
	}
	cause, rest, _ = strings.Cut(logged, "; ")
	return cause, rest
}
