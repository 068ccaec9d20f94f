package text

import (
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

func finalCheckExplainers() map[string]explainer {
	return map[string]explainer{
		record.CodeFinalCheck: func(v values) draft {
			has := func(key string) bool {
				return slices.ContainsFunc(v.objects("named"), func(node values) bool { return node.text(key) != "" })
			}
			return explainUnfinished(v).cause("All stages had ended, and the final check waited {timeout}.").advice(
				when(has("status"), "Repair or disable each unhealthy node."),
				when(has("need"), "Find out why the change has not taken effect. This run restarts no node twice, so start a new run for that."),
				when(!has("need"), "A retry repeats the final check."))
		},
		record.CauseNotNeeded:   parts("the node did not need a {need}", "", ""),
		record.CauseNeededLater: parts("the node came to need a {need} during the run", "", ""),
	}
}

func explainFinalCheckWait(v values) draft {
	return explainUnfinished(v).advice("All stages have ended. The run fails at {Until} unless its final check passes.")
}

// explainUnfinished describes the nodes that do not pass the final check.
func explainUnfinished(v values) draft {
	one := func(node values) draft {
		if split, is := node["split"].(map[string]any); is {
			return explainSplit(split)
		}
		if writes := node.object("writes"); writes != nil {
			return explainOutage(writes)
		}
		return node.headline("node {node} still needs a {need}", "node {node} is no longer healthy").
			cause("Its status is {status}.", statusReasonTemplate(node), "The agent reports: {why}.")
	}
	if named := v.objects("named"); len(named) == 1 {
		return draft{one(named[0]).Explanation, v}
	}
	return v.headline("the final check finds problems on {nodes} nodes").causeLines(v.eachLine("named", v.number("nodes"), func(node values) []string {
		return []string{strings.Join(one(node).lines(""), " ")}
	})...)
}

// omissionReasons has a short phrase for each reason to leave a node out. Each phrase fits one node as well as several.
var omissionReasons = map[string]string{
	record.CauseNotNeeded:      "no {need} needed",
	record.CauseNeededLater:    "{need} needed by now",
	record.CodeNoHandOver:      "cannot hand over",
	record.CauseNeighbourStays: "a primary on the same machine cannot hand over",
	record.CauseRebootedWith:   "rebooted with another node",
	record.CauseDisabled:       "disabled",
	record.CauseSubset:         "not requested",
	record.CauseJoined:         "joined during the run",
	record.CauseRemoved:        "removed",
	record.CauseRoleChanged:    "role changed",
	record.CauseNotPicked:      "not picked",
	record.CauseNoStage:        "not targeted",
}

// OmissionReason says in a few words why nodes were left out.
func OmissionReason(o record.Omission) string {
	if o.Forgotten {
		return "forgotten"
	}
	if reason, known := (values{"need": string(o.Need)}).fill(omissionReasons[o.Code]); known {
		return reason
	}
	return o.Code
}

// ForConclusion returns a copy of the conclusion with its message and notes filled in. The conclusion may be nil.
func ForConclusion(c *record.Conclusion) *record.Conclusion {
	if c == nil || c.Message != "" {
		return c
	}
	text := *c
	var leftOut, clauses []string
	for _, o := range c.LeftOut {
		nodes := when(c.Clusters, "nodes of ") + listOf(o.Nodes, o.Count)
		leftOut = append(leftOut, nodes+" ("+OmissionReason(o)+")")
		if o.Unwatched != "" {
			text.Notes = append(text.Notes, unwatchedNote(o.Unwatched, nodes))
		}
	}
	if len(c.Unchanged) > 0 {
		clauses = append(clauses, unchangedClause(c))
		text.Notes = append(text.Notes, "A person or a program has undone the edit since the run began. If you still want it, repeat it on those nodes, and restart them.")
	}
	if len(leftOut) > 0 {
		clauses = append(clauses, "left out "+strings.Join(leftOut, ", "))
	}
	if p := c.Primaries; p != nil && p.Count == 1 {
		clauses = append(clauses, "the primary is "+List(p.Nodes))
	} else if p != nil {
		clauses = append(clauses, "the primaries are "+listOf(p.Nodes, p.Count))
	}
	if u := c.Unfinalized; u != nil { // the command comes last, so that it is easy to copy
		clauses = append(clauses, u.Setting+" is not raised")
		text.Notes = append(text.Notes, u.Advice())
	}
	text.Message = strings.Join(clauses, "; ")
	return &text
}

// unchangedClause names the first settings whose announced change has not happened, each with its nodes.
func unchangedClause(c *record.Conclusion) string {
	const maxNamed = 3
	var settings []string
	for _, u := range c.Unchanged[:min(len(c.Unchanged), maxNamed)] {
		settings = append(settings, u.Name+" on "+when(c.Clusters, "nodes of ")+listOf(u.Nodes, u.Count))
	}
	if more := len(c.Unchanged) - maxNamed; more > 0 {
		settings = append(settings, Plural(more, "more setting"))
	}
	return "announced, but not changed: " + strings.Join(settings, ", ")
}

// unwatchedNote says which changes a driver misses if its agent watches no files.
func unwatchedNote(driver, nodes string) string {
	return "The " + driver + " driver does not see an edit of the server's files, so " + nodes + " may still need a restart."
}
