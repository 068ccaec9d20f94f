// Lanes runs one lane (group) of tests, and prints a readable report. tools/gotest builds and calls it. CONTRIBUTING.md says which
// tests belong to which lane.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		if !errors.Is(err, errFailed) {
			fmt.Fprintln(os.Stderr, "gotest:", err)
		}
		os.Exit(1)
	}
}

// errFailed means that tests have failed. The report has already printed the details.
var errFailed = errors.New("tests have failed")

func run(args []string) error {
	var goFlags []string
	if at := slices.Index(args, "--"); at >= 0 {
		args, goFlags = args[:at], args[at+1:]
	}
	flags := flag.NewFlagSet("gotest", flag.ExitOnError)
	lane := flags.String("lane", unit, "which tests: "+laneNames)
	parts := flags.String("parts", "", "only the tests in folders or files with these names")
	skipRaced := flags.Bool("skip-raced", false, "leave out the tests that the race lane runs in full")
	list := flags.Bool("list", false, "name the tests, and run none")
	compile := flags.Bool("compile", false, "compile the tests for a later call, and run none")
	verbose := flags.Bool("v", false, "show the output of all tests as it comes")
	events := flags.String("events", os.Getenv("TEST_EVENTS"), "append the events of go test -json to this file")
	flags.Usage = func() {
		fmt.Fprintln(flags.Output(), "Usage: tools/gotest [FLAGS] [PACKAGE…] [-- FLAGS OF GO TEST]")
		flags.PrintDefaults()
	}
	_ = flags.Parse(args) // exits on error

	all, err := findTests(flags.Args())
	if err != nil {
		return err
	}
	chosen, err := choose(all, *lane, strings.Fields(*parts))
	if err != nil {
		return err
	}
	for _, pattern := range flags.Args() { // never silently skip a package that the user has named
		named := slices.DeleteFunc(slices.Clone(all), func(t test) bool { return filepath.Dir(t.file) != filepath.Clean(pattern) })
		if _, err := choose(named, *lane, nil); err != nil && len(named) > 0 {
			fmt.Fprintf(os.Stderr, "gotest: %s: %v\n", pattern, err)
		}
	}
	if *skipRaced {
		if chosen = slices.DeleteFunc(chosen, test.racedInFull); len(chosen) == 0 {
			return errors.New("no tests are left; make race runs them all")
		}
	}
	if *list {
		for _, t := range chosen {
			fmt.Println(t.file, t.name)
		}
		return nil
	}
	if *compile {
		return goCommand(*lane, "list", append([]string{"-test", "-export"}, packagesOf(chosen)...)...).Run()
	}
	return execute(goTest(*lane, chosen, all, goFlags), *events, newReport(os.Stdout, *verbose || slices.Contains(goFlags, "-v")))
}

// goCommand returns a go command with the build flags for a lane. For speed, it links without symbols, and makes the compiler and
// linker collect garbage less often. Both tools run at a lower priority than the tests.
func goCommand(lane, verb string, args ...string) *exec.Cmd {
	flags := []string{verb, "-ldflags=-s -w", "-toolexec=env GOGC=400 nice -n 5"}
	env := os.Environ()
	switch lane {
	case unit, quick, long:
		env = append(env, "GOGC=400") // the tests have small heaps, and would spend a quarter of their time collecting garbage
	case race:
		flags = append(flags, raceFlags()...)
		env = append(env, "CGO_ENABLED=1", "GOGC=400") // -race needs cgo
	case integration:
		flags = append(flags, "-tags="+integration)
	default:
		flags = append(flags, "-tags="+integration+","+lane)
	}
	command := exec.Command("go", append(flags, args...)...)
	command.Env, command.Stderr = env, os.Stderr
	return command
}

// raceFlags returns the build flags of the race lane. -race recompiles everything, so some libraries get cheaper compiler flags.
// If several patterns match a package, the last one wins.
func raceFlags() []string {
	flags := []string{"-race", "-tags=" + integration}
	// -race enables checkptr, which checks the use of unsafe. Only our own code gets it, because it is slow, and because
	// SQLite is translated from C and uses unsafe everywhere.
	const library = "-d=checkptr=0"
	compile := func(gcflags string, patterns ...string) {
		for _, pattern := range patterns {
			flags = append(flags, "-gcflags="+pattern+"=-dwarf=false "+gcflags)
		}
	}
	compile(library, "all")
	const own = "github.com/replicante-io/playbooks/"
	compile("-d=checkptr=1", own+"...")
	// Inlining takes almost a third of the time to compile these packages.
	compile("-d=checkptr=1 -l", own+"api", own+"cmd/...", own+"agent/...")
	compile(library+" -l", "go.etcd.io/etcd/...")
	// Instrumentation makes these packages slow. SQLite's engine keeps its data outside Go's heap, where the detector
	// sees nothing. The other packages do the arithmetic of TLS handshakes.
	const crypto = "crypto/internal/fips140/"
	compile("-race=false", "modernc.org/sqlite/lib", crypto+"nistec/...", crypto+"edwards25519/...", crypto+"mlkem", crypto+"bigmod")
	// These libraries are large, and the tests spend little time in them, so optimising them costs more than it saves.
	compile(library+" -N -l", "github.com/redis/...", "github.com/twmb/...", "github.com/jackc/...", "github.com/klauspost/...", "go.opentelemetry.io/...")
	return flags
}

// packagesOf returns the packages of the tests. go test starts packages in this order. The packages that wait longest come first, so
// that the others can compile and run meanwhile.
func packagesOf(tests []test) (packages []string) {
	for _, waits := range []waiting{forLeases, forConditions, forNothing} {
		for _, t := range tests {
			if t.waits == waits && !slices.Contains(packages, t.pkg) {
				packages = append(packages, t.pkg)
			}
		}
	}
	return packages
}

// goTest returns the command that runs the chosen tests. It disables vet, which "make check" runs separately.
func goTest(lane string, chosen, all []test, goFlags []string) *exec.Cmd {
	args, packages := []string{"-json", "-vet=off"}, packagesOf(chosen)
	if lane == race {
		// CGO_ENABLED=0 applies to the programs that the tests build. Note that -exec disables the caching of test results.
		args = append(args, "-exec=env CGO_ENABLED=0")
	}
	if slices.ContainsFunc(all, func(t test) bool {
		return slices.Contains(packages, t.pkg) && t.compiledIn(lane) && !slices.Contains(chosen, t)
	}) {
		var names []string
		for _, t := range chosen {
			names = append(names, t.name)
		}
		args = append(args, "-run=^("+strings.Join(names, "|")+")$")
	}
	return goCommand(lane, "test", slices.Concat(args, packages, goFlags)...)
}

func execute(command *exec.Cmd, eventsFile string, r *report) error {
	var events io.Reader
	events, err := command.StdoutPipe()
	if err != nil {
		return err
	}
	if eventsFile != "" {
		file, err := os.OpenFile(eventsFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			return err
		}
		defer file.Close()
		events = io.TeeReader(events, file)
	}
	if err := command.Start(); err != nil {
		return err
	}
	if err := r.read(events); err != nil {
		return errors.Join(err, command.Process.Kill(), command.Wait())
	}
	err = command.Wait()
	if r.finish(); len(r.failures) > 0 {
		return errFailed
	}
	if err != nil {
		return fmt.Errorf("go test: %w", err)
	}
	return nil
}
