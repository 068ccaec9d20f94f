package api

import (
	"fmt"
	"net/http"

	"github.com/replicante-io/playbooks/record"
)

// rejection is the answer to a rejected request: its status, and its text.
func rejection(e *record.RejectedError) *Failure {
	v := values(e.Data)
	status, text := http.StatusConflict, e.Error()
	switch e.Code {
	case record.CodeWrongState:
		text = wrongStateText(v)
	case record.CodeOwnRequest:
		status, text = http.StatusForbidden, ownRequestText(v)
	case record.CodeNotSupported:
		status, text = http.StatusBadRequest, v.text("verb")+" is not supported yet"
	case record.CodeUnknownFeature:
		text = unknownFeatureText(v) + optional(": ", record.Problems(e.Problems).Error())
	case record.CodeNotRetried, record.CodeNothingToRetry:
		text = notRetriedText(e.Code, v)
	case record.CodeNoSuchNode:
		status, text = http.StatusNotFound, "run "+v.text("run")+" has no node "+v.text("node")
	case record.CodeBadValue:
		status, text = http.StatusBadRequest, v.text("field")+" must be "+v.list("allowed", "or")
	case record.CodeClusterBusy:
		text = "cluster " + v.text("cluster") + " is busy with run " + v.text("run") + "; without if_busy: fail, the run waits in its queue"
	case record.CodeFrozen:
		text = frozenText(v)
	case record.CodePlaybookNotFound:
		status = http.StatusNotFound
		if text = "there is no playbook " + v.text("playbook"); v.text("revision") != "" {
			text = "there is no revision " + v.text("revision") + " of playbook " + v.text("playbook")
		}
		text += "; apply it first"
	case record.CodeBadParams:
		status, text = http.StatusUnprocessableEntity, record.Problems(e.Problems).Error()
	case record.CodeNoNodes:
		status, text = http.StatusUnprocessableEntity, "cluster "+v.text("cluster")+" has no known nodes"+didYouMean(v.text("meant"))
	case record.CodeBadWhere:
		status, text = http.StatusUnprocessableEntity, record.Problems(e.Problems).Error()
	case record.CodeUnknownNodes:
		status, text = http.StatusUnprocessableEntity, unknownNodesText(v)
	case record.CodeNodesDisabled:
		status, text = http.StatusUnprocessableEntity, disabledNodesText(v)
	case record.CodeNoCopies:
		status, text = http.StatusUnprocessableEntity, errorText(&record.Error{Code: e.Code, Data: e.Data})+"; nothing was started"
	case record.CodeNoneSelected:
		status, text = http.StatusUnprocessableEntity, noneSelectedText(v)
	case record.CodeNodesUndecided:
		status, text = http.StatusUnprocessableEntity, undecidedNodesText(v)
	case record.CodeUnknownAction:
		status, text = http.StatusUnprocessableEntity, unknownActionText(v)
	case record.CodeNodePresent:
		text = "node " + v.text("node") + " of cluster " + v.text("cluster") + " has a live key: stop its agent first"
	case record.CodeNotStorable:
		text = "run " + v.text("run") + " can neither be advanced nor ended: " + v.text("error") +
			"; see \"a run that cannot be stored\" in docs/operations.md"
	case record.CodeNotLeading:
		status, text = http.StatusServiceUnavailable, "the leader is changing: try again in a moment"
	}
	f := fail(status, e.Code, text)
	f.Problems = e.Problems
	return f
}

// didYouMean is the end of a message about a name that nothing has; "" where no other is near.
func didYouMean(near string) string {
	if near == "" {
		return ""
	}
	return "; did you mean " + near + "?"
}

// unknownFeatureText says what needs something that a replica does not know, and which to upgrade.
func unknownFeatureText(v values) string {
	what := "what is applied"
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
		return what + " needs what not all replicas know, any of which may lead next; upgrade " + older + " first"
	}
	return what + " needs what this version of replicore does not know; upgrade all replicas"
}

// wrongStateText says why a run, or a node of it, does not take a command in its state, and what to do.
func wrongStateText(v values) string {
	verb := record.Verb(v.text("verb"))
	if verb == record.VerbApprove || verb == record.VerbReject {
		return wrongApprovalText(v)
	}
	what := "run " + v.text("run")
	if v.text("node") != "" {
		what = "node " + v.text("node") + " of " + what
	}
	text := "cannot " + string(verb) + " " + what + ": it is " + v.text("state") + ending(v)
	switch {
	case verb == record.VerbCancel && v.text("pass") != "":
		return text + ", and in its " + v.text("pass") + ", which only kill stops"
	case verb == record.VerbResolve && v.text("node") != "":
		return text + "; it has to be UNKNOWN; a FAILED node can be resolved as DONE"
	case verb == record.VerbPause && v.text("outcome") != "":
		return text + "; a run that is about to end cannot be paused any more"
	}
	text += "; it has to be " + v.list("allowed", "or")
	if verb == record.VerbCancel && v.text("state") == string(record.RunCancelling) {
		text += "; with kill, what is in flight is stopped"
	}
	return text
}

// ending says how a run that still runs will end.
func ending(v values) string {
	if v.text("state") != string(record.RunRunning) {
		return ""
	}
	return optional(" and ends ", v.text("outcome"))
}
