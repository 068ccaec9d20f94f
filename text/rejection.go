package text

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// Rejection says why a request was rejected, and what to do.
func Rejection(e *record.RejectedError) string {
	if len(e.Reasons()) > 1 {
		return explainRefusals(e).oneLine()
	}
	v := values(e.Data)
	switch e.Code {
	case record.CodeWrongState:
		return wrongStateText(v)
	case record.CodeOwnRequest:
		return ownRequestText(v)
	case record.CodeNotSupported:
		return v.text("verb") + " is not supported yet"
	case record.CodeUnknownFeature:
		return unknownFeatureText(v) + optional(": ", record.Problems(e.Problems).Error())
	case record.CodeNotRetried, record.CodeNothingToRetry:
		return notRetriedText(e.Code, v)
	case record.CodeNoSuchNode:
		return "run " + v.text("run") + " has no " + v.noun() + " " + v.text("node")
	case record.CodeBadValue:
		return v.text("field") + " must be " + v.list("allowed", "or")
	case record.CodeClusterBusy:
		return "cluster " + v.text("cluster") + " is busy with run " + v.text("run") + "; without if_busy: fail, the run waits in its queue"
	case record.CodeFrozen:
		return frozenText(v)
	case record.CodePlaybookNotFound:
		if record.IsBuiltin(v.text("playbook")) && v.text("revision") == "" {
			return "there is no built-in playbook " + v.text("playbook")
		}
		if v.text("newest") != "" {
			return "there is no revision " + v.text("revision") + " of playbook " + v.text("playbook") + "; the newest is " + v.text("newest")
		}
		if v.text("revision") != "" {
			return "there is no revision " + v.text("revision") + " of playbook " + v.text("playbook") + "; apply it first"
		}
		return "there is no playbook " + v.text("playbook") + "; apply it first"
	case record.CodeKeepsRevision:
		return "run " + v.text("run") + " is " + v.text("state") + ", and keeps revision " + v.text("revision") + " until it has ended; end it first, then repeat this"
	case record.CodeBadParams, record.CodeBadWhere:
		if v.text("nodes") != "" { // the rejected request is a retry
			return fmt.Sprintf("%v; to start it on these nodes, give all its params again: replictl run start %s --revision %s --cluster %s --node %s -p NAME=VALUE",
				record.Problems(e.Problems), v.text("playbook"), v.text("revision"), v.text("cluster"), strings.ReplaceAll(v.text("nodes"), " ", " --node "))
		}
		return record.Problems(e.Problems).Error()
	case record.CodeAlreadyRetried, record.CodeNoClusters, record.CodeNoRight, record.CodeNotForCampaign, record.CodeExpression:
		return Error(&record.Error{Code: e.Code, Data: e.Data})
	case record.CodeNoNodes:
		if record.IsPattern(v.text("cluster")) {
			return v.text("cluster") + " is a pattern, but a playbook runs in one cluster; a campaign takes several"
		}
		return "cluster " + v.text("cluster") + " has no known nodes" + DidYouMean(v.text("meant"))
	case record.CodeUnknownNodes:
		return unknownNodesText(v)
	case record.CodeNodesDisabled:
		return disabledNodesText(v)
	case record.CodeHeld, record.CodeNotHeld, record.CodeHoldNotAllowed, record.CodeNoHolder, record.CodeNoBootID:
		return holdRejection(e.Code, v)
	case record.CodeNoHandOver, record.CodeKeepsRole:
		return caveatText("", " cannot be held")(v)
	case record.CodeDataLoss, record.CodeSharedMachine, record.CodeLostSlot, record.CodeUnsupported:
		return caveatRejection(e)
	case record.CodeBadStart:
		return Error(&record.Error{Code: e.Code, Data: e.Data}) + " " + nothingStarted
	case record.CodeNoCopies:
		return Error(&record.Error{Code: e.Code, Data: e.Data}) + "; nothing was started"
	case record.CodeNoneSelected:
		return noneSelectedText(v)
	case record.CodeNodesUndecided:
		return undecidedNodesText(v)
	case record.CodeUnknownAction:
		return unknownActionText(v)
	case record.CodeNoSwitchover:
		return "the primary's role cannot move as requested: " + v.text("why")
	case record.CodeArgumentRefused:
		return "the agent of node " + v.text("node") + " would refuse step " + v.text("step") + " (stage " + v.text("stage") + "): " + v.text("error") +
			"; nothing was started: correct the step's args or the params, or the action's args in the agent's file"
	case record.CodeNodePresent:
		return "node " + v.text("node") + " of cluster " + v.text("cluster") + " is present: stop its agent first"
	case record.CodeNotStorable:
		return "run " + v.text("run") + " can neither be advanced nor ended: " + v.text("error") +
			"; see \"a run that cannot be stored\" in docs/troubleshooting.md"
	case record.CodeNotLeading:
		return "the leader is changing: try again in a moment"
	}
	return cmp.Or(explainRejection(e).oneLine(), e.Error())
}

// unknownFeatureText says that a document or run needs a feature of a newer version, and which replicas or agents to upgrade.
func unknownFeatureText(v values) string {
	what := "the applied document"
	switch {
	case v.text("run") != "":
		what = "run " + v.text("run")
	case v.text("playbook") != "":
		what = "playbook " + v.text("playbook") + " revision " + v.text("revision")
	}
	if feature := v.text("feature"); feature != "" {
		return fmt.Sprintf("in cluster %s, %s %s, which step %s (stage %s) needs; nothing was started: upgrade these agents, or give the stage targets that leave these nodes out",
			v.text("cluster"), lackingText(v), feature, v.text("step"), v.text("stage"))
	}
	if older := v.list("replicas", "and"); older != "" {
		return what + " needs a feature that some replicas lack, and any replica may lead next; upgrade " + older + " first"
	}
	return what + " needs a feature that this version of replicore lacks; upgrade all replicas"
}

// wrongStateText says why a run or node does not accept a command in its current state, and what to do.
func wrongStateText(v values) string {
	verb := record.Verb(v.text("verb"))
	if verb == record.VerbApprove || verb == record.VerbReject || verb == record.VerbConfirm {
		return wrongApprovalText(v)
	}
	what := "run " + v.text("run")
	if v.text("node") != "" {
		what = v.noun() + " " + v.text("node") + " of " + what
	}
	text := "cannot " + string(verb) + " " + what + ": it is " + v.text("state") + ending(v)
	switch {
	case verb == record.VerbCancel && v.text("pass") != "":
		return text + ", and in its " + v.text("pass") + ", which only kill stops"
	case verb == record.VerbResolve && v.text("node") != "" && v["campaign"] != true:
		return text + "; it has to be UNKNOWN; a FAILED node can be resolved as DONE"
	case v.text("rule") != "":
		return text + ", and the rule " + v.text("rule") + " blocks it; to go on all the same, override that rule by its name"
	case verb == record.VerbPause && v.text("outcome") != "":
		return text + "; a run that is about to end cannot be paused any more"
	}
	text += "; it has to be " + v.list("allowed", "or")
	if verb == record.VerbCancel && v.text("state") == string(record.RunCancelling) {
		text += "; cancel with kill to stop its running actions"
	}
	return text
}

// ending names the final state that a RUNNING run is heading for, if that is already decided.
func ending(v values) string {
	if v.text("state") != string(record.RunRunning) {
		return ""
	}
	return optional(" and ends ", v.text("outcome"))
}

// wrongApprovalText says why a run or stage cannot be approved, rejected or confirmed now.
func wrongApprovalText(v values) string {
	switch cannot := "cannot " + v.text("verb") + " run " + v.text("run") + ": "; {
	case v.text("needs") == "confirmation":
		return cannot + "it waits for a confirmation; an operator has to confirm or cancel it"
	case v.text("needs") == "approval":
		return cannot + "it waits for an approval; an approver who has not requested it has to approve it"
	case v.text("verb") == string(record.VerbConfirm):
		return cannot + approvalOf(v) + " is " + v.text("state") + ending(v) + " and does not wait for a confirmation"
	}
	if v.text("stage") != "" {
		return "cannot " + v.text("verb") + " stage " + v.text("stage") + " of run " + v.text("run") + ": the stage is " + v.text("state") +
			" and does not wait for an approval; the run is " + v.text("run_state")
	}
	return "cannot " + v.text("verb") + " run " + v.text("run") + ": it is " + v.text("state") + ending(v) +
		" and does not wait for an approval; it has to be PENDING_APPROVE, or RUNNING with a stage that waits for its approval"
}

// ownRequestText explains that the caller cannot approve a run because they count as its requester.
func ownRequestText(v values) string {
	why := "you count as its requester, because you applied or resumed its schedule, retried it, or requested it for somebody else"
	if v.text("requested_by") == v.text("actor") {
		why = "you have requested it"
	}
	return "you cannot approve run " + v.text("run") + ": " + why + "; somebody else has to approve it"
}

// notRetriedText says why a node cannot be retried, or why a run has nothing to retry.
func notRetriedText(code string, v values) string {
	if code == record.CodeNothingToRetry {
		if v.text("begun") == "false" {
			return "run " + v.text("run") + " cannot be retried: it ended before it began; start a new one"
		}
		text := "no " + v.noun() + " of run " + v.text("run") + " can be retried"
		if v["failed"] == true && v.number("unsettled") == 0 && v.text("state") != string(record.RunPaused) {
			return "no " + v.noun() + " of run " + v.text("run") + " has failed; to take all that are not done, retry without failed"
		}
		if v["campaign"] == true {
			return text + ": none has failed or is paused"
		}
		if n := v.number("unsettled"); n > 0 {
			return text + ": on " + strconv.FormatInt(n, 10) + " of them an action may still be running; resolve these nodes first"
		}
		if v.text("state") == string(record.RunPaused) {
			return text + ": none has failed in its open stage; those of earlier stages can be retried once the run has ended"
		}
		return text + ": every node is done or was left out"
	}
	text := v.noun() + " " + v.text("node") + " of run " + v.text("run") + " cannot be retried: "
	switch v.text("why") {
	case "unsettled":
		return text + "an action may still be running on it; resolve it first"
	case "removed":
		return text + "it was removed, and its agent is not back"
	case "disabled":
		return text + "it is disabled, or no longer known"
	case "stage":
		return text + "it did not fail in the open stage; it can be retried once the run has ended"
	}
	return text + "it is " + v.text("state")
}

// frozenText says which freeze keeps a run from being started.
func frozenText(v values) string {
	text := "cluster " + v.text("cluster") + " is frozen by freeze " + v.text("freeze") + optional(": ", v.text("why"))
	if until := v.text("until"); until != "" {
		text += "; until " + until
	} else {
		text += "; until the freeze is deleted"
	}
	return text + "; nothing was started: wait, or override the freeze with a reason"
}

// disabledNodesText lists the disabled nodes that a start request names.
func disabledNodesText(v values) string {
	text := v.first("disabled", v.number("count"), "; ", func(node values) string {
		return "node " + node.text("node") + " of cluster " + v.text("cluster") + " is " + disabledText(node)
	})
	return text + "; nothing was started: enable it first, or leave it out"
}

// undecidedNodesText lists the nodes for which the `where` expression of a start request cannot be evaluated.
func undecidedNodesText(v values) string {
	text := v.first("undecided", v.number("count"), "; ", func(node values) string {
		return "node " + node.text("node") + ": " + node.text("error") + statusText(node)
	})
	return "where cannot decide about " + Plural(v.number("count"), "node") + " of cluster " + v.text("cluster") + ": " + text +
		"; nothing was started: try again once they report the fact, or allow for its absence, as in has(node.role) && node.role == \"PRIMARY\""
}

// unknownNodesText names nodes that a cluster does not have.
func unknownNodesText(v values) string {
	return "cluster " + v.text("cluster") + " has no node " + v.names("nodes", v.number("count")) + "; nothing was started" + DidYouMean(v.text("meant"))
}

func noneSelectedText(v values) string {
	text := "none of the " + Plural(v.number("of"), "node") + " of cluster " + v.text("cluster") + " is selected"
	return text + optional(" by where ", v.text("where")) + "; nothing was started"
}

// unknownActionText names the actions that agents do not know, grouped by the nodes that lack them, and says what to do.
func unknownActionText(v values) string {
	if text := notAllowedText(v); text != "" {
		return text
	}
	var lacking []string             // one phrase for each set of nodes that lacks actions
	actions := map[string][]string{} // the missing actions, keyed by that phrase
	everywhere := true
	unknown, _ := v["unknown"].([]any)
	for _, item := range unknown {
		one, _ := item.(map[string]any)
		u := values(one)
		who := lackingText(u)
		if actions[who] == nil {
			lacking = append(lacking, who)
		}
		meant := optional("; did you mean ", u.text("meant"))
		if meant != "" {
			meant += "?"
		}
		actions[who] = append(actions[who], fmt.Sprintf("action %s of step %s (stage %s%s)", u.text("action"), u.text("step"), u.text("stage"), meant))
		everywhere = everywhere && u.number("count") == u.number("of")
	}
	parts := make([]string, len(lacking))
	for i, who := range lacking {
		parts[i] = who + " " + strings.Join(actions[who], " or ")
	}
	text := "in cluster " + v.text("cluster") + ", " + strings.Join(parts, "; ") + "; nothing was started: "
	if len(unknown) == 1 {
		text += "correct its name, or add it"
	} else {
		text += "correct their names, or add them"
	}
	text += " to actions.d of these agents and reload them"
	if !everywhere {
		text += ", or give the stage targets that leave these nodes out"
	}
	return text + optional("; known: ", values{"known": shortest(v["known"])}.list("known", "and"))
}

// shortest returns the shortest name that a playbook can use for each action. It drops record.CommandPrefix, unless the result is
// the name of another action.
func shortest(known any) []any {
	actions, _ := known.([]any)
	names := slices.Clone(actions)
	for i := range names {
		name, _ := names[i].(string)
		if short, command := strings.CutPrefix(name, record.CommandPrefix); command && !slices.Contains(actions, any(short)) {
			names[i] = short
		}
	}
	return names
}

// lackingText says which nodes do not know an action.
func lackingText(unknown values) string {
	count, of := unknown.number("count"), unknown.number("of")
	if count == of {
		return "no node knows"
	}
	verb := "do"
	if count == 1 {
		verb = "does"
	}
	return fmt.Sprintf("%d of %s (%s) %s not know", count, Plural(of, "node"), unknown.names("nodes", count), verb)
}
