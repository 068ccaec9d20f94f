package imports_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// pure lists the packages that must have no side effects: the policy, and the packages of this module that it imports.
var pure = []string{"controller/policy", "controller/policy/choose", "controller/policy/ledger", "controller/campaign", "controller/preview", "controller/reservation",
	"record", "playbook", "internal/expr", "internal/calendar", "internal/charset", "internal/command", "internal/condition", "internal/outage", "internal", "internal/release", "internal/verdict", "internal/duration", "internal/keys", "internal/spelling", "internal/yamltree"}

// impure lists the imports that are forbidden in pure packages. A decision must not use the network, disk, processes or logs, and
// must not wait. The imports of the CEL and YAML libraries, which playbook uses, are not checked.
var impure = []string{"net", "os", "log", "syscall", "context", "database/sql", "io/ioutil", "io/fs", "embed", "plugin",
	"runtime", "sync", "crypto/rand", "math/rand", "math/rand/v2", "testing",
	"golang.org/x/sys", "github.com/hashicorp/go-hclog", "google.golang.org/grpc", "go.etcd.io", "go.mongodb.org"}

// allowedImpure are the exceptions, each with its reason.
var allowedImpure = map[string][]string{
	"internal/expr":     {"sync"},          // the package uses sync to create its CEL environment only once
	"internal/calendar": {"embed"},         // the package embeds the time zone database
	"internal":          {"embed"},         // the package embeds the drivers' products
	"internal/release":  {"io/fs", "sync"}, // the package reads those embedded files once
}

// clock lists the functions of package time that read the clock or wait.
var clock = []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick"}

func TestThePolicyImportsNothingImpure(t *testing.T) {
	seen := map[string]bool{}
	for _, p := range list(t, patterns(pure)...) {
		path := strings.TrimPrefix(p.ImportPath, module)
		seen[path] = true
		for _, imported := range p.Imports {
			if under(imported, impure) && !slices.Contains(allowedImpure[path], imported) {
				t.Errorf("%s imports %s, which is impure", path, imported)
			}
			if ours, ok := strings.CutPrefix(imported, module); ok && !slices.Contains(pure, ours) {
				t.Errorf("%s imports %s, which is not among the pure packages", path, ours)
			}
		}
	}
	for _, path := range pure {
		if !seen[path] {
			t.Errorf("%s was not checked", path)
		}
	}
}

func patterns(paths []string) []string {
	out := make([]string, len(paths))
	for i, path := range paths {
		out[i] = "./" + path
	}
	return out
}

// This test follows the calls from every function of the policy. It matches calls by name across all pure packages, so it can report
// false positives, but never misses a call.
func TestThePolicyNeverReadsTheClock(t *testing.T) {
	functions := map[string][]function{}
	for _, p := range list(t, patterns(pure)...) {
		for _, file := range p.GoFiles {
			for _, f := range parse(t, strings.TrimPrefix(p.ImportPath, module), filepath.Join(p.Dir, file)) {
				functions[f.name] = append(functions[f.name], f)
			}
		}
	}
	reached := map[string]bool{}
	var follow func(f function, way string)
	follow = func(f function, way string) {
		way += f.where
		if reached[f.where] {
			return
		}
		reached[f.where] = true
		for _, name := range f.clock {
			t.Errorf("time.%s is called by %s", name, way)
		}
		for _, name := range f.uses {
			for _, next := range functions[name] {
				follow(next, way+" → ")
			}
		}
	}
	starts := 0
	for _, fs := range functions {
		for _, f := range fs {
			if strings.HasPrefix(f.where, "controller/") {
				starts++
				follow(f, "")
			}
		}
	}
	if starts == 0 {
		t.Error("the policy has no functions: nothing was checked")
	}
	if start := functions["StartClock"]; len(start) == 0 || len(start[0].clock) == 0 {
		t.Error("record.StartClock was not seen to read the clock: nothing was checked")
	}
}

// If a leader read the wall clock, a clock jump during its term would shorten or extend waits.
func TestALeaderReadsTheTimeFromTheClockOfItsTerm(t *testing.T) {
	checked := 0
	for _, p := range list(t, "./controller/...") {
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			checked++
			ast.Inspect(file, func(n ast.Node) bool {
				if selector, ok := n.(*ast.SelectorExpr); ok && selector.Sel.Name == "Now" {
					if x, ok := selector.X.(*ast.Ident); ok && x.Name == "record" {
						t.Errorf("%s calls record.Now: see record.Clock", strings.TrimPrefix(p.ImportPath, module)+"/"+name)
					}
				}
				return true
			})
		}
	}
	if checked == 0 {
		t.Error("nothing was checked")
	}
}

// function describes one declaration. The field "uses" lists the names that it mentions, and the field "clock" lists the clock
// functions that it uses.
type function struct {
	name, where string
	uses, clock []string
}

func parse(t *testing.T, pkg, path string) []function {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	foreign := map[string]string{} // keyed by the import's name in this file
	for _, spec := range file.Imports {
		imported := strings.Trim(spec.Path.Value, `"`)
		name := imported[strings.LastIndexByte(imported, '/')+1:]
		if spec.Name != nil {
			name = spec.Name.Name
			if name == "." {
				t.Errorf("%s imports %s by a dot", path, imported)
			}
		}
		if !strings.HasPrefix(imported, module) {
			foreign[name] = imported
		}
	}
	var all []function
	for _, decl := range file.Decls {
		f := function{}
		names := declared(decl)
		ast.Inspect(decl, func(n ast.Node) bool {
			if selector, ok := n.(*ast.SelectorExpr); ok {
				if x, ok := selector.X.(*ast.Ident); ok && foreign[x.Name] != "" {
					if foreign[x.Name] == "time" && slices.Contains(clock, selector.Sel.Name) {
						f.clock = append(f.clock, selector.Sel.Name)
					}
					return false
				}
			}
			if call, ok := n.(*ast.CallExpr); ok && strings.HasSuffix(types.ExprString(call.Fun), ".Now") {
				f.uses = append(f.uses, "Now")
			}
			// In the engine, only a call of Now() counts, because the ledger also has a field named Now. Any reference to
			// record.Now is forbidden in the controller's packages.
			if name, ok := n.(*ast.Ident); ok && (name.Name != "Now" || !strings.HasPrefix(pkg, "controller/")) {
				f.uses = append(f.uses, name.Name)
			}
			return true
		})
		for _, name := range names {
			f.name, f.where = name, pkg+"."+name+" in "+filepath.Base(path)
			all = append(all, f)
		}
	}
	return all
}

// declared returns the callable names in a declaration. Variables count too, because they may hold functions.
func declared(decl ast.Decl) []string {
	var names []string
	switch decl := decl.(type) {
	case *ast.FuncDecl:
		names = append(names, decl.Name.Name)
	case *ast.GenDecl:
		for _, spec := range decl.Specs {
			if values, ok := spec.(*ast.ValueSpec); ok {
				for _, name := range values.Names {
					names = append(names, name.Name)
				}
			}
		}
	}
	return names
}
