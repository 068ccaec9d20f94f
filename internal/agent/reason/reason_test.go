package reason

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestCauseAndAdviceStayApartHoweverAReasonIsWrapped(t *testing.T) {
	full := New(record.ReasonDiskFull, "the disk is full").Advise("make room; then retry")
	long := strings.Repeat("x", record.MaxAdvice)
	for _, c := range []struct {
		err           error
		cause, advice string
	}{
		{errors.New("backup 3 failed; run 4 follows"), "backup 3 failed; run 4 follows", ""},
		{fmt.Errorf("save: %w; it is slow", full), "save: the disk is full; it is slow", "make room; then retry"},
		{Errorf("save: %s", fmt.Errorf("sync: %w", full)).Advise("stop %d", 1), "save: sync: the disk is full", "make room; then retry; stop 1"},
		{errors.Join(full, full), "the disk is full\nthe disk is full", "make room; then retry"},
		{Then("it waits", nil, Text(""), full), "it waits; the disk is full", "make room; then retry"},
		{full.Advise("%s", long), "the disk is full; " + long, "make room; then retry"},
	} {
		if got := Of(c.err).Value(); got.Cause != c.cause || got.Advice != c.advice {
			t.Errorf("want %q and %q; got %#v", c.cause, c.advice, got)
		}
	}
}

func TestAReasonCollectsTheKeyAndTheMembersOfItsParts(t *testing.T) {
	lost := New(record.ReasonPrimaryLost, "its primary %s does not answer: %w", Down("db-1:5432"), io.EOF)
	got := From(record.ReasonUnfinished, fmt.Errorf("finish: %w", Errorf("%w, nor do %s", lost, List(Unfit, []string{"db-2", "db-3"}))))
	want := record.NodeReason{Key: record.ReasonPrimaryLost, Cause: "finish: its primary db-1:5432 does not answer: EOF, nor do db-2, db-3",
		Members: []record.NamedMember{{Name: "db-1:5432", State: record.MemberDown}, {Name: "db-2", State: record.MemberUnfit}, {Name: "db-3", State: record.MemberUnfit}}}
	if !reflect.DeepEqual(got.Value(), want) || !errors.Is(got, io.EOF) {
		t.Errorf("want %+v, which wraps EOF; got %#v", want, got.Value())
	}
}

func TestErrorsWithoutAKeyAreOneCauseOnlyIfTheyAreEqual(t *testing.T) {
	id := func(text string) string { return From(record.ReasonUnfinished, errors.New(text)).Value().CauseID() }
	if first := id("no route"); first != id("no route") || first == id("no space") {
		t.Errorf("want one ID for each text; got %s and %s", first, id("no space"))
	}
}

// The recorded tests of the drivers check the advice that their cases reach. This test also covers harms and failed actions.
func TestTheAdviceOfAllDriversLeavesRoomForLongNames(t *testing.T) {
	files, checked := token.NewFileSet(), 0
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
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
			case "harm", "Harm":
				return node.Args[len(node.Args)-1]
			case "Advise":
				if len(node.Args) == 2 && estimate(node.Args[0]) == estimate(&ast.BasicLit{Value: `"%s"`}) {
					return node.Args[1]
				}
				return node.Args[0]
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
