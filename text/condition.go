package text

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// BriefCondition returns a stored condition for a list. Its findings have a summary, but neither a cause nor an explanation.
func BriefCondition(c record.Condition) *record.Condition {
	c.Findings = slices.Clone(c.Findings)
	for i := range c.Findings {
		c.Findings[i] = BriefFinding(c.Findings[i])
	}
	return &c
}

// BriefFinding returns a stored finding for a list.
func BriefFinding(f record.ClusterFinding) record.ClusterFinding {
	f.Nodes, f.MoreNodes = f.Nodes[:min(len(f.Nodes), maxListed)], f.MoreNodes+max(0, len(f.Nodes)-maxListed)
	f.Summary = cmp.Or(clusterFindings[f.Code].summary, string(f.Code)) // a later version may have stored it
	if f.Data["harm"] == string(record.HarmFileError) {
		f.Summary = "would not start again"
	}
	f.Data, f.LaterMS = nil, nil
	return f
}

// ForCondition returns a stored condition with the summary and the explanation of each finding.
func ForCondition(c record.Condition, now time.Time) *record.Condition {
	shown := BriefCondition(c)
	for i := range c.Findings {
		shown.Findings[i].Data, shown.Findings[i].Explanation = c.Findings[i].Data, explainFinding(c.Cluster, &c.Findings[i], findingValues(&c.Findings[i], now)).done()
	}
	return shown
}

// ServerFinding explains a finding about a server that is no node. It gives only the driver's advice, because the general advice needs
// a control plane.
func ServerFinding(f *record.ClusterFinding, now time.Time) record.Explanation {
	v := findingValues(f, now).with("Nodes", "this server")
	e := *explainFinding("", f, v).done()
	e.Advice, e.Command = v.text("advice"), ""
	return e
}

func explainFinding(cluster string, f *record.ClusterFinding, v values) draft {
	about := clusterFindings[f.Code]
	if f.Code == record.FindingShardSplit && f.Data != nil {
		return explainSplit(v.with("cluster", cluster))
	}
	d := v.headline(about.headline, "{Code}")
	cause, known := v.fill(about.cause)
	switch {
	case known && f.Code == record.FindingWritesDown:
		d = d.cause("Node {node} reports: {cause}")
	case known && about.cause == "{cause}" && !endsSentence(cause): // an agent's clause may begin with a name, so it is not capitalized
		d = d.cause("Cause: {cause}" + when(!record.EndsInCode(cause), "."))
	case known && f.Code == record.FindingHoldOverdue: // it ends with a command
		d = d.causeLines(capitalized(cause))
	case known:
		d = d.causeLines(sentence(cause))
	}
	d = d.cause(when(v["last_report"] == true, "That is the last report. The node is checked again when its agent and its server answer."))
	node, advice := "NODE", about.advice
	if len(f.Nodes) == 1 {
		node = f.Nodes[0]
	}
	switch {
	case v["status"] == string(record.StatusUnavailable):
		advice = "The server is down. Read its log, and start it. If it was the primary, first make sure that it does not return as a second one."
	case v["renewed"] == true:
		advice = "The server's files have a newer certificate already. To load it: replictl run start builtin.restart -c CLUSTER"
	}
	return d.adviceText(v.or("advice", strings.NewReplacer("CLUSTER", cluster, "NODE", node).Replace(advice)))
}

// findingValues returns the data of a finding with the computed values of its templates. Those of a headline never lack, because a
// finding has no data in the history, or if it stands for many causes.
func findingValues(f *record.ClusterFinding, now time.Time) values {
	v := values(f.Data).with("shard", f.Shard)
	v["Code"], v["Now"], v["Shard"], v["Writes"] = string(f.Code), Time(now), shardText(v), "writes"+inShard(f.Shard)
	v["Nodes"], v["Is"], v["Has"] = "node "+List(f.Nodes), "is", "has"
	if count := len(f.Nodes) + f.MoreNodes; count > 1 {
		v["Nodes"], v["Is"], v["Has"] = "nodes "+listOf(f.Nodes, count), "are", "have"
	}
	v["Start"] = cmp.Or(when(v["harm"] == string(record.HarmFileError), "start again"), "come back well from a restart")
	v["Settings"] = cmp.Or(when(v.number("changes") > 0, Plural(v.number("changes"), "setting")), "settings")
	v["Status"], v["Machine"] = v.text("status")+optional(": ", v.text("cause")), v.or("machine", "another machine")
	v["Certificate"], v["Soon"] = "the certificate"+optional(" of the ", v.text("name")), "soon"
	if end := v.time("not_after"); end != nil {
		v["Soon"] = "in " + RoughAge(now, *end)
	}
	switch {
	case v.object("hold") != nil:
		v["Hold"] = explainHold(v.object("hold")).oneLine()
	case v["missing"] != nil:
		v["Members"] = missingMembers(v)
	case v.text("driver") != v.text("other_driver"):
		v["Foreign"], _ = v.fill("its driver is {driver}, and that of {other} is {other_driver}")
	default:
		v["Foreign"] = optional("it is not in the datastore of ", v.text("other"))
	}
	return v
}

func missingMembers(v values) string {
	missing, candidates := v.number("missing"), v.number("candidates")
	between := []string{", such as ", ": ", ", among "}[cmp.Compare(candidates, missing)+1]
	return fmt.Sprintf("%d of %d members", missing, v.number("count")) + optional(between, listOf(v.strings("named"), int(candidates)))
}

// RoughAge is like Age, but counts whole hours after two hours, and whole days after two days.
func RoughAge(since, now time.Time) string {
	switch hours := int(now.Sub(since).Hours()); {
	case hours >= 48:
		return Plural(hours/24, "day")
	case hours >= 2:
		return Plural(hours, "hour")
	}
	return Age(since, now)
}

// FindingDetail returns the cause of a finding in one line, for a record.Case.
func FindingDetail(f *record.ClusterFinding) string {
	v := findingValues(f, f.Since)
	switch {
	case f.Code == record.FindingShardSplit && f.Data != nil:
		return explainSplit(v).summary()
	case f.Code == record.FindingNodeUnreachable:
		return "since " + Time(f.Since) + optional(": ", v.text("cause"))
	}
	return strings.Join(v.sentences(clusterFindings[f.Code].cause), "")
}

// ForOutageEvent returns an event about a cluster's outage with its message and its explanation.
func ForOutageEvent(stored record.Event) record.Event {
	e := event{Event: &stored, values: values(stored.Data)}
	d := e.alarm()
	if stored.Type == record.EventClusterWritesUp {
		d = draft{Explanation: record.Explanation{Headline: e.alarmEnded()}}
	}
	stored.Data, stored.Explanation = record.Document(e.with("message", d.oneLine())), d.done()
	return stored
}
