// Lanes runs the parts that tests/lanes.yaml lists, and prints a table of their results and times. tools/gotest builds and calls it.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, os.Stdout, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "gotest:", err)
		os.Exit(1)
	}
}

type options struct {
	selection
	tag                                       string
	race, resume, list, names, times, verbose bool
	goFlags                                   []string
}

func parseOptions(args []string) (o options) {
	if at := slices.Index(args, "--"); at >= 0 {
		args, o.goFlags = args[:at], args[at+1:]
	}
	flags := flag.NewFlagSet("gotest", flag.ExitOnError)
	lanes := flags.String("lane", "", "run these lanes of "+listFile)
	parts := flags.String("parts", "", "run only these parts")
	flags.StringVar(&o.tag, "tag", noTag, "without -lane and -parts: run the packages' tests that have this build tag")
	flags.BoolVar(&o.race, "race", false, "use the race detector")
	flags.BoolVar(&o.resume, "resume", false, "on a clean tree, leave out the parts that have passed on this commit")
	flags.BoolVar(&o.list, "list", false, "print each test with its lane and part, and run none")
	flags.BoolVar(&o.names, "names", false, "print the names of the parts, and run none")
	flags.BoolVar(&o.times, "times", false, "print where the time went when the parts last ran")
	flags.BoolVar(&o.verbose, "v", false, "show the output of all tests as it comes")
	flags.Usage = func() {
		fmt.Fprintln(flags.Output(), "Usage: tools/gotest [FLAGS] [PACKAGE…] [-- FLAGS OF GO TEST]")
		flags.PrintDefaults()
	}
	_ = flags.Parse(args) // exits on error
	o.selection = selection{lanes: strings.Fields(*lanes), parts: strings.Fields(strings.ReplaceAll(*parts, ",", " ")), packages: flags.Args()}
	o.verbose = o.verbose || slices.Contains(o.goFlags, "-v")
	return o
}

func run(ctx context.Context, out io.Writer, args []string) error {
	o := parseOptions(args)
	l, err := readList()
	if err != nil {
		return err
	}
	parts, err := o.partsOf(l)
	if err != nil {
		return err
	}
	attempts, err := readAttempts()
	switch {
	case err != nil:
		return err
	case o.times:
		printTimes(out, l.lanes, parts, attempts)
	case o.names:
		fmt.Fprintln(out, strings.Join(namesOf(parts), "\n"))
	case o.list:
		for _, p := range parts {
			for _, t := range p.chosen {
				note := ""
				if l.claims(t)[0].part != p.Name {
					note = " (repeated)"
				}
				fmt.Fprintf(out, "%s %s %s%s\n", p.lane, p.Name, t, note)
			}
		}
	default:
		return o.runParts(ctx, out, l, parts, attempts)
	}
	return nil
}

// partsOf returns the selected parts, with the flags of the command line.
func (o options) partsOf(l *list) (parts []*part, err error) {
	if len(o.lanes)+len(o.parts) > 0 || o.list || o.names || o.times {
		parts, err = l.choose(o.selection)
	} else {
		tagged := keep(l.tests, func(t test) bool { return t.tag == o.tag })
		if len(tagged) == 0 {
			return nil, fmt.Errorf("no test has the tag %q; there are: %s", o.tag, strings.Join(buildTags, " "))
		}
		parts, err = l.byPackage([]*part{{Name: "chosen", Budget: time.Hour, Cores: 1, chosen: tagged, narrowed: true}}, o.packages)
	}
	for _, p := range parts {
		if p.Run == "" && (o.race || len(o.goFlags) > 0) {
			p.Flags, p.Race, p.narrowed = slices.Concat(p.Flags, o.goFlags), p.Race || o.race, true
		}
	}
	return parts, err
}

func (o options) runParts(ctx context.Context, out io.Writer, l *list, parts []*part, saved []attempt) error {
	r := runner{tests: l.tests, cores: float64(runtime.NumCPU()), commit: cleanCommit(), verbose: o.verbose, out: out}
	earlier := keep(saved, func(a attempt) bool { return a.Commit == r.commit && r.commit != "" })
	open := l.withNeeds(keep(parts, func(p *part) bool { return !o.resume || p.narrowed || latest(earlier, p.Name).Result != passed }))
	parts = l.withNeeds(parts)
	if done := len(parts) - len(open); done > 0 {
		fmt.Fprintf(out, "%d of %d parts have passed on this commit, and do not run again.\n", done, len(parts))
	}
	if len(open) > 1 {
		fmt.Fprintf(out, "Each part writes a log to %s.\n", resultsDir)
	}
	attempts := r.run(ctx, open)
	attempts = append(earlier, lastAttempts(open, attempts)...)

	last := lastAttempts(parts, attempts)
	if r.commit == "" || slices.ContainsFunc(last, func(a attempt) bool { return a.Result != notRun && a.Commit != r.commit }) {
		fmt.Fprintln(out, "\nResults of a tree with changes, which count for no commit:")
	} else if slices.ContainsFunc(parts, func(p *part) bool { return p.narrowed }) {
		fmt.Fprintln(out, "\nResults with your own choice of tests or flags, which does not count for the commit:")
	} else {
		fmt.Fprintf(out, "\nResults of commit %.8s:\n", r.commit)
	}
	printTable(out, parts, attempts)
	sum := total(last)
	fmt.Fprintf(out, "%d passed, %d failed, %d skipped\n", sum.Passed, sum.Failed, sum.Skipped)
	if sum.Passed+sum.Failed+sum.Skipped == 0 && len(o.goFlags) > 0 {
		fmt.Fprintln(out, "No test has run. To find the part of a test, run: tools/gotest -list | grep NAME")
	}
	return verdict(last)
}

// requiresAll reports whether every test must really run, as in make verify and .ci/run.
func requiresAll() bool { return os.Getenv("REQUIRE") != "" }

// verdict names the parts that have not passed. A skip counts against a part only if $REQUIRE is set.
func verdict(last []attempt) error {
	var names []string
	for _, a := range last {
		if a.Result != passed && (a.Result != incomplete || requiresAll()) {
			names = append(names, a.Part)
		}
	}
	if len(names) > 0 {
		return fmt.Errorf("these parts have not passed: %s", strings.Join(names, " "))
	}
	return nil
}
