package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	Key, Value                    string  // of an attribute
	Elapsed                       float64 // seconds
}

// report prints a line for each package and each slow test, all output of the tests that failed, and a summary. It counts subtests as tests.
type report struct {
	out     io.Writer
	verbose bool

	// output buffers the output of running tests, by package and test name. Output from outside any test uses the empty name.
	output   map[string]map[string][]string
	passed   int
	skipped  map[string]int // keyed by reason
	failures []failure
	timed    []timing
	queued   map[string]time.Duration // by package and test; see testenv.Admit
	unread   []byte                   // the beginning of a line
}

type failure struct {
	pkg, test string
	said      []string
}

func newReport(out io.Writer, verbose bool) *report {
	return &report{out: out, verbose: verbose, output: map[string]map[string][]string{}, skipped: map[string]int{}, queued: map[string]time.Duration{}}
}

// Write takes the output of a part. Lines that are not events are printed as they are. A script reports a skipped check with a line
// such as "check-web: SKIPPED: npm was not found".
func (r *report) Write(output []byte) (int, error) {
	r.unread = append(r.unread, output...)
	for {
		line, rest, whole := bytes.Cut(r.unread, []byte("\n"))
		if !whole {
			return len(output), nil
		}
		r.unread = rest
		if e := (event{}); json.Unmarshal(line, &e) == nil && e.Action != "" {
			r.add(e)
			continue
		}
		if skippedCheck.Match(line) {
			r.skipped[string(line)]++
		}
		fmt.Fprintf(r.out, "%s\n", line)
	}
}

var (
	// progress matches the status lines that "go test -v" prints for each test.
	progress     = regexp.MustCompile(`^(=== (RUN|PAUSE|CONT|NAME|ATTR) | *--- (PASS|SKIP): |(PASS|FAIL)\n)`)
	skippedCheck = regexp.MustCompile(`^[a-z -]+: SKIPPED`)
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
	case e.Action == "attr" && e.Key == "queued":
		r.queued[e.Package+e.Test], _ = time.ParseDuration(e.Value)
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
	r.timed = append(r.timed, timing{path.Base(e.Package) + " " + e.Test, time.Duration(e.Elapsed*float64(time.Second)) - r.queued[e.Package+e.Test]})
	switch e.Action {
	case "pass":
		r.passed++
		if last := r.timed[len(r.timed)-1]; last.Took > 10*time.Second {
			fmt.Fprintf(r.out, "passed after %s: %s\n", clock(last.Took), last.Name)
		}
	case "skip":
		reason := "no reason was given"
		for _, line := range lines {
			if logged.MatchString(line) {
				reason = strings.TrimSpace(logged.ReplaceAllString(line, ""))
			}
		}
		if r.skipped[reason] == 0 {
			fmt.Fprintf(r.out, "skipped: %s %s\n", e.Package, e.Test)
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

func (r *report) skips() (count int) {
	for _, n := range r.skipped {
		count += n
	}
	return count
}

func (r *report) finish() {
	fmt.Fprintf(r.out, "%s", r.unread)
	for _, reason := range slices.Sorted(maps.Keys(r.skipped)) {
		fmt.Fprintf(r.out, "skipped (%d): %s\n", r.skipped[reason], reason)
	}
	for _, f := range r.failures {
		fmt.Fprintln(r.out, strings.TrimSpace("failed: "+f.pkg+" "+f.test))
		for _, line := range f.said {
			fmt.Fprintf(r.out, "    %.400s\n", strings.TrimSpace(line))
		}
	}
}
