package text

import (
	"strings"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

func gateText(w *record.Wait, v values) string {
	if v.text("step") != "" {
		return "it is not known how step " + v.text("step") + " on node " + w.Node + others(v) + " ended; its health decides" +
			optional(": ", v.nested("error")) + until(w)
	}
	named, _ := v["named"].([]any)
	if len(named) == 0 {
		text := "the health check of stage " + w.Stage + " is true, and has to stay true" + optional(" for ", v.text("settle")) + " without interruption"
		if w.Until != nil {
			text += "; its timeout ends at " + Time(*w.Until)
		}
		return text
	}
	total, text, separator := v.number("unhealthy"), "nodes of stage "+w.Stage+" are not healthy: ", ", "
	for _, item := range named {
		one, _ := item.(map[string]any)
		total -= max(1, values(one).number("nodes")) - 1
		if data, _ := one["error"].(map[string]any); blamesOthers(errorOf(data)) {
			text, separator = "the health check of stage "+w.Stage+" is not true yet: ", "; "
		}
	}
	return text + v.first("named", total, separator, func(unhealthy values) string {
		if node := unhealthy.text("node"); node != "" {
			return node + " (" + unhealthy.nested("error") + ")"
		}
		return unhealthy.nested("error")
	}) + alsoDownText(v) + until(w)
}

// alsoDownText names the nodes of earlier batches that are down during a health check.
func alsoDownText(v values) string {
	text := ""
	nodes, _ := v["also_down"].([]any)
	for _, item := range nodes {
		node, _ := item.(map[string]any)
		text += "; " + values(node).text("node") + " had passed and is " + values(node).text("status") + " now"
	}
	return text
}

func healthTimeoutText(v values) string {
	why := v.nested("why")
	if v.text("step") != "" {
		return "it is not known how step " + v.text("step") + " ended, and the node was not healthy within " + v.text("timeout") + ": " + why
	}
	if v.text("settle") != "" {
		text := "not healthy for " + v.text("settle") + " within " + v.text("timeout") + " after its steps"
		if v.number("relapses") > 0 {
			text += ": it started again, or lost its health, " + Plural(v.number("relapses"), "time")
		}
		return text
	}
	if data, ok := v["why"].(map[string]any); ok && blamesOthers(errorOf(data)) {
		return "the health check of its batch was not true within " + v.text("timeout") + ": " + why
	}
	return "not healthy within " + v.text("timeout") + " after its steps: " + why
}

// healthWaitText describes a wait for nodes that passed a stage but are no longer healthy.
func healthWaitText(w *record.Wait, v values) string {
	text := w.Node
	if more := v.number("nodes") - 1; more > 0 {
		text += " (and " + Plural(more, "more node") + ")"
	}
	text += " had passed stage " + w.Stage
	if restartedHealthy(v) {
		text += " and has started again, so it has to settle again"
	} else {
		text += " and is " + v.text("status") + " now" + optional(": ", Shorten(v.text("status_reason")))
	}
	if w.Until == nil {
		return text
	}
	return text + "; it has until " + Time(*w.Until) + " to recover"
}

func restartedHealthy(v values) bool {
	return v["restarted"] == true && v.text("status") == string(record.StatusHealthy)
}

// healthLostText explains why a node failed after it had passed its stage.
func healthLostText(v values) string {
	if restartedHealthy(v) {
		return "it had passed stage " + v.text("stage") + ", but keeps starting again: it did not settle within " + v.text("timeout")
	}
	return "it had passed stage " + v.text("stage") + " and did not stay HEALTHY: it was " + v.text("status") + " for longer than " + v.text("timeout") +
		optional(": ", Shorten(v.text("status_reason")))
}

// falseText says which part of a check is false, and shows the values that the check read. For a check over several nodes, it shows
// the values of the nodes that fail the check.
func falseText(v values) string {
	text := checkName(v) + " is false"
	if nodes := falseForText(v); nodes != "" {
		text += " for " + nodes
	} else {
		text += newReadingsText(v, text) + ownStatusText(v)
	}
	switch also := v.list("also_false", "and"); {
	case also == "":
	case strings.Contains(also, " and "):
		text += "; so are checks " + also
	default:
		text += "; so is check " + also
	}
	return text
}

// undecidedText says why a part of a check cannot be evaluated, and which nodes are the cause.
func undecidedText(v values) string {
	text := "cannot decide " + checkName(v) + ": " + v.text("error") + ownStatusText(v)
	nodes, _ := v["undecided_for"].([]any)
	for _, item := range nodes {
		one, _ := item.(map[string]any)
		if node := values(one); node.text("status") != "" && node.text("status") != string(record.StatusHealthy) {
			text += "; " + node.text("node") + " is " + node.text("status") + optional(": ", Shorten(node.text("status_reason")))
		}
	}
	return text
}

// checkName returns the name of a check's part. For a check without named parts, it returns the expression.
func checkName(v values) string {
	if part := v.text("part"); part != "" {
		return "check " + part
	}
	return Shorten(v.text("check"))
}

// falseForText lists the nodes that fail a check over several nodes, each with the values that the check read.
func falseForText(v values) string {
	return v.first("false_for", v.number("false_for_total"), ", ", func(node values) string {
		if about := strings.TrimPrefix(readingsText(node)+ownStatusText(node), "; "); about != "" {
			return node.text("node") + " (" + about + ")"
		}
		return node.text("node")
	})
}

// readingsText lists the values that an expression read.
func readingsText(v values) string {
	readings, _ := v["values"].([]any)
	texts := make([]string, len(readings))
	for i, item := range readings {
		one, _ := item.(map[string]any)
		texts[i] = values(one).text("name") + " is absent"
		if one["value"] != nil {
			texts[i] = values(one).text("name") + " is " + strings.TrimRight(values(one).text("value"), "\r\n")
		}
	}
	return strings.Join(texts, ", ")
}

// newReadingsText returns a colon followed by the values that an expression read. It returns "" if that would only repeat the
// verdict, which happens if the expression is a single value.
func newReadingsText(v values, verdict string) string {
	if readings := readingsText(v); readings != verdict {
		return optional(": ", readings)
	}
	return ""
}

// ownStatusText returns a node's status and the reason for it. It omits the status if the expression's values already show it.
func ownStatusText(v values) string {
	status, reason := v.text("status"), Shorten(v.text("status_reason"))
	readings, _ := v["values"].([]any)
	for _, item := range readings {
		one, _ := item.(map[string]any)
		if strings.HasSuffix(values(one).text("name"), ".status") && values(one).text("value") == status {
			return optional(": ", reason)
		}
	}
	if status == "" || status == string(record.StatusHealthy) && reason == "" {
		return ""
	}
	return "; its status is " + status + optional(": ", reason)
}

// blamesOthers reports whether a check is false, or cannot be decided, because of other nodes.
func blamesOthers(why *record.Error) bool {
	return why.Data["check"] != nil && why.Data["node"] == nil
}

// expectText says why a step's `expect` condition is false.
func expectText(v values) string {
	verdict := v.text("expect") + " is false"
	text := "step " + v.text("step") + ": expect " + verdict + newReadingsText(v, verdict)
	if with := v.nested("failed_with"); with != "" {
		text += "; the action failed: " + with
	}
	return text
}

// guardText describes a wait for a guard. It says which part is not true and why, and what happens at the timeout.
func guardText(w *record.Wait, v values) string {
	text := guardOf(w.Stage, v) + " is not true, so no batch opens"
	if heldText(v) != "" {
		text = heldText(v) + guardOf(w.Stage, v) + " is no longer true"
	}
	text += optional(": ", v.nested("error"))
	if w.Until != nil {
		text += "; the run continues by itself once it is true, and " + onTimeoutText(v) + " at " + Time(*w.Until)
	}
	return text + ruleText(v)
}

// guardTimeoutText explains why a run paused or failed at a guard.
func guardTimeoutText(v values) string {
	text := guardOf(v.text("stage"), v) + " was not true within " + v.text("timeout") + optional(": ", v.nested("why"))
	if v.text("on_timeout") == string(playbook.TimeoutPause) {
		text += "; after a resume the run waits for it again"
	}
	return text + ruleText(v)
}

// missingEffect says that a step's wait_for has not happened yet, and adds the reason if it is known.
func missingEffect(v values, why any) string {
	text := values{"why": why}.nested("why")
	switch playbook.Effect(v.text("wait_for")) {
	case playbook.EffectRestart:
		return "the datastore has not restarted" + optional(": ", text)
	case playbook.EffectReboot:
		return "the machine has not rebooted" + optional(": ", text)
	}
	if text != "" {
		return text
	}
	return Shorten(v.text("wait_for")) + " has not become true"
}

// waitsForExpression reports whether the wait_for of a step is an expression. Such a step may have no action.
func waitsForExpression(v values) bool {
	effect := playbook.Effect(v.text("wait_for"))
	return effect != playbook.EffectRestart && effect != playbook.EffectReboot
}

// effectWaitText describes a step that is waiting for its wait_for condition.
func effectWaitText(w *record.Wait, v values) string {
	if v["in_doubt"] == true {
		return "step " + v.text("step") + " on node " + w.Node + others(v) + " was cut off, and is done if the machine reboots; so far " + missingEffect(v, v["error"]) + until(w)
	}
	if waitsForExpression(v) {
		return "step " + v.text("step") + " on node " + w.Node + others(v) + " is not done yet: " + missingEffect(v, v["error"]) + until(w)
	}
	return "step " + v.text("step") + " on node " + w.Node + others(v) + " has ended, but " + missingEffect(v, v["error"]) + until(w)
}

// noEffectText describes a step that failed because its wait_for condition timed out.
func noEffectText(v values) string {
	if waitsForExpression(v) {
		return "step " + v.text("step") + " has waited for " + v.text("timeout") + ", but " + missingEffect(v, v["why"])
	}
	return "step " + v.text("step") + " has ended, but after " + v.text("timeout") + " " + missingEffect(v, v["why"])
}

// cannotObserveText says that a step is not started because its effect cannot be observed.
func cannotObserveText(v values) string {
	text := "step " + v.text("step") + " is not started: its wait_for: " + v.text("wait_for") + " cannot be observed, because the "
	if v.text("fact") == "boot_id" {
		return text + "agent does not report boot_id; upgrade the agent"
	}
	return text + "probe does not report " + v.text("fact") + "; add it to the probe"
}
