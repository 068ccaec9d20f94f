package render

import (
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// plannedChanges shows which settings a run would change.
func plannedChanges(plan *record.Plan) []string {
	switch f := plan.Forecast; {
	case f == nil:
		return nil
	case f.Nodes > 0 && len(f.Changes)+len(f.NotChecked) == 0 && !plan.Refused(): // a refused server may not even start
		return []string{"The restart changes no setting."}
	default:
		return changeTable(f, "The restart changes these settings:", "NOW")
	}
}

// Forecast shows the forecast of a run for which no plan is available. The argument may be nil.
func Forecast(f *record.Forecast) []string {
	return append(plannedChanges(&record.Plan{Forecast: f}), text.ForecastGaps(f)...)
}

// ChangedSettings shows which settings a run has changed on the given nodes. It returns nil if no change was seen.
func ChangedSettings(run *record.Run, nodes []record.RunNode) []string {
	f := record.ChangedSettings(nodes)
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
		rows = append(rows, []string{c.Name, text.SomeNodes(c.SomeNodes, f.Nodes), before, after})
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
