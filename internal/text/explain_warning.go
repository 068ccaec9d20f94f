package text

import (
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// warningExplainers returns the explainers for warnings and for incomplete plans.
func warningExplainers() map[string]explainer {
	const quietHour = "Choose a time at which clients can tolerate that."
	return map[string]explainer{
		record.CodeDowntime:      caveat("clients will notice the stop of node {Node}", quietHour),
		record.CodeNoHandOver:    caveat("node {Node} is left out", "Move the primary's role to another node, then run the playbook on this node."),
		record.CodeKeepsRole:     caveat("node {Node} would stop as the primary", "Move the primary's role to another node first."),
		record.CodeSharedReboot:  caveat("the reboot of node {Node} takes other nodes down too", "Make sure that their clusters can spare those nodes."),
		record.CodeDataLoss:      caveat("node {Node} would lose data", "Fix the cause first."),
		record.CodeSharedMachine: caveat("node {Node} is not alone on its machine", "Make sure that the other servers may be interrupted."),
		record.CodeLostSlot:      caveat("node {Node} would leave a logical slot behind", "Make sure that the next primary has the slot too."),
		record.CodeRisk:          caveat("stopping node {Node} has a risk", "The run does not wait for this. Fix the cause first if you cannot accept the risk."),
		record.CodeNoReturn:      parts("the upgrade has a point of no return", "That point is {point}.", "Take a backup first."),
		record.CodeBadBoot:       caveat("node {Node} might not come back well from a reboot", "Fix the cause first."),
		record.CodeUnsupported:   caveat("the built-in actions are not safe on node {Node}", "Change the set-up, or use a playbook with your own actions."),
		record.CodeActionWarns:   caveat("a step on node {Node} succeeded with a warning", "Check the node."),

		record.CodeUnseenRole: func(v values) draft {
			return v.with("Roles", v.list("roles", "and")).headline("no node has the role {role}").
				cause(v.forAuthor("The playbook uses that role in {path}."), "The nodes have these roles: {Roles}.").
				advice(v.forAuthor("Check the spelling of the role.")).defaultAdvice("If the probes have another name for that role, let them report {role}.")
		},
		record.CodeUnseenStart: func(v values) draft {
			return v.with("Names", v.names("nodes", v.number("count"))).headline("stage {stage} may miss a slow restart").
				cause("No start_id is reported by {Names}.", "If a restart begins more than {settle} after its command, the run moves on too early.").
				advice(v.forAuthor("Add start_id to the probe, or wait_for to the step.")).defaultAdvice("Add start_id to the probe.")
		},
		record.CodeNoSpareCopy: func(v values) draft {
			v = v.with("Shard", shardText(v)).with("More", Plural(v.number("count")-1, "more shard"))
			return v.headline(when(v["described"] == true, "{Shard} will be short of a copy during stage {stage}"), "{Shard} will be unavailable during stage {stage}").
				cause("It has no copy to spare (it has {copies} and needs {needs}).", when(v.number("count") > 1, "The same applies to {More}."),
					when(v["described"] == true, "The warning about downtime says what clients will notice.")).advice(quietHour)
		},
		record.CodePrimaryDown: explainPrimaryDown,
		record.CodePrimaryFirst: func(v values) draft {
			return v.headline("stage {stage} takes the primary {node} before the other nodes").
				advice(v.forAuthor(`To take the primary last, give the stage order_by: 'node.role == "PRIMARY"'`))
		},
		record.CodeNodesDiffer: explainNodesDiffer,
		record.CodeNodeMoved: func(v values) draft {
			now, before := v.text("source") != "", v.text("former_source") != ""
			return v.headline(when(v.text("former_shard") != "", "node {node} has moved to shard {shard}"), "node {node} has changed its source").cause(
				when(v.text("former_shard") != "", "It was in shard {former_shard}."),
				when(now && before, "It now replicates from {source}, and did from {former_source} before."),
				when(now && !before, "It was a primary, and now replicates from {source}."),
				when(!now && before, "It replicated from {former_source}, and is a primary now."), "No hand-over of this run explains that.").
				advice("Check that the new layout is what you want.")
		},
		record.CodeRanDifferently: func(v values) draft {
			return v.with("Different", differentParts(v)).headline("step {step} of stage {stage} ran {Different}").cause(
				when(v.text("node") != v.text("other_node"), "Node {node} differs from node {other_node}."),
				when(v.text("node") == v.text("other_node"), "The action changed between two attempts on node {node}."), whatDiffers(v)).
				advice("Check that the difference is intended.")
		},
		record.CodeRulesChanged: explainRulesChanged,
		record.CodeNotRetried:   explainNotRetried,
		record.CodeAlreadyRetried: parts("node {node} is not retried", "Run {run} of revision {revision} was already started on it, and is {state}.",
			"To run the playbook on the node again, start a new run."),

		record.CodePlanTime: parts("the plan is not complete", "Planning reached its time limit of {within}.", "Plan for fewer nodes to see the rest."),
		record.CodePlanEndless: func(v values) draft {
			d := v.headline("the plan is not complete").cause("The simulated run did not end after {steps} decisions.", "It was still in stage {stage}.")
			if w := v.object("wait"); len(w) > 0 {
				wait := record.Wait{For: record.WaitReason(w.text("for")), Stage: w.text("stage"), Node: w.text("node"),
					Data: v.audience().addressed(record.Document(w.object("data")))}
				return d.causedBy(explainWait(&wait))
			}
			return d
		},
		record.CodePlanUndecided: func(v values) draft {
			return v.with("Undecided", Plural(v.number("undecided"), "node")).headline("stage {stage} may not find enough nodes").
				cause("The plan cannot tell yet whether the stage can pick {Undecided}.", when(v.number("at_least") == 0, "No other node matches."),
					when(v.number("at_least") > 0, "The stage needs {at_least}, and can pick {picked} of the other nodes.")).
				advice("Plan again when those nodes report their facts.")
		},
	}
}

// caveat returns the explainer for a risk that agents report about an action. The given advice is a fallback, in case the agent's
// report contains no advice.
func caveat(headline, advice string) explainer {
	return func(v values) draft {
		reason := v.report("why")
		v = v.with("Node", v.or("node", v.text("next"))).with("Reason", reason.Headline).with("Others", v.names("others", v.number("count")-1))
		return v.headline(headline).cause("Reason: {Reason}.", "This also concerns {Others}.",
			when(v["at_stop"] == true, "An earlier step may repair this. Otherwise the run waits before the node's stop.")).adviceText(reason.Advice).defaultAdvice(advice)
	}
}

func explainNodesDiffer(v values) draft {
	action, different := differingAction(v)
	variant := "One variant"
	groups := v.eachLine("groups", v.number("count"), func(group values) []string {
		line := variant + " is on " + group.names("nodes", group.number("count")) + "."
		variant = "Another"
		return []string{line}
	})
	return v.with("Different", different).with("Action", action).headline("nodes have {Different} for action {Action}").causeLines(strings.Join(groups, " ")).
		cause(whatDiffers(v)).
		advice("Make the action the same on all nodes, unless the difference is intended.", "This warning does not block the run.")
}

func explainRulesChanged(v values) draft {
	pauses := when(v["pauses"] == true, "The run pauses once before its next batch.")
	if v["checks"] == true {
		return v.headline("the stops of this run are now checked").
			cause("It began when only a playbook with start_check: true got these checks. A node now fails before its stop if its server would not restart correctly.").
			advice("Check the rest of the run with replictl run plan --fresh.")
	}
	if v.text("used") != "" {
		return v.headline("revision {revision} of {playbook} now runs with the rules of revision {used}").
			cause("The earlier revision checked nothing before a stop. A run now checks each server's next start, and the cluster at the end.", pauses).
			advice("Check the plan. If a schedule names revision {revision}, remove its key revision.")
	}
	return v.headline("playbook {playbook} revision {revision} now runs with today's defaults").
		cause("It was stored with defaults: 1, which no longer exist.",
			"A batch now waits while too many nodes are down or a shard has no copy to spare, and nodes must become and stay HEALTHY.",
			"A run can also take a node that it used to leave out.", pauses).
		advice("Check the plan.", v.forAuthor("For later runs, apply the playbook again without the key defaults, and update any schedule that names this revision."))
}

// ReplacesFirstDefaults returns the warning for an uploaded playbook whose latest stored revision has `defaults: 1`.
func ReplacesFirstDefaults(name string, revision int64) string {
	return fmt.Sprintf("playbook %s has today's defaults, unlike its revision %d: a guard that times out fails the run, unless it has on_timeout: pause; check the plan", name, revision)
}
