//go:build integration

package robustness_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/builtin"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/apitest"
	"github.com/replicante-io/playbooks/tests/robustness/traffic"
)

// .ci/run skips most suites of "make verify" and "make soak". These tests check that the YAML documents in those suites are still
// valid, by applying them to the real API with an in-memory store.

const (
	root       = "../.."
	apiVersion = "apiVersion: replicante.io/v1"
)

func TestTheDocumentsOfChaosCanBeApplied(t *testing.T) {
	for _, campaigns := range []bool{false, true} {
		apply(t, fmt.Sprintf("chaos --campaigns=%t", campaigns), traffic.Documents([]string{"cluster-1", "cluster-2", "cluster-3", "cluster-4"}, campaigns)...)
	}
}

// The YAML files of a folder are applied together. A document that is embedded in Go code or in a script is applied alone.
func TestTheDocumentsOfLongTestsCanBeApplied(t *testing.T) {
	list := exec.Command("git", "grep", "--untracked", "-lF", apiVersion, "--", ".", ":!*.md",
		":!tests/apitest", ":!tests/compat", ":!tests/page", ":!tests/robustness/traffic") // other tests of .ci/run apply those
	list.Dir = root
	names, err := list.Output()
	if err != nil {
		t.Fatalf("git grep: %v", err)
	}
	folders, texts := map[string][]client.File{}, 0
	for name := range strings.FieldsSeq(string(names)) {
		data, err := os.ReadFile(filepath.Join(root, name))
		switch {
		case err != nil:
			t.Fatal(err)
		case !servesLongTests(name, data):
		case filepath.Ext(name) == ".yaml":
			folders[filepath.Dir(name)] = append(folders[filepath.Dir(name)], client.File{Name: name, Data: data})
		default:
			for _, text := range documentsIn(t, name, string(data)) {
				apply(t, name, client.File{Name: name, Data: []byte(text)})
				texts++
			}
		}
	}
	for folder, files := range folders {
		apply(t, folder, files...)
	}
	if len(folders) < 10 || texts < 10 {
		t.Errorf("want at least 10 folders and 10 texts; got %d and %d", len(folders), texts)
	}
}

var longLane = regexp.MustCompile(`^//go:build .*\b(outside|lab|soak)\b`)

// servesLongTests reports whether a file is a long-running test, or a helper or example that such a test may use.
func servesLongTests(name string, data []byte) bool {
	if strings.HasSuffix(name, "_test.go") {
		return longLane.Match(data)
	}
	return strings.HasPrefix(name, "tests/") || strings.HasPrefix(name, "examples/") && filepath.Ext(name) == ".yaml"
}

var (
	// quoted matches documents in backquotes, single quotes or double quotes, and in here-documents with the delimiter "YAML".
	quoted = regexp.MustCompile(strings.ReplaceAll("`(BEGIN[^`]*)`"+`|'(BEGIN[^']*)'|"(BEGIN(?:\\.|[^"])*)"|<<YAML(BEGIN(?s:.*?))\nYAML`, "BEGIN", `\s*\{?`+apiVersion))
	// filledIn replaces the placeholders in a document with sample values.
	filledIn = strings.NewReplacer("%s", "name", "%t", "true", "%d", "1", "${playbook}", "name", `\n`, "\n", `\"`, `"`)
)

// documentsIn extracts the documents that are embedded in source code. It fails the test if it cannot extract a document, because
// that document would go unchecked.
func documentsIn(t *testing.T, name, source string) (texts []string) {
	t.Helper()
	for _, groups := range quoted.FindAllStringSubmatch(source, -1) {
		texts = append(texts, filledIn.Replace(strings.Join(groups[1:], "")))
	}
	if strings.Contains(quoted.ReplaceAllString(source, ""), apiVersion) {
		t.Errorf("%s has a document that this test cannot read: put it into one quoted text that begins with %q", name, apiVersion)
	}
	return texts
}

// apply applies files in one request to a new control plane.
func apply(t *testing.T, what string, files ...client.File) {
	t.Helper()
	plane := apitest.New(t)
	server := plane.Serve("core-1", func(c *api.Config) { c.Store = store.WithBuiltins{Store: c.Store, Builtins: builtin.All()} })
	plane.Elect("core-1", server.URL)
	c, err := client.New(client.Config{Servers: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Apply(t.Context(), files); err != nil {
		refusal := &client.Error{}
		errors.As(err, &refusal)
		t.Errorf("want the documents of %s applied; got %v: %+v", what, err, refusal.Problems)
	}
}
