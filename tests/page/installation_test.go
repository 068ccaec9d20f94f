//go:build integration

// Package page_test uses the web page as operators do, in Chromium, against a whole installation in one process.
package page_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

// installation is a replicore dev process with its data directory. A test can kill and restart it.
type installation struct{ *testenv.Dev }

// install starts an installation with 12 nodes, and applies some example playbooks. The flags go to replicore dev.
func install(t *testing.T, flags ...string) *installation {
	t.Helper()
	in := &installation{testenv.StartDev(t, append([]string{"--agents", "12"}, flags...)...)}
	in.Env = append(in.Env, "RCTL_CLUSTER=demo")
	in.Do("apply", "-f", "../../examples/rolling-restart.yaml", "-f", "../../examples/failing-node.yaml", "-f", "../../examples/approved-stage.yaml")
	return in
}

var link = regexp.MustCompile(`https://\S+/#code=\S+`)

// link returns the login link that the installation printed.
func (in *installation) link() string {
	in.T.Helper()
	found := link.FindString(in.Output())
	if found == "" {
		in.T.Fatalf("no link was printed:\n%s", in.Output())
	}
	return found
}

func (in *installation) url(path string) string { return in.URL + path }

// replictlAs runs replictl with another token.
func (in *installation) replictlAs(token string, args ...string) string {
	in.T.Helper()
	printed := in.Try("", []string{"RCTL_TOKEN=" + token}, args...)
	if printed.Exit != 0 {
		in.T.Fatalf("replictl %s: %+v", strings.Join(args, " "), printed)
	}
	return printed.Stdout
}

// run holds the fields that the tests read from replictl run get.
type run struct {
	ID     string
	State  string
	Counts map[string]int
}

func (in *installation) run(id string) (r run) {
	in.T.Helper()
	in.Read(&r, "run", "get", id)
	return r
}
