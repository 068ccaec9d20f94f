package text

import (
	"regexp"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// NodeStatus explains why a node has its status. The headline is the cause. It returns nil if the node reports no reason.
func NodeStatus(n *record.Node) *record.Explanation {
	if n.StatusReason == "" {
		return nil
	}
	return values(record.Document{}.WithReason("reason", n.StatusReason, n.Upkeep.Parts(n.StatusReason))).report("reason")
}

// report returns the cause of an agent's message, v[key], as a headline with the agent's advice. Only the message of an older agent,
// which sends no parts, is searched for advice.
func (v values) report(key string) *record.Explanation {
	message := v.text(key)
	advice, sent := v[key+record.AdviceSuffix].(string)
	if !sent {
		return ExplainLine(message)
	}
	return &record.Explanation{Headline: strings.TrimSuffix(message, optional("; ", advice)), Advice: record.Reason{Advice: advice}.AdviceSentence()}
}

// shortReport returns an agent's message, v[key], with a shortened cause and all of its advice.
func (v values) shortReport(key string) string {
	advice := optional("; ", v.text(key+record.AdviceSuffix))
	return Shorten(strings.TrimSuffix(v.text(key), advice)) + advice
}

// reported appends an agent's message, d.data[key], to the cause. The agent's advice becomes the draft's advice.
// A cause from the server's log gets a line of its own.
func (d draft) reported(key string) draft {
	report := d.data.report(key)
	logged, cause := cutLogCause(report.Headline)
	return d.causeLines(values{"Logged": logged, "Report": cause}.sentences("The server's log reports {Logged}.", "The agent reports: {Report}.")...).
		adviceText(report.Advice)
}

// statusReason appends why a node has its status, with advice.
func (d draft) statusReason() draft {
	if d.data.text("status") == string(record.StatusUnreachable) {
		return d.cause(statusReasonTemplate(d.data)).advice(checkAgent)
	}
	return d.reported("status_reason")
}

// statusReasonTemplate names the agent as the source of a status reason, unless the control plane has found the node UNREACHABLE.
func statusReasonTemplate(node values) string {
	if node.text("status") == string(record.StatusUnreachable) {
		return "Reason: {status_reason}."
	}
	return "The agent reports: {status_reason}."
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

// instruction matches the start of the advice in an older agent's message, such as "; restart ".
var instruction = regexp.MustCompile(`; (add|allow|apply|check|choose|correct|give|grant|install|list|make|name|put|raise|remove|repair|restart|run|see|set|start|stop|try|upgrade|use|write) `)

// ExplainLine splits an older agent's message of the form "problem; instruction" into a headline and advice. Text in any other form
// becomes the headline unchanged.
func ExplainLine(line string) *record.Explanation {
	for _, at := range instruction.FindAllStringIndex(line, -1) {
		problem, advice := line[:at[0]], line[at[0]+len("; "):]
		enclosed := strings.Count(problem, `"`)%2 == 1 || strings.Count(problem, "(") > strings.Count(problem, ")")
		if !enclosed && problem != "" && !strings.Contains(line, "\n") {
			return &record.Explanation{Headline: problem, Advice: record.Reason{Advice: advice}.AdviceSentence()}
		}
	}
	return &record.Explanation{Headline: line}
}
