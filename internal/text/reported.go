package text

import "github.com/replicante-io/playbooks/record"

// NodeStatus explains why a node has its status. The headline is the cause. It returns nil if the node reports no reason.
func NodeStatus(n *record.Node) *record.Explanation {
	reasons := n.StatusReasons()
	if len(reasons) == 0 {
		return nil
	}
	return values(record.Document{}.WithNodeReason("reason", record.JoinReasons(reasons...))).report("reason")
}

// reason returns the reason that v has under a key.
func (v values) reason(key string) record.NodeReason { return record.Document(v).NodeReason(key) }

// report returns the cause of an agent's message, v[key], as a headline with the agent's advice.
func (v values) report(key string) *record.Explanation { return explainParts(v.reason(key).Parts()) }

func explainParts(parts record.Reason) *record.Explanation {
	return &record.Explanation{Headline: parts.Cause, Advice: parts.AdviceSentence()}
}

// shortReport returns an agent's message, v[key], with a shortened cause and all of its advice.
func (v values) shortReport(key string) string {
	parts := v.reason(key).Parts()
	return Shorten(parts.Cause) + optional("; ", parts.Advice)
}

// reported appends an agent's message, d.data[key], to the cause. The agent's advice becomes the draft's advice.
// A cause from the server's log gets a line of its own.
func (d draft) reported(key string) draft {
	r := d.data.reason(key)
	return d.causeLines(values{"Logged": r.Logged, "Report": r.Cause}.sentences("The server's log reports {Logged}.", "The agent reports: {Report}.")...).
		adviceText(r.Parts().AdviceSentence())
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
