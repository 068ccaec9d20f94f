package text

import (
	"slices"

	"github.com/replicante-io/playbooks/internal/verdict"
	"github.com/replicante-io/playbooks/record"
)

// nodeExplainers returns the explainers that say why a node is in its state.
func nodeExplainers() map[string]explainer {
	return map[string]explainer{
		record.CodeRollbackFailed: func(v values) draft {
			return v.headline("stage {stage} could not be rolled back").causeLines(v.inner("error").lines("")...).
				advice("Check the node, and undo the change by hand.")
		},
		record.CodeCleanupFailed: func(v values) draft { return v.headline("the cleanup stage {stage} failed").causedBy(v.inner("error")) },
		record.CodeUnsettled: parts("an earlier action may still be running on the node", "The action belongs to run {run}.",
			"If you know that the action has ended, resolve node {node} in that run."),

		record.CauseNoStage:      parts("no stage targeted the node", "", ""),
		record.CauseNotPicked:    parts("stage {stage} picked enough other nodes", "", ""),
		record.CauseFailedBefore: parts("the node failed in stage {stage}", "That stage picked another node instead.", ""),
		record.CauseSubset: func(v values) draft {
			return v.with("Named", when(v.number("named") > 0, Plural(v.number("named"), "named node"))).
				with("Filter", when(v.text("where") != "", `its "where" filter`)).
				headline("the run was started for those of {Named} that match {Filter}", "the run was started for {Named}",
					"the run was started for the nodes that match {Filter}", "the run was started for other nodes").
				cause("The \"where\" filter cannot be evaluated for this node: {error}.").
				causeLines(statusLines(v)...)
		},
		record.CauseRunFailed:    unfinished("the run failed after this node passed stage {after}", "the run failed before this node's turn"),
		record.CauseRunCancelled: unfinished("the run was cancelled after this node passed stage {after}", "the run was cancelled before this node's turn"),
		record.CauseBeforeStep:   unfinished("the run ended before step {step} of stage {stage}"),
		record.CauseBeforeHealth: unfinished("the run ended before the health check of stage {stage}"),
		record.CauseBetween:      parts("the node has passed stage {after} and waits for its next stage", "", ""),
		record.CauseJoined: func(v values) draft {
			switch v.text("policy") {
			case "retry":
				return v.headline("the node appeared after the run had ended").cause("A retry does not include new nodes.")
			case "cleanup":
				return v.headline("the node appeared when only cleanup stages were left")
			}
			return v.headline("the node appeared during the run").cause("The playbook sets membership.added to {policy}.")
		},
		record.CauseRemoved: parts("the agent is no longer registered and does not answer", "", ""),
		record.CauseReopened: func(v values) draft {
			return v.headline(when(v.text("pass") == string(record.PassRollback), "the node waits for the rollback of stage {stage}"),
				"the node waits for the cleanup stage {stage}")
		},
		record.CauseRecovered: parts("the node is healthy again", "It waits until the cluster can spare it.", ""),
		record.CauseRoleChanged: func(v values) draft {
			return v.headline("the node's role has changed to {role}", "the node's role has changed").cause("Stage {stage} no longer targets the node.")
		},
		record.CauseDisabled: func(v values) draft {
			return v.headline("the node is disabled by {by}", when(len(v) == 0, "the node is disabled or forgotten"), "the node is disabled").cause("Reason: {reason}.")
		},
		record.CauseReturned: parts("the node is back", "", ""),
		record.CauseRetried:  parts("the node is being retried", "", ""),
		record.CauseResolved: func(v values) draft {
			return v.with("Actor", v.or("actor", "an operator")).headline("resolved {state} by {Actor}", "resolved by {Actor}").cause("Reason: {reason}.")
		},
		record.CauseNodeForgotten: func(v values) draft {
			return v.headline("the node was forgotten by {actor}", "the node was forgotten").cause("Its actions no longer count as running.")
		},
	}
}

// unfinished returns an explainer that says why a run did not finish a node, and lists the work completed on that node.
func unfinished(headlines ...string) explainer {
	return func(v values) draft {
		done := v.list("done", "and")
		return v.with("Done", done).headline(headlines...).cause(when(done != v.text("after"), "Already done on the node: {Done}."))
	}
}

// statusLines returns a sentence with the status of a node and its reason. It returns nothing for a node that is simply healthy, or
// whose status a plan has given already.
func statusLines(v values) []string {
	if v.text("status") == "" || v[verdict.KeyTold] == true || v.text("status") == string(record.StatusHealthy) && v.text("status_reason") == "" {
		return nil
	}
	subject := "The node"
	if v.text("node") != "" {
		subject = "Node " + v.text("node")
	}
	return []string{sentence(subject + " is " + v.text("status") + optional(": ", v.shortReport("status_reason")))}
}

// statuses returns the status lines of the nodes in v[key]. Nodes whose servers give the same error, such as a wrong password, share a line.
func (v values) statuses(key string) (lines []string) {
	nodes := v.objects(key)
	for len(nodes) > 0 {
		first, same := nodes[0], []string{}
		nodes = slices.DeleteFunc(nodes[1:], func(other values) bool {
			why := other.reason("status_reason")
			if why.Key != record.ReasonQueryFailed || why.CauseID() != first.reason("status_reason").CauseID() || other.text("status") != first.text("status") {
				return false
			}
			same = append(same, other.text("node"))
			return true
		})
		lines = slices.Concat(lines, statusLines(first), values{"Same": List(same)}.sentences("The error is the same on {Same}."))
	}
	return lines
}
