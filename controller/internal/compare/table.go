package compare

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

const (
	// With more than maxSingle nodes, equal nodes share a row.
	maxSingle           = 24
	maxRows, maxColumns = 100, 60
	maxValue            = 200 // bytes
)

// placement lists the attributes in which nodes are meant to differ. They get a column, but no marks.
var placement = []string{"zone", "rack"}

// table builds record.Differences column by column.
type table struct {
	record.Differences
	nodes []record.Node
	cells [][]record.DifferenceCell // by column, then by node
}

func (t *table) column(value func(*record.Node) string) []string {
	values := make([]string, len(t.nodes))
	for i := range values {
		values[i] = value(&t.nodes[i])
	}
	return values
}

// tally counts the nodes that have each known value.
func tally(values []string) map[string]int {
	counts := map[string]int{}
	for _, value := range values {
		counts[value]++
	}
	delete(counts, "")
	return counts
}

// usual returns the value that more nodes have than any other, or "" after a tie.
func usual(counts map[string]int) (value string) {
	most := 0
	for candidate, count := range counts {
		if count > most {
			value, most = candidate, count
		} else if count == most {
			value = ""
		}
	}
	return value
}

// add adds a column if its known values differ.
func (t *table) add(kind, name string, values []string) {
	counts := tally(values)
	places := kind == "attribute" && slices.Contains(placement, name)
	if len(counts) < 2 || places && len(t.nodes) > maxSingle { // zones would only split the rows of equal nodes
		return
	}
	if len(t.cells) == maxColumns {
		t.MoreColumns++
		return
	}
	cells, common := make([]record.DifferenceCell, len(t.nodes)), usual(counts)
	for i, value := range values {
		cells[i] = record.DifferenceCell{Value: record.CleanText(value, maxValue), Marked: value != "" && value != common && (!places || value == notSet)}
	}
	t.Columns, t.cells = append(t.Columns, record.DifferenceColumn{Kind: kind, Name: record.CleanText(name, maxValue)}), append(t.cells, cells)
}

func (t *table) finish() record.Differences {
	t.Nodes, t.Rows = len(t.nodes), []record.DifferenceRow{}
	if len(t.cells) == 0 {
		t.Columns = []record.DifferenceColumn{}
		return t.Differences
	}
	rows := map[string]int{} // indexes t.Rows
	for i := range t.nodes {
		row := record.DifferenceRow{Role: t.nodes[i].Role}
		for _, column := range t.cells {
			row.Cells = append(row.Cells, column[i])
		}
		key := fmt.Sprint(row)
		if _, listed := rows[key]; !listed || len(t.nodes) <= maxSingle {
			rows[key], t.Rows = len(t.Rows), append(t.Rows, row)
		}
		t.Rows[rows[key]].Add(t.nodes[i].NodeID)
	}
	slices.SortStableFunc(t.Rows, func(a, b record.DifferenceRow) int { return cmp.Compare(a.Count, b.Count) })
	t.Rows, t.MoreRows = t.Rows[:min(len(t.Rows), maxRows)], max(0, len(t.Rows)-maxRows)
	return t.Differences
}
