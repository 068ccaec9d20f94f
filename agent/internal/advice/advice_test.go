package advice

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestOnlyMarkedClausesBecomeAdvice(t *testing.T) {
	full := fmt.Errorf("the disk is full; %w", New("make room; then retry"))
	long := strings.Repeat("x", record.MaxAdvice)
	for _, c := range []struct {
		err           error
		cause, advice string
	}{
		{errors.New("backup 3 failed; run 4 follows"), "backup 3 failed; run 4 follows", ""},
		{fmt.Errorf("save: %w; it is slow", full), "save: the disk is full; it is slow", "make room; then retry"},
		{errors.Join(full, full), "the disk is full\nthe disk is full", "make room; then retry"},
		{fmt.Errorf("a; %w; see logs of x; %w", New("see log"), New("stop %d", 1)), "a; see logs of x", "see log; stop 1"},
		{fmt.Errorf("%w; %w", full, New("%s", long)), "the disk is full; " + long, "make room; then retry"},
	} {
		if got := Split(c.err.Error(), In(c.err)); got.Cause != c.cause || got.Advice != c.advice {
			t.Errorf("want %q and %q; got %#v", c.cause, c.advice, got)
		}
	}
}

// The recorded tests of the drivers check the advice that their cases reach. This test also covers harms and failed actions.
func TestTheAdviceOfAllDriversLeavesRoomForLongNames(t *testing.T) {
	files, checked := token.NewFileSet(), 0
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(files, path, nil, 0)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			if text := adviceIn(node); text != nil {
				checked++
				if size := estimate(text); size > record.MaxAdvice {
					t.Errorf("%s: want advice of at most %d bytes; got about %d", files.Position(text.Pos()), record.MaxAdvice, size)
				}
			}
		}
		return nil
	})
	if err != nil || checked < 200 {
		t.Fatalf("want at least 200 texts of advice; got %d, %v", checked, err)
	}
}

// adviceIn returns the expression that a call or a field uses as advice, or nil.
func adviceIn(node ast.Node) ast.Expr {
	switch node := node.(type) {
	case *ast.KeyValueExpr:
		if strings.EqualFold(fmt.Sprint(node.Key), "advice") {
			return node.Value
		}
	case *ast.CallExpr:
		if called, ok := node.Fun.(*ast.SelectorExpr); ok {
			switch called.Sel.Name {
			case "NeedsOperator", "AddWork", "WritesDown", "harm", "Harm":
				return node.Args[len(node.Args)-1]
			case "New":
				if fmt.Sprint(called.X) == "advice" {
					return node.Args[0]
				}
			}
		}
	}
	return nil
}

// estimate returns the size of a text in which each computed value is a long path or address.
func estimate(text ast.Expr) int {
	const value = 80
	switch text := text.(type) {
	case *ast.BasicLit:
		literal, _ := strconv.Unquote(text.Value)
		return len(literal) + value*strings.Count(literal, "%s")
	case *ast.BinaryExpr:
		return estimate(text.X) + estimate(text.Y)
	case *ast.CallExpr:
		if called, ok := text.Fun.(*ast.SelectorExpr); ok && called.Sel.Name == "Sprintf" {
			return estimate(text.Args[0])
		}
	}
	return value
}
