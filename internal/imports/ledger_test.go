package imports_test

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// owned lists the types whose fields only the ledger may modify.
var owned = []string{
	"record.Run", "record.RunStage", "record.StageGroup", "record.RunRollback", "record.RunNode", "record.NodeStage", "record.NodeChange",
	"record.Action", "record.Wait", "ledger.Ledger", "ledger.Records", "ledger.Node", "ledger.Group",
}

func TestOnlyTheLedgerChangesRecords(t *testing.T) {
	c := newChecker(t, "controller/preview")
	for _, p := range list(t, "./controller/policy", "./controller/policy/choose", "./controller/campaign", "./controller/preview") {
		sources := map[string]any{}
		for _, name := range p.GoFiles {
			sources[filepath.Join(p.Dir, name)] = nil
		}
		for _, at := range c.changes(t, sources) {
			t.Errorf("%s changes a record: add a method to the ledger", at)
		}
	}
	for statement, changes := range map[string]bool{
		"n.State = ``":                    true,
		"n.LastEntry().Step++":            true,
		"r.Run.Counts[``] += 1":           true,
		"delete(r.Run.Counts, ``)":        true,
		"n.Error.Data[``] = 1":            true,
		"*r.Stage() = r.Run.Stages[0]":    true,
		"c := r.Run; c.Stages[0].Batch++": true,
		"c := r.Run; c.Kill = true":       false,

		"record.KeyKill.Set(r.Run.Waiting.Data, true)": true,
	} {
		source := `package p; import "` + module + `controller/policy/ledger"; import "` + module + `record"
			func f(_ record.Run, r *ledger.Records, n *ledger.Node) {` + statement + `}`
		if found := c.changes(t, map[string]any{"p.go": source}); len(found) > 0 != changes {
			t.Errorf("%s: found changes at %v", statement, found)
		}
	}
}

// checker type-checks source against a compiled package and its dependencies.
type checker struct {
	set      *token.FileSet
	importer types.Importer
}

func newChecker(t *testing.T, top string) checker {
	out, err := exec.Command("go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", module+top).Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	exports, set := map[string]string{}, token.NewFileSet()
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	return checker{set, importer.ForCompiler(set, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })}
}

// check parses and type-checks a package. The sources are keyed by file name. A nil source is read from disk.
func (c checker) check(t *testing.T, sources map[string]any) ([]*ast.File, *types.Info) {
	var files []*ast.File
	for name, source := range sources {
		file, err := parser.ParseFile(c.set, name, source, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Selections: map[*ast.SelectorExpr]*types.Selection{}}
	if _, err := (&types.Config{Importer: c.importer}).Check("p", c.set, files, info); err != nil {
		t.Fatal(err)
	}
	return files, info
}

// changes returns the positions at which a package modifies a record.
func (c checker) changes(t *testing.T, sources map[string]any) (found []token.Position) {
	files, info := c.check(t, sources)
	for _, file := range files {
		for node := range ast.Preorder(file) {
			if slices.ContainsFunc(assigned(node), func(target ast.Expr) bool { return inRecord(info, target, false) }) {
				found = append(found, c.set.Position(node.Pos()))
			}
		}
	}
	return found
}

var writesWaitKey = regexp.MustCompile(`^record\.(Key\w+\.(Set|Delete)|WaitData)$`)

func assigned(node ast.Node) []ast.Expr {
	switch node := node.(type) {
	case *ast.AssignStmt:
		return node.Lhs
	case *ast.IncDecStmt:
		return []ast.Expr{node.X}
	case *ast.CallExpr:
		if slices.Contains([]string{"delete", "clear", "copy", "maps.Copy", "maps.DeleteFunc", "slices.DeleteFunc", "slices.SortFunc"}, types.ExprString(node.Fun)) ||
			writesWaitKey.MatchString(types.ExprString(node.Fun)) {
			return node.Args[:1]
		}
	}
	return nil
}

// inRecord reports whether an assignment to target modifies a record through a pointer or a slice. Modifying a local copy is
// allowed.
func inRecord(info *types.Info, target ast.Expr, inside bool) bool {
	switch e := ast.Unparen(target).(type) {
	case *ast.StarExpr:
		return inside || isOwned(info.TypeOf(e)) || inRecord(info, e.X, false)
	case *ast.IndexExpr:
		return inside || inRecord(info, e.X, false)
	case *ast.SelectorExpr:
		field := info.Selections[e]
		if field == nil {
			return false
		}
		promoted := len(field.Index()) > 1 && field.Obj().Pkg().Name() == "ledger"
		inside = inside || promoted || isOwned(field.Recv())
		return inside && field.Indirect() || inRecord(info, e.X, inside)
	}
	return false
}

func isOwned(t types.Type) bool {
	return slices.Contains(owned, strings.TrimPrefix(types.TypeString(t, (*types.Package).Name), "*"))
}
