package text

import (
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// runExplainers returns the explainers that say why a stage or a run has failed or paused.
func runExplainers() map[string]explainer {
	return map[string]explainer{
		record.CodeCancelled: func(v values) draft {
			return v.headline("step {step} was cancelled", "cancelled by {actor}", "cancelled").cause("Reason: {reason}.").
				causeLines(v.inner("before").lines("Before that")...)
		},
		record.CodeMaxFailures: func(v values) draft {
			return withFailures(v.with("Failed", failedCount(v)).headline("{Failed} failed in stage {stage}")).causeLines(sentence(budgetText(v)))
		},
		record.CodeNodesFailed: func(v values) draft {
			return withFailures(v.with("Failed", failedCount(v)).headline("{Failed} failed"))
		},
		record.CodePickTooFew: func(v values) draft {
			return withFailures(v.with("All", Plural(v.number("nodes"), "node")).headline("stage {stage} cannot pick enough nodes").
				cause("It needs at least {at_least} of its {All}, and can pick {picked}."))
		},
		record.CodeNodesLeft: func(v values) draft {
			return v.with("Left", Plural(v.number("nodes"), "node")).headline("the run ended with {Left} not done").advice("Retry the run to do the rest.")
		},
		record.CodeNoTargets: func(v values) draft {
			d := v.headline("stage {stage} has no target")
			if v.text("targets") == "" {
				return d.cause("No node is left in the run.").advice("Check that the cluster's nodes are enabled and their agents are running.")
			}
			return d.cause("No remaining node matches the stage's targets.").
				advice(v.forAuthor("Compare the targets with the roles and attributes of the nodes.")).defaultAdvice("Check the roles and the status of the nodes.")
		},
		record.CodeAgentTooOld: explainAgentTooOld,
		record.CodeRunTimeout:  parts("the run has taken longer than its timeout of {timeout}", "", "Resume the run to give it another {timeout}."),
		record.CodeRestored: parts("the store was restored from a backup", "The run has no record of actions and commands since the backup.",
			"Check its nodes, then resume or cancel the run."),
		record.CodeApprovalRejected: func(v values) draft {
			return v.with("What", approvalOf(v)).headline("{What} was rejected by {actor}", "{What} was rejected").cause("Reason: {reason}.")
		},
		record.CodeApprovalTimeout: func(v values) draft {
			return v.with("What", approvalOf(v)).with("Approved", approvedText(v)).headline("nobody {Approved} {What} within {timeout}").
				advice("Start a new run if the work is still needed.")
		},
		record.CodeNodeAdded: func(v values) draft {
			return v.headline("node {node} appeared during the run").cause("The playbook sets membership.added to {policy}.").
				advice(when(v.text("policy") == "pause", "Resume the run to include the node.")).defaultAdvice("Start a new run to include the node.")
		},
		record.CodeNodeRemoved: func(v values) draft {
			return v.headline("node {node} disappeared during the run").cause("The playbook sets membership.removed to {policy}.").
				advice(when(v.text("policy") == "pause", "Check the node and its agent, then resume the run. "+stopsCounting)).defaultAdvice(checkAgent)
		},
		record.CodeHoldWithdrawn: explainWithdrawn,

		record.CodeMaintenanceFailed: func(v values) draft {
			return v.headline("maintenance could not begin").causeLines(switchLines(v)...).advice("Fix the cause, then retry.")
		},
		record.CodeMaintenanceLeftOn: explainLeftOn,
		record.CodeMaintenanceTimeout: func(v values) draft {
			return v.headline("node {node} went down during maintenance").cause("It was not back within {timeout}.").
				causeLines(v.inner("why").lines("")...).advice("Repair or disable the node.",
				when(v.text("on_timeout") == string(playbook.TimeoutPause), "If you resume the run, it enters maintenance even if the node is still down."))
		},
	}
}

// failedCount returns a phrase such as "1 of 3 nodes". It omits the total if the failures exceed it. That can happen after a partial
// retry, because earlier failures still count.
func failedCount(v values) string {
	if v.number("failed") > v.number("nodes") {
		return Plural(v.number("failed"), "node")
	}
	return v.text("failed") + " of " + Plural(v.number("nodes"), "node")
}

// withFailures adds the errors of the named nodes, and the advice for the first of them.
func withFailures(d draft) draft {
	if named := d.data.objects("named"); len(named) > 0 {
		d = d.adviceText(d.data.audience().explain(named[0].object("error")).Advice)
	}
	return d.causeLines(d.data.eachLine("named", d.data.number("failed"), nodeErrorLines)...).defaultAdvice("Check the nodes, then retry.")
}

// switchLines says why an attempt to enter or exit maintenance has failed.
func switchLines(v values) []string {
	if v.object("error") == nil {
		return []string{"Too few nodes can run the maintenance steps."}
	}
	return nodeErrorLines(v)
}

func explainLeftOn(v values) draft {
	d := v.headline("maintenance may still be on")
	switch {
	case v["restored"] == true:
		return d.cause("The store was restored from a backup.").advice("Resume or retry the run, or " + endByHand + ".")
	case v.number("rounds") > 0:
		d = d.cause("The run has given up trying to exit maintenance.").causeLines(switchLines(v)...)
	default:
		d = d.cause("An action of maintenance.enter finished after the run had ended.")
	}
	return d.causeLines(v.inner("before").lines("Before that")...).advice("Fix the cause and retry the run, or " + endByHand + ".")
}

func explainMaintenanceWait(v values) draft {
	var d draft
	switch state := record.MaintenanceState(v.text("maintenance")); {
	case state == record.MaintenanceOn:
		d = v.headline("the agents have to reconnect before the next step").advice("If an agent does not return soon, the run exits maintenance.")
	case state == record.MaintenanceEntering:
		d = v.headline("maintenance has to begin before the next step")
	case state == record.MaintenanceExiting && v.number("rounds") > 0:
		return explainStuck(v)
	case state == record.MaintenanceExiting:
		d = v.headline("maintenance has to end first")
	default:
		return v.headline("node {Node} went down during maintenance").causeLines(statusLines(v)...).
			advice("No step starts until the node is repaired or disabled.", atDeadline(v))
	}
	return d.cause(when(v.text("wait_for") != "", "The wait_for condition of a maintenance step is not true yet.")).
		causeLines(v.inner("error").linesAbout("Node", v.text("node"))...)
}

func explainStuck(v values) draft {
	return v.with("Rounds", Plural(v.number("rounds"), "round")).headline("maintenance has not ended after {Rounds}").causeLines(switchLines(v)...).
		advice("The run keeps trying. Fix the cause, or " + endByHand + ".")
}

// explainRoleMovedAgain explains the error of a switchover whose role has not stayed in its new place.
func explainRoleMovedAgain(e *record.Error) draft {
	return values(e.Data).headline("the primary's role is not where the switchover has put it").
		cause("The role has moved again since the hand-over, for example in a failover.", "A retry would only check the roles once more.").
		advice("Find out why the role has moved. Then start a new run.")
}

// approvalOf names what needs the approval: a stage or the whole run.
func approvalOf(v values) string {
	if v.text("stage") != "" {
		return "stage " + v.text("stage")
	}
	return "the run"
}

// budgetText says how many failures a stage allows.
func budgetText(v values) string {
	if v["harmed"] == true {
		return "a node that restarts badly ends the stage, whatever max_failures and on_failure allow"
	}
	if v.number("max_failures") == 0 {
		return "the stage allows no failure"
	}
	return "the stage allows " + Plural(v.number("max_failures"), "failure")
}

// endByHand is the advice for maintenance that a run cannot end.
const endByHand = "run the commands of maintenance.exit by hand"

// stopsCounting warns of a resume after a node has disappeared.
const stopsCounting = "If {node} is still gone then, it stops counting as down, and the run may stop another node at once."
