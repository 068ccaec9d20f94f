package render

import (
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// HistoryLines lists what still lasts, and then the rest. It gives the ID of each run that may need attention.
func HistoryLines(all []record.HistoryLine) layout.Listing {
	return func(style layout.Style) string {
		var lines []string
		for i, l := range all {
			switch {
			case style.NoHeaders:
			case i == 0 && l.Lasts:
				lines = append(lines, "Still going on:")
			case i > 0 && all[i-1].Lasts && !l.Lasts:
				lines = append(lines, "", "History:")
			}
			if l.Kind == record.HistoryRun && (l.Lasts || l.Severity != "") {
				l.Text += "; see replictl run get " + l.RunID
			}
			lines = append(lines, afterTime(l.TS, style, inCluster(l.Cluster)+l.Text)...)
		}
		return layout.Lines(lines...)
	}
}

// ClusterHistory lists each entry with its time and its headline, and its details below.
func ClusterHistory(entries []record.HistoryEntry) layout.Listing {
	return historyEntries(entries, false)
}

// FleetHistory is like ClusterHistory, and names the cluster of each entry.
func FleetHistory(entries []record.HistoryEntry) layout.Listing { return historyEntries(entries, true) }

// inCluster returns what precedes a text about one cluster among several.
func inCluster(cluster string) string {
	if cluster == "" || cluster == record.AllClusters {
		return ""
	}
	return cluster + ": "
}

func historyEntries(entries []record.HistoryEntry, named bool) layout.Listing {
	return func(style layout.Style) string {
		var lines []string
		for i := range entries {
			e := &entries[i]
			if style.Names || e.Explanation == nil {
				lines = append(lines, layout.OneLine(e.ID))
				continue
			}
			details := append([]string{e.Explanation.Headline}, e.Explanation.Cause...)
			if named {
				details[0] = inCluster(e.Cluster) + details[0]
			}
			if e.RunID != "" {
				details = append(details, "Run: "+e.RunID)
			}
			lines = append(lines, afterTime(e.TS, style, details...)...)
		}
		return layout.Lines(lines...)
	}
}

// afterTime puts a time before the first text, and indents all further lines.
func afterTime(ts time.Time, style layout.Style, texts ...string) (lines []string) {
	when := layout.When(&ts) + "  "
	indent := strings.Repeat(" ", len(when)+2)
	for _, text := range texts {
		parts := []string{layout.OneLine(text)}
		if style.Width > 2*len(when) && !style.Wide {
			parts = layout.Wrap(parts[0], style.Width-len(indent), layout.Unbounded)
		}
		for _, part := range parts {
			lines, when = append(lines, when+part), indent
		}
	}
	return lines
}

// Differences shows a table with a column for each thing in which nodes differ. Columns that do not fit into the width continue in
// another table. A width of 0 is unlimited.
func Differences(d *record.Differences, width int) string {
	var lines []string
	tooWide := func(line string) bool { return width > 0 && len([]rune(line)) > width }
	for from, to := 0, 1; from < len(d.Columns); to++ {
		if to == len(d.Columns) || slices.ContainsFunc(differenceTable(d, from, to+1), tooWide) {
			lines, from = append(append(lines, differenceTable(d, from, to)...), ""), to
		}
	}
	if slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, " *") }) {
		lines = append(lines, "* marks a value that is not the most common one.")
	}
	for _, note := range d.Notes {
		lines = append(lines, layout.OneLine(note))
	}
	if f := d.Restart; f != nil {
		lines = append(append(lines, ""), changeTable(f, "The next restart would change these settings:", "NOW")...)
		if len(f.Changes)+len(f.NotChecked)+len(d.Harms) == 0 {
			lines = append(lines, "The next restart would change no setting.")
		}
		for _, gap := range f.NotChecked {
			lines = append(lines, layout.OneLine("The next restart was not checked on "+text.SomeNodes(gap.SomeNodes, f.Nodes)+": "+gap.Why))
		}
	}
	for i := range d.Harms {
		lines = append(lines, Message("warning: ", d.Harms[i].Explained())...)
	}
	return layout.Lines(lines...)
}

func differenceTable(d *record.Differences, from, to int) []string {
	rows := [][]string{{"NODE", "ROLE"}}
	for _, column := range d.Columns[from:to] {
		rows[0] = append(rows[0], column.Name)
	}
	for _, row := range d.Rows {
		cells := []string{text.SomeNodes(row.SomeNodes, 0), layout.Dash(row.Role)}
		for _, cell := range row.Cells[min(from, len(row.Cells)):min(to, len(row.Cells))] {
			if cell.Marked {
				cell.Value += " *"
			}
			cells = append(cells, layout.Dash(cell.Value))
		}
		rows = append(rows, cells)
	}
	return strings.Split(strings.TrimSuffix(layout.Rows(rows), "\n"), "\n")
}
