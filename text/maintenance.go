package text

import (
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// endByHand is the advice for maintenance that a run cannot end.
const endByHand = "run the commands of maintenance.exit by hand"

const agentsMustReturn = "the agents have to reconnect before the next step"

// maintenanceWaitText describes a wait for maintenance to begin or end, or for a node that went down during maintenance.
func maintenanceWaitText(w *record.Wait, v values) string {
	effect := optional("; this has to become true: ", v.text("wait_for"))
	switch record.MaintenanceState(v.text("maintenance")) {
	case record.MaintenanceOn:
		return agentsMustReturn
	case record.MaintenanceEntering:
		return "maintenance has to begin before the next step" + effect + optional("; ", failedSwitchText(v))
	case record.MaintenanceExiting:
		if v.number("rounds") > 0 {
			return stuckText(v)
		}
		return "maintenance has to end first" + effect + optional("; ", failedSwitchText(v))
	}
	text := "node " + w.Node + " went down during maintenance, so no step starts" + ownStatusText(v)
	if w.Until == nil {
		return text
	}
	return text + "; the run continues by itself once the node is back or disabled, and " + onTimeoutText(v) + " at " + Time(*w.Until)
}

// failedSwitchText describes the last failed step of maintenance.enter or maintenance.exit. It returns "" if none has failed.
func failedSwitchText(v values) string {
	return optional("on node "+v.text("node")+", ", v.nested("error"))
}

// switchCause says why an attempt to enter or exit maintenance has failed.
func switchCause(v values) string {
	if text := failedSwitchText(v); text != "" {
		return text
	}
	return "too few nodes can run its steps"
}

func stuckText(v values) string {
	return "maintenance has not ended after " + Plural(v.number("rounds"), "round") + ": " + switchCause(v) +
		"; the run keeps trying: repair the cause, or " + endByHand
}

func maintenanceFailedText(v values) string { return "maintenance could not begin: " + switchCause(v) }

func leftOnText(v values) string {
	if v["restored"] == true {
		return "maintenance may be on, because the store was restored from a backup; " + endByHand + ", or resume or retry the run"
	}
	why := "an action of maintenance.enter ended after the run"
	if v.number("rounds") > 0 {
		why = switchCause(v)
	}
	return "maintenance may still be on, and the run has given up: " + why + "; " + endByHand + ", or repair the cause and retry the run" +
		optional("; before that: ", v.nested("before"))
}

func maintenanceTimeoutText(v values) string {
	text := "node " + v.text("node") + " went down during maintenance, and was not back within " + v.text("timeout") + optional(": ", v.nested("why"))
	if v.text("on_timeout") == string(playbook.TimeoutPause) {
		text += "; a resume enters maintenance although it is down"
	}
	return text
}

// whyNoMaintenance says why a run exits or skips maintenance.
func whyNoMaintenance(v values) string {
	switch v.text("why") {
	case "done":
		return "the run has done its work"
	case "node_down":
		return "node " + v.text("node") + " went down"
	case "held":
		return "node " + v.text("node") + " is held"
	case "failed":
		return "the run could not enter maintenance"
	case "waiting":
		return "the run has to wait (" + v.text("for") + ")"
	case "stopping":
		if v.text("then") == string(record.RunPaused) {
			return "the run pauses"
		}
		return "the run ends " + v.text("then")
	}
	return "it may still be on"
}
