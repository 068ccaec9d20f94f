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

// installation is a replicore dev with its data, which can be killed and started again.
type installation struct{ *testenv.Dev }

// install starts an installation with 12 nodes, in which some examples are stored. Flags are those of replicore dev.
func install(t *testing.T, flags ...string) *installation {
	t.Helper()
	in := &installation{testenv.StartDev(t, append([]string{"--agents", "12"}, flags...)...)}
	in.Env = append(in.Env, "RCTL_CLUSTER=demo")
	in.Do("apply", "-f", "../../examples/rolling-restart.yaml", "-f", "../../examples/failing-node.yaml", "-f", "../../examples/approved-stage.yaml")
	return in
}

var link = regexp.MustCompile(`https://\S+/#code=\S+`)

// link is what the installation has printed for a browser.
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

// run is what replictl knows of a run.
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
