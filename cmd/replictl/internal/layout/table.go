package layout

import (
	"slices"
	"strings"
	"time"

	"github.com/mattn/go-runewidth"

	"github.com/replicante-io/playbooks/internal/escape"
)

// Table describes the columns of a list, and how to shrink them for a narrow terminal.
type Table struct {
	// Columns are the names, separated by tabs. The first column names the items, and is never cut.
	Columns string
	// Runs is true if the first column contains run ids. They may be shortened, because every command accepts a unique prefix.
	Runs bool
	// Text names the column with long text. On a narrow terminal, that text is printed below its row instead.
	Text string
	// MaxText is the width at which a list cuts the column Text if it is not printed to a terminal, and not with -o wide. Without
	// it, one long text moves the later columns of all rows. 0 is unlimited.
	MaxText int
	// Spare names the columns that may be left out, the least important first.
	Spare []string
	// Wide names the columns that only -o wide shows.
	Wide []string
	// Name is the column that -o name prints. The default is the first column.
	Name string
}

// Style holds the options for printing a list.
type Style struct {
	Width     int  // maximum line width; 0 is unlimited
	Wide      bool // if true, print all columns, and ignore Width
	Names     bool // if true, print only the names of the items
	NoHeaders bool
}

const (
	// minRunID is the minimum length of a shortened run id. A prefix of this length encodes the creation time in milliseconds.
	minRunID = len("01a298c5-56ab")
	// minColumn is the smallest width to which a column is cut.
	minColumn = 8
)

// Fitted formats cells as a table, and shrinks the table to fit width if possible. A width of 0 is unlimited.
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
			line[i] = escape.Text(line[i])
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

// excess returns the table's width minus the available width.
func excess(lines [][]string, width int) int {
	all := -2 // no gap follows the last column
	for _, column := range widthsOf(lines) {
		all += column + 2
	}
	return all - width
}

// shortenIDs cuts the ids in the first column to the shortest length that tells them apart.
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

// cutWidest reduces a table's width by the given number of characters. It truncates the widest columns, but never the first column.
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

// Listing draws a table.
type Listing func(Style) string

// List returns a Listing with one table row per item.
func List[T any](t Table, items []T, row func(*T) []string) Listing {
	return func(style Style) string {
		cells := make([][]string, len(items))
		for i := range items {
			cells[i] = row(&items[i])
		}
		return t.styled(cells, style)
	}
}

func (t Table) styled(cells [][]string, style Style) string {
	names := strings.Split(t.Columns, "\t")
	switch {
	case style.Names:
		at := max(slices.Index(names, t.Name), 0)
		for i := range cells {
			cells[i] = cells[i][at : at+1]
		}
		return Rows(cells)
	case style.Wide:
		style.Width = 0
	default:
		for _, column := range t.Wide {
			at := slices.Index(names, column)
			names = slices.Delete(names, at, at+1)
			for i := range cells {
				cells[i] = slices.Delete(cells[i], at, at+1)
			}
		}
		t.Columns = strings.Join(names, "\t")
		if at := slices.Index(names, t.Text); t.MaxText > 0 && style.Width <= 0 {
			for i := range cells {
				cells[i][at] = Cut(cells[i][at], t.MaxText)
			}
		}
	}
	text := t.Fitted(cells, style.Width)
	if style.NoHeaders {
		_, text, _ = strings.Cut(text, "\n")
	}
	return text
}

// Rows aligns cells in columns, by their display width. It escapes the cells in place, so they may contain any text.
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

// Dash returns text, or "-" if it is empty.
func Dash(text string) string {
	if text == "" {
		return "-"
	}
	return text
}

// When formats a time in RFC 3339, or returns "-" if the time is missing.
func When(ts *time.Time) string {
	if ts == nil || ts.IsZero() {
		return "-"
	}
	return ts.UTC().Format(time.RFC3339)
}
