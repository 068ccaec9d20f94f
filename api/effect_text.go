package api

import (
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// missingEffect is what a step waits for that has not happened, and why, as far as that is known.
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
	return shorten(v.text("wait_for")) + " has not become true"
}

// waitsForExpression reports whether the wait_for of a step is an expression. Such a step may have no action.
func waitsForExpression(v values) bool {
	effect := playbook.Effect(v.text("wait_for"))
	return effect != playbook.EffectRestart && effect != playbook.EffectReboot
}

// effectWaitText is the wait for the wait_for of a step.
func effectWaitText(w *record.Wait, v values) string {
	if waitsForExpression(v) {
		return "step " + v.text("step") + " on node " + w.Node + others(v) + " is not done yet: " + missingEffect(v, v["error"]) + until(w)
	}
	return "step " + v.text("step") + " on node " + w.Node + others(v) + " has ended, but " + missingEffect(v, v["error"]) + until(w)
}

// noEffectText is why a step has failed whose wait_for did not happen.
func noEffectText(v values) string {
	if waitsForExpression(v) {
		return "step " + v.text("step") + " has waited for " + v.text("timeout") + ", but " + missingEffect(v, v["why"])
	}
	return "step " + v.text("step") + " has ended, but after " + v.text("timeout") + " " + missingEffect(v, v["why"])
}

// cannotObserveText is why a step is not started whose effect nobody could see.
func cannotObserveText(v values) string {
	text := "step " + v.text("step") + " is not started: nobody could see whether its wait_for: " + v.text("wait_for") + " happens, because the "
	if v.text("fact") == "boot_id" {
		return text + "agent does not report boot_id; upgrade the agent"
	}
	return text + "probe does not report " + v.text("fact") + "; add it to the probe"
}

// healthWaitText is the wait for nodes that had passed a stage and are no longer healthy.
func healthWaitText(w *record.Wait, v values) string {
	text := w.Node
	if more := v.number("nodes") - 1; more > 0 {
		text += " (and " + plural(more, "more node") + ")"
	}
	text += " had passed stage " + w.Stage + " and is " + v.text("status") + " now" + optional(": ", shorten(v.text("status_reason")))
	if w.Until == nil {
		return text
	}
	return text + "; it has until " + clock(*w.Until) + " to recover"
}

// healthLostText is why a node has failed that had passed its stage.
func healthLostText(v values) string {
	return "it had passed stage " + v.text("stage") + " and did not stay HEALTHY: it was " + v.text("status") + " for longer than " + v.text("timeout") +
		optional(": ", shorten(v.text("status_reason")))
}
