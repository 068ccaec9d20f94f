package imports_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// maxFunctionLines is the maximum length of a function in the engine.
const maxFunctionLines = 60

func TestThePolicyHasSmallFunctions(t *testing.T) {
	files := 0
	for _, p := range list(t, "./controller/policy/...", "./controller/campaign", "./controller/preview") {
		for _, name := range p.GoFiles {
			files++
			set := token.NewFileSet()
			file, err := parser.ParseFile(set, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			path := strings.TrimPrefix(p.ImportPath, module) + "/" + name
			for _, decl := range file.Decls {
				f, isFunc := decl.(*ast.FuncDecl)
				if !isFunc {
					continue
				}
				if lines := set.Position(f.End()).Line - set.Position(f.Pos()).Line + 1; lines > maxFunctionLines {
					t.Errorf("%s: %s has %d lines: at most %d are allowed", path, f.Name.Name, lines, maxFunctionLines)
				}
			}
		}
	}
	if files == 0 {
		t.Error("controller/policy has no files: nothing was checked")
	}
}

// eachFile parses the source of all packages, without their tests.
func eachFile(t *testing.T, visit func(path string, set *token.FileSet, file *ast.File)) {
	t.Helper()
	for _, p := range list(t, "./...") {
		for _, name := range p.GoFiles {
			set := token.NewFileSet()
			file, err := parser.ParseFile(set, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			visit(strings.TrimPrefix(p.ImportPath, module), set, file)
		}
	}
}

func TestNoEffectHidesInTheHeadOfAnIf(t *testing.T) {
	eachFile(t, func(path string, set *token.FileSet, file *ast.File) {
		ast.Inspect(file, func(n ast.Node) bool {
			var head ast.Stmt
			switch n := n.(type) {
			case *ast.IfStmt:
				head = n.Init
			case *ast.SwitchStmt:
				head = n.Init
			}
			if head != nil && !declaresOrChecks(head) && !under(path, []string{"tests"}) {
				t.Errorf("%s: put this statement on a line of its own", set.Position(head.Pos()))
			}
			return true
		})
	})
}

var outcome = regexp.MustCompile(`^(ok|err|\w+Err)$`)

// declaresOrChecks reports whether a statement declares variables, or assigns the outcome of a call for the condition to check.
func declaresOrChecks(s ast.Stmt) bool {
	assign, is := s.(*ast.AssignStmt)
	return is && (assign.Tok == token.DEFINE || outcome.MatchString(types.ExprString(assign.Lhs[len(assign.Lhs)-1])))
}
