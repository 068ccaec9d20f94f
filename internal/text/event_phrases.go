package text

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// eventPhrases defines the template placeholders whose values are computed. Any other placeholder is a key of the event's data.
var eventPhrases = map[string]func(event) string{
	"node":           func(e event) string { return e.Node },
	"stage":          func(e event) string { return e.Stage },
	"step":           func(e event) string { return e.Step },
	"rule_list":      func(e event) string { return e.list("rules", "and") },
	"neighbour_list": func(e event) string { return e.list("neighbours", "and") },
	"rule_words":     func(e event) string { return strings.Join(e.strings("rules"), " ") },
	"child_needs":    func(e event) string { return needsText(e.values) },
	"approved":       func(e event) string { return approvedText(e.values) },
	"in_shard":       func(e event) string { return inShard(e.text("shard")) },
	"node_count":     func(e event) string { return Plural(e.number("nodes"), "node") },
	"alarm_ended":    event.alarmEnded,
	"still_down":     event.stillDown,
	"step_failed":    event.stepFailed,
	"noun":           event.noun,
	"because":        event.because,
	"left_out":       event.leftOut,
	"wait_ended":     event.waitEnded,
	"waiting":        event.waiting,
	"freezes_are":    event.freezesAre,
	"retried_nodes":  event.retriedNodes,
	"place":          event.place,
	"stage_size":     event.stageSize,
	"batch_nodes":    event.batchNodes,
	"deadline":       event.deadline,
	"unless_done":    event.unlessDone,
	"nodes_state":    event.nodesState,
	"next_attempt":   event.nextAttempt,
	"settled":        event.settled,
	"child_started":  event.childStarted,
	"why_skipped":    event.whySkipped,
}

// whySkipped says why a step was skipped. For built-in playbooks, it gives a plain reason based on the action, because the user did
// not write the step's condition. Only the events of built-in playbooks name the action.
func (e event) whySkipped() string {
	if _, builtin := e.Data["action"]; builtin && (e.Step == "move_role" || e.Step == "await_role") {
		return "the node has the wanted role"
	}
	switch e.text("action") {
	case record.ActionHandOver:
		if e.text("role") == record.RolePrimary {
			return "the primary does not have to stop"
		}
		return "not the primary"
	case record.ActionPatch, record.ActionUpgrade, record.ActionUpgradeSeries:
		return "nothing to install"
	case record.ActionRestart:
		return "no restart is needed"
	case record.ActionReboot:
		return "no reboot is needed"
	case record.ActionLeave:
		return "the node is down already"
	}
	return "the step's condition is false"
}

// about returns the data of the event's code or wait.
func (e event) about() map[string]any {
	about, _ := e.Data["about"].(map[string]any)
	return about
}

func (e event) noun() string { return values{"campaign": e.campaign}.noun() }

// because returns a colon followed by the operator's reason or, if there is no reason, by the message.
func (e event) because() string {
	if why := cmp.Or(e.text("reason"), e.text("message")); why != "" {
		return ": " + why
	}
	return ""
}

func (e event) leftOut() string {
	disabled, noProbe := CreatedWithout(e.Event)
	return optional(", without the disabled nodes: ", disabled) + optional("; without a probe, so nothing says whether they are healthy: ", noProbe)
}

// CreatedWithout returns two lists from a run's creation event: the disabled nodes, and the nodes without a probe.
func CreatedWithout(created *record.Event) (disabled, noProbe string) {
	list := func(key string) string {
		v := values(created.Data)
		names := v.strings(key)
		return listOf(names, max(len(names), int(v.number(key+"_total"))))
	}
	return list("disabled"), list("no_probe")
}

const allSettled = "nothing of the run is unsettled any more"

func (e event) waitEnded() string {
	if e.Data["state"] != nil {
		return e.adapted(allSettled)
	}
	return e.adapted("the run continues")
}

func (e event) waiting() string {
	if record.RunState(e.text("state")).Final() {
		return allSettled
	}
	return Waiting(e.text("message"), e.time("until"))
}

// Waiting returns the event line for a waiting run. If a deadline is given, it is appended unless the message already contains it.
// An empty message means that the run continues.
func Waiting(message string, until *time.Time) string {
	if message == "" {
		return "run continues"
	}
	if until != nil && !strings.Contains(message, Time(*until)) {
		message += " (until " + Time(*until) + ")"
	}
	return "waiting: " + message
}

func (e event) waitMessage() string {
	if e.text("for") == "" {
		return ""
	}
	return explainSteadily(e.wait(), e.TS).oneLine()
}

// wait returns the wait that an event of type EventRunWaiting reports.
func (e event) wait() *record.Wait {
	since := cmp.Or(e.time("since"), &time.Time{})
	return &record.Wait{For: record.WaitReason(e.text("for")), Stage: e.Stage, Node: e.Node, Data: e.about(), Since: *since, Until: e.time("until")}
}

func (e event) freezesAre() string {
	if freeze := e.text("freeze"); freeze != "" {
		return "freeze " + freeze + " is"
	}
	return "freezes are"
}

func (e event) retriedNodes() string {
	names := e.strings("named")
	if len(names) == 1 {
		return e.noun() + " " + names[0]
	}
	if len(names) > maxListed {
		names = append(names[:maxListed], "…")
	}
	return e.text("nodes") + " " + e.noun() + "s: " + strings.Join(names, ", ")
}

// rollbackText names the first nodes that could not be rolled back, and says why.
func rollbackText(v values) string {
	named, _ := v["named"].([]any)
	var reasons []string
	for _, item := range named {
		one, _ := item.(map[string]any)
		reasons = append(reasons, values(one).text("node")+" ("+values(one).inner("error").summary()+")")
	}
	if more := v.number("failed") - int64(len(named)); more > 0 {
		reasons = append(reasons, Plural(more, "more node"))
	}
	return strings.Join(reasons, ", ")
}

// place names the stage, with its pass and its group if the event has them.
func (e event) place() string {
	place := "stage " + e.Stage
	if pass := e.text("pass"); pass != "" {
		place += " (" + pass + ")"
	}
	if group := e.text("group"); group != "" {
		place += ", group " + group
	}
	return place
}

func (e event) stageSize() string {
	if e.text("nodes") == "" {
		return ""
	}
	return " on " + Plural(e.number("nodes"), e.noun())
}

func (e event) batchNodes() string {
	names := e.strings("nodes")
	if size := e.text("size"); len(names) > 0 && size != "" && size != fmt.Sprint(len(names)) {
		return " on " + size + " nodes: " + strings.Join(names[:min(len(names), maxListed)], ", ") + "…"
	}
	return optional(": ", List(names))
}

func (e event) deadline() string {
	if end := e.time("until"); end != nil {
		return ", until " + Time(*end) + " at most"
	}
	return ""
}

func (e event) unlessDone() string {
	if e.text("state") == string(record.StageDone) {
		return ""
	}
	return optional(": ", e.text("state"))
}

func (e event) nodesState() string {
	switch names := e.strings("nodes"); len(names) {
	case 0:
		return e.raw()
	case 1:
		return e.noun() + " " + names[0] + ": " + e.text("state")
	default:
		return Plural(len(names), e.noun()) + ": " + e.text("state") + ": " + List(names)
	}
}

// stepFailed names the attempt that has failed. It omits the number for hand-overs, because postponed actions have numbers too.
func (e event) stepFailed() string {
	switch step := e.Stage + "/" + e.Step; e.text("code") {
	case record.CodePostponed, record.CodeStrandsReplica:
		return step + " could not begin"
	case record.CodeHandOverFailed:
		return step + " failed"
	case record.CodeHandOverUnknown:
		return step + " has no result"
	default:
		return "attempt " + e.text("attempt") + " of " + step + " failed"
	}
}

func (e event) nextAttempt() string {
	start, next := e.time("next_ts"), "the next attempt"
	if start == nil {
		return ""
	}
	if e.text("attempt") != "" && e.text("attempts") != "" {
		next = fmt.Sprintf("attempt %d of %s", e.number("attempt")+1, e.text("attempts"))
	}
	return "; " + next + " starts at " + Time(*start)
}

// settled describes the late result of a step that had been recorded as UNKNOWN.
func (e event) settled() string {
	step := "step " + e.Stage + "/" + e.Step
	reported := "its agent reports that " + step
	switch state, code := e.text("state"), e.text("code"); {
	case e.Data["rebooted"] == true:
		return "its machine has rebooted, so " + step + " is done"
	case code == record.CauseNodeForgotten:
		return step + " no longer counts as running" + e.because()
	case code == record.CodeLost:
		return reported + " was lost" + e.because()
	case state == string(record.ActionUnknown):
		return reported + " no longer runs; how it ended is not known" + e.because()
	case state == "":
		return reported + " has ended"
	default:
		return reported + " has ended " + state + e.because()
	}
}

func (e event) childStarted() string {
	if e.Data["retried"] == true {
		return "retried"
	}
	return "of " + e.text("playbook") + " revision " + e.text("revision") + " started"
}

func (e event) alreadyOnMessage() string {
	if e.Data["already_on"] != true {
		return ""
	}
	return "the run did not begin this maintenance, and will not end it"
}

// whyNoMaintenance says why a run exits or skips maintenance.
func whyNoMaintenance(v values) string {
	switch v.text("why") {
	case "done":
		return "the run has done its work"
	case "node_down":
		return "node " + v.text("node") + " went down"
	case "held":
		return "node " + v.text("node") + " is held"
	case "failed":
		return "the run could not enter maintenance"
	case "waiting":
		return "the run has to wait (" + v.text("for") + ")"
	case "stopping":
		if v.text("then") == string(record.RunPaused) {
			return "the run pauses"
		}
		return "the run ends " + v.text("then")
	}
	return "it may still be on"
}
