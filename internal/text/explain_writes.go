package text

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// writesExplainers returns the explainers for hand-overs, for servers that stay down, and for other people's work.
func writesExplainers() map[string]explainer {
	return map[string]explainer{
		record.CauseOtherWork: explainOtherWork,
		record.CauseHandOverBlocked: func(v values) draft {
			return v.headline("node {next} cannot hand its role over yet").reported("why").
				defaultAdvice("If the problem does not clear by itself, fix its cause.").advice("The run goes on as soon as the hand-over can begin.")
		},
		record.CodePostponed: func(v values) draft {
			return v.headline("step {step} could not begin", "the step could not begin").reported("message").cause("The server was not stopped.")
		},
		record.CodeHandOverFailed: func(v values) draft {
			return v.headline("the hand-over failed").quoted("message").cause("The agent does not repeat the hand-over, because each attempt can stop writes.").
				advice("Fix the cause, then retry the run.")
		},
		record.CodeHandOverUnknown: func(v values) draft {
			return v.headline("the result of the hand-over is unknown").quoted("message").
				cause("The role may still move. The agent has not stopped the server, and does not repeat the hand-over.").
				advice("See which node is the primary, then retry the run.", "If the role has moved by then, the run goes on without another hand-over.")
		},
		record.CodeStrandsReplica: func(v values) draft {
			if v["why"] != nil { // a plan foresees it
				return caveat("the hand-over of {Node} would be refused", "")(v)
			}
			return v.headline("the hand-over was refused, because it could strand a replica").quoted("message").cause("Writes were not paused.").advice("Then retry the run.")
		},
		record.CodeServerDown:      explainServerDown,
		record.CodePrimaryReplaced: explainPrimaryReplaced,
	}
}

// explainNewPrimary explains the first seconds after a hand-over, in which the safety rules usually block the old primary's stop.
func explainNewPrimary(v values) draft {
	return v.headline("the cluster has to settle after the hand-over of node {next}").reported("why").
		causeLines(v.eachLine("named", 0, func(node values) []string {
			return node.with("Reason", node.shortReport("status_reason")).sentences("Node {node} is not ready yet: {Reason}.")
		})...).withoutAdvice().advice("This usually takes a few seconds. Step {step} then begins.", "The wait times out at {Until}.")
}

// workNouns must fit every datastore. WorkResharding covers slots, chunks and the reassignment of partitions.
var workNouns = map[record.WorkKind]string{
	record.WorkBackup: "a backup", record.WorkLock: "a lock on the data files", record.WorkResharding: "a data migration", record.WorkRewind: "a rewind",
	record.WorkConsumer: "a consumer of changes", record.WorkLongWrite: "a long write",
}

func explainOtherWork(v values) draft {
	v = v.with("Work", workNouns[record.WorkKind(v.text("kind"))])
	if since, now := v.time("work_since"), v.time("Now"); since != nil && now != nil {
		v["Age"] = Age(*since, *now)
	}
	if v.text("silent") != "" {
		return v.headline("node {next} may still be busy with {Work}", "node {next} may still be busy with other work").
			cause("Its last report was: {why}.", "The work began at {work_since}, and the node no longer reports its state.").silent().
			advice("The run waits until the agent on {silent} sees the end of the work, so check that agent and its server.",
				when(v.text("cluster") != "", "To go on without the node, disable it."))
	}
	return v.headline("node {next} is busy with {Work}", "node {next} is busy with other work").reported("why").
		cause("This has lasted {Age}, since {work_since}.", when(v["Age"] == nil, "This has lasted since {work_since}."), "{advice}").
		advice("The run waits without a deadline, and goes on by itself afterwards.")
}

// Age formats the time from since to now. It has whole seconds for two minutes, and whole minutes after that.
func Age(since, now time.Time) string {
	age := max(now.Sub(since), 0)
	if age < 2*time.Minute {
		return age.Truncate(time.Second).String()
	}
	return strings.TrimSuffix(age.Truncate(time.Minute).String(), "0s")
}

// inShard returns " in shard NAME", or "" for the whole cluster.
func inShard(shard string) string { return optional(" in shard ", shard) }

// forWrites returns a copy of a run's writes, with an explanation for each shard that is down.
func forWrites(w *record.RunWrites, ended bool) *record.RunWrites {
	if len(w.Down()) == 0 {
		return w
	}
	shown := *w
	shown.Shards = slices.Clone(w.Shards)
	for i := range shown.Down() {
		shown.Shards[i].Explanation = explainWrites(&shown.Shards[i], ended).done()
	}
	return &shown
}

// explainWrites explains a shard whose writes are down. It advises nothing while the pause may still be that of a healthy run.
func explainWrites(s *record.ShardWrites, ended bool) draft {
	v := values{"Where": "writes" + inShard(s.Shard), "cause": s.Cause, "advice": s.Advice, "node": s.Node, "AlarmAfter": record.WritesAlarmAfter}
	if s.Since != nil {
		v["Since"] = Time(*s.Since)
	}
	cause := []string{"Node {node} reports: {cause}", when(s.Node == "", "{cause}"), when(s.Cause == "", "The cause is not known.")}
	if s.Presumed { // the leader says so, and not the node
		cause = []string{"{cause}", ""}
	}
	switch {
	case s.Presumed && s.Alarm && !ended:
		return v.headline("{Where} have probably been down since {Since}").cause(cause...).advice("{advice}")
	case ended:
		return v.headline("{Where} were still down when the run ended").
			cause("They had been down since {Since}"+when(s.BeforeRun, ", before the run had changed anything")+".").cause(cause...).
			advice("The run no longer watches writes, so check the cluster.", "{advice}")
	case s.Alarm:
		return v.headline("{Where} have been down since {Since}", "{Where} are down").cause(cause...).advice("{advice}").
			defaultAdvice("Check the primary and its log now.")
	case s.BeforeRun:
		return v.headline("{Where} have been down since {Since}, before the run had changed anything").cause(cause[:2]...)
	case s.Announced:
		return v.headline("{Where} have been down since {Since}, as the plan announced").cause(cause[:2]...)
	}
	return v.headline("{Where} have been paused since {Since}").cause(cause[:2]...).advice("The run raises an alarm if the pause lasts {AlarmAfter}.")
}

// alarm explains an event of type EventWritesDown.
func (e event) alarm() draft {
	return explainWrites(&record.ShardWrites{Shard: e.text("shard"), Since: e.time("since"), Node: e.Node, Cause: e.text("cause"), Advice: e.text("advice"),
		Presumed: e.Data["presumed"] == true, Alarm: true}, false)
}

// alarmEnded describes an event of type EventWritesUp.
func (e event) alarmEnded() string {
	where, pause := "writes"+inShard(e.text("shard")), pauseText(e.number("pause_ms"))
	if e.text("writes") == string(record.WritesUp) {
		return where + " are up again after " + pause
	}
	if e.values["pause_ms"] == nil {
		return "the retry ends the alarm about " + where + ", and raises a new one if they are still down"
	}
	return where + " were down for " + pause + ", and no node can tell whether they are up again"
}

// stillDown returns the end of the last line of a run that has ended while writes were down, or "".
func (e event) stillDown() string {
	down := e.object("writes_down")
	if down == nil {
		return ""
	}
	return "; writes" + inShard(down.text("shard")) + " are still down"
}

func pauseText(ms int64) string {
	return "about " + max(time.Duration(ms)*time.Millisecond, time.Second).Round(time.Second).String()
}

// WriteStates says in how many shards writes are up, down and unknown. The argument may be nil.
func WriteStates(w *record.RunWrites) string {
	if w == nil || len(w.Shards) == 0 {
		return string(record.WritesUnknown)
	}
	counts := map[record.WriteState]int{}
	for _, s := range w.Shards {
		counts[s.State]++
	}
	if len(counts) == 1 && w.MoreShards == 0 {
		return string(w.Shards[0].State)
	}
	var parts []string
	for _, state := range []record.WriteState{record.WritesDown, record.WritesUnknown, record.WritesUp} {
		if counts[state] > 0 {
			parts = append(parts, fmt.Sprintf("%s in %s", state, Plural(counts[state], "shard")))
		}
	}
	if w.MoreShards > 0 {
		parts = append(parts, Plural(w.MoreShards, "shard")+" not listed")
	}
	return strings.Join(parts, ", ")
}

// LongestPause describes the longest pause of writes, or returns "" if the run has seen none. The argument may be nil.
func LongestPause(w *record.RunWrites) string {
	if w == nil || w.LongestPause == nil {
		return ""
	}
	p := w.LongestPause
	if down := w.DownDuringRun(); len(down) > 0 && down[0].Since != nil && down[0].Since.Equal(p.Since) {
		return pauseText(p.MS) + " or more" + inShard(p.Shard) + ", from " + Time(p.Since) + " (the run did not see its end)"
	}
	return pauseText(p.MS) + inShard(p.Shard) + ", from " + Time(p.Since) + " (an estimate)"
}

// ActionState returns the state of an action as people read it. A postponed action is stored as FAILED, although nothing has failed.
func ActionState(state record.ActionState, err *record.Error) string {
	if err != nil && err.Code == record.CodePostponed {
		return "POSTPONED"
	}
	return string(state)
}

// Outages describes each shard whose writes are down in one line. The run's texts must be filled in.
func Outages(w *record.RunWrites) (lines []string) {
	for _, s := range w.Down() {
		if s.Explanation != nil {
			lines = append(lines, draft{Explanation: *s.Explanation}.oneLine())
		}
	}
	return lines
}
