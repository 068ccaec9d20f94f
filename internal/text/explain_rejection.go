package text

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

const nothingStarted = "Nothing was started."

// ExplainRejection says why a request was rejected, and what to do. It returns nil if the rejection is only a list of problems.
func ExplainRejection(e *record.RejectedError) *record.Explanation {
	if (e.Code == record.CodeBadParams || e.Code == record.CodeBadWhere) && e.Data["nodes"] == nil {
		return nil
	}
	return explainRejection(e).done()
}

// Rejection returns the message of a rejected request.
func Rejection(e *record.RejectedError) string {
	line := explainRejection(e).oneLine()
	if e.Code == record.CodePlaybookNotFound || e.Code == record.CodeUnknownNodes {
		return matchedHints.Replace(line)
	}
	return line
}

// matchedHints spells two hints as replictl matches them, before it adds a hint of its own.
var matchedHints = strings.NewReplacer(". Apply it first.", "; apply it first", ". Did you mean ", "; did you mean ")

func explainRejection(e *record.RejectedError) draft {
	if len(e.Reasons()) > 1 {
		return explainRefusals(e)
	}
	v := values(e.Data).with("Problems", record.Problems(e.Problems).Error())
	v["Noun"] = v.noun()
	if explain := rejectionExplainers[e.Code]; explain != nil {
		return explain(v)
	}
	if explain := explainers[e.Code]; explain != nil {
		return explain(v)
	}
	return explainUnknownCode(e.Code, e.Data)
}

// explainProblems lists the problems of a start. For a retry with another revision, it also says how to start that revision anew.
func explainProblems(v values) draft {
	d := v.with("Flags", strings.ReplaceAll(v.text("nodes"), " ", " --node ")).headline("{Problems}")
	if v.text("nodes") == "" {
		return d
	}
	return d.advice("To start it on these nodes, give all its params again.").
		command("replictl run start {playbook} --revision {revision} --cluster {cluster} --node {Flags} -p NAME=VALUE")
}

// rejectionExplainers holds the explainers for rejected requests. It covers codes that occur only in rejections, and codes that need
// different wording there.
var rejectionExplainers = map[string]explainer{
	record.CodeWrongState:     explainWrongState,
	record.CodeNothingToRetry: explainNothingToRetry,
	record.CodeUnknownFeature: explainUnknownFeature,
	record.CodeUnknownAction:  explainUnknownAction,
	record.CodeBadParams:      explainProblems,
	record.CodeBadWhere:       explainProblems,
	record.CodeHeld:           explainHeld,

	record.CodeNotSupported: parts("this version does not support {verb}", "", "Upgrade all replicore processes."),
	record.CodeNoSuchNode:   parts("run {run} has no {Noun} {node}", "", ""),
	record.CodeNotLeading:   parts("the leader is changing", "", "Try again in a moment."),
	record.CodeNotStorable:  parts("run {run} can neither be advanced nor ended", "The store reports: {error}.", seeNotStorable),
	record.CodeNodePresent:  parts("node {node} of cluster {cluster} is present", "Its agent is still registered.", "Stop the agent first."),
	record.CodeClusterBusy: parts("cluster {cluster} is busy with run {run}", nothingStarted,
		"Try again later, or leave out if_busy: fail to wait in the cluster's queue."),
	record.CodeQueueFull: func(v values) draft {
		return v.headline("the queue of cluster {cluster} is full").cause("{count} runs are waiting, and run {run} is in the way.", nothingStarted).
			advice("Let that run end, or cancel runs that are no longer needed.")
	},
	record.CodeKeepsRevision: parts("run {run} keeps revision {revision} until it has ended", "The run is {state}.", "End the run first, then repeat this command."),
	record.CodeBadValue: func(v values) draft {
		return v.with("Allowed", v.list("allowed", "or")).headline("the {field} must be {Allowed}")
	},
	record.CodeOwnRequest: func(v values) draft {
		why := "You count as its requester, because you applied or resumed its schedule, retried it, or requested it for somebody else."
		if v.text("requested_by") == v.text("actor") {
			why = "You requested this run."
		}
		return v.headline("you cannot approve run {run}").cause(why).advice("Ask somebody else to approve it.")
	},
	record.CodePlaybookNotFound: func(v values) draft {
		builtin := record.IsBuiltin(v.text("playbook"))
		return v.headline("there is no revision {revision} of playbook {playbook}", when(builtin, "there is no built-in playbook {playbook}"),
			"there is no playbook {playbook}").cause("The newest revision is {newest}.").
			advice(when(!builtin && v.text("newest") == "", "Apply it first."), when(builtin, "Leave out the revision, or name revision {newest}."))
	},

	record.CodeFrozen: func(v values) draft {
		return v.with("End", v.or("until", "it is deleted")).headline("cluster {cluster} is frozen by freeze {freeze}").
			cause("Reason: {why}.", "The freeze lasts until {End}.").advice(nothingStarted, "Wait, or override the freeze with a reason.")
	},
	record.CodeNoNodes: func(v values) draft {
		if record.IsPattern(v.text("cluster")) {
			return v.headline("a playbook runs in one cluster").cause("{cluster} is a pattern.").advice("Name one cluster, or use a campaign for several.")
		}
		return v.headline("cluster {cluster} has no known nodes").advice("Did you mean {meant}?")
	},
	record.CodeUnknownNodes: func(v values) draft {
		return v.with("Names", v.names("nodes", v.number("count"))).headline("cluster {cluster} has no node {Names}").advice(nothingStarted, "Did you mean {meant}?")
	},
	record.CodeNodesDisabled: func(v values) draft {
		return v.headline("disabled nodes cannot take part in a run").causeLines(v.eachLine("disabled", v.number("count"), func(node values) []string {
			return []string{sentence("node " + node.text("node") + " of cluster " + v.text("cluster") + " is disabled" + optional(" by ", node.text("by")) + optional(": ", node.text("reason")))}
		})...).advice(nothingStarted, "Enable these nodes first, or leave them out.")
	},
	record.CodeNoneSelected: func(v values) draft {
		return v.with("All", Plural(v.number("of"), "node")).headline("none of the {All} of cluster {cluster} is selected").
			advice(nothingStarted, "Check the \"where\" filter and the named nodes.")
	},
	record.CodeNodesUndecided: func(v values) draft {
		return v.with("Count", Plural(v.number("count"), "node")).headline("the \"where\" filter cannot be evaluated for {Count} of cluster {cluster}").
			causeLines(v.eachLine("undecided", v.number("count"), func(node values) []string {
				return append(node.sentences("Node {node}: {error}."), statusLines(node)...)
			})...).advice(nothingStarted, "Try again once the nodes report the fact, or test for the fact first, as in has(node.role).")
	},
	record.CodeNoSwitchover: func(v values) draft {
		return v.headline("the primary's role cannot move to {to}", "the primary's role cannot move away from {from}", "the primary's role cannot move").
			cause("Reason: {why}.").advice(nothingStarted)
	},
	record.CodeNoUpgrade: func(v values) draft {
		return caveat("node {Node}"+when(v.text("cluster") != "", " of cluster {cluster}")+" cannot take this upgrade", "")(v).cause(nothingStarted)
	},
	record.CodeArgumentRefused: func(v values) draft {
		return v.headline("the agent of node {node} would refuse step {step} of stage {stage}").cause("Reason: {error}.").
			advice(nothingStarted, "Correct the params"+v.forAuthor(" or the step's args")+", or allow the value in the agent's configuration.")
	},
	record.CodeSecretNotGiven: func(v values) draft {
		return v.headline("the agent of node {node} does not give the secret {secret} to the action {action}").
			cause("Step {step} of stage {stage} passes that secret.", nothingStarted).
			advice("If the action may have it, write this line into the action on each node, and reload the agents: {line}")
	},
	record.CodeAgentTooOld: func(v values) draft { return explainAgentTooOld(v).cause(nothingStarted) },
	record.CodeWouldFail: func(v values) draft {
		return foreseen(v).cause("The run is certain to fail for this.", nothingStarted)
	},
	record.CodeBadStart:      refusedStart(record.CodeBadStart, ""),
	record.CodeDataLoss:      refusedStart(record.CodeDataLoss, "To accept the loss, override the rule data_loss."),
	record.CodeSharedMachine: refusedStart(record.CodeSharedMachine, "To go on anyway, override the rule shared_machine."),
	record.CodeLostSlot:      refusedStart(record.CodeLostSlot, "To let the slot's consumer miss changes, override the rule lost_slot."),
	record.CodeUnsupported:   refusedStart(record.CodeUnsupported, ""),

	record.CodeNoHandOver: caveat("node {Node} cannot be held", "Move the primary's role to another node first."),
	record.CodeKeepsRole:  caveat("node {Node} cannot be held", "Move the primary's role to another node first."),
	record.CodeHoldNotAllowed: parts("cluster {cluster} does not allow its nodes to request holds", "",
		`Write "nodes_may_hold: true" in the spec of its Cluster document, and apply the document.`),
	record.CodeNoHolder: parts("only a holder can start playbook {playbook}", "The playbook waits for a release.", "Use replictl node hold or repliagent hold."),
	record.CodeNotHeld: func(v values) draft {
		return v.headline(when(v["own"] == true, "this holder has no hold on node {node} of cluster {cluster}"), "nobody holds node {node} of cluster {cluster}")
	},
	record.CodeNoBootID: func(v values) draft {
		return v.headline("a reboot of node {node} cannot be detected").cause("Its agent does not report a boot id.").causeLines(statusLines(v)...).
			advice("Start or upgrade the agent.")
	},
}

// refusedStart adapts the explainer of a run-time error for a refused start. It adds that nothing was started, and how to override
// the refusal.
func refusedStart(code, override string) explainer {
	return func(v values) draft {
		stray := v["is_stray"] == true
		return explainers[code](v).cause(when(stray, strayWrites), nothingStarted).
			advice(when(stray, saveStrayWrites), override)
	}
}

const (
	strayWrites     = "Its shard is split, so it may have writes that no other node has."
	saveStrayWrites = "Save those writes first."
)

// explainRefusals explains a start that several reasons refuse: each reason with its cure, and then what each override would accept.
func explainRefusals(e *record.RejectedError) draft {
	reasons := e.Reasons()
	v := values{"Count": len(reasons), "Codes": List(e.Codes())}
	d := v.headline("the request is refused for {Count} reasons ({Codes})")
	for _, reason := range reasons {
		explained := explainError(values(e.Data).audience().address(&reason))
		if reason.Code == record.CodeNoHandOver || reason.Code == record.CodeKeepsRole { // as warnings, these codes are not about holds
			explained = rejectionExplainers[reason.Code](values(reason.Data))
		}
		d = d.causeLines(capitalized(explained.oneLine()))
		if reason.Data["is_stray"] == true {
			v["Stray"] = reason.Data["node"]
		}
	}
	d = d.cause("Node {Stray} is a stray primary. "+strayWrites, nothingStarted).advice(when(v["Stray"] != nil, saveStrayWrites))
	rules := record.OverridesFor(e.Codes())
	for _, rule := range rules {
		d = d.adviceText("With the override " + string(rule) + ", the run " + overrides[rule].does + ".")
	}
	return d.advice(when(len(rules) > 1, "To go on anyway, give these overrides together."), when(rules == nil, "No override lifts all of these reasons."))
}

// explainWrongState says why a run or node does not accept a command in its current state.
func explainWrongState(v values) draft {
	verb := record.Verb(v.text("verb"))
	v = v.with("State", v.text("state")+ending(v)).with("Allowed", v.list("allowed", "or"))
	if verb == record.VerbApprove || verb == record.VerbReject || verb == record.VerbConfirm {
		return explainWrongApproval(v)
	}
	d := v.headline("cannot {verb} {Noun} {node} of run {run}", "cannot {verb} run {run}")
	switch {
	case verb == record.VerbCancel && v.text("pass") != "":
		return d.cause("It is {State}. Its {pass} is under way.").advice("To stop the {pass}, cancel with kill.")
	case verb == record.VerbResolve && v.text("node") != "" && v["campaign"] != true:
		return d.cause("It is {State}.").advice("You can resolve an UNKNOWN node as DONE or FAILED, and a FAILED node as DONE.")
	case v.text("rule") != "":
		return d.cause("It is {State}, and the rule {rule} blocks it.").advice("To go on anyway, override the rule {rule}.")
	case verb == record.VerbResume && v.text("State") == string(record.RunRunning):
		return d.cause("It is RUNNING, and no rule that you can override blocks it.").advice("Check what the run is waiting for.")
	case verb == record.VerbPause && v.text("outcome") != "":
		return d.cause("It is {State}. A run that is about to end cannot be paused any more.")
	}
	return d.cause("It is {State}, but has to be {Allowed}.").
		advice(when(verb == record.VerbCancel && v.text("state") == string(record.RunCancelling), "To stop its running actions, cancel with kill."))
}

func explainWrongApproval(v values) draft {
	d := v.headline("cannot {verb} stage {stage} of run {run}", "cannot {verb} run {run}")
	switch {
	case v.text("needs") == "confirmation":
		return d.cause("It waits for a confirmation, not an approval.").advice("An operator has to confirm or cancel it.")
	case v.text("needs") == "approval":
		return d.cause("It waits for an approval, not a confirmation.").advice("An approver who did not request the run has to approve it.")
	case v.text("verb") == string(record.VerbConfirm):
		return d.cause("It is {State} and does not wait for a confirmation.")
	}
	return d.cause("It is {State} and does not wait for an approval.", "The run is {run_state}.")
}

func explainNothingToRetry(v values) draft {
	d := v.headline("no {Noun} of run {run} can be retried")
	switch paused := v.text("state") == string(record.RunPaused); {
	case v.text("begun") == "false":
		return v.headline("run {run} cannot be retried").cause("It ended before it began any work.").advice("Start a new run.")
	case v.text("successor") != "":
		return d.cause("Run {successor} has taken over its unfinished nodes.").advice("Retry that run, if it has failed.")
	case v["failed"] == true && v.number("unsettled") == 0 && !paused:
		return v.headline("no {Noun} of run {run} has failed").advice(`To retry every {Noun} that is not done, leave out the option "failed".`)
	case v["campaign"] == true:
		return d.cause("No cluster has failed or is paused.")
	case v.number("unsettled") > 0:
		return d.cause("An action may still be running on {unsettled} of the nodes.").advice("Resolve those nodes first.")
	case paused:
		return d.cause("No node has failed in the current stage.").advice("Nodes that failed in earlier stages can be retried once the run has ended.")
	}
	return d.cause("Every node is done or was left out.")
}

func explainNotRetried(v values) draft {
	d := v.with("Noun", v.noun()).headline("{Noun} {node} of run {run} cannot be retried")
	switch v.text("why") {
	case "unsettled":
		return d.cause("An action may still be running on the node.").advice("Resolve the node first.")
	case "removed":
		return d.cause("It was removed, and its agent is not back.").advice("Start its agent first.")
	case "disabled":
		return d.cause("It is disabled, or no longer known.").advice("Enable it first.")
	case "successor":
		return d.cause("Run {successor} has taken it over.").advice("Retry that run, if it has failed.")
	case "stage":
		return d.cause("It did not fail in the current stage.").advice("Retry it once the run has ended.")
	}
	return d.cause("It is {state}.")
}

func explainUnknownFeature(v values) draft {
	if v.text("feature") != "" {
		return v.with("Lacking", lackingText(v)).headline("agents of cluster {cluster} are too old for this playbook").
			cause("Step {step} of stage {stage} needs {feature}, but {Lacking} that feature.").
			advice(nothingStarted, "Upgrade these agents, or leave their nodes out of "+selection(v)+".")
	}
	v = v.with("Older", v.list("replicas", "and"))
	return v.headline("run {run} needs a newer replicore", "playbook {playbook} revision {revision} needs a newer replicore", "the document needs a newer replicore").
		cause("{Problems}", when(v.text("Older") != "", "Some replicore processes lack a feature that it uses, and any of them may lead next.")).
		advice("Upgrade {Older} first.").defaultAdvice("Upgrade all replicore processes.")
}

const upgradeAgent = "Upgrade the package replicante-agent on the node, and run systemctl restart repliagent while no action runs there."

func explainAgentTooOld(v values) draft {
	others := values{"others": v["others"]}.names("others", v.number("count")-1)
	return v.with("Others", others).headline("the agent of node {node} ({version}) in cluster {cluster} is too old for new work",
		"the agent of node {node} ({version}) is too old for new work").
		cause("So are the agents of {Others}.").advice(upgradeAgent)
}

func explainUnknownAction(v values) draft {
	if first, words := notAllowed(v); first != nil {
		v = v.with("Words", joinWith(words, "and")).with("Names", first.names("nodes", first.number("count")))
		return v.with("Any", joinWith(words, "or")).headline("the agents of {Names} do not allow {Any}").
			advice(nothingStarted, "Add {Words} to datastore.allow in their configuration, and restart them.")
	}
	everywhere := true
	unknown := v.eachLine("unknown", 0, func(action values) []string {
		everywhere = everywhere && action.number("count") == action.number("of")
		return action.with("Lacking", capitalized(lackingText(action))).sentences("{Lacking} action {action} of step {step} (stage {stage}).", "Did you mean {meant}?")
	})
	return v.with("Known", values{"known": shortest(v["known"])}.list("known", "and")).headline("agents of cluster {cluster} lack an action that the playbook needs").
		causeLines(unknown...).cause("Known actions: {Known}.").
		advice(nothingStarted, capitalized(v.forAuthor("correct the name, or ")+"add the action to actions.d of these agents and reload them."),
			when(!everywhere, "You can also leave these nodes out of "+selection(v)+"."))
}

// selection names the place where the reader can leave nodes out.
func selection(v values) string { return cmp.Or(v.forAuthor("the stage's targets"), "the run") }

// explainNotStarted says why a schedule or a campaign did not start a run.
func explainNotStarted(reason *record.Error) draft {
	const byHand = "Start the run by hand if it is still needed."
	v := values(reason.Data)
	switch {
	case reason.Code == record.CodeScheduleLate:
		return v.headline("the run could not start in time").cause("Run {run} was in the way.",
			"The next start became due at {later}, and replaces this one.", when(v.text("later") == "", "The schedule allows a delay of {start_within} (start_within).")).advice(byHand)
	case reason.Code == record.CodeScheduleRunning:
		return v.headline("run {run} was in the way").cause("The schedule sets if_running to skip.").advice(byHand)
	case reason.Code == record.CodeScheduleError:
		return v.headline("the run could not be created").cause("Reason: {error}.").advice(byHand)
	case v.text("problems") != "":
		return v.headline("the request is not valid for the playbook").cause("{problems}").advice("Correct these problems.")
	}
	return explainRejection(&record.RejectedError{Code: reason.Code, Data: reason.Data})
}

// ending names the final state that a RUNNING run is heading for, if that is already decided.
func ending(v values) string {
	if v.text("state") != string(record.RunRunning) {
		return ""
	}
	return optional(" and ends ", v.text("outcome"))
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

// notAllowed returns the first unknown action. It also returns the entries of datastore.allow that would enable all unknown actions.
// It returns nil if any of the actions is not built in.
func notAllowed(v values) (first values, words []string) {
	unknown := v.objects("unknown")
	for _, item := range unknown {
		action := item.text("action")
		word := record.AllowedBy[action]
		switch {
		case word == "":
			return nil, nil
		case action == record.ActionHandOver && len(unknown) > 1: // allowing any other action also allows the hand-over
		case first == nil:
			first, words = item, []string{word}
		case !slices.Contains(words, word):
			words = append(words, word)
		}
	}
	return first, words
}
