package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// findingLines returns each finding with its severity, headline, code and age, and below them the cause and the next step. Only a wide
// output has the findings that others explain, each below its cause.
func findingLines(findings []record.ClusterFinding, now time.Time, wide bool) (lines []string) {
	if !wide {
		findings = record.Fold(findings)
	}
	indents := map[string]string{}
	for _, f := range findings {
		e := *cmp.Or(f.Explanation, &record.Explanation{Headline: f.Summary})
		e.Headline += fmt.Sprintf(" (%s, for %s)", f.Code, text.RoughAge(f.Since, now))
		indent := indents[f.ExplainedBy]
		if f.ID != "" {
			indents[f.ID] = indent + "  "
		}
		for _, line := range Message(string(f.Severity)+": ", &e) {
			lines = append(lines, indent+line)
		}
	}
	return lines
}

// conditionLines returns the findings of a cluster, and what is unknown about it.
func conditionLines(c *record.Condition, now time.Time, wide bool) []string {
	lines := findingLines(c.Findings, now, wide)
	if len(lines) == 0 {
		lines = []string{"no findings"}
	}
	return slices.Concat(lines, excuseLines(c), unknownLines(c))
}

// excuseLines says what is out of service in a cluster, and is no finding.
func excuseLines(c *record.Condition) (lines []string) {
	for _, e := range c.Excuses {
		by := "Taken out of service by " + cmp.Or(optional("run ", e.RunID), "a run")
		if e.Released {
			by = "Returning from a hold" + optional(" of ", e.Holder)
		} else if e.Held {
			by = "Held" + optional(" by ", e.Holder)
		}
		lines = append(lines, layout.OneLine(by+": "+text.List(e.Nodes)+"."))
	}
	if nodes := c.Unjudged(); len(nodes) > 0 {
		lines = append(lines, layout.OneLine("Not healthy, and not yet judged: "+text.List(nodes)+". That becomes a finding if it lasts."))
	}
	if c.WritesExcused {
		lines = append(lines, "Writes are paused for now. That is no finding if a run or a hold has announced it, or in the first seconds.")
	}
	return lines
}

func unknownLines(c *record.Condition) (lines []string) {
	if c.Unchecked > 0 {
		nodes := text.Plural(c.Unchecked, "node")
		if c.UncheckedNodes != nil {
			nodes = text.SomeNodes(record.SomeNodes{Nodes: c.UncheckedNodes, Count: c.Unchecked}, 0)
		}
		lines = append(lines, layout.OneLine("Settings are not checked on "+nodes+". replictl node get says why."))
	}
	if c.WritesUnknown {
		lines = append(lines, "It is unknown whether all shards take writes.")
	}
	return lines
}

// Condition shows the condition of one cluster. A width of 0 means that lines may have any length.
func Condition(c *record.Condition, width int, wide bool) string {
	return besideLabel("Condition:        ", conditionLines(c, time.Now(), wide), width)
}

// besideLabel prints lines in a column to the right of a label.
func besideLabel(label string, lines []string, width int) string {
	const narrowest = 40
	var out strings.Builder
	for _, line := range lines {
		wrapped := []string{line}
		if width > 0 {
			wrapped = layout.Wrap(line, max(width-len(label), narrowest), 0)
		}
		for _, part := range wrapped {
			out.WriteString(label + part + "\n")
			label = strings.Repeat(" ", len(label))
		}
	}
	return out.String()
}

// fleetConditions shows the clusters of a checkup that have findings or excuses, and counts the others.
func fleetConditions(c *record.Checkup, width int, wide bool) (out string) {
	const maxColumn = 20
	shown := slices.Clone(c.Conditions)
	others := *cmp.Or(c.Fleet, &record.FleetState{})
	single := others.WithoutFindings == 1
	for _, one := range c.Incomplete {
		if excuseLines(&one) != nil || single || wide {
			shown = append(shown, one)
			others.WithoutFindings--
			others.Excused -= min(len(excuseLines(&one)), 1)
			others.Unchecked -= min(one.Unchecked, 1)
			if one.WritesUnknown {
				others.WritesUnknown--
			}
		}
	}
	column := 0
	for i := range shown {
		if length := len(shown[i].Cluster); length <= maxColumn {
			column = max(column, length)
		}
	}
	for i := range shown {
		name := layout.OneLine(shown[i].Cluster)
		if len(name) > maxColumn {
			out, name = out+name+"\n", ""
		}
		out += besideLabel(fmt.Sprintf("%-*s  ", column, name), conditionLines(&shown[i], c.TS, wide), width)
	}
	if len(shown)+others.WithoutFindings == 0 { // there is no cluster
		return out
	}
	return out + besideLabel("", otherClusters(&others, len(shown)), width) + "\n"
}

// otherClusters counts the clusters that a checkup does not list.
func otherClusters(f *record.FleetState, listed int) (lines []string) {
	have := func(count int, adjective string) string {
		if count == 1 {
			return "1 " + adjective + "cluster has"
		}
		return fmt.Sprintf("%d %sclusters have", count, adjective)
	}
	among := func(count int, gap string) string {
		switch {
		case count == 0:
			return ""
		case f.WithoutFindings == 1:
			return " In that cluster, " + gap + "."
		}
		return fmt.Sprintf(" In %d of them, %s.", count, gap)
	}
	if more := f.Clusters - f.WithoutFindings - listed; more > 0 {
		lines = append(lines, have(more, "more ")+" findings. To see them all: replictl cluster list")
	}
	if f.WithoutFindings > 0 {
		lines = append(lines, have(f.WithoutFindings, strings.Repeat("other ", min(listed, 1)))+" no findings."+
			among(f.Excused, "something is out of service, or not yet judged")+among(f.Unchecked, "settings are not checked")+among(f.WritesUnknown, "the state of writes is unknown"))
	}
	return lines
}

// Problems returns the headlines of a cluster's worst errors and warnings, for a plan or a start. The condition may be nil.
func Problems(c *record.Condition) (lines []string) {
	const maxShown = 5
	problems := record.Fold(c.Problems())
	for _, f := range problems[:min(len(problems), maxShown)] {
		lines = append(lines, "finding: "+layout.OneLine(cmp.Or(f.Explanation, &record.Explanation{Headline: f.Summary}).Headline))
	}
	if more := len(problems) - len(lines); more > 0 {
		lines = append(lines, fmt.Sprintf("  … and %d more.", more))
	}
	if len(lines) > 0 {
		lines = append(lines, "  For causes and next steps: replictl doctor -c "+c.Cluster)
	}
	return lines
}

// worstProblem returns the summary of the worst error or warning for a table, and counts the other kinds. It returns "" if there is none.
func worstProblem(findings []record.ClusterFinding) string {
	kinds := slices.CompactFunc(record.Fold((&record.Condition{Findings: findings}).Problems()), func(a, b record.ClusterFinding) bool { return a.Code == b.Code })
	switch len(kinds) {
	case 0:
		return ""
	case 1:
		return layout.OneLine(kinds[0].Summary)
	}
	return fmt.Sprintf("%s (+%d)", layout.OneLine(kinds[0].Summary), len(kinds)-1)
}

// ConditionCell returns the column CONDITION of "cluster list". The condition may be nil.
func ConditionCell(c *record.Condition) string {
	if c == nil {
		return "-"
	}
	if problems := record.Fold(c.Problems()); len(problems) > 0 {
		var nodes []string
		count := 0
		for _, f := range problems {
			if f.Code == problems[0].Code && !slices.Contains([]record.FindingCode{record.FindingWritesDown, record.FindingShardSplit, record.FindingNoFailover}, f.Code) {
				nodes, count = append(nodes, f.Nodes...), count+f.MoreNodes
			}
		}
		slices.Sort(nodes)
		nodes = slices.Compact(nodes)
		if len(nodes) > 1 {
			nodes = []string{text.Plural(len(nodes)+count, "node")}
		}
		return strings.Join(append(nodes, worstProblem(problems)), ": ")
	}
	parts := []string{"no findings"}
	if len(c.Findings) > 0 {
		parts[0] = text.Plural(len(c.Findings), "note")
	}
	if c.WritesExcused {
		parts = append(parts, "writes paused for now")
	}
	held, released, inRun := 0, 0, 0
	for _, e := range c.Excuses {
		switch {
		case e.Released:
			released += len(e.Nodes)
		case e.Held:
			held += len(e.Nodes)
		default:
			inRun += len(e.Nodes)
		}
	}
	for i, count := range []int{held, released, inRun, len(c.Unjudged())} {
		if count > 0 {
			parts = append(parts, fmt.Sprint(count, []string{" held", " returning from a hold", " out for a run", " not yet judged"}[i]))
		}
	}
	if c.Unchecked > 0 {
		parts = append(parts, "settings not checked")
	}
	if c.WritesUnknown {
		parts = append(parts, "writes unknown")
	}
	return strings.Join(parts, ", ")
}
