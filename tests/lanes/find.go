package main

import (
	"fmt"
	"go/ast"
	"go/build/constraint"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// noTag stands for the files without a build constraint.
const noTag = "none"

// buildTags keep the tests that need more than Go out of a plain go test. Each later tag is compiled together with the first.
var buildTags = []string{"integration", "outside", "lab", "soak"}

// test is a function that go test runs.
type test struct {
	file, name string // the file is relative to the root of the repository
	tag        string
}

func (t test) dir() string { return path.Dir(t.file) }

func (t test) String() string { return t.file + " " + t.name }

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)($|[^a-z])`)

// findTests returns all tests below the working directory, including those of nested modules.
func findTests() (all []test, err error) {
	err = filepath.WalkDir(".", func(file string, entry fs.DirEntry, err error) error {
		switch name := filepath.Base(file); {
		case err != nil || file == ".":
			return err
		case entry.IsDir() && (name == "testdata" || name == "node_modules" || strings.HasPrefix(name, ".")):
			return fs.SkipDir
		case !strings.HasSuffix(name, "_test.go"):
			return nil
		}
		found, err := readTests(file)
		all = append(all, found...)
		return err
	})
	return all, err
}

func readTests(name string) (found []test, err error) {
	file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, declaration := range file.Decls {
		f, ok := declaration.(*ast.FuncDecl)
		if !ok || f.Recv != nil || !testName.MatchString(f.Name.Name) || f.Name.Name == "TestMain" {
			continue
		}
		tag, err := tagOf(file)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		found = append(found, test{file: name, name: f.Name.Name, tag: tag})
	}
	return found, nil
}

// tagOf returns the build tag that a test file needs. It refuses other constraints, because no lane would compile the file.
func tagOf(file *ast.File) (string, error) {
	for _, group := range file.Comments {
		expression, err := constraint.Parse(group.List[0].Text)
		if err != nil || group.Pos() > file.Package {
			continue
		}
		if tag := strings.TrimPrefix(expression.String(), buildTags[0]+" && "); slices.Contains(buildTags, tag) {
			return tag, nil
		}
		return "", fmt.Errorf("no lane compiles %q: use no build tag, or one of %s", expression, strings.Join(buildTags, ", "))
	}
	return noTag, nil
}
