package text

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// waitExplainers maps each wait reason to its explainer. Besides the wait's data, an explainer gets the values that waitValues adds.
var waitExplainers = map[record.WaitReason]explainer{
	record.WaitQueue:       explainQueue,
	record.WaitPause:       explainPause,
	record.WaitApproval:    explainApproval,
	record.WaitUnsettled:   explainUnsettled,
	record.WaitAction:      explainActions,
	record.WaitTogether:    explainTogether,
	record.WaitGuard:       explainGuardWait,
	record.WaitGate:        explainGate,
	record.WaitEffect:      explainEffectWait,
	record.WaitHealth:      explainRelapse,
	record.WaitFinalCheck:  explainFinalCheckWait,
	record.WaitNode:        explainNodeWait,
	record.WaitMaintenance: explainMaintenanceWait,
	record.WaitHold:        explainOwnHold,
	record.WaitCluster:     explainClusterWait,
	record.WaitChild:       explainChildWait,

	record.WaitSleep: parts("step {step} on {Nodes} sleeps for {sleep}", "", "The run continues at {Until}."),
	record.WaitAfter: parts("stage {Stage} begins {wait_after} after stage {after}", "", "The campaign continues at {Until}."),
	record.WaitWindow: func(v values) draft {
		return v.headline(when(v[clusterRule] == true, "no window of the cluster is open"), "no window of the playbook is open").
			cause(blockedStep).advice("The run continues at {Until}.")
	},
	record.WaitFreeze: func(v values) draft {
		return v.with("Next", nextText(v)).headline(when(v.text("Stage") != "", "freeze {freeze} blocks {Next}"), "freeze {freeze} blocks the start of the run").
			cause("Reason: {why}.").advice("The run continues at {Until}.").defaultAdvice("The run waits until the freeze is deleted.")
	},
	record.WaitAgent: func(v values) draft {
		return v.with("Error", lastError(v)).headline(when(v.number("nodes") > 1, "the agents of {Nodes} do not answer"), "the agent of {Nodes} does not answer").
			cause("Last error: {Error}.").advice(checkAgent, atDeadline(v))
	},
	record.WaitFacts: func(v values) draft { return explainUndecided(v).advice(supplyFact(v), atDeadline(v)) },
	record.WaitStep: func(v values) draft {
		return v.headline("step {step} waits on {Nodes}").quoted("why").
			advice(when(v["Routine"] == false, "If nothing changes, check the node."))
	},
	record.WaitRetry: func(v values) draft {
		if v.text("code") == record.CodePostponed {
			report := draft{data: v.object("about")}.reported("message")
			return v.headline("step {step} cannot begin on {Nodes} yet").causeLines(report.Cause...).adviceText(report.Advice).
				advice("The run tries again at {Until}.")
		}
		failure := explainError(&record.Error{Code: v.text("code"), Data: record.Document(v.object("about").with("step", v["step"]))})
		return v.with("Next", v.number("attempt")+1).headline("step {step} will be tried again on {Nodes}").
			causeLines(failure.lines("Attempt " + v.text("attempt"))...).advice("Attempt {Next} of {attempts} starts at {Until}.")
	},
	record.WaitLeader: func(v values) draft {
		if v.text("code") == record.CodeNotStorable {
			return v.headline("the leader can neither advance nor end the run").cause("The store reports: {error}.").advice(seeNotStorable)
		}
		return v.headline("the leader is too old for this run").cause("It cannot read the playbook: {error}.").
			advice("Upgrade all replicore processes, or let a newer one lead.")
	},
	record.WaitStore: func(v values) draft {
		return v.with("Error", Shorten(v.text("error"))).headline("the primary store does not answer").
			cause("It has not answered since {Since}.", "Last error: {Error}.").
			advice("MongoDB replaces a lost primary within seconds. If it takes longer, repair the store. Runs then continue by themselves.")
	},
}

// waitValues returns the data of a wait together with its fields. The key "Nodes" holds a phrase such as "node db-1 and 2 more
// nodes".
func waitValues(w *record.Wait) values {
	v := values(w.Data).with("Node", w.Node)
	v["Nodes"] = "node " + w.Node + others(v)
	v["Stage"] = w.Stage
	v["Since"] = Time(w.Since)
	if w.Until != nil {
		v["Until"] = Time(*w.Until)
	}
	return v
}

// explainWait builds the explanation of a wait.
func explainWait(w *record.Wait) draft { return explainWaitAt(w, record.Now()) }

// explainWaitAt explains a wait as of the given time, which explainers find under the key "Now".
func explainWaitAt(w *record.Wait, now time.Time) draft {
	return explainWaitWith(w, waitValues(w).with("Now", Time(now)), now)
}

// explainSteadily explains a wait without ages. Messages use it, because a holder prints a message again whenever it changes.
func explainSteadily(w *record.Wait, now time.Time) draft {
	return explainWaitWith(w, waitValues(w), now)
}

func explainWaitWith(w *record.Wait, v values, now time.Time) draft {
	d := explainWaitItself(w, v, now)
	if split := v.object("split"); split != nil {
		if shown := explainSplit(split); !slices.Contains(d.Cause, shown.Cause[0]) { // a health check may have named it
			shown.Command = cmp.Or(d.Command, shown.Command)
			return d.causedBy(shown)
		}
	}
	return d
}

func explainWaitItself(w *record.Wait, v values, now time.Time) draft {
	explain := waitExplainers[w.For]
	v["Routine"], v["JustReleased"] = w.Routine(now), justReleased(w, now)
	switch {
	case explain == nil: // the reason comes from a later version
		return v.with("For", string(w.For)+optional(" of stage ", w.Stage)+optional(" on node ", w.Node)).headline("{For}").advice("The run waits until {Until}.")
	case w.FollowsHandOver() && w.Routine(now):
		return explainNewPrimary(v)
	case w.NeedsPerson() && v.object("blocks") == nil:
		return explainStuckNodes(explain(v), v)
	case v.object("blocks") != nil:
		return explain(v).causedBy(explainBlockedRollback(v.object("blocks")))
	case v.hold() == nil || w.For == record.WaitHold:
		return explain(v)
	case onlyHoldBlocks(w):
		return explainHoldInTheWay(v)
	}
	held := explainAwaitedHold(v)
	held.Headline = "at present, " + held.Headline // keeps "node" in lower case, as the Ansible role matches it
	return explain(v).causedBy(held)
}

func explainQueue(v values) draft {
	return v.headline(when(v["unbroken"] == true, "run {run} must not be interrupted"), "run {run} of the same cluster has to end first").
		cause(when(v["unbroken"] == true, "That run has the cluster in maintenance, is rolling back, or is in stages that run together.")).behindRun(v)
}

// behindRun adds the state of the run that is in the way, and the command that ends that run.
func (d draft) behindRun(other values) draft {
	state, advice := needsText(other), "Resume that run if it should go on. Otherwise cancel it."
	switch record.WaitReason(other.text("needs")) {
	case record.WaitApproval:
		advice = "Approve that run if it should go on. Otherwise cancel it."
	case record.WaitHealth:
		advice = "Repair the node that it names, if that is possible. Otherwise cancel that run."
	case "":
		state, advice = "is under way", "This run continues by itself afterwards. If it cannot wait, cancel that run."
	}
	d = d.causeLines("That run " + state + ".").adviceText(advice)
	d.Command = "replictl run cancel " + other.text("run")
	return d
}

func explainPause(v values) draft {
	if v.text("Until") != "" {
		return v.headline("the pause between batches of stage {Stage} ends at {Until}")
	}
	left := v.eachLine("named", v.number("nodes"), func(node values) []string {
		return node.with("Steps", node.list("always_left", "and")).sentences("Steps marked \"always\" still have to run on node {node}: {Steps}.")
	})
	return v.headline("an operator has to resume or cancel the run").causedBy(v.inner("error")).causeLines(left...).
		advice(when(len(left) > 0, "The steps marked \"always\" run after a resume, or after a cancel without kill."))
}

func explainApproval(v values) draft {
	v = v.with("What", approvalOf(values{"stage": v["Stage"]})).with("Then", "rejected")
	if v.text("on_timeout") == "approve" {
		v["Then"] = approvedText(v)
	}
	return v.headline(when(v["confirmation"] == true, "an operator has to confirm {What}"), "an approver has to approve or reject {What}").
		cause("{message}").advice("Without a decision, {What} is {Then} at {Until}.")
}

func explainUnsettled(v values) draft {
	const advice = "Wait for the agent's report. If you know that the action has ended, resolve the node."
	switch {
	case v.number("actions") > 0:
		return v.with("More", Plural(v.number("actions")-1, "more action")).headline("step {step} may still be running on node {Node}").
			cause("The run has ended, but the agent has not reported the end of the step.", when(v["cannot_stop"] == true, "This agent cannot stop actions."),
				when(v.number("actions") > 1, "The same applies to {More}.")).advice(advice)
	case v.text("run") != "":
		return v.headline("an action of run {run} may still be running on {Nodes}").
			advice("If you know that the action has ended, resolve the node in that run.", "This run waits until {Until}.")
	}
	return v.headline("step {step} may still be running on {Nodes}").cause("The agent has not reported the end of the step.").advice(advice, atDeadline(v))
}

// explainActions explains the wait for actions in flight, before a run pauses or ends.
func explainActions(v values) draft {
	then := record.RunState(v.text("then"))
	d := v.with("Unstoppable", v.list("cannot_stop", "and")).headline(
		when(then == record.RunRollingBack, "the run will be rolled back once its running actions have ended"),
		when(then == record.RunPaused, "the run will be paused once its running actions have ended"),
		when(v["kill"] == true, "the run will end {then} once its running actions have been stopped"),
		"the run will end {then} once its running actions have ended")
	return d.causeLines(v.eachLine("named", v.number("nodes"), func(action values) []string {
		return action.sentences("Step {step} is running on node {node}.")
	})...).cause("The agent of {Unstoppable} cannot stop actions, so they have to end by themselves.").advice("The run waits until {Until} at most.")
}

func explainTogether(v values) draft {
	cancelled := v.text("then") == string(record.RunCancelled)
	return v.with("Stages", v.list("together", "and")).
		headline(when(cancelled, "the run will be cancelled once stage {Stage} has ended"), "the run will be paused once stage {Stage} has ended").
		cause("Stages {Stages} run together, so the run does not stop between them.").
		advice(when(cancelled, "Their work will not be undone. To end the run now, cancel it with kill."))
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

func others(v values) string {
	if n := v.number("nodes"); n > 1 {
		return " and " + Plural(n-1, "more node")
	}
	return ""
}
