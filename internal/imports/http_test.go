package imports_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// madeByTransport lists the net/http types that only internal/transport may create. withoutLimits lists the defaults and shortcuts
// of net/http, which have no timeouts or size limits.
var madeByTransport = []string{"Server", "Client", "Transport"}
var withoutLimits = []string{"DefaultClient", "DefaultTransport", "Get", "Head", "Post", "PostForm",
	"ListenAndServe", "ListenAndServeTLS", "Serve", "ServeTLS"}

// ownHTTP lists the packages that may create their own HTTP servers or clients, each with the reason.
var ownHTTP = map[string]string{
	drivers + "etcd":       "it reads /metrics with the TLS settings of the datastore, within the deadline of a status check",
	drivers + "opensearch": "it calls the REST API with the TLS settings of the datastore, within the deadline of a status check or an action",
	drivers + "patroni":    "it calls the REST API with the TLS settings of the datastore, within the deadline of a status check or an action",
	"internal/transport":   "it is the place for it",
	"internal/failpoint":   "internal/transport imports it; it serves tests",
}

func TestOnlyTransportMakesHTTPServersAndClients(t *testing.T) {
	seen := false
	for _, p := range list(t, "./...") {
		path := strings.TrimPrefix(p.ImportPath, module)
		if ownHTTP[path] != "" {
			seen = true
			continue
		}
		if strings.HasPrefix(path, "tests/") {
			continue
		}
		for _, file := range slices.Concat(p.GoFiles, p.IgnoredGoFiles) {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			for _, found := range httpOf(t, filepath.Join(p.Dir, file)) {
				t.Errorf("%s/%s makes or uses %s: internal/transport makes servers and clients", path, file, found)
			}
		}
	}
	if !seen {
		t.Error("internal/transport was not seen: nothing was proved")
	}
}

// httpOf returns the places where a file creates a net/http server or client, or uses the default client or server. Passing a
// pointer to an existing server or client is allowed.
func httpOf(t *testing.T, path string) []string {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	name := ""
	for _, spec := range file.Imports {
		if spec.Path.Value == `"net/http"` {
			if name = "http"; spec.Name != nil {
				name = spec.Name.Name
			}
		}
	}
	if name == "" {
		return nil
	}
	var found []string
	pointed := map[ast.Node]bool{}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.StarExpr:
			pointed[n.X] = true
		case *ast.SelectorExpr:
			x, ok := n.X.(*ast.Ident)
			if ok && x.Name == name && (slices.Contains(withoutLimits, n.Sel.Name) || slices.Contains(madeByTransport, n.Sel.Name) && !pointed[n]) {
				found = append(found, "http."+n.Sel.Name+" in line "+strconv.Itoa(files.Position(n.Pos()).Line))
			}
		}
		return true
	})
	return found
}
