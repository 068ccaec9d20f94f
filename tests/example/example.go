// Package example runs the scripts of an example as a user would, with a control plane that tests can kill.
package example

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// timeout limits each wait and each script.
const timeout = 10 * time.Minute

// Example is a running example with its control plane. The scripts setup.sh, start.sh and stop.sh keep their files in $DIR.
type Example struct {
	*testenv.Dev
	Dir        string   // $DIR
	AgentPorts []string // $AGENT_PORTS

	folder  string // contains the scripts and playbooks
	cluster string
	dir     string // the test's temporary directory
	env     []string
	run     string // the ID of the current run
}

// New starts a control plane and the example in the working directory, and waits until all nodes are healthy.
// Start runs playbooks in the cluster clusterID. env is added to the environment of the scripts.
func New(t *testing.T, clusterID string, nodes int, env ...string) *Example {
	return NewIn(t, ".", clusterID, nodes, env...)
}

// NewIn is like New, but takes the example from folder. Several examples may run at the same time.
func NewIn(t *testing.T, folder, clusterID string, nodes int, env ...string) *Example {
	etcd := testenv.FreeAddress(t)
	x := &Example{Dev: testenv.StartDev(t, "--agents", "0", "--log-level", "info", "--etcd-listen", etcd), folder: folder, cluster: clusterID, dir: t.TempDir()}
	x.Timeout = wait.Within(timeout)
	if err := os.Chmod(x.dir, 0o755); err != nil { // servers may run as another user
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Dir(x.dir), 0o755); err != nil {
		t.Fatal(err)
	}
	x.Dir = filepath.Join(x.dir, "nodes")
	x.AgentPorts = strings.Fields(Ports(t, nodes))
	x.env = slices.Concat(os.Environ(), x.Env, []string{"BIN=" + x.Programs, "DIR=" + x.Dir, "ETCD=http://" + etcd, "AGENT_PORTS=" + strings.Join(x.AgentPorts, " ")}, env)
	t.Cleanup(x.logOutput)
	x.Script("setup.sh")
	t.Cleanup(func() { x.Script("stop.sh") })
	x.Script("start.sh")
	var clusters []client.Cluster
	x.Await("the agents are known", func() (err error) {
		clusters, err = x.Client.Clusters(t.Context())
		present := 0
		for _, c := range clusters {
			present += c.Present
		}
		if err == nil && present != nodes {
			err = fmt.Errorf("%d of %d are", present, nodes)
		}
		return err
	})
	for _, c := range clusters {
		x.AwaitNodes(c.ClusterID, c.Present, record.StatusHealthy)
	}
	return x
}

// Ports returns count free ports, separated by spaces.
func Ports(t *testing.T, count int) string {
	t.Helper()
	ports := make([]string, count)
	for i := range ports {
		ports[i] = strconv.Itoa(testenv.FreePort(t))
	}
	return strings.Join(ports, " ")
}

// logOutput logs the output of all programs if the test has failed.
func (x *Example) logOutput() {
	if !x.T.Failed() {
		return
	}
	logs, _ := filepath.Glob(filepath.Join(x.Dir, "*/*.log"))
	histories, _ := filepath.Glob(filepath.Join(x.Dir, "*/history"))
	for _, name := range slices.Concat(logs, histories) {
		data, _ := os.ReadFile(name)
		x.T.Logf("%s:\n%s", name, data[max(0, len(data)-10_000):])
	}
}

// Script runs one of the example's scripts. Processes that the script starts keep running.
func (x *Example) Script(name string, args ...string) {
	x.T.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	out, err := os.CreateTemp(x.dir, filepath.Base(name))
	if err != nil {
		x.T.Fatal(err)
	}
	defer out.Close()
	command := exec.CommandContext(ctx, x.folder+"/"+name, args...)
	command.Env, command.Stdout, command.Stderr = x.env, out, out
	if err := command.Run(); err != nil {
		output, _ := os.ReadFile(out.Name())
		x.T.Errorf("%s: %v\n%s", name, err, output)
	}
}

// Service starts, stops or kills a service of a node with examples/local/service.
// The test's package must be two levels below the top of the source tree.
func (x *Example) Service(verb, node, name string) {
	x.T.Helper()
	if out, err := exec.Command("../../examples/local/service", verb, filepath.Join(x.Dir, node, name)).CombinedOutput(); err != nil {
		x.T.Errorf("%s %s on %s: %v\n%s", verb, name, node, err, out)
	}
}

// StartPlane starts the control plane again after Kill.
func (x *Example) StartPlane() {
	x.T.Helper()
	x.Dev.Start()
}

// Await calls try until it returns nil, and fails the test after the timeout.
func (x *Example) Await(what string, try func() error) {
	x.T.Helper()
	x.Timeout.For(x.T, what, try)
}

// Start applies a file of the example and starts a playbook. The new run becomes the current run.
func (x *Example) Start(file, playbook string, params record.Document) {
	x.T.Helper()
	data, err := os.ReadFile(filepath.Join(x.folder, file))
	x.Must(err)
	x.Apply(string(data))
	x.StartStored(playbook, params)
}

// StartStored starts a playbook that is built in or already applied. The new run becomes the current run.
func (x *Example) StartStored(playbook string, params record.Document) {
	x.T.Helper()
	x.run = x.StartRun(record.RunRequest{Playbook: playbook, Cluster: x.cluster, Params: params}).ID
}

// Follow sets the current run, for example to a run that a schedule started.
func (x *Example) Follow(runID string) { x.run = runID }

// RunID returns the ID of the current run, which Nodes, Done and Ended inspect.
func (x *Example) RunID() string { return x.run }

// KillInAction kills and restarts the control plane while the given step has an action in flight.
func (x *Example) KillInAction(step string) {
	x.T.Helper()
	x.Await("an action of step "+step+" to be in flight", func() error {
		for _, n := range x.Nodes() {
			for _, a := range n.Actions {
				if a.Step == step && a.State == record.ActionRunning {
					return nil
				}
			}
		}
		return errors.New("none is")
	})
	x.Kill()
	x.StartPlane()
}

// Nodes returns the node records of the current run.
func (x *Example) Nodes() []record.RunNode {
	x.T.Helper()
	return x.RunNodes(x.run)
}

// Done waits for the current run to end, and checks that the run and all its actions are DONE. Ended explains the argument term.
func (x *Example) Done(term int64) record.Run {
	x.T.Helper()
	run := x.Ended(record.RunDone, term)
	for _, n := range x.Nodes() {
		for _, a := range n.Actions {
			if a.State != record.ActionDone {
				x.T.Errorf("step %s of %s ended %s in attempt %d: %+v", a.Step, n.Node, a.State, a.Attempt, a.Error)
			}
		}
	}
	return run
}

// Ended waits for the current run to end, and checks its final state. The argument term is the lowest acceptable leader term.
// The first leader has term 1, and each restart of the control plane adds one.
func (x *Example) Ended(state record.RunState, term int64) record.Run {
	x.T.Helper()
	run := x.AwaitRun(x.run, "the run ends", func(run record.Run) bool { return run.State.Final() })
	if run.State != state {
		x.T.Errorf("the run ended %s with nodes %v: %+v", run.State, run.Counts, run.Error)
	}
	if run.Term < term {
		x.T.Errorf("the run ended in term %d, not %d or later", run.Term, term)
	}
	x.checkHistories()
	return run
}

// checkHistories checks that the command of each action started exactly once, if it has one, according to the nodes' history files.
func (x *Example) checkHistories() {
	x.T.Helper()
	for _, n := range x.Nodes() {
		begun := x.History(n.Node)
		for _, a := range n.Actions {
			want := 1
			// The driver performs some actions without a command, and a refused stop runs none.
			if a.Kind == record.ActionHandOver || a.Kind == record.ActionCheckStart || a.Error != nil && a.Error.Code == record.CodeBadStart {
				want = 0
			}
			if got := begun[a.ID]; got != want {
				x.T.Errorf("the command of step %s of %s, action %s, began %d times", a.Step, n.Node, a.ID, got)
			}
		}
	}
}

// History returns how often a command started on a node, by action ID. The scripts log lines of time, event and action ID.
// The event "start" is not counted, because it only marks a server start within an action.
func (x *Example) History(node string) map[string]int {
	x.T.Helper()
	data, err := os.ReadFile(filepath.Join(x.Dir, node, "history"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		x.T.Fatal(err)
	}
	begun := map[string]int{}
	for line := range strings.Lines(string(data)) {
		if fields := strings.Fields(line); len(fields) == 3 && fields[1] != "start" {
			begun[fields[2]]++
		}
	}
	return begun
}
