package render

import (
	"cmp"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// maxOutages is the maximum number of shards without writes that an overview explains.
const maxOutages = 3

// Outages explains the shards whose writes are down. These lines come first on every screen of a run.
func Outages(run *record.Run, now time.Time) (lines []string) {
	down := alarmsFirst(run.Writes.Down())
	for _, s := range down[:min(len(down), maxOutages)] {
		explained := explainOutage(&s)
		if !run.State.Final() && s.Since != nil {
			explained.Headline += " (" + text.Age(*s.Since, now) + ")"
		}
		lines = append(lines, Message(outageLabel(run, &s), &explained)...)
	}
	if more := len(down) - maxOutages; more > 0 {
		lines = append(lines, fmt.Sprintf("and %s without writes: replictl run get %s -o yaml", text.Plural(more, "more shard"), run.ID))
	}
	if len(lines) > 0 {
		lines = append(lines, "")
	}
	return lines
}

// alarmsFirst returns a copy in which announced downtime, however long, comes after the alarms.
func alarmsFirst(down []record.ShardWrites) (sorted []record.ShardWrites) {
	for _, alarm := range []bool{true, false} {
		for _, s := range down {
			if s.Alarm == alarm {
				sorted = append(sorted, s)
			}
		}
	}
	return sorted
}

func explainOutage(s *record.ShardWrites) record.Explanation {
	return *cmp.Or(s.Explanation, &record.Explanation{Headline: "writes are down"})
}

func outageLabel(run *record.Run, s *record.ShardWrites) string {
	switch {
	case run.State.Final():
		return "WARNING: "
	case s.Alarm:
		return "ALARM: "
	}
	return ""
}

// writesLines gives the state of writes and the longest pause. It returns nothing for a campaign, or a run whose nodes have no driver.
func writesLines(run *record.Run) []string {
	if run.Writes == nil || run.Campaign != nil {
		return nil
	}
	label := "writes: "
	if run.State.Final() {
		label = "writes at the end: "
	}
	return []string{layout.OneLine(label + text.WriteStates(run.Writes) + optional("; longest pause: ", text.LongestPause(run.Writes)))}
}

// EndedWithoutWrites returns the very last line for a run that has ended while writes were down, or "".
func EndedWithoutWrites(run *record.Run) string {
	down := alarmsFirst(run.Writes.Down())
	if len(down) == 0 || !run.State.Final() {
		return ""
	}
	line := outageLabel(run, &down[0]) + explainOutage(&down[0]).Headline
	if len(down) > 1 {
		line += ", as in " + text.Plural(len(down)-1, "more shard")
	}
	return layout.OneLine(line)
}

// ListOutages explains the outages of the runs that have not ended. These lines come before a list of runs.
func ListOutages(runs []record.Run, now time.Time) (lines []string) {
	for i := range runs {
		if run := &runs[i]; !run.State.Final() && len(run.Writes.Down()) > 0 {
			outages := Outages(run, now)
			outages[0] += ", on " + text.Place(run.Cluster) + " in run " + run.ID
			lines = append(lines, outages...)
		}
	}
	return lines
}

// nodeWritesLines returns the rows for what a node reports on writes, on other work and on its hand-over.
func nodeWritesLines(n *record.Node) (lines [][]string) {
	add := func(name, value string) { lines = append(lines, []string{name, layout.OneLine(value)}) }
	if !n.Upkeep.KnowsDatastore() {
		return nil
	}
	if n.Status == record.StatusUnreachable {
		add("Writes:", agentSilent)
		for _, work := range n.Upkeep.OtherWork {
			add("Other work:", lastReported(n, work.What))
		}
		return lines
	}
	if report := n.Upkeep.Writes; report != nil {
		add("Writes:", string(report.State)+optional(" as far as this node can tell: ", report.Cause)+optional(" ", report.Advice))
	} else {
		add("Writes:", "unknown to this node")
	}
	for _, work := range n.Upkeep.OtherWork {
		age := " (" + text.Age(work.Since, time.Now()) + ")"
		add("Other work:", work.What+", since "+text.Time(work.Since)+age+optional(". ", work.Advice))
	}
	if why := n.Upkeep.HandOverBlocked; why != "" {
		add("Hand-over:", "cannot begin: "+why)
	}
	return lines
}
