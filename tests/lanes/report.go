package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

// report prints a line for each package, all output of the tests that failed, and a summary. It counts subtests as tests.
type report struct {
	out     io.Writer
	verbose bool

	// output buffers the output of running tests, by package and test name. Output from outside any test uses the empty name.
	output   map[string]map[string][]string
	passed   int
	skipped  map[string]int // keyed by reason
	failures []failure
	// timed has the last event of each package whose result did not come from the cache.
	timed []event
}

type failure struct {
	pkg, test string
	said      []string
}

func newReport(out io.Writer, verbose bool) *report {
	return &report{out: out, verbose: verbose, output: map[string]map[string][]string{}, skipped: map[string]int{}}
}

func (r *report) read(events io.Reader) error {
	for lines := bufio.NewReader(events); ; {
		line, err := lines.ReadBytes('\n')
		if e := (event{}); json.Unmarshal(line, &e) == nil {
			r.add(e)
		} else {
			fmt.Fprintf(r.out, "%s", line)
		}
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read the output of go test: %w", err)
		}
	}
}

var (
	// progress matches the status lines that "go test -v" prints for each test.
	progress = regexp.MustCompile(`^(=== (RUN|PAUSE|CONT|NAME) | *--- (PASS|SKIP): |(PASS|FAIL)\n)`)
	// logged matches the file and line prefix of a test's log message.
	logged = regexp.MustCompile(`^ +\w+\.go:\d+: `)
	// telling matches the failure lines to repeat in the summary. It excludes logged commands, which begin with "$".
	telling = regexp.MustCompile(`^ +\w+\.go:\d+: [^$]|^panic: |WARNING: DATA RACE`)
)

func (r *report) add(e event) {
	if e.Action == "build-output" {
		fmt.Fprint(r.out, e.Output)
		return
	}
	if r.output[e.Package] == nil {
		r.output[e.Package] = map[string][]string{}
	}
	open := r.output[e.Package]
	switch {
	case e.Action == "run":
		open[e.Test] = nil
	case e.Action == "output":
		if r.verbose {
			fmt.Fprint(r.out, e.Output)
		}
		if _, runs := open[e.Test]; !runs { // go test attributes output between tests to the previous test
			e.Test = ""
		}
		if !progress.MatchString(e.Output) {
			open[e.Test] = append(open[e.Test], e.Output)
		}
	case e.Action != "pass" && e.Action != "fail" && e.Action != "skip":
	case e.Test == "":
		r.endPackage(e)
	default:
		r.endTest(e)
	}
}

func (r *report) endTest(e event) {
	lines := r.output[e.Package][e.Test]
	delete(r.output[e.Package], e.Test)
	switch e.Action {
	case "pass":
		r.passed++
	case "skip":
		reason := "no reason was given"
		for _, line := range lines {
			if logged.MatchString(line) {
				reason = strings.TrimSpace(logged.ReplaceAllString(line, ""))
			}
		}
		r.skipped[reason]++
	case "fail":
		r.fail(e.Package, e.Test, lines)
	}
}

// endPackage handles the end of a package. Tests that a panic or a timeout interrupted count as failed. It also reports a
// package that failed outside its tests.
func (r *report) endPackage(e event) {
	open := r.output[e.Package]
	delete(r.output, e.Package)
	own := open[""]
	delete(open, "")
	if e.Action != "skip" && !strings.Contains(strings.Join(own, ""), "\t(cached)") {
		r.timed = append(r.timed, e)
	}
	if e.Action == "fail" {
		for _, test := range slices.Sorted(maps.Keys(open)) {
			r.fail(e.Package, test, open[test])
		}
		if !slices.ContainsFunc(r.failures, func(f failure) bool { return f.pkg == e.Package }) {
			r.fail(e.Package, "", own)
			return
		}
	} else if len(own) > 0 {
		own = own[len(own)-1:]
	}
	r.show(own)
}

func (r *report) fail(pkg, test string, lines []string) {
	const repeated = 3 // how many final lines to repeat; a test logs the reason for its failure last
	r.show(lines)
	if slices.ContainsFunc(r.failures, func(f failure) bool { return f.pkg == pkg && strings.HasPrefix(f.test, test+"/") }) {
		lines = nil // a subtest has already reported the reason
	}
	said := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !telling.MatchString(line) })
	r.failures = append(r.failures, failure{pkg, test, said[max(0, len(said)-repeated):]})
}

func (r *report) show(lines []string) {
	if !r.verbose {
		fmt.Fprint(r.out, strings.Join(lines, ""))
	}
}

// showSlowest lists the five slowest packages, so that a change that slows the tests is noticed.
func (r *report) showSlowest() {
	if len(r.timed) < 2 {
		return
	}
	slices.SortStableFunc(r.timed, func(a, b event) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	fmt.Fprintln(r.out, "slowest packages:")
	for _, e := range r.timed[:min(len(r.timed), 5)] {
		fmt.Fprintf(r.out, "%7.1fs  %s\n", e.Elapsed, e.Package)
	}
}

func (r *report) finish() {
	fmt.Fprintln(r.out)
	r.showSlowest()
	skipped := 0
	for _, reason := range slices.Sorted(maps.Keys(r.skipped)) {
		fmt.Fprintf(r.out, "skipped (%d): %s\n", r.skipped[reason], reason)
		skipped += r.skipped[reason]
	}
	for _, f := range r.failures {
		fmt.Fprintln(r.out, strings.TrimSpace("failed: "+f.pkg+" "+f.test))
		for _, line := range f.said {
			fmt.Fprintf(r.out, "    %.400s\n", strings.TrimSpace(line))
		}
	}
	fmt.Fprintf(r.out, "%d passed, %d failed, %d skipped\n", r.passed, len(r.failures), skipped)
}
