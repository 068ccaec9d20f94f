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
	if record.HarmKind(values(f.Data).text("harm")).PreventsStart() {
		f.Summary = "would not start again"
	}
	f.Summary = cmp.Or(textOfKey(&f).summary, f.Summary)
	for _, c := range consequences {
		if slices.Contains(f.Explains, c.code) {
			f.Summary += ", so " + c.summary
			break
		}
	}
	f.Data, f.LaterMS = nil, nil
	return f
}

// ForCondition returns a stored condition with the summary and the explanation of each finding.
func ForCondition(c record.Condition, now time.Time) *record.Condition {
	shown := BriefCondition(c)
	for i := range c.Findings {
		f := &c.Findings[i]
		shown.Findings[i].Data, shown.Findings[i].Explanation = f.Data, explainFinding(c.Cluster, f, findingValues(f, now)).done()
		addConsequence(shown.Findings[i].Explanation, f, c.Findings[i+1:], now)
	}
	return shown
}

// addConsequence lets a finding tell the worst of what it explains, because the views hide that. The later findings may lack it.
func addConsequence(e *record.Explanation, f *record.ClusterFinding, later []record.ClusterFinding, now time.Time) {
	for _, c := range consequences {
		if !slices.Contains(f.Explains, c.code) {
			continue
		}
		var effect *record.ClusterFinding
		causes, shards := map[string]bool{f.ID: true}, map[string]bool{}
		for i := 0; i < len(later) && causes[later[i].ExplainedBy]; i++ {
			if later[i].Code == c.code {
				effect, shards[later[i].Shard] = cmp.Or(effect, &later[i]), true
			}
			causes[later[i].ID] = true
		}
		effect = cmp.Or(effect, &record.ClusterFinding{})
		v := findingValues(effect, now)
		if all := Plural(len(shards), "shard"); len(shards) > 1 {
			v = v.with("Writes", "writes in "+all).with("Shard", all)
		}
		headline, _ := v.fill(c.headline)
		e.Headline += ", so " + headline
		if effect.Code != "" && !slices.Contains(f.Nodes, v.text("node")) { // a node's own report of the outage only repeats its status
			e.Cause = slices.Concat(e.Cause, causeOfFinding(effect, v), v.sentences("{advice}"))
		}
		return
	}
}

// ServerFinding explains a finding about a server that is no node. It gives only the driver's advice, because the general advice needs
// a control plane.
func ServerFinding(f *record.ClusterFinding, now time.Time) record.Explanation {
	v := findingValues(f, now).with("Nodes", "this server").with("Servers", "this server")
	e := *explainFinding("", f, v).done()
	addConsequence(&e, f, nil, now)
	e.Advice, e.Command = v.text("advice"), ""
	return e
}

func explainFinding(cluster string, f *record.ClusterFinding, v values) draft {
	about := clusterFindings[f.Code]
	if f.Code == record.FindingShardSplit && f.Data != nil {
		return explainSplit(v.with("cluster", cluster))
	}
	d := v.headline(textOfKey(f).headline, about.headline, "{Code}").
		causeLines(causeOfFinding(f, v)...).
		cause("Run {run} has left {Them} down.", "The other members get no answer from {Unseen}, and no agent reports from there.",
			when(f.Code == record.FindingNodeUnhealthy && record.NodeReason{Key: record.ReasonKey(v.text("key"))}.NeedsPerson(), "Waiting will not end this."),
			when(v["last_report"] == true, "That is the last report. The node is checked again when its agent and its server answer."))
	node, advice := "NODE", about.advice
	if len(f.Nodes) == 1 {
		node = f.Nodes[0]
	}
	switch {
	case slices.Contains(byCause, f.Code):
		advice = findingAdvice(f.Code, v)
	case v["renewed"] == true:
		advice = "The server's files have a newer certificate already. To load it: replictl run start builtin.restart -c CLUSTER"
	}
	advice = strings.NewReplacer("CLUSTER", cluster, "NODE", node).Replace(advice)
	if own := v.text("advice"); own != "" && f.Code == record.FindingServerDown {
		return d.causeLines(own).adviceText(advice)
	}
	return d.adviceText(v.or("advice", advice)).adviceText(when(v.text("advice") != "" && ofNeed(v.text("harm"), v.text("key")), seeInspect))
}

// causeOfFinding returns the cause of a finding. If its nodes word the cause differently, the first few get a line each.
func causeOfFinding(f *record.ClusterFinding, v values) (lines []string) {
	const maxLines = 3
	if own := v.objects("causes"); len(own) > 0 {
		for _, one := range own[:min(len(own), maxLines)] {
			lines = append(lines, "On "+one.text("node")+": "+one.text("cause")+when(!endsSentence(one.text("cause")) && !record.EndsInCode(one.text("cause")), "."))
		}
		return append(lines, v.sentences(when(len(own) > maxLines, "For the other nodes, see replictl node get."))...)
	}
	template := clusterFindings[f.Code].cause
	switch cause, known := v.fill(template); {
	case !known:
		return nil
	case f.Code == record.FindingWritesDown:
		return v.sentences("Node {node} reports: {cause}")
	case template == "{cause}" && !endsSentence(cause): // an agent's clause may begin with a name, so it is not capitalized
		return v.sentences("Cause: {cause}" + when(!record.EndsInCode(cause), "."))
	case f.Code == record.FindingHoldOverdue: // it ends with a command
		return []string{capitalized(cause)}
	default:
		return []string{sentence(cause)}
	}
}

// findingValues returns the data of a finding with the computed values of its templates. Those of a headline never lack, because a
// finding has no data in the history, or if it stands for many causes.
func findingValues(f *record.ClusterFinding, now time.Time) values {
	v := values(f.Data).with("shard", f.Shard)
	v["Code"], v["Now"], v["Shard"], v["Writes"] = string(f.Code), Time(now), shardText(v), "writes"+inShard(f.Shard)
	count := len(f.Nodes) + f.MoreNodes
	for key, forms := range map[string][2]string{"Is": {"is", "are"}, "Has": {"has", "have"}, "Does": {"does", "do"}, "Its": {"its", "their"},
		"Them": {"it", "them"}, "Nodes": {"node ", "nodes "}, "Server": {"server", "servers"}, "Sentinel": {"Sentinel", "Sentinels"},
		"Logs": {"log", "logs"}} {
		v[key] = forms[min(max(count-1, 0), 1)]
	}
	v["Nodes"] = v.text("Nodes") + listOf(f.Nodes, count)
	v["Servers"] = "the " + v.text("Server") + " of " + v.text("Nodes")
	v["Unseen"], v["AllUnseen"] = List(v.strings("seen_by_members")), len(v.strings("seen_by_members")) == count
	v["AreDown"] = "are " + when(v["presumed"] == true, "probably ") + "down"
	v["Down"] = "down" + when(count > 0 && v["AllUnseen"] == true, " or cut off")
	v["Start"] = cmp.Or(when(record.HarmKind(v.text("harm")).PreventsStart(), "start again"), "come back well from a restart")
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
