package text

import (
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// waitText returns the one-line message of a wait.
func waitText(w *record.Wait) string {
	switch v := values(w.Data); {
	case v.object("blocks") != nil, v["rollback"] == true: // a log needs the command that ends these waits too
		return explainWait(w).oneLine()
	case w.For == record.WaitHold:
		return ownHoldText(w, v)
	case v.hold() == nil:
		return reasonText(w, v)
	case v.text("code") == record.CauseLocked && v.hold().text("state") == string(record.HoldReleased):
		return holdText(v.hold()) + "; if it stays unwell, another hold may take it 30s after the release"
	case w.For == record.WaitQueue || v.text("code") == record.CauseLocked:
		return holdText(v.hold())
	case onlyHoldBlocks(w):
		return heldText(v) + holdText(v.hold())
	case w.For == record.WaitNode:
		return heldText(v) + Error(&record.Error{Code: v.text("code"), Data: w.Data}) + "; " + holdText(v.hold())
	default:
		return reasonText(w, v) + "; " + holdText(v.hold())
	}
}

// reasonText returns the message for a wait's reason, without mentioning any hold that is involved.
func reasonText(w *record.Wait, v values) string {
	switch w.For {
	case record.WaitQueue:
		return queueText(v)
	case record.WaitPause:
		if w.Until != nil {
			return "the pause between batches of stage " + w.Stage + " ends at " + Time(*w.Until)
		}
		return "an operator has to resume or cancel the run" + optional(": ", v.nested("error")) + heldAlwaysText(v)
	case record.WaitGuard:
		return guardText(w, v)
	case record.WaitWindow:
		if v[clusterRule] == true {
			return "no window of the cluster is open for " + nextText(v) + until(w) + ruleText(v)
		}
		return "no window of the playbook is open for " + nextText(v) + until(w)
	case record.WaitFreeze:
		return freezeText(w, v)
	case record.WaitApproval:
		return approvalText(w, v)
	case record.WaitAgent:
		return "the agent of node " + w.Node + others(v) + " does not answer" + optional(": ", v.agentCause()) + until(w)
	case record.WaitNode:
		if v.text("code") == record.CauseLocked {
			return "run " + v.text("run") + " has node " + w.Node + " locked for a batch"
		}
		if code := v.text("code"); code != record.CauseKeyGone && code != "" {
			return limitWaitText(w, v)
		}
		return "the agent of node " + w.Node + " is no longer registered: the node counts as removed" + until(w)
	case record.WaitUnsettled:
		return unsettledText(w, v)
	case record.WaitFacts:
		return "the fact that decides " + decisionText(v) + " is absent: " + v.text("error") + ownStatusText(v) + until(w)
	case record.WaitLeader:
		if v.text("code") == record.CodeNotStorable {
			return "the leader can neither advance nor end the run, and leaves it alone: " + v.text("error") +
				"; see \"a run that cannot be stored\" in docs/troubleshooting.md"
		}
		return "the leader is too old for this run, and leaves it alone: " + v.text("error") +
			"; upgrade all replicas, or let a newer one lead"
	case record.WaitFinalCheck:
		return explainWait(w).oneLine()
	case record.WaitTogether:
		return togetherText(w, v)
	case record.WaitAction:
		return actionText(w, v)
	case record.WaitGate:
		return gateText(w, v)
	case record.WaitRetry:
		return retryText(w, v)
	case record.WaitEffect:
		return effectWaitText(w, v)
	case record.WaitStep:
		return "step " + v.text("step") + " waits on node " + w.Node + others(v) + ": " + v.text("why")
	case record.WaitSleep:
		return "step " + v.text("step") + " on node " + w.Node + others(v) + " sleeps for " + v.text("sleep") + until(w)
	case record.WaitHealth:
		if v["campaign"] == true {
			return worseWaitText(w, v)
		}
		return healthWaitText(w, v)
	case record.WaitMaintenance:
		return maintenanceWaitText(w, v)
	case record.WaitCluster:
		return clusterWaitText(w, v)
	case record.WaitChild:
		return childWaitText(w, v)
	case record.WaitAfter:
		return "stage " + w.Stage + " begins " + v.text("wait_after") + " after stage " + v.text("after") + until(w)
	case record.WaitStore:
		text := "the primary store has not answered since " + Time(w.Since)
		return text + optional(": ", Shorten(v.text("error"))) + "; work continues by itself when it answers again"
	}
	if explain := waitExplainers[w.For]; explain != nil {
		return explain(waitValues(w)).oneLine()
	}
	return string(w.For) + optional(" of stage ", w.Stage) + optional(" on node ", w.Node) + until(w)
}

// heldAlwaysText names the `always` steps that a pause is delaying. It returns "" if there are none.
func heldAlwaysText(v values) string {
	named, _ := v["named"].([]any)
	if len(named) == 0 {
		return ""
	}
	nodes := make([]string, len(named))
	for i, item := range named {
		one, _ := item.(map[string]any)
		nodes[i] = values(one).text("node") + " (" + values(one).list("always_left", "and") + ")"
	}
	if more := v.number("nodes") - int64(len(named)); more > 0 {
		nodes = append(nodes, "and "+Plural(more, "more node"))
	}
	return "; steps with always are outstanding on " + strings.Join(nodes, ", ") + ": a resume, or a cancel without kill, runs them"
}

// queueText names the run that has to end first, and says whether that run needs an operator.
func queueText(v values) string {
	if v["unbroken"] == true {
		return "run " + v.text("run") + " has the cluster in maintenance, or is in stages that run together, or is rolling back"
	}
	text := "run " + v.text("run") + " of the same cluster has to end first"
	switch record.WaitReason(v.text("needs")) {
	case record.WaitPause:
		text += "; it is paused: resume or cancel it"
	case record.WaitApproval:
		text += "; it waits for an approval: approve or reject it"
	}
	return text
}

// approvalText describes a wait for an approval. It includes the playbook's message, and says what happens at the timeout.
func approvalText(w *record.Wait, v values) string {
	text := "an approver has to approve or reject "
	if w.IsConfirmation() {
		text = "an operator has to confirm "
	}
	text += approvalOf(values{"stage": w.Stage}) + optional(": ", v.text("message"))
	if w.Until == nil {
		return text
	}
	then := "rejected"
	if v.text("on_timeout") == "approve" {
		then = approvedText(v)
	}
	return text + "; without a decision it is " + then + " at " + Time(*w.Until)
}

func approvedText(v values) string {
	if v["confirmation"] == true {
		return "confirmed"
	}
	return "approved"
}

// nextText names the step or batch that a window or freeze is blocking.
func nextText(v values) string {
	if v.text("step") != "" {
		return "step " + v.text("step") + " on node " + v.text("next")
	}
	return "the next batch"
}

// freezeText describes a run that is waiting for a freeze to end.
func freezeText(w *record.Wait, v values) string {
	text := "freeze " + v.text("freeze") + " blocks " + nextText(v) + optional(": ", v.text("why"))
	if w.Stage == "" {
		text = "freeze " + v.text("freeze") + " blocks the start of the run" + optional(": ", v.text("why"))
	}
	if w.Until == nil {
		return text + "; waiting until the freeze is deleted"
	}
	return text + until(w)
}

// togetherText explains that a pause or cancel takes effect only after the stages that run together have ended.
func togetherText(w *record.Wait, v values) string {
	items, _ := v["together"].([]any)
	stages := texts(items)
	then := "is paused"
	if v.text("then") == string(record.RunCancelled) {
		then = "is cancelled"
	}
	text := "the run " + then + " once stage " + w.Stage + " has ended: nothing stops between stages that run together"
	if len(stages) > 0 {
		text += " (" + strings.Join(stages, ", ") + ")"
	}
	if v.text("then") == string(record.RunCancelled) {
		text += "; their work is not undone; cancel with kill to end the run now"
	}
	return text
}

func unsettledText(w *record.Wait, v values) string {
	switch {
	case v.number("actions") > 0:
		text := "the run has ended, and step " + v.text("step") + " may still be running on node " + w.Node
		if more := v.number("actions") - 1; more > 0 {
			text += ", as may " + Plural(more, "more action")
		}
		if v["cannot_stop"] == true {
			text += "; this agent cannot stop actions"
		}
		return text + "; it is kept until the agent reports the end, or somebody resolves or forgets the node"
	case v.text("run") != "":
		return "an action of run " + v.text("run") + " may still be running on node " + w.Node + others(v) + until(w)
	}
	return "the agent of node " + w.Node + others(v) + " has not reported that step " + v.text("step") + " has ended" + until(w)
}

// actionText says which actions have to end before a run pauses or ends.
func actionText(w *record.Wait, v values) string {
	text := "the run ends " + v.text("then") + " once its running actions have ended: "
	switch {
	case v.text("then") == string(record.RunRollingBack):
		text = "the run is rolled back once its running actions have ended: "
	case v.text("then") == string(record.RunPaused):
		text = "the run is paused once its running actions have ended: "
	case v["kill"] == true:
		text = "the run ends " + v.text("then") + " once its running actions have been stopped: "
	}
	named, _ := v["named"].([]any)
	steps := make([]string, len(named))
	for i, item := range named {
		one, _ := item.(map[string]any)
		steps[i] = "step " + values(one).text("step") + " on node " + values(one).text("node")
	}
	text += strings.Join(steps, ", ")
	if more := v.number("nodes") - int64(len(named)); more > 0 {
		text += " and on " + Plural(more, "more node")
	}
	if nodes := v.list("cannot_stop", "and"); nodes != "" {
		text += "; the agent of " + nodes + " cannot stop actions, so they have to end by themselves"
	}
	return text + until(w)
}

func retryText(w *record.Wait, v values) string {
	if v.text("code") == record.CodePostponed {
		return explainWait(w).oneLine()
	}
	failed := v.number("attempt")
	text := fmt.Sprintf("attempt %d of %d of step %s on node %s%s starts at %s: attempt %d failed", failed+1, v.number("attempts"),
		v.text("step"), w.Node, others(v), Time(*w.Until), failed)
	about, _ := v["about"].(map[string]any)
	return text + optional(": ", Error(&record.Error{Code: v.text("code"), Data: about}))
}

func others(v values) string {
	if n := v.number("nodes"); n > 1 {
		return " and " + Plural(n-1, "more node")
	}
	return ""
}

func until(w *record.Wait) string {
	if w.Until == nil {
		return ""
	}
	return "; waiting until " + Time(*w.Until)
}
