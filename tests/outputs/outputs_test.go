//go:build integration

// Package outputs records what replictl prints for whole restarts, so that a reviewer can read it as a user would. The programs are real,
// and the datastore is simulated. To rewrite the files in testdata, run the tests with -update.
package outputs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/golden"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

const (
	plan  = "plan builtin.restart -c carts"
	start = "run start builtin.restart -c carts -p first_settle=0s -p settle=0s --yes"
)

// varying lists what differs from one run to the next.
var varying = []struct {
	pattern *regexp.Regexp
	stable  string
}{
	{regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:]+Z`), "YYYY-MM-DDThh:mm:ssZ"},
	{regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f-]{27}`), "RUN"},
	{regexp.MustCompile(`(?m)^(Agent: +).*`), "${1}ADDRESS VERSION"},
	{regexp.MustCompile(` (\d+[hm])*[\d.]+(s| seconds?)\b`), " Ns"},
}

// slowMachine matches a routine wait in a log. It gets a line only if it lasts, which depends on the load of the machine.
var slowMachine = regexp.MustCompile(`(?m)^\S+Z  waiting: .*healthy.*\n( {24}.*\n)*`)

func stable(output string) string {
	output = slowMachine.ReplaceAllString(output, "")
	for _, v := range varying {
		output = v.pattern.ReplaceAllString(output, v.stable)
	}
	return output
}

// terminal collects commands and their outputs.
type terminal struct {
	*testenv.Dev
	screen strings.Builder
}

func newTerminal(t *testing.T) *terminal {
	t.Parallel()
	x := &terminal{Dev: testenv.StartDev(t, "--fleet", "--agents", "0")}
	x.AwaitNodes("carts", 3, record.StatusHealthy)
	return x
}

func (x *terminal) types(lines ...string) {
	for _, line := range lines {
		command := exec.CommandContext(x.T.Context(), filepath.Join(x.Programs, "replictl"), strings.Fields(line)...)
		command.Env = x.Env
		output, _ := command.CombinedOutput() // the exit code is part of the screen
		fmt.Fprintf(&x.screen, "$ replictl %s\n%s[exit code %d]\n\n", line, stable(string(output)), command.ProcessState.ExitCode())
	}
}

// breakFile makes the next start of a node lose data, and waits for the finding.
func (x *terminal) breakFile(node string) {
	path := filepath.Join(x.Data, node+".conf")
	x.Must(os.WriteFile(path+".new", []byte("maxmemory 4mb\n"), 0o600))
	x.Must(os.Rename(path+".new", path))
	x.awaitFinding(node)
}

func (x *terminal) awaitFinding(node string) {
	wait.Until(x.T, node+" has a finding", func() bool {
		n, err := x.Client.Node(x.T.Context(), "carts", node)
		return err == nil && len(n.Findings) > 0
	})
}

func (x *terminal) awaitWait() {
	var run record.Run
	x.Read(&run, "run", "get", "last", "-c", "carts")
	x.AwaitRun(run.ID, "the run waits", func(r record.Run) bool { return r.Activity == record.ActivityWaiting && r.Writes != nil })
}

func TestAHealthyRestart(t *testing.T) {
	x := newTerminal(t)
	x.types(plan, plan+" -o wide", start+" --wait", "run get last", "node get carts-2 -c carts")
	golden.Compare(t, "healthy.txt", x.screen.String())
}

func TestARefusedRestart(t *testing.T) {
	x := newTerminal(t)
	x.breakFile("carts-1")
	x.types(plan, start+" --wait", "node get carts-1 -c carts", plan+" --node carts-2", "plan builtin.switchover -c carts")
	golden.Compare(t, "refused.txt", x.screen.String())
}

func TestARestartThatWaitsAndThenFails(t *testing.T) {
	x := newTerminal(t)
	x.Do("node", "hold", "carts-3", "-c", "carts", "--holder", "repairs", "--reason", "a new disk")
	x.types(plan, start+" --wait-timeout 5s")
	x.awaitWait()
	x.types("run get last -c carts", "node get carts-3 -c carts")
	golden.Compare(t, "waiting.txt", x.screen.String())

	x.screen.Reset()
	x.breakFile("carts-2")
	x.Do("node", "release", "carts-3", "-c", "carts", "--holder", "repairs")
	x.types("run watch last -c carts", "run get last -c carts", "node get carts-2 -c carts")
	// The watch joins equal lines only if one poll has brought both.
	const unreached = "NOT_REACHED: the run failed before this node's turn"
	apart := regexp.MustCompile(`carts-1: ` + unreached + `\n\S+ +carts-3: ` + unreached)
	golden.Compare(t, "failed.txt", apart.ReplaceAllString(x.screen.String(), "2 nodes: "+unreached+": carts-1, carts-3"))
}

func TestTheExampleOfTheREADMEIsTheWholeOutputOfTheDemo(t *testing.T) {
	t.Parallel()
	demo := exec.CommandContext(t.Context(), "../../examples/demo.sh")
	demo.Env = append(os.Environ(), "BIN="+testenv.Programs(t))
	output, err := demo.CombinedOutput()
	if err != nil {
		t.Fatalf("want the demo to succeed; got %v:\n%s", err, output)
	}
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	example := func(text []byte, end string) string {
		_, rest, _ := strings.Cut(string(text), "$ replictl plan")
		rest, _, _ = strings.Cut(rest, end)
		return strings.TrimSpace(stable(rest))
	}
	printed := example(output, "The demo is over")
	if diff := cmp.Diff(example(readme, "```"), printed); diff != "" || !strings.Contains(printed, "handed over to") {
		t.Errorf("want the README to show the demo with its hand-over; got (-README +demo):\n%s\n%s", diff, output)
	}
}
