package text

import (
	"fmt"
	"maps"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// Error returns the text of an error, a cause or a reason. It does not name the step of a failed action.
func Error(e *record.Error) string {
	if e == nil {
		return ""
	}
	if e.Message != "" {
		return e.Message
	}
	v := values(e.Data)
	text := ""
	if of := errorTexts[e.Code]; of != nil {
		text = of(v)
	} else if of := outcomeTexts[e.Code]; of != nil {
		text = of(v)
	} else if explainers[e.Code] != nil {
		return explainError(e).oneLine()
	} else if v.text("message") != "" { // an error code defined by the agent
		text = v.text("message")
	} else {
		return e.Code + optional(": ", rawText(e.Data))
	}
	return text + stderrText(v) + laterText(v) + optional("; ", alwaysLeftText(v))
}

// alwaysLeftText names the `always` steps that still have to run on a node. It returns "" if there are none.
func alwaysLeftText(v values) string {
	switch steps, _ := v["always_left"].([]any); len(steps) {
	case 0:
		return ""
	case 1:
		return "step " + v.list("always_left", "and") + " has always: true, and is outstanding"
	}
	return "steps " + v.list("always_left", "and") + " have always: true, and are outstanding"
}

// rawText prints the raw data of an error, as a fallback for codes that this version does not know.
func rawText(data record.Document) string {
	if len(data) == 0 {
		return ""
	}
	return fmt.Sprint(map[string]any(data))
}

// nodeErrorText returns the text of an error, including the name of the failed step. Use it if the step is not already shown next to
// the text.
func nodeErrorText(e *record.Error) string {
	text := Error(e)
	if e == nil || e.Message != "" || errorTexts[e.Code] != nil || e.Data["step"] == nil {
		return text
	}
	how := " failed: "
	if e.Code == record.CodePostponed {
		how = " could not begin: "
	}
	if e.Code == record.CodeLost {
		how = " has an unknown end: "
	}
	return "step " + values(e.Data).text("step") + how + text
}

// stderrText quotes the first and the last line that a failed command has printed to its standard error.
func stderrText(v values) string {
	if first := v.text("first_stderr_line"); first != "" {
		return `: "` + first + `" … "` + v.text("last_stderr_line") + `"`
	}
	if line := v.text("last_stderr_line"); line != "" {
		return `: "` + line + `"`
	}
	return ""
}

// laterText describes a result that arrived after the action had been recorded as UNKNOWN.
func laterText(v values) string {
	later, ok := v["later"].(map[string]any)
	if !ok {
		return ""
	}
	data, _ := later["error"].(map[string]any)
	err := errorOf(data)
	switch state := values(later).text("state"); {
	case state == "": // the result comes from an operator, not from the agent
		return "; " + Error(err)
	case state == string(record.ActionDone):
		return "; its agent reported later that the step is done"
	case err.Code == record.CodeLost:
		return "; its agent reported later that the step was lost: " + Error(err)
	default:
		return "; its agent reported later that the step has failed: " + Error(err)
	}
}

// outcomeTexts has the texts for the results of actions, by code. The texts do not name the step.
var outcomeTexts = map[string]func(values) string{
	record.CodeExit:         exitText,
	record.CodeFailed:       func(v values) string { return v.or("message", "its agent gave no reason") },
	record.CodeLost:         func(v values) string { return v.or("message", "it was running when its agent stopped") },
	record.CodeNeverStarted: func(v values) string { return v.or("message", "its agent stopped before it began") },
	record.CodePostponed:    func(v values) string { return v.or("message", "its agent gave no reason") },
	record.CodeHandOverFailed: func(v values) string {
		return "the hand-over is not repeated until a person retries the run" + optional(": ", v.text("message"))
	},
	record.CodeServerDown: func(v values) string { return "the server is down" + optional(": ", v.text("message")) },
	record.CodeSecret: func(v values) string {
		if v.text("feature") != "" {
			return "its agent is too old to support secrets: upgrade it, then retry"
		}
		return v.or("message", "its agent has no such secret")
	},
}

// exitText says how a command ended. After a signal, shells and agents report 128 plus the signal's number.
func exitText(v values) string {
	if v.text("exit_code") == "" {
		return v.or("message", "the command failed")
	}
	text := "exit code " + v.text("exit_code")
	if signal := v.number("exit_code") - 128; signal > 0 && signal <= 64 {
		text += fmt.Sprintf(" (signal %d)", signal)
	}
	if _, reason, found := strings.Cut(v.text("message"), "; "); found { // the agent added a reason after the exit code
		text += ", " + reason
	}
	return text
}

func fixed(text string) func(values) string { return func(values) string { return text } }

// errorTexts maps each code to its message function. It is set in init() to avoid an initialization cycle, because the texts of
// nested errors refer back to this map.
var errorTexts map[string]func(values) string

func init() {
	errorTexts = map[string]func(values) string{
		record.CodeTimeout: func(v values) string {
			if v.text("timeout") == "" { // the agent's own timeout expired, not the step's
				return "step " + v.text("step") + " was stopped by its agent: " + v.or("message", "it took too long")
			}
			return "step " + v.text("step") + " did not end within " + v.text("timeout")
		},
		record.CodeCancelled: func(v values) string {
			if v.text("step") != "" {
				return "step " + v.text("step") + " was cancelled"
			}
			return "cancelled" + optional(" by ", v.text("actor")) + optional(": ", v.text("reason")) + optional("; before that: ", v.nested("before"))
		},
		record.CodeExpect: expectText,
		record.CodeBadArgs: func(v values) string {
			return "the arguments of step " + v.text("step") + " cannot be stored: " + v.text("error")
		},
		record.CodeRecordTooLarge: func(v values) string {
			return "the record of the node would take more than " + v.text("most") + " bytes with " + v.text("what") + " of step " + v.text("step") +
				", so that part is left out; return or pass less data"
		},
		record.CodeNotStorable: func(v values) string {
			if v.text("step") != "" {
				return "the result of step " + v.text("step") + " cannot be stored, so its payload and output are left out: " + v.text("error")
			}
			return "the primary store keeps refusing the record: " + v.text("error")
		},
		record.CodeRejected: func(v values) string {
			return "its agent" + v.agentAt() + " rejects step " + v.text("step") + ": " + v.text("error") + "; it is not tried again"
		},
		record.CodeBadPayload: func(v values) string {
			return "the payload of step " + v.text("step") + " cannot be stored: " + v.text("error")
		},
		record.CodeUnreachable: func(v values) string {
			if v.text("other_node") != "" {
				sent := "step " + v.text("step") + " was not sent to it"
				if v["sent"] == true {
					sent = "it is not known whether step " + v.text("step") + ", which may have been sent before, ran"
				}
				return "the agent" + v.agentAt() + " belongs to node " + v.text("other_node") + ": " + sent +
					"; correct agent_url in the node's key in etcd"
			}
			if v.text("error") != "" {
				return "its agent cannot be reached: " + v.agentCause()
			}
			return "its agent did not answer when its turn came" + optional(": ", v.agentCause()) + optional("; waited ", v.text("waited"))
		},
		record.CodeUnknown: func(v values) string {
			if v["cannot_stop"] == true {
				return "its agent" + v.agentAt() + " cannot stop actions, and did not report in time how step " + v.text("step") + " ended"
			}
			return "its agent" + v.agentAt() + " did not report in time how step " + v.text("step") + " ended, or that it was stopped"
		},
		record.CodeNodeLost: func(v values) string {
			return "the node has been gone for " + v.text("grace") + " and its agent" + v.agentAt() + " did not answer in time: it was not known whether step " +
				v.text("step") + " had ended"
		},
		record.CodeAgentLost: func(v values) string {
			return "its agent" + v.agentAt() + " was silent" + optional(" for ", v.text("lost_after")) +
				": it was not known whether step " + v.text("step") + " had ended"
		},
		record.CodeMaintenanceFailed:  maintenanceFailedText,
		record.CodeMaintenanceLeftOn:  leftOnText,
		record.CodeMaintenanceTimeout: maintenanceTimeoutText,
		record.CodeForgotten: func(v values) string {
			return "its agent no longer knows the action of step " + v.text("step") + ", which it had accepted"
		},
		record.CodeJournalChanged: func(v values) string {
			if v["sent"] == true {
				return "its agent has lost its journal: it is not known whether step " + v.text("step") + " ran"
			}
			return "its agent's journal has been replaced since step " + v.text("step") + " was prepared; nothing was started"
		},
		record.CodeTermRefused: termRefusedText,
		record.CodeConflict: func(v values) string {
			return "its agent has another action under the ID of step " + v.text("step") + ", of kind " + v.text("kind")
		},
		record.CodeHealthTimeout: healthTimeoutText,
		record.CodeHealthLost:    healthLostText,
		record.CodeNoEffect:      noEffectText,
		record.CodeCannotObserve: cannotObserveText,
		record.CodeRollbackFailed: func(v values) string {
			return "stage " + v.text("stage") + " could not be rolled back: " + v.nested("error")
		},
		record.CodeCleanupFailed: func(v values) string {
			return "stage " + v.text("stage") + ", which always runs, failed: " + v.nested("error")
		},
		record.CodeUnsettled: func(v values) string {
			return "an action of run " + v.text("run") + " may still be running on it; if you know that it has ended, resolve node " +
				v.text("node") + " in that run"
		},
		record.CodeExpression: func(v values) string {
			if v.text("what") == "check" {
				return undecidedText(v)
			}
			return "cannot decide " + decisionText(v) + ": " + v.text("error")
		},
		record.CodeFactsAbsent: absentText,
		record.CodeUndecidable: absentText,
		record.CodeNoTargets: func(v values) string {
			if v.text("targets") != "" {
				return "stage " + v.text("stage") + " has no target: no node that is left in the run matches " + v.text("targets")
			}
			return "stage " + v.text("stage") + " has no target: no node is left in the run"
		},
		record.CodeGuardTimeout: guardTimeoutText,
		record.CodeLimitTimeout: limitTimeoutText,
		record.CodeNotRetried:   func(v values) string { return notRetriedText(record.CodeNotRetried, v) },
		record.CodeAlreadyRetried: func(v values) string {
			return "node " + v.text("node") + " is not retried: run " + v.text("run") + " of revision " + v.text("revision") + " was already started on it, and is " + v.text("state") +
				"; to do the node once more, start a new run"
		},
		record.CodeNoCopies: func(v values) string {
			return "stage " + v.text("stage") + " sets min_healthy_copies, but no node reports shards: add them to the probes, or remove the key"
		},
		record.CodeMaxFailures: func(v values) string {
			return "stage " + v.text("stage") + ": " + failuresText(v) + "; " + budgetText(v)
		},
		record.CodePickTooFew: func(v values) string {
			return fmt.Sprintf("stage %s has to pick at least %d of its %s, and can pick %d", v.text("stage"), v.number("at_least"), Plural(v.number("nodes"), "node"),
				v.number("picked")) + optional(": ", pickFailuresText(v))
		},
		record.CodeNodesFailed: failuresText,
		record.CodeRunTimeout: func(v values) string {
			return "the run has taken longer than its timeout of " + v.text("timeout") + "; resume the run to give it the same time again"
		},
		record.CodePlanTime: func(v values) string {
			return "the plan is not complete: planning reached its time limit of " + v.text("within")
		},
		record.CodeOldDefaults:      oldDefaultsText,
		record.CodeUnseenRole:       unseenRoleText,
		record.CodeUnseenStart:      unseenStartText,
		record.CodeNoSpareCopy:      noSpareCopyText,
		record.CodeDowntime:         caveatText("clients will notice the stop of ", ""),
		record.CodeNoHandOver:       caveatText("", " is left out"),
		record.CodeKeepsRole:        caveatText("", " would stop as the primary"),
		record.CodeHoldWithdrawn:    withdrawnText,
		record.CodeSharedReboot:     caveatText("the reboot of ", " takes others down too"),
		record.CodeDataLoss:         caveatText("", " would lose data"),
		record.CodeSharedMachine:    caveatText("", " is not alone on its machine"),
		record.CodeLostSlot:         caveatText("", " would leave a logical slot behind"),
		record.CodeRisk:             caveatText("stopping ", " has a risk"),
		record.CodeUnsupported:      caveatText("the built-in actions are not safe on ", ""),
		record.CodeHidesAptFailures: caveatText("the agent of ", " hides failures of apt"),
		record.CodeActionWarns:      caveatText("", ""),
		record.CodePrimaryDown:      primaryDownText,
		record.CodeNodesDiffer:      nodesDifferText,
		record.CodeRanDifferently:   ranDifferentlyText,
		record.CodePrimaryFirst:     primaryFirstText,
		record.CodeRestored:         fixed("the store was restored from a backup, so the run may have forgotten actions and commands; check its nodes, then resume or cancel it"),
		record.CodePlanEndless:      planEndlessText,
		record.CodePlanUndecided:    planUndecidedText,
		record.CodeApprovalRejected: func(v values) string {
			return approvalOf(v) + " was rejected" + optional(" by ", v.text("actor")) + optional(": ", v.text("reason"))
		},
		record.CodeApprovalTimeout: func(v values) string {
			if v["confirmation"] == true {
				return "nobody confirmed " + approvalOf(v) + " within " + v.text("timeout")
			}
			return "nobody approved or rejected " + approvalOf(v) + " within " + v.text("timeout")
		},
		record.CodeNodeAdded: func(v values) string {
			return "node " + v.text("node") + " appeared (membership.added: " + v.text("policy") + ")" + onResume(v, "it takes part after a resume")
		},
		record.CodeNodeRemoved: func(v values) string {
			return "node " + v.text("node") + " is gone (membership.removed: " + v.text("policy") + ")" + onResume(v, "a resume continues without it")
		},

		record.CauseNoStage: fixed("no stage targeted it"),
		record.CauseNotPicked: func(v values) string {
			return "stage " + v.text("stage") + " had picked enough nodes before its turn came"
		},
		record.CauseFailedBefore: func(v values) string {
			return "it had failed in stage " + v.text("stage") + ", in which another node was picked in its place"
		},
		record.CauseSubset:       subsetText,
		record.CauseRunFailed:    endedText("failed"),
		record.CauseRunCancelled: endedText("was cancelled"),
		record.CauseBeforeStep: func(v values) string {
			return "the run ended before step " + v.text("step") + " of stage " + v.text("stage") + doneText(v)
		},
		record.CauseBeforeHealth: func(v values) string {
			return "the run ended before the health of stage " + v.text("stage") + " was checked" + doneText(v)
		},
		record.CauseBetween: func(v values) string {
			return "it has passed stage " + v.text("after") + " and waits for its next stage"
		},
		record.CauseJoined: func(v values) string {
			switch v.text("policy") {
			case "":
				return "it appeared during the run"
			case "retry":
				return "it appeared after the run had ended, so a retry does not include it"
			case "cleanup":
				return "it appeared when only stages with always were left"
			}
			return "it appeared during the run (membership.added: " + v.text("policy") + ")"
		},
		record.CauseKeyGone: fixed("its agent is no longer registered"),
		record.CauseLocked:  func(v values) string { return "run " + v.text("run") + " has it locked for a batch" },
		record.CauseRemoved: fixed("its agent is no longer registered and does not answer"),
		record.CauseReopened: func(v values) string {
			if v.text("pass") == string(record.PassRollback) {
				return "it waits until stage " + v.text("stage") + " is rolled back"
			}
			return "it waits for stage " + v.text("stage") + ", which always runs"
		},
		record.CauseMaxUnavailable: limitText,
		record.CauseCopies:         copiesText,
		record.CauseFailover:       failoverText,
		record.CauseSplit:          splitText,
		record.CauseUnsafeToStop:   unsafeText,
		record.CauseOtherWork: func(v values) string {
			return caveatText("other work is under way on ", "")(v) + optional(", since ", v.text("work_since"))
		},
		record.CauseHandOverBlocked: caveatText("", " cannot hand its role over yet"),
		record.CauseRecovered:       fixed("it is healthy again, and waits until the cluster can spare it"),
		record.CauseRoleChanged: func(v values) string {
			return "its role has changed" + optional(" to ", v.text("role")) + ", so stage " + v.text("stage") + " is no longer for it"
		},
		record.CauseDisabled: func(v values) string { return "the node is " + disabledText(v) },
		record.CauseReturned: fixed("it is back"),
		record.CauseRetried:  fixed("it is retried"),
		record.CodeNodesLeft: func(v values) string {
			return "the run ended with " + Plural(v.number("nodes"), "node") + " not done: a retry does the rest"
		},
		record.CauseResolved: resolvedText,
		record.CauseNodeForgotten: func(v values) string {
			return "the node was forgotten by " + v.or("actor", "an operator") + ": its actions no longer count as running"
		},
		record.CauseNoAnswer: fixed("its agent did not answer in time"),
		record.CauseStatus: func(v values) string {
			return "its status is " + v.text("status") + optional(": ", v.text("status_reason"))
		},
		record.CauseCheckFalse: falseText,
		record.CauseNotRestarted: func(v values) string {
			return "it has not been seen to restart yet; waiting up to " + v.or("timeout", "30s")
		},
		record.CauseNotInEffect: func(v values) string { return strings.TrimPrefix(ownStatusText(v), "; ") },
		record.CauseNotEnded:    fixed("its agent has not reported that the step has ended"),
		record.CauseNotSettled:  fixed("it has not been healthy for long enough"),
	}
	maps.Copy(errorTexts, campaignTexts())
}

// resolvedText says who resolved a node, to which state, and why.
func resolvedText(v values) string {
	return "resolved" + optional(" ", v.text("state")) + " by " + v.or("actor", "an operator") + optional(": ", v.text("reason"))
}

func onResume(v values, text string) string {
	if v.text("policy") == "pause" {
		return "; " + text
	}
	return ""
}

// endedText returns the message function for a node that the run left unfinished. The argument describes how the run ended.
func endedText(how string) func(values) string {
	return func(v values) string {
		if v.text("after") != "" {
			return "the run " + how + " after stage " + v.text("after") + " of this node" + doneText(v)
		}
		return "the run " + how + " before its turn came"
	}
}

// doneText lists the stages and steps that were completed on a node.
func doneText(v values) string {
	done := v.list("done", "and")
	if done == v.text("after") {
		return ""
	}
	return optional("; done on it: ", done)
}

func absentText(v values) string {
	if v.text("what") == "check" {
		return undecidedText(v)
	}
	return "cannot decide " + decisionText(v) + ": " + v.text("error") + ownStatusText(v) + optional("; waited ", v.text("waited"))
}

// decisionText names the playbook key whose expression is being evaluated, such as "when of step restart".
func decisionText(v values) string {
	text := map[string]string{
		"targets": "targets of stage " + v.text("stage"), "groups": "groups of stage " + v.text("stage"), "order_by": "order_by of stage " + v.text("stage"),
		"when": "when of step " + v.text("step"), "wait_for": "wait_for of step " + v.text("step"), "args": "args of step " + v.text("step"),
	}[v.text("what")]
	if text == "" {
		text = v.text("what")
	}
	if v["campaign"] == true {
		return text + optional(" for cluster ", v.text("node"))
	}
	return text + optional(" on node ", v.text("node"))
}

func termRefusedText(v values) string {
	text := "its agent refuses term " + v.text("term") + " of this leader: the highest that it has seen is " + v.text("agent_term") +
		", which is too high to come from an election; "
	if v.number("agent_term") <= v.number("term") {
		text = "its agent refuses term " + v.text("term") + " of this leader, which is too far above " + v.text("agent_term") +
			", the highest that it has seen; "
	}
	if v["sent"] == true {
		text += "it is not known whether step " + v.text("step") + " ran; "
	} else {
		text += "step " + v.text("step") + " was not started; "
	}
	return text + "give the agent a new journal: see \"a term that was driven up\" in docs/troubleshooting.md"
}

// pickFailuresText lists the failed nodes, or returns "" if no node has failed.
func pickFailuresText(v values) string {
	if v.number("failed") == 0 {
		return ""
	}
	return failuresText(v)
}

// failuresText says how many nodes failed, and lists the errors of the nodes that the data names.
func failuresText(v values) string {
	failed, nodes := v.number("failed"), v.number("nodes")
	text := fmt.Sprintf("%d of %s failed", failed, Plural(nodes, "node"))
	if failed > nodes { // after a partial retry, the failure count includes nodes that were not retried
		text = Plural(failed, "node") + " failed, including those that were not retried"
	}
	if named, _ := v["named"].([]any); len(named) == 0 {
		return text
	}
	return text + ": " + v.first("named", failed, "; ", func(node values) string {
		if why := node.nested("error"); why != "" {
			return node.text("node") + " (" + why + ")"
		}
		return node.text("node")
	})
}

// approvalOf names what needs the approval: a stage or the whole run.
func approvalOf(v values) string {
	if v.text("stage") != "" {
		return "stage " + v.text("stage")
	}
	return "the run"
}

// disabledText says who disabled a node, and why.
func disabledText(v values) string {
	return "disabled" + optional(" by ", v.text("by")) + optional(": ", v.text("reason"))
}

// subsetText says which nodes a run was restricted to.
func subsetText(v values) string {
	var to []string
	if v.number("named") > 0 {
		to = append(to, Plural(v.number("named"), "named node"))
	}
	if v.text("where") != "" {
		to = append(to, "those where "+v.text("where"))
	}
	text := "the run was started for " + strings.Join(to, ", of ")
	if v.text("error") != "" {
		text += ", which cannot be decided for this node: " + v.text("error") + statusText(v)
	}
	return text
}

func statusText(v values) string {
	if v.text("status") == "" || v.text("status") == "HEALTHY" {
		return ""
	}
	return " (it is " + v.text("status") + optional(": ", v.text("status_reason")) + ")"
}

// budgetText says how many failures a stage allows.
func budgetText(v values) string {
	if v.number("max_failures") == 0 {
		return "the stage allows no failure"
	}
	return "the stage allows " + Plural(v.number("max_failures"), "failure")
}
