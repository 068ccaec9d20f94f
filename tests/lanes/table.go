package main

import (
	"cmp"
	"fmt"
	"io"
	"runtime"
	"slices"
	"text/tabwriter"
	"time"
)

// clock formats a duration as minutes and seconds.
func clock(d time.Duration) string {
	seconds := int(d.Round(time.Second).Seconds())
	return fmt.Sprintf("%d:%02d", seconds/60, seconds%60)
}

// waiting is the time that an attempt would save if it could keep all processors busy by itself.
func (a attempt) waiting() time.Duration {
	return max(0, a.Took-(a.Compiling+a.Processor)/time.Duration(runtime.NumCPU()))
}

// total adds up attempts. Time in which several attempts ran counts once.
func total(attempts []attempt) (sum attempt) {
	var covered time.Time
	for _, a := range slices.SortedFunc(slices.Values(attempts), func(a, b attempt) int { return a.Began.Compare(b.Began) }) {
		if end := a.Began.Add(a.Took); end.After(covered) {
			sum.Took, covered = sum.Took+min(a.Took, end.Sub(covered)), end
		}
		sum.Compiling, sum.Processor = sum.Compiling+a.Compiling, sum.Processor+a.Processor
		sum.Passed, sum.Failed, sum.Skipped = sum.Passed+a.Passed, sum.Failed+a.Failed, sum.Skipped+a.Skipped
		sum.Slowest = append(sum.Slowest, a.Slowest...)
	}
	return sum
}

// lastAttempts returns the last attempt of each part.
func lastAttempts(parts []*part, attempts []attempt) (last []attempt) {
	for _, p := range parts {
		last = append(last, latest(attempts, p.Name))
	}
	return last
}

// printTable prints the last attempt of each part, below its earlier attempts that have not passed.
func printTable(out io.Writer, parts []*part, attempts []attempt) {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	defer table.Flush()
	row := func(name, budget string, a attempt, note string) {
		fmt.Fprintf(table, "%s\t%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s\n", name, a.Result, a.Passed, clock(a.Took), budget, clock(a.Compiling), clock(a.Processor), clock(a.waiting()), note)
	}
	fmt.Fprintln(table, "PART\tRESULT\tPASSED\tTIME\tBUDGET\tCOMPILING\tPROCESSOR\tWAITING\t")
	var shown []attempt
	for _, p := range parts {
		last := latest(attempts, p.Name)
		for _, a := range append(keep(attempts, func(a attempt) bool { return a.Part == p.Name && a.Result != passed && a.Log != last.Log }), last) {
			note := ""
			if a.Result != passed {
				note = a.Log
			} else if a.Took > p.Budget {
				note = "over its budget"
			}
			row(p.Name, clock(p.Budget), a, note)
			shown = append(shown, a)
		}
	}
	if len(shown) > 1 {
		sum := total(shown)
		sum.Passed = total(lastAttempts(parts, attempts)).Passed
		row("total", "", sum, "")
	}
}

// printTimes prints, for each lane, where the time of its parts' last attempts went.
func printTimes(out io.Writer, lanes []lane, parts []*part, attempts []attempt) {
	for _, lane := range lanes {
		own := keep(parts, func(p *part) bool { return p.lane == lane.Name })
		last := lastAttempts(own, attempts)
		switch sum := total(last); {
		case len(own) == 0:
		case sum.Took == 0:
			fmt.Fprintf(out, "Lane %s has not run in this clone.\n\n", lane.Name)
		default:
			fmt.Fprintf(out, "Lane %s\n", lane.Name)
			printTable(out, own, last)
			fmt.Fprintln(out, "Slowest tests:")
			for _, t := range slowest(sum.Slowest) {
				fmt.Fprintf(out, "%7s  %s\n", clock(t.Took), t.Name)
			}
			fmt.Fprintln(out)
		}
	}
}

func slowest(all []timing) []timing {
	const listed = 15
	sorted := slices.SortedStableFunc(slices.Values(all), func(a, b timing) int { return cmp.Compare(b.Took, a.Took) })
	return sorted[:min(len(sorted), listed)]
}
