package text

import (
	"maps"
	"strconv"

	"github.com/replicante-io/playbooks/record"
)

// ForHold converts a hold's run to the status that the holder may see, with its messages filled in. If the node has failed, the
// status carries the node's error.
func ForHold(run record.Run) record.HoldStatus {
	shown := ForRun(record.Run{Waiting: run.Waiting, Warnings: run.Warnings})
	failure, wait := holdFailure(run.Error), shown.Waiting
	switch unsettled := run.UnsettledHold(); {
	case unsettled != nil && failure != nil:
		explained := draft{Explanation: *failure.Explained()}
		explained.Advice = ""
		failure.Explanation = explained.causedBy(explainHold(unsettled.Data())).done()
		failure.Message += "; " + Hold(unsettled)
	case unsettled != nil && wait != nil:
		wait.Explanation = explainHold(unsettled.Data()).done()
		wait.Message = Hold(unsettled)
	case wait != nil && unsettledInTheWay(wait) != nil:
		wait.Explanation = adviseResolve(explainWait(wait), unsettledInTheWay(wait)).done()
		wait.Message += "; " + resolveText(unsettledInTheWay(wait))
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
		failure.Message = named[0].nested("error")
		failure.Explanation = named[0].inner("error").done()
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

// resolveText tells the operator how to resolve an action that may still be running. It suggests FAILED, so that an unfinished run
// repeats the step.
func resolveText(v values) string {
	return "make sure that the action has ended, then " +
		v.typed("run: replictl run resolve "+v.text("run")+" "+v.text("node")+" FAILED --reason WHY", "resolve the node as FAILED")
}

// Hold says who holds a node, how the hold ends, and what to do if it does not.
func Hold(h *record.Hold) string { return holdText(h.Data()) }

// hold returns the hold that the data describes, or nil.
func (v values) hold() values { return v.object("hold") }

// holdText says who holds a node and how the hold ends. h is the hold's data from a wait or an error.
func holdText(h values) string {
	node, holder := "node "+h.text("node"), h.text("holder")
	if reason := h.text("reason"); reason != "" {
		holder += " (" + strconv.Quote(Shorten(reason)) + ")"
	}
	release := h.typed("run: replictl node release "+h.text("node")+" -c "+h.text("cluster"), "release the node")
	switch {
	case h.text("overdue") == string(record.OverdueUnsettled):
		return "an action of the hold of " + holder + " may still be running on " + node + ", whose agent is gone or has lost its journal; " + resolveText(h)
	case h.text("replaces") != "" && h.text("state") == string(record.HoldGranted):
		return node + " has left service for a hold that the control plane has lost; make sure that its work has ended, then " + release
	}
	switch record.HoldState(h.text("state")) {
	case record.HoldWaiting:
		return holder + " is about to hold " + node
	case record.HoldReleased:
		if by := h.text("released_by"); by != "" && by != h.text("holder") {
			holder = by
		}
		if h.text("overdue") == "" {
			return holder + " has released " + node + ", which is not healthy and settled yet"
		}
		return holder + " has released " + node + ", which has not become healthy; repair it, or give up" + h.typed(" with: replictl run cancel --kill "+h.text("run"), "")
	}
	text := node + " is held by " + holder
	if since := h.time("granted_ts"); since != nil {
		text += " since " + Time(*since)
	}
	if command, known := h.fill(" (its command is process {pid})"); known {
		text += command
	}
	switch {
	case h.text("overdue") == string(record.OverdueSilent):
		return text + ", and the holder is gone, but its command may still be running; make sure that it has ended, then " + release
	case h.text("overdue") != "":
		return text + ", and the hold has expired; make sure that its work has ended, then " + release
	case h["reboot"] == true:
		text += ", until its machine has rebooted"
	}
	return text + h.typed("; if the holder is gone, "+release+" --force --reason WHY", "")
}

// typed chooses between two wordings of advice. It normally returns the first, which contains a command to type. It returns the
// second when Wait.Brief is being built.
func (v values) typed(line, brief string) string {
	if v["brief"] == true {
		return brief
	}
	return line
}

// briefText returns the message of a wait without its command lines, or "" if it has none. Only messages about holds contain command
// lines.
func briefText(w *record.Wait) string {
	hold := maps.Clone(values(w.Data).hold())
	if hold == nil {
		return ""
	}
	brief := *w
	brief.Data = maps.Clone(w.Data)
	hold["brief"], brief.Data["hold"] = true, map[string]any(hold)
	if text := waitText(&brief); text != w.Message {
		return text
	}
	return ""
}

// ownHoldText describes what a hold's own run is waiting for.
func ownHoldText(w *record.Wait, v values) string {
	switch h := v.hold(); {
	case h.text("overdue") != "":
		return holdText(h) + optional("; the node is ", v.text("status")) + optional(": ", Shorten(v.text("status_reason")))
	case h.text("state") == string(record.HoldReleased):
		return "the hold is released; the agent of node " + w.Node + " has to answer next; if the node will not come back, use replictl run cancel --kill " + h.text("run")
	case h["reboot"] == true:
		return h.text("holder") + " holds node " + w.Node + " until its machine has rebooted; the hold expires at " + Time(*w.Until)
	default:
		return h.text("holder") + " holds node " + w.Node + "; the hold expires at " + Time(*w.Until)
	}
}

func withdrawnText(v values) string {
	switch v.text("why") {
	case "silent":
		return "the holder has gone before the grant"
	case "superseded":
		return "the node has not become healthy, and another hold takes it"
	}
	return "the holder has given up before the grant"
}

// holdRejection says why a request about a hold is refused.
func holdRejection(code string, v values) string {
	switch {
	case code == record.CodeNotHeld && v["own"] == true:
		return "this holder has no hold on node " + v.text("node") + " of cluster " + v.text("cluster")
	case code == record.CodeNotHeld:
		return "nobody holds node " + v.text("node") + " of cluster " + v.text("cluster")
	case code == record.CodeHoldNotAllowed:
		return "cluster " + v.text("cluster") + " does not let its nodes hold themselves; write nodes_may_hold: true in the spec of its document " +
			"(kind: Cluster), and apply that"
	case code == record.CodeNoHolder:
		return "playbook " + v.text("playbook") + " waits for a release, so only a holder can start it: use replictl node hold or repliagent hold"
	case code == record.CodeNoBootID:
		return "a reboot of node " + v.text("node") + " could not be seen, because its agent does not report a boot id" +
			optional(" (", v.text("status")+optional(": ", Shorten(v.text("status_reason")))+")") + "; start or upgrade the agent"
	case v.number("count") > 0:
		return "node " + v.hold().text("node") + " already has " + Plural(v.number("count"), "hold") + "; " + holdText(v.hold())
	case v.text("verb") == "release" && (v.hold().text("replaces") != "" || v.hold().text("overdue") == string(record.OverdueUnsettled)):
		return holdText(v.hold())
	case v.text("verb") == "release":
		return "only its holder releases a hold: " + holdText(v.hold())
	}
	return v.text("verb") + " is not possible during a hold: " + holdText(v.hold())
}
