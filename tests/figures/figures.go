// Package figures writes the table of docs/performance.md. The tests that make figures runs each add their rows to the file $FIGURES.
package figures

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Pairs is how often each thing is measured, in turn with what it is compared with.
const Pairs = 5

// Wanted skips a test unless make figures runs it.
func Wanted(t *testing.T) {
	t.Helper()
	if os.Getenv("FIGURES") == "" {
		t.Skip("make figures measures on a quiet machine")
	}
}

// Row is a row of the table. Other is the floor, or Ansible. Any cell may be empty.
type Row struct{ What, Ours, Other, Ratio, Goal string }

// Compared returns the row of pairs of samples. Its ratio is that of each pair.
func Compared(what, unit string, ours, other []float64, goal string) Row {
	ratios := make([]float64, len(ours))
	for i := range ours {
		ratios[i] = ours[i] / other[i]
	}
	return Row{What: what, Ours: Spread(unit, ours...), Other: Spread(unit, other...), Ratio: Spread("", ratios...), Goal: goal}
}

// Add appends rows to the table, and logs them.
func Add(t *testing.T, rows ...Row) {
	t.Helper()
	file, err := os.OpenFile(os.Getenv("FIGURES"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for _, r := range rows {
		line := strings.ReplaceAll("| "+strings.Join([]string{r.What, r.Ours, r.Other, r.Ratio, r.Goal}, " | ")+" |", "  ", " ")
		t.Log(line)
		if _, err := fmt.Fprintln(file, line); err != nil {
			t.Fatal(err)
		}
	}
}

// Spread returns the median of samples, and the least and the most if they differ: "2.1 s (1.9–2.6)".
func Spread(unit string, samples ...float64) string {
	sorted := slices.Sorted(slices.Values(samples))
	median := strings.TrimSpace(number((sorted[(len(sorted)-1)/2]+sorted[len(sorted)/2])/2) + " " + unit)
	least, most := number(sorted[0]), number(sorted[len(sorted)-1])
	if least == most {
		return median
	}
	return fmt.Sprintf("%s (%s–%s)", median, least, most)
}

// number rounds to two digits, but keeps all before the point.
func number(n float64) string {
	if n == 0 {
		return "0"
	}
	return strconv.FormatFloat(n, 'f', max(0, 1-int(math.Floor(math.Log10(math.Abs(n))))), 64)
}
