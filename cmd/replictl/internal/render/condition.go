package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/text"
)

// finding returns the lines of a cluster's finding: its severity, headline, code and age, and below them the cause and the next step.
func finding(f *record.ClusterFinding, now time.Time) []string {
	e := *cmp.Or(f.Explanation, &record.Explanation{Headline: f.Summary})
	e.Headline += fmt.Sprintf(" (%s, for %s)", f.Code, text.RoughAge(f.Since, now))
	return Message(string(f.Severity)+": ", &e)
}

// conditionLines returns all findings of a cluster, and what is unknown about it.
func conditionLines(c *record.Condition, now time.Time) (lines []string) {
	for i := range c.Findings {
		lines = append(lines, finding(&c.Findings[i], now)...)
	}
	if len(lines) == 0 {
		lines = []string{"no findings"}
	}
	if len(c.Excused) > 0 {
		lines = append(lines, "Not healthy for now: "+text.List(c.Excused)+". That is no finding during a run or a hold, or in the first seconds.")
	}
	if c.WritesExcused {
		lines = append(lines, "Writes are paused for now. That is no finding if a run or a hold has announced it, or in the first seconds.")
	}
	if c.Unchecked > 0 {
		lines = append(lines, "Settings are not checked on "+text.Plural(c.Unchecked, "node")+". replictl node get says why.")
	}
	if c.WritesUnknown {
		lines = append(lines, "It is unknown whether all shards take writes.")
	}
	return lines
}

// Condition shows the condition of one cluster. A width of 0 means that lines may have any length.
func Condition(c *record.Condition, width int) string {
	return besideLabel("Condition:        ", conditionLines(c, time.Now()), width)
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

// fleetConditions shows the clusters of a checkup that have findings, and counts the others.
func fleetConditions(c *record.Checkup, width int) (out string) {
	const maxColumn = 20
	column := 0
	for i := range c.Conditions {
		if length := len(c.Conditions[i].Cluster); length <= maxColumn {
			column = max(column, length)
		}
	}
	for i := range c.Conditions {
		name := layout.OneLine(c.Conditions[i].Cluster)
		if len(name) > maxColumn {
			out, name = out+name+"\n", ""
		}
		out += besideLabel(fmt.Sprintf("%-*s  ", column, name), conditionLines(&c.Conditions[i], c.TS), width)
	}
	if c.Fleet == nil || len(c.Conditions)+c.Fleet.WithoutFindings == 0 { // an older replica sends neither
		return out
	}
	return out + besideLabel("", otherClusters(c.Fleet, len(c.Conditions)), width) + "\n"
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
			return " There, " + gap + "."
		}
		return fmt.Sprintf(" On %d of them, %s.", count, gap)
	}
	if more := f.Clusters - f.WithoutFindings - listed; more > 0 {
		lines = append(lines, have(more, "more ")+" findings. To see them all: replictl cluster list")
	}
	if f.WithoutFindings > 0 {
		lines = append(lines, have(f.WithoutFindings, strings.Repeat("other ", min(listed, 1)))+" no findings."+
			among(f.Excused, "a node or writes are out of service for now")+among(f.Unchecked, "settings are not checked")+among(f.WritesUnknown, "the state of writes is unknown"))
	}
	return lines
}

// Problems returns the headlines of a cluster's worst errors and warnings, for a plan or a start. The condition may be nil.
func Problems(c *record.Condition) (lines []string) {
	const maxShown = 5
	problems := c.Problems()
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
	kinds := slices.CompactFunc(slices.Clone((&record.Condition{Findings: findings}).Problems()), func(a, b record.ClusterFinding) bool { return a.Code == b.Code })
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
	if problems := c.Problems(); len(problems) > 0 {
		var nodes []string
		count := 0
		for _, f := range problems {
			if f.Code == problems[0].Code && f.Code != record.FindingWritesDown && f.Code != record.FindingShardSplit {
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
	if len(c.Excused) > 0 {
		parts = append(parts, fmt.Sprint(len(c.Excused), " not healthy for now"))
	}
	if c.Unchecked > 0 {
		parts = append(parts, "settings not checked")
	}
	if c.WritesUnknown {
		parts = append(parts, "writes unknown")
	}
	return strings.Join(parts, ", ")
}
