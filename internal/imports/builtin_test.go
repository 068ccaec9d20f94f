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

// builtinName matches a string literal with the name of a built-in action or playbook.
var builtinName = regexp.MustCompile(`agent\.replicante\.io/|^.builtin\.`)

func TestTheEngineNamesNoBuiltInActionOrStep(t *testing.T) {
	constants := builtinConstants(t)
	inspectPackages(t, "./controller/policy/...", func(node ast.Node, at token.Position) {
		if namesBuiltin(node, constants) {
			t.Errorf("%s names a built-in action or step: add a property to playbook.Step or to record/action_kind.go", at)
		}
	})
	for source, want := range map[string]bool{
		`record.ActionLeave`:          true,
		`record.HoldPlaybook`:         true,
		`"agent.replicante.io/test."`: true,
		`step.Name == "rejoin"`:       true,
		`stage.Steps[0]`:              true,
		`stage.Steps[:1]`:             true,
		`record.ActionDone`:           false,
		`step.Action != ""`:           false,
		`stage.Steps[i]`:              false,
	} {
		expr, err := parser.ParseExpr(source)
		if err != nil {
			t.Fatal(err)
		}
		if got := namesBuiltin(expr, constants); got != want {
			t.Errorf("%s: want %v; got %v", source, want, got)
		}
	}
}

func TestOnlyTheHoldFilesOfTheEngineAskWhetherARunIsAHold(t *testing.T) {
	inspectPackages(t, "./controller/policy/...", func(node ast.Node, at token.Position) {
		field, ok := node.(*ast.SelectorExpr)
		if ok && field.Sel.Name == "Hold" && types.ExprString(field.X) != "record" && filepath.Base(at.Filename) != "hold.go" {
			t.Errorf("%s reads the hold of a run: add a field to choose.Traits, or move the code to hold.go", at)
		}
	})
}

// builtinConstants returns the constants of package record that name a built-in action or playbook, such as "record.ActionLeave".
func builtinConstants(t *testing.T) map[string]bool {
	constants := map[string]bool{}
	inspectPackages(t, "./record", func(node ast.Node, _ token.Position) {
		spec, ok := node.(*ast.ValueSpec)
		if !ok {
			return
		}
		for i, value := range spec.Values {
			if source := types.ExprString(value); builtinName.MatchString(source) || strings.HasPrefix(source, "BuiltinPrefix") {
				constants["record."+spec.Names[i].Name] = true
			}
		}
	})
	delete(constants, "record.CommandPrefix") // the prefix of the commands that users define
	return constants
}

// namesBuiltin reports whether an expression names a built-in action or playbook, or identifies a step by a fixed name or position.
func namesBuiltin(node ast.Node, constants map[string]bool) bool {
	isLiteral := func(e ast.Expr) bool {
		literal, ok := e.(*ast.BasicLit)
		return ok && literal.Value != `""`
	}
	isSteps := func(e ast.Expr) bool { return strings.HasSuffix(strings.ToLower(types.ExprString(e)), "steps") }
	switch e := node.(type) {
	case *ast.BasicLit:
		return builtinName.MatchString(e.Value)
	case *ast.SelectorExpr:
		return constants[types.ExprString(e)]
	case *ast.IndexExpr:
		return isSteps(e.X) && isLiteral(e.Index)
	case *ast.SliceExpr:
		return isSteps(e.X) && (isLiteral(e.Low) || isLiteral(e.High))
	case *ast.BinaryExpr:
		field, ok := e.X.(*ast.SelectorExpr)
		if ok && (e.Op == token.EQL || e.Op == token.NEQ) {
			return isLiteral(e.Y) && (field.Sel.Name == "Name" || field.Sel.Name == "Step" || field.Sel.Name == "Action")
		}
	}
	return false
}

// inspectPackages calls visit for each syntax node of the packages that match a pattern. It skips their tests.
func inspectPackages(t *testing.T, pattern string, visit func(ast.Node, token.Position)) {
	set := token.NewFileSet()
	for _, p := range list(t, pattern) {
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(set, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for node := range ast.Preorder(file) {
				visit(node, set.Position(node.Pos()))
			}
		}
	}
}
