package render

import (
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/text"
)

// Forecast shows which settings a run will change. The argument may be nil.
func Forecast(f *record.Forecast) []string {
	switch {
	case f == nil:
		return nil
	case f.Nodes > 0 && len(f.Changes) == 0 && len(f.NotChecked) == 0:
		return append([]string{"The restart changes no setting."}, ForecastGaps(f)...)
	}
	return append(changeTable(f, "The restart changes these settings:", "NOW"), ForecastGaps(f)...)
}

// ForecastGaps shows what a forecast could not check, and which changes its run leaves unapplied. The argument may be nil.
func ForecastGaps(f *record.Forecast) (lines []string) {
	if f == nil {
		return nil
	}
	if f.LeftOut != nil {
		lines = append(lines, "The run leaves out "+someNodes(*f.LeftOut, 0)+", where a restart would change settings. See replictl node get.")
	}
	for _, gap := range f.NotChecked {
		lines = append(lines, layout.OneLine("Settings not checked on "+someNodes(gap.SomeNodes, f.Nodes)+": "+gap.Why))
	}
	return lines
}

// PlanForecast shows the forecast of a plan, followed by the refusal that results from it, if any.
func PlanForecast(plan *record.Plan) []string {
	if !plan.Refused() {
		return Forecast(plan.Forecast)
	}
	refusal := Message("Refused: ", plan.Error.Explained())
	if f := plan.Forecast; f == nil || len(f.Changes)+len(f.NotChecked) == 0 {
		return refusal // "changes no setting" would mislead, because the server may not even start
	}
	return append(Forecast(plan.Forecast), refusal...)
}

// ChangedSettings shows which settings a run has changed on the given nodes. It returns nil if no change was seen.
func ChangedSettings(run *record.Run, nodes []record.RunNode) []string {
	reports := map[string]*record.StartReport{}
	for i := range nodes {
		if report := nodes[i].StartReport(); report != nil {
			reports[nodes[i].Node] = report
		}
	}
	f := record.NewForecast(reports)
	f.Nodes = 0
	for _, count := range run.Counts {
		f.Nodes += count
	}
	return changeTable(f, "The restart has changed these settings:", "BEFORE")
}

func changeTable(f *record.Forecast, heading, beforeColumn string) []string {
	if len(f.Changes) == 0 {
		return nil
	}
	rows := [][]string{{"SETTING", "NODES", beforeColumn, "AFTER"}}
	for _, c := range f.Changes {
		before, after := text.SettingValues(c.SettingChange)
		rows = append(rows, []string{c.Name, someNodes(c.SomeNodes, f.Nodes), before, after})
	}
	lines := []string{heading}
	for line := range strings.Lines(layout.Rows(rows)) {
		lines = append(lines, "  "+strings.TrimRight(line, "\n"))
	}
	if f.MoreChanges > 0 {
		lines = append(lines, fmt.Sprintf("  … and %d more", f.MoreChanges))
	}
	return lines
}

func someNodes(some record.SomeNodes, total int) string {
	switch more := some.Count - len(some.Nodes); {
	case some.Count == total && total > 2:
		return fmt.Sprintf("all %d", total)
	case more > 0:
		return fmt.Sprintf("%s and %d more", strings.Join(some.Nodes, ", "), more)
	}
	return strings.Join(some.Nodes, ", ")
}
