package text

import (
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

const repairAndRetry = "Check the datastore's log on the node, fix the cause, and retry."

// healthExplainers returns the explainers for health checks, guards and other expressions. They show the values that an expression
// read, but not the expression itself.
func healthExplainers() map[string]explainer {
	return map[string]explainer{
		record.CodeHealthTimeout: explainHealthTimeout,
		record.CodeHealthLost: func(v values) draft {
			if restartedHealthy(v) {
				return v.headline("the node keeps restarting").cause("It passed stage {stage}, then restarted and did not settle within {timeout}.").
					advice(repairAndRetry)
			}
			return v.headline("the node did not stay healthy").cause("It passed stage {stage}, and was then {status} for longer than {timeout}.").
				statusReason().defaultAdvice(repairAndRetry)
		},
		record.CodeNoEffect: func(v values) draft {
			if d, found := v.builtinCheck("why"); found {
				return d.cause("The run waited {timeout}.")
			}
			return v.headline("step {step} did not take effect within {timeout}").cause(sentence(missingEffectClause(v))).
				causeLines(v.inner("why").lines("")...).advice("Check the node.", v.forAuthor("If it only needs more time, raise the step's timeout."))
		},
		record.CodeCannotObserve: func(v values) draft {
			d := v.headline("step {step} was not started").cause("The step waits for a {wait_for}, which cannot be detected because the node does not report its {fact}.")
			return d.advice(when(v.text("fact") == "boot_id", "Upgrade the agent.")).defaultAdvice("Add {fact} to the probe.")
		},
		record.CodeGuardTimeout: func(v values) draft {
			if d, found := v.builtinCheck("why"); found {
				return d.cause("The run waited {timeout}.").advice(afterTimeout(v))
			}
			return v.with("Guard", guardOf(v.text("stage"), v)).headline("{Guard} was not true within {timeout}").causeLines(v.inner("why").lines("")...).
				advice(when(v[clusterRule] == true, "Repair the cluster, or correct its Cluster document.")).
				defaultAdvice(v.forAuthor("Repair the cluster, or correct the guard.")).defaultAdvice("Repair the cluster.").advice(afterTimeout(v))
		},
		record.CodeExpression: func(v values) draft {
			return explainUndecided(v).advice(v.forAuthor("Correct the expression.")).defaultAdvice("Check the run's params, and what the nodes report.")
		},
		record.CodeFactsAbsent: func(v values) draft { return explainUndecided(v).advice(supplyFact(v)) },
		record.CodeUndecidable: func(v values) draft { return explainUndecided(v).advice("Repair or disable the node, then retry.") },

		record.CauseCheckFalse: explainFalse,
		record.CauseStatus:     func(v values) draft { return v.headline("the node is {status}").statusReason() },
		record.CauseNotInEffect: func(v values) draft {
			return v.headline("the node is {status}", "the node reports no change").statusReason()
		},
		record.CauseNoAnswer:     parts("the agent did not answer in time", "", ""),
		record.CauseNotRestarted: parts("no restart has been seen yet", "The run waits up to {timeout} for the restart.", ""),
		record.CauseNotEnded:     parts("the agent has not reported the end of the step", "", ""),
		record.CauseNotSettled:   parts("the node has not been healthy for long enough", "", ""),
	}
}

// supplyFact says how to get a fact that a node does not report.
func supplyFact(v values) string {
	if v.text("status") == string(record.StatusUnreachable) {
		return checkAgent
	}
	return "Check that the node's driver or probe reports this fact."
}

func explainHealthTimeout(v values) draft {
	d := v.with("Relapses", Plural(v.number("relapses"), "time")).headline(
		when(v.text("step") == "", "the node did not stay healthy for {settle} within {timeout}"),
		when(blamesOthers(errorOf(v.object("why"))), "the batch did not pass its health check within {timeout}"),
		"the node was not healthy within {timeout}")
	return d.cause("The outcome of step {step} is unknown, so the run judged the step by the node's health.",
		when(v.number("relapses") > 0, "The node restarted or became unhealthy {Relapses}.")).
		causedBy(v.inner("why")).defaultAdvice(repairAndRetry)
}

// explainFalse says which check is false, and which values it read.
func explainFalse(v values) draft {
	nodes := v.first("false_for", v.number("false_for_total"), ", ", func(node values) string { return node.text("node") })
	if explain := builtinChecks[v.text("check")]; explain != nil {
		return explain(v.with("For", nodes))
	}
	d := v.with("Readings", readingsText(v)).with("Others", v.list("also_false", "and")).with("For", nodes).
		headline("check {part} is false for {For}", "check {part} is false", "the check is false for {For}", "the check is false")
	if len(v.objects("false_for")) == 0 {
		d = d.cause("Values: {Readings}.").causeLines(statusLines(v)...)
	}
	return d.causeLines(v.eachLine("false_for", 0, func(node values) []string {
		return append(statusLines(node), node.with("Readings", readingsText(node)).sentences("Values for node {node}: {Readings}.")...)
	})...).cause("Other checks that are false: {Others}.")
}

// explainUndecided says why an expression is neither true nor false.
func explainUndecided(v values) draft {
	d := v.headline(when(v["campaign"] == true, "cannot evaluate {what} for cluster {node}"), "cannot evaluate {what} of step {step} on node {node}",
		"cannot evaluate {what} of step {step}", "cannot evaluate {what} on node {node}", "cannot evaluate {what}")
	switch v.text("what") {
	case "check":
		d = v.headline("cannot evaluate check {part}", "cannot evaluate the check")
	case "targets", "groups", "order_by":
		d = v.with("Noun", v.noun()).headline("cannot evaluate {what} of stage {stage} for {Noun} {node}", "cannot evaluate {what} of stage {stage}",
			"cannot evaluate the stage's {what}")
	case "when", "wait_for":
		d = v.headline(`cannot evaluate the "{what}" condition of step {step} on node {node}`, `cannot evaluate the "{what}" condition of step {step}`)
	}
	return d.cause("Reason: {error}.").causeLines(statusLines(v)...).causeLines(v.statuses("undecided_for")...).
		cause("The run waited {waited} for this fact.")
}

func missingEffectClause(v values) string {
	switch playbook.Effect(v.text("wait_for")) {
	case playbook.EffectRestart:
		return "the datastore has not restarted"
	case playbook.EffectReboot:
		return "the machine has not rebooted"
	}
	return "the step's wait_for condition is not true"
}

func explainEffectWait(v values) draft {
	if d, found := v.builtinCheck("error"); found {
		return d.advice(atDeadline(v))
	}
	return v.headline("step {step} has not taken effect on {Nodes} yet").
		cause(when(v["in_doubt"] == true, "The step was cut off. It counts as done if the machine reboots."), sentence(missingEffectClause(v))).
		causeLines(v.inner("error").lines("")...).advice("The step times out at {Until}.")
}

// explainGate explains the wait for the health check of a batch.
func explainGate(v values) draft {
	const deadline = "The health check times out at {Until}."
	named := v.objects("named")
	switch {
	case v.text("step") != "":
		return v.headline("the outcome of step {step} on {Nodes} is unknown").causeLines(v.inner("error").lines("")...).
			advice("The step counts as done if the node becomes healthy.", deadline)
	case len(named) == 0:
		return v.headline("the batch has to stay healthy for {settle}", "the batch has to stay healthy").
			cause("That is longer than the settle time of {asked_settle}, because an earlier node went down again {delay} after its step had ended.",
				"Early batches are watched for longer. The settle time of the next batch is {next_settle}.").advice(deadline)
	}
	total, explained := v.number("unhealthy"), false
	for _, item := range named { // an item may stand for several nodes
		total -= max(1, item.number("nodes")) - 1
		explained = explained || isExplained(values(errorOf(item.object("error")).Data))
	}
	if explained { // a healthy restart has no such cause
		v = v.with("Routine", false)
	}
	d := v.headline("the batch has not passed its health check yet")
	if node := named[0].text("node"); total == 1 && node != "" {
		d = v.with("Node", node).headline("node {Node} is not healthy yet")
		why := v.audience().explain(named[0].object("error"))
		if v["Routine"] == true && named[0].object("error").text("code") == record.CauseStatus && len(why.Cause) > 0 {
			d = d.causeLines(why.Cause...) // without the status, which would read like a failure
		} else {
			d = d.causeLines(why.lines("")...)
		}
		d = d.adviceText(when(v["Routine"] == false, why.Advice))
	} else {
		d = d.causeLines(v.eachLine("named", total, nodeErrorLines)...)
	}
	d = d.advice(when(v["cluster_fault"] == true, "The whole cluster has this fault. If the cure is a restart of all nodes, override the rule "+
		"cluster_fault. The run then still waits for each node to rejoin."))
	return d.causeLines(v.eachLine("also_down", 0, func(node values) []string {
		return node.sentences("Node {node} passed earlier, and is {status} now.")
	})...).defaultAdvice(when(explained, "Read the datastore's log on the node, and fix that cause.")).
		defaultAdvice(when(v["Routine"] == true, "This is usual in the first seconds."),
			when(v["Routine"] == false && v["needs_person"] == nil, "If nothing changes, check the datastore's log.")).advice(deadline)
}

// isExplained reports whether the data of a failed health check has a node whose server, or its log, reports a cause.
func isExplained(v values) bool {
	return v["explained"] == true || slices.ContainsFunc(v.objects("false_for"), isExplained)
}

// nodeErrorLines formats a list item that contains a node's name and its error.
func nodeErrorLines(item values) []string {
	if item.object("error") == nil {
		return item.sentences("Node {node} failed.")
	}
	return item.inner("error").linesAbout("Node", item.text("node"))
}

// explainRelapse explains the wait for nodes that passed a stage and are no longer healthy.
func explainRelapse(v values) draft {
	switch {
	case v["campaign"] == true:
		return explainWorseWait(v)
	case restartedHealthy(v):
		return v.headline("{Nodes} restarted after passing stage {Stage}").advice("The run waits until {Until} for the node to stay healthy.")
	}
	return v.headline("{Nodes} became unhealthy after passing stage {Stage}").causeLines(statusLines(v.with("node", v["Node"]))...).
		advice(when(v["needs_person"] == nil, "If the node does not recover by itself, repair or disable it."), "It counts as failed at {Until}.")
}

func explainGuardWait(v values) draft {
	if d, found := v.builtinCheck("error"); found {
		return d.advice(atDeadline(v))
	}
	return v.with("Guard", guardOf(v.text("Stage"), v)).headline("{Guard} is not true").causeLines(v.inner("error").lines("")...).
		cause(blockedStep).advice("The run continues by itself once the guard is true.", atDeadline(v))
}

func restartedHealthy(v values) bool {
	return v["restarted"] == true && v.text("status") == string(record.StatusHealthy)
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

// blamesOthers reports whether a check is false, or cannot be decided, because of other nodes.
func blamesOthers(why *record.Error) bool {
	return why.Data["check"] != nil && why.Data["node"] == nil
}

// guardOf names the guard that blocks a stage.
func guardOf(stage string, v values) string {
	if v[clusterRule] == true {
		return "the guard of the cluster"
	}
	return "the guard of stage " + stage
}
