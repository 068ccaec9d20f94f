package layout

import (
	"slices"
	"strings"
	"time"

	"github.com/mattn/go-runewidth"
)

// Table is how a list of things is shown: its columns, and how they give way on a terminal that is too narrow for them.
type Table struct {
	// columns are their names, separated by tabs. The first one names the things and is never cut.
	Columns string
	// runs is true where the first column has ids of runs: a beginning that no other run has is enough for every command.
	Runs bool
	// text is the column of long texts, which move below their rows.
	Text string
	// spare are the columns that are left out, the least important one first.
	Spare []string
}

const (
	// minRunID is how much of a run's id is left at least: the time of its creation in milliseconds.
	minRunID = len("01a298c5-56ab")
	// minColumn is the width to which a column is cut at most.
	minColumn = 8
)

// Fitted are the lines of a table with these rows, of at most width columns of a terminal where that is possible; 0 is any width.
func (t Table) Fitted(cells [][]string, width int) string {
	names := strings.Split(t.Columns, "\t")
	lines := append([][]string{slices.Clone(names)}, cells...)
	escapeCells(lines)
	if width <= 0 || excess(lines, width) <= 0 {
		return Rows(lines)
	}
	var below []string
	leaveOut := func(column string) {
		at := slices.Index(names, column)
		names = slices.Delete(names, at, at+1)
		for i, line := range lines {
			if column == t.Text {
				below = append(below, line[at])
			}
			lines[i] = slices.Delete(line, at, at+1)
		}
	}
	if t.Runs {
		shortenIDs(lines[1:])
	}
	if t.Text != "" && excess(lines, width) > 0 {
		leaveOut(t.Text)
	}
	for _, column := range t.Spare {
		if excess(lines, width) > 0 {
			leaveOut(column)
		}
	}
	cutWidest(lines, excess(lines, width))
	var out strings.Builder
	for i, line := range strings.SplitAfter(strings.TrimSuffix(Rows(lines), "\n"), "\n") {
		out.WriteString(strings.TrimSuffix(line, "\n") + "\n")
		if i == 0 || below == nil || below[i] == "-" || below[i] == "" {
			continue
		}
		for _, part := range Wrap("  "+strings.ToLower(t.Text)+": "+below[i], width, Unbounded) {
			out.WriteString(part + "\n")
		}
	}
	return out.String()
}

// escapeCells escapes each cell in place.
func escapeCells(lines [][]string) {
	for _, line := range lines {
		for i := range line {
			line[i] = Escaped(line[i])
		}
	}
}

// widthsOf returns the width of each column.
func widthsOf(lines [][]string) (widths []int) {
	for _, line := range lines {
		for i, cell := range line {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], runewidth.StringWidth(cell))
		}
	}
	return widths
}

// excess is by how much a table is wider than a terminal.
func excess(lines [][]string, width int) int {
	all := -2 // after the last column
	for _, column := range widthsOf(lines) {
		all += column + 2
	}
	return all - width
}

// shortenIDs leaves as much of the ids in the first column as tells them from each other.
func shortenIDs(lines [][]string) {
	beginning := func(id string, size int) string { return id[:min(size, len(id))] }
	size := minRunID
	for same := true; same; {
		same = false
		seen := map[string]string{}
		for _, line := range lines {
			other, known := seen[beginning(line[0], size)]
			same = same || known && other != line[0]
			seen[beginning(line[0], size)] = line[0]
		}
		if same {
			size++
		}
	}
	for _, line := range lines {
		line[0] = beginning(line[0], size)
	}
}

// cutWidest makes a table narrower by so much: it cuts its widest columns, but the first.
func cutWidest(lines [][]string, excess int) {
	widths := widthsOf(lines)
	for ; excess > 0 && len(widths) > 1; excess-- {
		widest := 1
		for i := 2; i < len(widths); i++ {
			if widths[i] > widths[widest] {
				widest = i
			}
		}
		if widths[widest] <= minColumn {
			break
		}
		widths[widest]--
	}
	for _, line := range lines {
		for i := 1; i < len(line); i++ {
			line[i] = Cut(line[i], widths[i])
		}
	}
}

// Listing draws a table in at most width columns, or in any width if that is 0.
type Listing func(width int) string

// List returns the listing of a table that has a row for each item.
func List[T any](t Table, items []T, row func(*T) []string) Listing {
	return func(width int) string {
		cells := make([][]string, len(items))
		for i := range items {
			cells[i] = row(&items[i])
		}
		return t.Fitted(cells, width)
	}
}

// Rows are lines of columns, which are aligned by what they take on a terminal. Cells may contain any text.
func Rows(lines [][]string) string {
	escapeCells(lines)
	widths := widthsOf(lines)
	var out strings.Builder
	for _, cells := range lines {
		line := ""
		for i, cell := range cells {
			line += cell
			if i < len(cells)-1 {
				line += strings.Repeat(" ", widths[i]-runewidth.StringWidth(cell)+2)
			}
		}
		out.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	return out.String()
}

func Dash(text string) string {
	if text == "" {
		return "-"
	}
	return text
}

func When(ts *time.Time) string {
	if ts == nil || ts.IsZero() {
		return "-"
	}
	return ts.UTC().Format(time.RFC3339)
}
