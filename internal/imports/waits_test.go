package imports_test

import (
	"go/ast"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestDecisionsUseTheTypedKeysOfWaits(t *testing.T) {
	c, declared := newChecker(t, "controller/..."), declaredWaitKeys(t)
	for _, p := range list(t, "./controller/...", "./record/...", "./internal/command") {
		sources := map[string]any{}
		for _, name := range p.GoFiles {
			sources[filepath.Join(p.Dir, name)] = nil
		}
		for _, at := range c.untypedKeys(t, sources, declared) {
			t.Errorf("%s indexes the data of a wait: use a key of record/wait_keys.go", at)
		}
	}
	for statement, untyped := range map[string]bool{
		`_ = r.Waiting.Data["any"] == true`:     true,
		`w := *r.Waiting; _ = w.Data["any"]`:    true,
		`r.Waiting.Data["overdue"] = 1`:         true,
		`r.Waiting.Data["only_shown"] = 1`:      false,
		`_ = r.Error.Data["code"]`:              false,
		`_ = record.KeyRun.Get(r.Waiting.Data)`: false,
	} {
		source := `package p; import "` + module + `record"; func f(r *record.Run) {` + statement + `}`
		if found := c.untypedKeys(t, map[string]any{"p.go": source}, declared); len(found) > 0 != untyped {
			t.Errorf("%s: found untyped keys at %v", statement, found)
		}
	}
}

// declaredWaitKeys returns the quoted names of the typed keys.
func declaredWaitKeys(t *testing.T) map[string]bool {
	source, err := os.ReadFile("../../record/wait_keys.go")
	if err != nil {
		t.Fatal(err)
	}
	declared := map[string]bool{}
	for _, match := range regexp.MustCompile(`Key\S*\(("\w+")\)`).FindAllSubmatch(source, -1) {
		declared[string(match[1])] = true
	}
	return declared
}

// untypedKeys returns the positions at which a package indexes Wait.Data to read any key, or to write a declared key.
func (c checker) untypedKeys(t *testing.T, sources map[string]any, declared map[string]bool) (found []token.Position) {
	files, info := c.check(t, sources)
	written := map[ast.Expr]bool{}
	for _, file := range files {
		for node := range ast.Preorder(file) {
			for _, target := range assigned(node) {
				written[target] = true
			}
			if e, ok := node.(*ast.IndexExpr); ok && isWaitData(info, e.X) && (!written[e] || declared[types.ExprString(e.Index)]) {
				found = append(found, c.set.Position(e.Pos()))
			}
		}
	}
	return found
}

func isWaitData(info *types.Info, e ast.Expr) bool {
	field, ok := e.(*ast.SelectorExpr)
	return ok && field.Sel.Name == "Data" && strings.HasSuffix(types.TypeString(info.TypeOf(field.X), nil), ".Wait")
}
