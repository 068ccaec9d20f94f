package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/build/constraint"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const (
	unit        = "unit" // files without a tag
	integration = "integration"
	// The lane "race" has no build tag. It selects the unit and integration tests of the packages that use goroutines.
	race = "race"
	// The lane "quick" has no build tag. It selects the unit tests of all packages that are not slow.
	quick = "quick"
	// The lane "long" has no build tag. It selects the unit tests of the slow packages, and of the packages that do less under -short.
	long = "long"
)

// tags are the build tags that assign a file's tests to a lane. If a file has several, the last tag in this list wins. A file with
// `integration && soak` is therefore in the soak lane, and can use the helpers of both lanes.
var tags = []string{integration, "outside", "lab", "soak"}

// targets maps each lane to the make command that runs it.
var targets = map[string]string{
	unit: "make test", long: "make test-long", race: "make race", integration: "make installations",
	"outside": "make outside", "lab": "make lab", "soak": "make soak",
}

var laneNames = unit + " (no build tag), " + strings.Join(tags, ", ") + "; " + race + ", for the packages with goroutines; or " +
	quick + " and " + long + ", which divide the tests without a build tag"

// test is a function that go test runs.
type test struct {
	pkg, name string
	file      string // relative to the working directory
	lane      string
	raced     bool // true if the package is tested with the race detector
	shortened bool // true if -short shortens the package's tests
	slow      bool // true if the package's unit tests start etcd, or if the package matches slowFolders
	waits     waiting
}

// waiting says what a test spends its idle time on.
type waiting int

const (
	forNothing    waiting = iota
	forConditions         // the test polls
	forLeases             // the test uses a real etcd, whose leases take seconds to expire
)

// waitingOf infers from a file's imports what its tests wait for.
func waitingOf(file *ast.File) waiting {
	switch {
	case imports(file, "/tests/etcdtest"):
		return forLeases
	case imports(file, "/tests/wait"):
		return forConditions
	}
	return forNothing
}

// compiledIn reports whether the test is compiled with the given lane's build tags.
func (t test) compiledIn(lane string) bool {
	return t.lane == unit || t.lane == lane || t.lane == integration && lane != unit && lane != quick && lane != long
}

func (t test) belongsTo(lane string) bool {
	switch lane {
	case quick:
		return t.lane == unit && !t.slow
	case long:
		return t.lane == unit && (t.shortened || t.slow)
	case race:
		return t.raced && t.compiledIn(race)
	case integration:
		return t.lane == integration && !t.raced
	}
	return t.lane == lane
}

// racedInFull reports whether the race lane runs the whole test, although that lane uses -short.
func (t test) racedInFull() bool { return t.belongsTo(race) && !t.shortened }

// parts returns the names that select this test: its folder names, and the words in its file name.
func (t test) parts() []string {
	return strings.FieldsFunc(strings.TrimSuffix(t.file, "_test.go"), func(r rune) bool { return r == '/' || r == '_' })
}

// choose returns the tests of a lane. If parts is not empty, a test must also match one of the parts.
func choose(all []test, lane string, parts []string) ([]test, error) {
	if targets[lane] == "" && lane != quick {
		return nil, fmt.Errorf("there is no lane %q; there are: %s", lane, laneNames)
	}
	var chosen []test
	var known []string
	for _, t := range all {
		if !t.belongsTo(lane) {
			continue
		}
		known = append(known, t.parts()...)
		if len(parts) == 0 || slices.ContainsFunc(t.parts(), func(part string) bool { return slices.Contains(parts, part) }) {
			chosen = append(chosen, t)
		}
	}
	if len(known) == 0 {
		return nil, noTests(all, lane)
	}
	slices.Sort(known)
	known = slices.Compact(known)
	for _, part := range parts {
		if !slices.Contains(known, part) {
			return nil, fmt.Errorf("the lane %s has no part %q; it has: %s", lane, part, strings.Join(known, " "))
		}
	}
	return chosen, nil
}

// noTests returns the error for an empty selection. The error names the make targets that do run these tests, if any.
func noTests(all []test, lane string) error {
	var others []string
	for _, other := range slices.Sorted(maps.Keys(targets)) {
		if slices.ContainsFunc(all, func(t test) bool { return t.belongsTo(other) }) {
			others = append(others, targets[other])
		}
	}
	if len(others) == 0 {
		return errors.New("there are no tests in these packages")
	}
	return fmt.Errorf("%s has no tests here; use %s", targets[lane], strings.Join(others, " or "))
}

// findTests returns the tests of all lanes in the packages that match patterns. The default pattern is "./...".
func findTests(patterns []string) ([]test, error) {
	if len(patterns) == 0 {
		patterns = []string{"./..."}
	}
	list := exec.Command("go", append([]string{"list", "-find", "-tags=" + strings.Join(tags, ","), "-json=ImportPath,Dir"}, patterns...)...)
	list.Stderr = os.Stderr
	listed, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	here, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	var all []test
	for decoder := json.NewDecoder(bytes.NewReader(listed)); decoder.More(); {
		var p struct{ ImportPath, Dir string }
		if err := decoder.Decode(&p); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		dir, err := filepath.Rel(here, p.Dir)
		if err != nil {
			return nil, err
		}
		found, err := readPackage(p.ImportPath, dir)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

var (
	testName = regexp.MustCompile(`^(Test|Fuzz|Example)($|[^a-z])`)
	// slowFolders lists the folders whose tests start whole programs or databases, or cover the project's tooling.
	slowFolders = regexp.MustCompile(`^(agent/tunnel|store/sqlite|cmd/(repliagent|replibench|replicore|internal/dev)|internal/(etcd/embedded|imports)|tests)(/|$)`)
	// drivers lists the packages whose tests exercise separate processes. The race detector cannot observe those processes.
	drivers = regexp.MustCompile(`/(tests|examples|docs)(/|$)`)
)

func readPackage(pkg, dir string) ([]test, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var found []test
	concurrent, shortened := false, false
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		if !strings.HasSuffix(path, ".go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		shortened = shortened || obeysShort(file)
		concurrent = concurrent || !strings.HasSuffix(path, "_test.go") && isConcurrent(file)
		for _, declaration := range file.Decls {
			f, ok := declaration.(*ast.FuncDecl)
			if !ok || !strings.HasSuffix(path, "_test.go") || f.Recv != nil || !testName.MatchString(f.Name.Name) || f.Name.Name == "TestMain" {
				continue
			}
			lane, err := laneOf(file)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			found = append(found, test{pkg: pkg, name: f.Name.Name, file: filepath.ToSlash(path), lane: lane, waits: waitingOf(file)})
		}
	}
	startsEtcd := slices.ContainsFunc(found, func(t test) bool { return t.lane == unit && t.waits == forLeases })
	for i := range found {
		found[i].slow = startsEtcd || slowFolders.MatchString(filepath.ToSlash(dir))
		found[i].raced, found[i].shortened = concurrent && !drivers.MatchString(pkg), shortened
	}
	return found, nil
}

// laneOf returns the lane of a test file. It returns an error unless the file's build constraint selects exactly one lane.
func laneOf(file *ast.File) (string, error) {
	if len(file.Comments) == 0 || !constraint.IsGoBuild(file.Comments[0].List[0].Text) {
		return unit, nil
	}
	expression, err := constraint.Parse(file.Comments[0].List[0].Text)
	if err != nil {
		return "", err
	}
	for _, lane := range tags {
		if expression.String() == lane || expression.String() == integration+" && "+lane {
			return lane, nil
		}
	}
	return "", fmt.Errorf("tests need exactly one lane, and %q is none: use no build tag, or one of %s", expression, strings.Join(tags, ", "))
}

// imports reports whether a file imports a package whose path ends with suffix.
func imports(file *ast.File, suffix string) bool {
	return slices.ContainsFunc(file.Imports, func(i *ast.ImportSpec) bool { return strings.HasSuffix(i.Path.Value, suffix+`"`) })
}

// obeysShort reports whether a file's tests do less under -short. That is the case if the file calls testing.Short or has property
// tests, because rapid then tries fewer inputs. storetest.Run includes property tests.
func obeysShort(file *ast.File) bool {
	for node := range ast.Preorder(file) {
		if selector, ok := node.(*ast.SelectorExpr); ok && slices.Contains([]string{"testing.Short", "storetest.Run"}, types.ExprString(selector)) {
			return true
		}
	}
	return imports(file, "pgregory.net/rapid")
}

// isConcurrent reports whether a file starts goroutines or uses synchronisation.
func isConcurrent(file *ast.File) (found bool) {
	found = imports(file, "sync") || imports(file, "sync/atomic")
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			found = true
		case *ast.SelectorExpr:
			found = found || n.Sel.Name == "Go"
		}
		return !found
	})
	return found
}
