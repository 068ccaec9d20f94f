package text

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// ForEvent returns the event with the text of its code or wait, as message in its data. Other events stay as they are.
func ForEvent(e record.Event) record.Event {
	v := values(e.Data)
	about, _ := v["about"].(map[string]any)
	message := ""
	switch {
	case v.text("message") != "":
		return e
	case e.Type == record.EventRunWaiting && v.text("for") != "":
		wait := &record.Wait{For: record.WaitReason(v.text("for")), Stage: e.Stage, Node: e.Node, Data: about}
		wait.Since, _ = time.Parse(time.RFC3339Nano, v.text("since"))
		if until, err := time.Parse(time.RFC3339Nano, v.text("until")); err == nil {
			wait.Until = &until
		}
		message = waitText(wait)
	case e.Type == record.EventScheduleNotStarted && v.text("code") != "":
		message = scheduleReasonText(&record.Error{Code: v.text("code"), Data: about})
	case e.Type == record.EventChildWaiting:
		message = "run " + v.text("run") + " in cluster " + e.Node + " " + needsText(v)
	case e.Type == record.EventRunRollbackFailed:
		message = rollbackText(v)
	case e.Type == record.EventBatchUnhealthy:
		message = gateText(&record.Wait{Stage: e.Stage}, about)
	case e.Type == record.EventMaintenanceEntered && v["already_on"] == true:
		message = "the run did not begin this maintenance, and will not end it"
	case e.Type == record.EventMaintenanceExiting:
		message = exitReason(v)
	case e.Type == record.EventMaintenanceStuck:
		message = stuckText(v)
	case v.text("code") != "":
		failure := &record.Error{Code: v.text("code"), Data: about}
		if message = nodeErrorText(failure); e.Step != "" { // it is named beside the text
			message = Error(failure)
		}
	default:
		return e
	}
	data := make(record.Document, len(e.Data)+1)
	for key, value := range e.Data {
		data[key] = value
	}
	data["message"] = message
	e.Data = data
	return e
}

// rollbackText says which nodes could not be rolled back, and why, of the first ones.
func rollbackText(v values) string {
	named, _ := v["named"].([]any)
	var reasons []string
	for _, item := range named {
		one, _ := item.(map[string]any)
		reasons = append(reasons, values(one).text("node")+" ("+values(one).nested("error")+")")
	}
	if more := v.number("failed") - int64(len(named)); more > 0 {
		reasons = append(reasons, Plural(more, "more node"))
	}
	return strings.Join(reasons, ", ")
}

// eventTexts are the templates of Summary. Braces name a field of the event or of its data; a list stands for its length.
var eventTexts = map[record.EventType]string{
	record.EventRunCreated:        "the run was created",
	record.EventRunStarted:        "the run started",
	record.EventRunWaiting:        "the run continues",
	record.EventRunPausing:        "the run pauses once its actions have ended",
	record.EventRunPaused:         "the run is paused",
	record.EventRunResumed:        "the run was resumed",
	record.EventFreezeOverridden:  "the run goes on although its cluster is frozen",
	record.EventLimitOverridden:   "the run goes on however many nodes are down",
	record.EventOverridden:        "the run goes on past rules that an operator has overridden",
	record.EventRunRestored:       "the store was restored from a backup",
	record.EventRunRetried:        "the run was retried (nodes: {nodes})",
	record.EventRunCancelling:     "the run is being cancelled",
	record.EventRunRollingBack:    "stage {stage} failed, and the run is rolled back (nodes: {nodes})",
	record.EventRunRolledBack:     "the run was rolled back (nodes: {rolled_back})",
	record.EventRunRollbackFailed: "the rollback ended {state} (nodes rolled back: {rolled_back}, not rolled back: {failed})",
	record.EventRunClaimed:        "a new leader continues the run",
	record.EventRunFinished:       "the run ended {state}",
	record.EventRunApproved:       "the run was approved",
	record.EventRunRejected:       "the run was rejected",
	record.EventStageApproved:     "stage {stage} was approved",
	record.EventStageRejected:     "stage {stage} was rejected",
	record.EventStageStarted:      "stage {stage} started (nodes: {nodes})",
	record.EventStageFinished:     "stage {stage} ended {state}",
	record.EventBatchStarted:      "batch {batch} of stage {stage} started (nodes: {size})",
	record.EventBatchChecking:     "batch {batch} of stage {stage} waits until its nodes are healthy",
	record.EventBatchFinished:     "batch {batch} of stage {stage} ended {state}",
	record.EventNodeState:         "node {node} is {state}",
	record.EventNodesState:        "nodes are {state}: {nodes}",
	record.EventNodeAdded:         "node {node} appeared during the run",
	record.EventNodeRemoved:       "node {node} was removed from the run",
	record.EventNodeReturned:      "node {node} returned",
	record.EventNodeResolved:      "an operator resolved node {node} as {state}",
	record.EventActionFailed:      "step {step} of stage {stage} failed on node {node}",
	record.EventActionRetry:       "attempt {attempt} of step {step} of stage {stage} failed on node {node}, and the next one follows",
	record.EventActionUnknown:     "it is unknown how step {step} of stage {stage} ended on node {node}",
	record.EventActionSettled:     "step {step} of stage {stage} no longer runs on node {node}",
	record.EventActionCannotStop:  "the agent of node {node} cannot stop step {step} of stage {stage}, which has to end by itself",
	record.EventStepSkipped:       "step {step} of stage {stage} was skipped on node {node}: its when is false",
	record.EventBatchUnhealthy:    "batch {batch} of stage {stage} is no longer healthy",

	record.EventChildStarted: "a run started in cluster {node}",
	record.EventChildWaiting: "its run in cluster {node} waits for a person",

	record.EventMaintenanceEntering:    "the run is entering maintenance",
	record.EventMaintenanceEntered:     "maintenance is on",
	record.EventMaintenanceExiting:     "the run is exiting maintenance",
	record.EventMaintenanceExited:      "maintenance is off",
	record.EventMaintenanceSwitchedOff: "somebody else has ended maintenance, so the run enters it again",
	record.EventMaintenanceReleased:    "node {node} was disabled or forgotten, so maintenance is not ended there",
	record.EventMaintenanceStuck:       "the run cannot exit maintenance",
	record.EventMaintenanceLeftOn:      "maintenance was left on",
}

var field = regexp.MustCompile(`\{[a-z_]+\}`)

// Summary says in one line what an event means. It adds the reason if the event has one.
func Summary(e *record.Event) string {
	return summary(e, func(template string) string { return template })
}

func summary(e *record.Event, adapt func(template string) string) string {
	template, known := eventTexts[e.Type]
	if !known {
		return string(e.Type)
	}
	if e.Type == record.EventRunWaiting && e.Data["state"] != nil {
		template = "nothing of the run is unsettled any more"
	}
	text := field.ReplaceAllStringFunc(adapt(template), func(name string) string {
		switch name = name[1 : len(name)-1]; name {
		case "node":
			return e.Node
		case "stage":
			return e.Stage
		case "step":
			return e.Step
		}
		switch value := e.Data[name].(type) {
		case nil:
			return "?"
		case []any:
			return fmt.Sprint(len(value))
		default:
			return fmt.Sprint(value)
		}
	})
	if e.Type == record.EventOverridden {
		text += " (" + values(e.Data).list("rules", "and") + ")"
	}
	if reason, _ := e.Data["reason"].(string); reason != "" {
		text += ": " + reason
	}
	return text
}
