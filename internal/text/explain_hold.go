package text

import (
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

const (
	releaseCommand = "replictl node release {node} -c {cluster}"
	holdCommand    = "replictl node hold {node} -c {cluster}"
	giveUpCommand  = "replictl run cancel --kill {run}"
	giveUpIfGone   = "If the node will not come back, give up the hold."
	releasedBy     = "It was released by {released_by}."
)

// ForOpenHold returns a copy of a hold whose run has not ended, with its texts filled in. The hold may be nil.
func ForOpenHold(h *record.Hold) *record.Hold {
	if h == nil {
		return nil
	}
	shown, v := *h, values(h.Data())
	shown.Explanation = explainOpenHold(h).done()
	if h.Is(record.HoldGranted) {
		check := v.headline("Make sure that process {pid} on {node} has ended.", when(h.Command, "Make sure that the holder's command has ended on {node}."),
			"Make sure that {holder} has finished.").Headline
		shown.OnRelease = strings.TrimSpace(holderLife(h) + " " + check + " As soon as the node is healthy, a run or another holder may take the next node out of service.")
	}
	return &shown
}

// holderLife says whether the holder of a command lives. Other holders do not renew their holds, so nothing is known about them.
func holderLife(h *record.Hold) string {
	if h.Overdue == record.OverdueSilent {
		return holderGone
	}
	return when(h.Command && h.BootID == "" && h.Is(record.HoldGranted), "The holder was alive within the last 30 seconds.")
}

const holderGone = "The holder is gone, but its command may still be running."

// explainOpenHold describes a hold to somebody who is not waiting for it.
func explainOpenHold(h *record.Hold) draft {
	d := explainHold(h.Data()).cause(when(h.Overdue != record.OverdueSilent, holderLife(h)))
	if h.Overdue == "" && h.Is(record.HoldGranted) && !h.IsReplacement() && h.ExpiresTS != nil {
		d = d.withoutAdvice().command("").causeLines("The hold becomes overdue at " + Time(*h.ExpiresTS) + ".")
	}
	if h.Overdue == "" && h.Is(record.HoldReleased) {
		d = d.advice("If the node does not recover, hold it again and repair it.").command(holdCommand)
	}
	return d
}

// explainHoldRun describes the hold of a run, which may have ended.
func explainHoldRun(run *record.Run) draft {
	h := run.Hold
	if run.EndTS == nil {
		return explainOpenHold(h)
	}
	v := values(h.Data()).with("Reason", Shorten(h.Reason))
	if h.GrantedTS != nil {
		v["Length"], v["Since"] = lengthOf(*h.GrantedTS, *run.EndTS), Time(*h.GrantedTS)
	}
	return v.headline("node {node} was held by {holder} for {Length}", "the hold of node {node} was not granted to {holder}").
		cause("The hold began at {Since}.", `The holder's reason was "{Reason}".`, when(h.ReleasedBy != h.Holder, releasedBy))
}

// explainHold says who holds a node, and what to do if the hold does not end.
func explainHold(h values) draft {
	const reason, checkAndRelease = `The holder's reason is "{Reason}".`, "Make sure that the work on the node has ended, then release the node."
	h = h.with("Reason", Shorten(h.text("reason")))
	if since := h.time("granted_ts"); since != nil {
		h["Since"] = Time(*since)
	}
	switch state, overdue := record.HoldState(h.text("state")), h.text("overdue"); {
	case overdue == string(record.OverdueUnsettled):
		return adviseResolve(h.headline("a hold started an action that may still be running on node {node}").
			cause("The hold belongs to {holder}.", reason, "The node's agent is gone or has lost its journal."), h)
	case state == record.HoldGranted && h.text("replaces") != "":
		return h.headline("node {node} is out of service because of a lost hold").
			cause("The agent reports a hold, but the control plane has no record of it.").
			advice(checkAndRelease).command(releaseCommand)
	case h["for_run"] != nil && overdue == "" && state != record.HoldReleased:
		return h.headline(when(state == record.HoldWaiting, "node {node} is about to be held for work on machine {machine}"), "node {node} is held for work on machine {machine}").
			cause("The holder is run {for_run} of cluster {for_cluster}.", when(h["reboot"] == true, "The hold lasts until the machine has rebooted.")).
			advice("Wait for that run, or pause it.").command("replictl run get {for_run}")
	case state == record.HoldWaiting:
		return h.headline("node {node} is about to be held by {holder}").cause(reason)
	case state == record.HoldReleased && overdue == "":
		return h.headline("node {node} is returning from a hold").
			cause("The holder was {holder}.", releasedBy, "The hold ends once the node has been healthy for long enough.")
	case state == record.HoldReleased:
		return h.headline("node {node} has not become healthy after a hold").cause("The holder was {holder}.", releasedBy, reason).
			advice("Repair the node, or give up the hold.").command(giveUpCommand)
	}
	// The released Ansible role recognizes its own hold by this headline, up to the parenthesis.
	d := h.headline("node {node} is held by {holder} (since {Since})", "node {node} is held by {holder}").
		cause(reason, "The holder's command is process {pid} on the node.")
	switch h.text("overdue") {
	case "":
		return d.cause(when(h["reboot"] == true, "The hold lasts until the machine has rebooted.")).
			advice("Wait for the holder. If the holder is gone, release the node.").command(releaseCommand + " --force --reason WHY")
	case string(record.OverdueSilent):
		d = d.cause(holderGone)
	default:
		d = d.cause("The hold has expired.")
	}
	return d.advice(checkAndRelease).command(releaseCommand)
}

// adviseResolve replaces the advice with instructions for resolving an action that may still be running. The second argument must
// contain the keys "run" and "node".
func adviseResolve(d draft, action values) draft {
	d.Advice = "Make sure that the action has ended, then resolve the node as FAILED."
	d.Command, _ = action.fill("replictl run resolve {run} {node} FAILED --reason WHY")
	return d
}

// onlyHoldBlocks reports whether a hold is the only reason for a wait.
func onlyHoldBlocks(w *record.Wait) bool {
	v := values(w.Data)
	if v.text("code") == record.CauseMaxUnavailable {
		return v.number("out") == 1 && w.Node == v.hold().text("node")
	}
	return w.For == record.WaitQueue || v.text("code") == record.CauseLocked
}

func explainHoldInTheWay(v values) draft {
	released := v.text("code") == record.CauseLocked && v.hold().text("state") == string(record.HoldReleased)
	return explainAwaitedHold(v).causeLines(v.sentences(blockedStep)...).
		cause(when(released && v["rollback"] != true, "If the node stays unhealthy, another hold may take it 30s after the release."))
}

// explainAwaitedHold explains the hold that a run waits for. Before its grant and after its release, a hold waits for healthy nodes,
// and so may in turn be waiting for a rollback.
func explainAwaitedHold(v values) draft {
	h := v.hold()
	if v["rollback"] == true && h.text("state") != string(record.HoldGranted) && h.text("overdue") == "" {
		return explainHold(h).advice(giveUpForRollback).command(giveUpCommand)
	}
	return explainHold(h)
}

// explainBlockedRollback tells a hold that a rollback waits for it.
func explainBlockedRollback(v values) draft {
	return v.headline("the rollback of run {rollback} waits for this hold").advice(giveUpForRollback).command(giveUpCommand)
}

const giveUpForRollback = "Start or repair the node that the hold waits for. If only the rollback can repair it, give up the hold. " +
	"The rollback then goes on whatever is down, which can stop writes."

// explainOwnHold explains what a hold's own run is waiting for.
func explainOwnHold(v values) draft {
	h := v.hold()
	switch {
	case h.text("overdue") != "":
		return explainHold(h).causeLines(statusLines(v)...)
	case h.text("state") == string(record.HoldReleased):
		d := v.with("run", h["run"]).headline("the hold is released").cause("The run waits for the agent of node {Node} to respond.")
		if v["JustReleased"] == true {
			return d.advice("This usually takes a few seconds.")
		}
		return d.advice(giveUpIfGone).command(giveUpCommand)
	}
	return v.with("Holder", h["holder"]).headline("node {Node} is held by {Holder}").
		cause(when(h["reboot"] == true, "The hold lasts until the machine has rebooted.")).advice("The hold becomes overdue at {Until}.")
}

// justReleased reports whether a hold's own wait follows a release so closely that every release has it. The wait began at the grant,
// so only its deadline tells the time of the release.
func justReleased(w *record.Wait, now time.Time) bool {
	return w.For == record.WaitHold && w.Until != nil && now.Sub(w.Until.Add(-record.HoldReturnTimeout)) < record.RoutineFor
}

func explainWithdrawn(v values) draft {
	switch v.text("why") {
	case "silent":
		return v.headline("the hold was withdrawn").cause("The holder stopped answering before the hold was granted.")
	case "superseded":
		return v.headline("another hold has taken over the node").cause("The node did not become healthy after the release.")
	}
	return v.headline("the hold was withdrawn").cause("The holder gave up before the hold was granted.")
}

// explainHeld says why a hold blocks a request.
func explainHeld(v values) draft {
	h := v.hold()
	switch {
	case v.number("count") > 0:
		return h.with("Holds", Plural(v.number("count"), "hold")).headline("node {node} already has {Holds}").causedBy(explainHold(h))
	case v.text("verb") == "forget" && h.text("state") == string(record.HoldReleased) && h.text("overdue") == "":
		return v.headline("forget is not possible during a hold").causedBy(explainHold(h).advice(giveUpIfGone).command(giveUpCommand))
	case v.text("verb") == "widen":
		return h.headline("the hold of node {node} does not cover the rest of its machine").advice("Release it, and ask again with --machine.")
	case v.text("verb") != "release":
		return v.headline("{verb} is not possible during a hold").causedBy(explainHold(h))
	case h.text("replaces") != "" || h.text("overdue") == string(record.OverdueUnsettled):
		return explainHold(h)
	}
	return v.headline("only the holder may release a hold").causedBy(explainHold(h))
}

// ForHold converts a hold's run to the status that the holder may see, with its messages filled in. If the node has failed, the
// status carries the node's error.
func ForHold(run record.Run) record.HoldStatus {
	shown := ForRun(record.Run{Waiting: run.Waiting, Warnings: run.Warnings})
	failure, wait := holdFailure(run.Error), shown.Waiting
	switch unsettled := run.UnsettledHold(); {
	case unsettled != nil && failure != nil:
		explained := draft{Explanation: *failure.Explained()}
		failure = explained.withoutAdvice().causedBy(explainHold(unsettled.Data())).describe(failure)
	case unsettled != nil && wait != nil:
		wait = explainHold(unsettled.Data()).describeWait(wait)
	case wait != nil && unsettledInTheWay(wait) != nil:
		wait = adviseResolve(explainWait(wait), unsettledInTheWay(wait)).describeWait(wait)
	}
	return record.HoldStatus{RunID: run.ID, State: run.State, Hold: run.Hold, Waiting: wait, Error: failure, Warnings: shown.Warnings,
		Activity: run.Doing(), Writes: forWrites(run.Writes, run.State.Final())}
}

// holdFailure returns the error of a hold's run, with its messages filled in. A hold has only one node, so a max_failures error gets
// the text of that node's error.
func holdFailure(e *record.Error) *record.Error {
	if e == nil || e.Code != record.CodeMaxFailures {
		return ForError(e)
	}
	failure := &record.Error{Code: e.Code}
	if named := values(e.Data).objects("named"); len(named) > 0 {
		return named[0].inner("error").describe(failure)
	}
	return failure
}

// unsettledInTheWay checks whether a wait is caused by an unsettled action of another run. It returns that action's run and node, or
// nil.
func unsettledInTheWay(w *record.Wait) values {
	v := values(w.Data)
	if w.For == record.WaitUnsettled && v.text("run") != "" {
		return values{"run": v["run"], "node": w.Node}
	}
	for _, node := range v.objects("named") {
		if node["unsettled"] == true {
			return node
		}
	}
	return nil
}

// Hold says who holds a node, how the hold ends, and what to do if it does not.
func Hold(h *record.Hold) string { return explainHold(h.Data()).oneLine() }

// hold returns the hold that the data describes, or nil.
func (v values) hold() values { return v.object("hold") }
